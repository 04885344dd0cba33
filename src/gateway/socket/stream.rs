//! The byte stream of one player's WebSocket, with or without TLS. Rooms write to it too.
//!
//! Direct writes avoid waking the connection's task for each message. Rooms write only while no other output is
//! pending. The task writes everything else: pings, pongs, the close frame, and the rest of a partial write. All
//! writers append whole frames to one buffer.

use std::{
    fmt,
    future::poll_fn,
    io::{self, ErrorKind},
    pin::Pin,
    sync::{Arc, Weak},
    task::{Context, Poll, ready},
    thread::{self, ThreadId},
};

use bytes::Bytes;
use futures_util::FutureExt;
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
    task::coop::unconstrained,
};
use tokio_rustls::server::TlsStream;
use tokio_tungstenite::tungstenite::protocol::frame::{
    FrameHeader,
    coding::{Control, Data, OpCode},
};
use tokio_util::either::Either;

use super::transfer::Transfers;
use crate::{
    connection::{Buffered, DirectSocket},
    room::{Outgoing, is_left_message},
};

/// A connection before its upgrade. One type covers TCP and TLS, so that hyper is instantiated only once.
pub(in crate::gateway) type HttpStream = Either<TcpStream, Box<TlsStream<TcpStream>>>;

/// Maximum header size of an outgoing frame.
const HEAD_BYTES: usize = 10;
/// The write buffer must be flushed when it reaches this size. This limit keeps a slow player's backlog in the send
/// queue, which is bounded.
const BUFFER_BYTES: usize = 64 * 1024;

/// The payload of a ping right before `$left`. Clients close at `$left`, and answer no ping behind it. A close frame
/// alone proves nothing, since they also close a connection that has gone silent. After this ping's pong, it does.
pub(super) const BEFORE_LEFT: &[u8] = b"left";

thread_local! {
    static THREAD: ThreadId = thread::current().id();
}

/// The connection task's handle to a player's byte stream.
pub(in crate::gateway) struct Socket(Arc<SocketState>);

struct SocketState {
    wire: Mutex<Wire>,
    transfers: Arc<Transfers>,
}

struct Wire {
    stream: HttpStream,
    frames: Vec<u8>,
    /// Number of bytes of `frames` already written.
    written: usize,
    /// The thread that last appended a room's frames. Cleared when a flush starts.
    added_by: Option<ThreadId>,
    /// Whether a flush is incomplete. If so, only the connection's task may write, as the stream has one write waker.
    is_blocked: bool,
}

impl Socket {
    /// Returns the socket of an upgraded connection, and the bytes already read from it.
    pub(in crate::gateway) fn of(upgraded: Upgraded, transfers: Arc<Transfers>) -> Option<(Self, Bytes)> {
        let parts = upgraded.downcast::<TokioIo<HttpStream>>().ok()?;
        Some((Self::new(parts.io.into_inner(), transfers), parts.read_buf))
    }

    fn new(stream: HttpStream, transfers: Arc<Transfers>) -> Self {
        let wire = Wire { stream, frames: Vec::new(), written: 0, added_by: None, is_blocked: false };
        Self(Arc::new(SocketState { wire: Mutex::new(wire), transfers }))
    }

    pub(in crate::gateway) fn transfers(&self) -> &Arc<Transfers> {
        &self.0.transfers
    }

    /// Returns the handle through which rooms write directly.
    pub(in crate::gateway) fn direct(&self) -> Weak<dyn DirectSocket> {
        Arc::<SocketState>::downgrade(&self.0)
    }
}

impl Wire {
    fn poll_flush(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.is_blocked = true;
        self.added_by = None;
        while self.written < self.frames.len() {
            match ready!(Pin::new(&mut self.stream).poll_write(context, &self.frames[self.written..]))? {
                0 => return Poll::Ready(Err(ErrorKind::WriteZero.into())),
                bytes => self.written += bytes,
            }
        }
        // Free the buffer, because a connection is idle most of the time.
        self.frames = Vec::new();
        self.written = 0;
        ready!(Pin::new(&mut self.stream).poll_flush(context))?;
        self.is_blocked = false;
        Poll::Ready(Ok(()))
    }
}

impl DirectSocket for SocketState {
    fn buffer(&self, message: &Outgoing) -> Buffered {
        let announcement = self.transfers.announcement(message);
        let mut wire = self.wire.lock();
        if wire.is_blocked {
            return Buffered::Refused;
        }
        if is_left_message(message) {
            append_payload(&mut wire.frames, OpCode::Control(Control::Ping), BEFORE_LEFT);
        }
        for message in announcement.iter().chain([message]) {
            append_frame(&mut wire.frames, message);
        }
        // Each thread must flush the frames that it adds. Relying on another thread's pending flush could delay the
        // frames, because the other thread may stay busy for a long time.
        let thread = THREAD.with(|thread| *thread);
        match wire.added_by.replace(thread) == Some(thread) {
            _ if wire.frames.len() >= BUFFER_BYTES => Buffered::Full,
            true => Buffered::Later,
            false => Buffered::First,
        }
    }

    fn flush(&self) -> Option<usize> {
        let mut wire = self.wire.lock();
        wire.added_by?;
        let bytes = wire.frames.len();
        self.transfers.record_write(bytes);
        // Bypass Tokio's cooperative budget of 128 operations. Ignore errors: the connection's task gets the same error
        // when it flushes.
        let _ = unconstrained(poll_fn(|context| wire.poll_flush(context))).now_or_never();
        wire.is_blocked.then_some(bytes)
    }
}

fn append_frame(frames: &mut Vec<u8>, message: &Outgoing) {
    let (code, payload) = match message {
        Outgoing::Text(text) => (Data::Text, text.as_bytes()),
        Outgoing::Binary(bytes) => (Data::Binary, &**bytes),
    };
    append_payload(frames, OpCode::Data(code), payload);
}

fn append_payload(frames: &mut Vec<u8>, opcode: OpCode, payload: &[u8]) {
    frames.reserve(HEAD_BYTES + payload.len());
    let head = FrameHeader { opcode, ..FrameHeader::default() };
    // Writing to a vector cannot fail.
    let _ = head.format(payload.len() as u64, frames);
    frames.extend_from_slice(payload);
}

impl fmt::Debug for SocketState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Socket").finish_non_exhaustive()
    }
}

impl AsyncRead for Socket {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.0.wire.lock().stream).poll_read(context, buffer);
        if polled.is_ready() {
            self.0.transfers.record_read();
        }
        polled
    }
}

impl AsyncWrite for Socket {
    /// Buffers either all of `frames` or nothing, so that frames from different writers never interleave.
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, frames: &[u8]) -> Poll<io::Result<usize>> {
        let mut wire = self.0.wire.lock();
        if wire.is_blocked {
            ready!(wire.poll_flush(context))?;
        }
        wire.frames.extend_from_slice(frames);
        // Flush now, because tungstenite does not flush after replying to a close frame.
        let _ = wire.poll_flush(context)?;
        Poll::Ready(Ok(frames.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.0.wire.lock().poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut wire = self.0.wire.lock();
        ready!(wire.poll_flush(context))?;
        Pin::new(&mut wire.stream).poll_shutdown(context)
    }
}
