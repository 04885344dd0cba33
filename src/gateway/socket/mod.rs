//! The byte stream of one player's WebSocket, to which rooms write too.
//!
//! A message that a room writes by itself costs one system call; by way of the connection's task it costs waking that task
//! as well. So rooms write as long as nothing else waits for the player to read, and the task writes everything else:
//! pings, answers to them, the close frame, and what the player did not take at once.
//!
//! Encrypted streams have state of their own, so that only the task writes to them.

mod byte_rate;
pub(super) mod close_reason;
mod packet_rate;
pub(super) mod packets;
pub(super) mod reader;
pub(super) mod state;
pub(super) mod transfer;

use std::{
    fmt,
    io::{self, ErrorKind},
    pin::Pin,
    sync::{Arc, Weak},
    task::{Context, Poll, ready},
};

use bytes::{Buf, Bytes, BytesMut};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use rustix::net::{Shutdown, shutdown};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::{
        TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
};
use tokio_rustls::server::TlsStream;
use tokio_tungstenite::tungstenite::protocol::frame::{
    FrameHeader,
    coding::{Data, OpCode},
};
use tokio_util::either::Either;

use self::transfer::Transfers;
use crate::room::{DirectSocket, Outgoing, Written};

/// A connection before its upgrade. It is one type with and without TLS, so that hyper is not compiled for each.
pub(super) type HttpStream = Either<TcpStream, Box<TlsStream<TcpStream>>>;

/// A player's WebSocket.
pub(super) type PlayerSocket = tokio_tungstenite::WebSocketStream<Socket>;

/// The longest head of a frame to a player.
const HEAD_BYTES: usize = 10;

/// A player's byte stream, as the task of its connection has it.
pub(super) enum Socket {
    Plain { reading: OwnedReadHalf, writing: Arc<Frames> },
    Encrypted(Box<TlsStream<TcpStream>>, Arc<Transfers>),
}

impl Socket {
    /// The stream that an upgraded connection was on, and what was already read from it.
    pub(super) fn of(upgraded: Upgraded, transfers: Arc<Transfers>) -> Option<(Self, Bytes)> {
        let parts = upgraded.downcast::<TokioIo<HttpStream>>().ok()?;
        let socket = match parts.io.into_inner() {
            Either::Left(plain) => {
                let (reading, stream) = plain.into_split();
                Self::Plain { reading, writing: Arc::new(Frames { stream, rest: Mutex::default(), transfers }) }
            }
            Either::Right(encrypted) => Self::Encrypted(encrypted, transfers),
        };
        Some((socket, parts.read_buf))
    }

    pub(super) fn transfers(&self) -> &Arc<Transfers> {
        match self {
            Self::Plain { writing, .. } => &writing.transfers,
            Self::Encrypted(_, transfers) => transfers,
        }
    }

    /// Where rooms can write; none if the stream is encrypted.
    pub(super) fn direct(&self) -> Option<Weak<dyn DirectSocket>> {
        match self {
            Self::Plain { writing, .. } => {
                let frames: Arc<dyn DirectSocket> = Arc::<Frames>::clone(writing);
                Some(Arc::downgrade(&frames))
            }
            Self::Encrypted(..) => None,
        }
    }
}

/// What several writers send to one player. Each write is whole frames, and none begins before the last one is all written.
pub(super) struct Frames {
    stream: OwnedWriteHalf,
    /// What the network has not taken yet of the last write.
    rest: Mutex<BytesMut>,
    transfers: Arc<Transfers>,
}

impl Frames {
    fn poll_rest(&self, rest: &mut BytesMut, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !rest.is_empty() {
            match self.stream.try_write(rest) {
                Ok(0) => return Poll::Ready(Err(ErrorKind::WriteZero.into())),
                Ok(written) => rest.advance(written),
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    ready!(self.stream.as_ref().poll_write_ready(context))?;
                }
                Err(error) => return Poll::Ready(Err(error)),
            }
        }
        // Its memory too: most players never need it again.
        *rest = BytesMut::new();
        Poll::Ready(Ok(()))
    }

    /// Takes all bytes or none.
    fn poll_write(&self, context: &mut Context<'_>, frames: &[u8]) -> Poll<io::Result<usize>> {
        let mut rest = self.rest.lock();
        ready!(self.poll_rest(&mut rest, context))?;
        loop {
            match self.stream.try_write(frames) {
                Ok(written) => {
                    rest.extend_from_slice(frames.get(written..).unwrap_or_default());
                    return Poll::Ready(Ok(frames.len()));
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    ready!(self.stream.as_ref().poll_write_ready(context))?;
                }
                Err(error) => return Poll::Ready(Err(error)),
            }
        }
    }
}

impl DirectSocket for Frames {
    fn write(&self, messages: &[Outgoing]) -> Written {
        let mut frames = Vec::with_capacity(messages.iter().map(|message| HEAD_BYTES + message.bytes()).sum());
        for message in messages {
            let announced = self.transfers.announcement(message).is_none_or(|first| append_frame(&mut frames, &first));
            if !(announced && append_frame(&mut frames, message)) {
                return Written::Nothing;
            }
        }
        let mut rest = self.rest.lock();
        if !rest.is_empty() {
            return Written::Nothing;
        }
        match self.stream.try_write(&frames).inspect(|_| self.transfers.record_write(frames.len())) {
            Ok(written) if written == frames.len() => Written::All,
            Ok(written) => {
                rest.extend_from_slice(frames.get(written..).unwrap_or_default());
                Written::Part
            }
            // The connection's task will find out what is wrong.
            Err(_) => Written::Nothing,
        }
    }
}

/// Returns whether the message could be encoded.
fn append_frame(frames: &mut Vec<u8>, message: &Outgoing) -> bool {
    let (code, payload) = match message {
        Outgoing::Text(text) => (Data::Text, text.as_bytes()),
        Outgoing::Binary(bytes) => (Data::Binary, &**bytes),
    };
    let head = FrameHeader { opcode: OpCode::Data(code), ..FrameHeader::default() };
    head.format(payload.len() as u64, frames).map(|()| frames.extend_from_slice(payload)).is_ok()
}

impl fmt::Debug for Frames {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Frames").field("stream", &self.stream).finish_non_exhaustive()
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let polled = match &mut *self {
            Self::Plain { reading, .. } => Pin::new(reading).poll_read(context, buffer),
            Self::Encrypted(stream, _) => Pin::new(stream).poll_read(context, buffer),
        };
        if polled.is_ready() {
            self.transfers().record_read();
        }
        polled
    }
}

impl AsyncWrite for Socket {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, frames: &[u8]) -> Poll<io::Result<usize>> {
        match &mut *self {
            Self::Plain { writing, .. } => writing.poll_write(context, frames),
            Self::Encrypted(stream, _) => Pin::new(stream).poll_write(context, frames),
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut *self {
            Self::Plain { writing, .. } => writing.poll_rest(&mut writing.rest.lock(), context),
            Self::Encrypted(stream, _) => Pin::new(stream).poll_flush(context),
        }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut *self {
            Self::Plain { writing, .. } => {
                ready!(writing.poll_rest(&mut writing.rest.lock(), context))?;
                Poll::Ready(shutdown(writing.stream.as_ref(), Shutdown::Write).map_err(io::Error::from))
            }
            Self::Encrypted(stream, _) => Pin::new(stream).poll_shutdown(context),
        }
    }
}
