//! UDP sockets in memory and without delay, for tests in virtual time.

use std::{
    collections::BTreeMap,
    io::{self, IoSliceMut},
    net::SocketAddr,
    pin::Pin,
    sync::{
        Arc, LazyLock,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, ready},
};

use async_trait::async_trait;
use parking_lot::Mutex;
use quinn::{
    AsyncUdpSocket, RecvStream, SendStream, UdpPoller,
    udp::{RecvMeta, Transmit},
};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::{ClusterSecret, ClusterSecurity, Hello, Identity, StreamHandler, read_frame, write_frame};
use crate::model::{NodeId, ServerId};

pub(super) static SECURITY: LazyLock<ClusterSecurity> =
    LazyLock::new(|| ClusterSecurity::Secret(ClusterSecret::parse("a secret of these tests").unwrap()));

pub(super) fn identity(port: u16) -> Identity {
    Identity::new(NodeId(port.into()), ServerId::new(format!("s{port}")).unwrap(), None)
}

pub(super) struct Echo;

#[async_trait]
impl StreamHandler for Echo {
    async fn handle(&self, _: Hello, mut send: SendStream, mut receive: RecvStream) {
        while let Ok(Some(frame)) = read_frame(&mut receive, 1024).await {
            write_frame(&mut send, frame).await.expect("the caller listens");
        }
    }
}

/// A packet and its sender.
type Packet = (SocketAddr, Vec<u8>);

#[derive(Debug, Clone, Default)]
pub(super) struct Network {
    ports: Arc<Mutex<BTreeMap<u16, UnboundedSender<Packet>>>>,
}

impl Network {
    /// Opens a socket on 127.0.0.1. An earlier one on that port receives nothing more.
    pub(super) fn socket(&self, port: u16) -> Arc<Socket> {
        let (sender, incoming) = unbounded_channel();
        self.ports.lock().insert(port, sender);
        let address = SocketAddr::from(([127, 0, 0, 1], port));
        Arc::new(Socket { address, network: self.clone(), incoming: Mutex::new(incoming), loses_next: false.into() })
    }
}

#[derive(Debug)]
pub(super) struct Socket {
    pub(super) address: SocketAddr,
    network: Network,
    incoming: Mutex<UnboundedReceiver<Packet>>,
    pub(super) loses_next: AtomicBool,
}

impl Socket {
    pub(super) fn unread_packets(&self) -> usize {
        self.incoming.lock().len()
    }
}

impl AsyncUdpSocket for Socket {
    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        Box::pin(Writable)
    }

    fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        if !self.loses_next.swap(false, Ordering::Relaxed)
            && let Some(port) = self.network.ports.lock().get(&transmit.destination.port())
        {
            for packet in transmit.contents.chunks(transmit.segment_size.unwrap_or(usize::MAX)) {
                _ = port.send((self.address, packet.to_vec()));
            }
        }
        Ok(())
    }

    /// As on Linux.
    fn max_transmit_segments(&self) -> usize {
        64
    }

    fn poll_recv(
        &self,
        context: &mut Context<'_>,
        buffers: &mut [IoSliceMut<'_>],
        meta: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        let Some((addr, bytes)) = ready!(self.incoming.lock().poll_recv(context)) else { return Poll::Pending };
        buffers[0][..bytes.len()].copy_from_slice(&bytes);
        meta[0] = RecvMeta { addr, len: bytes.len(), stride: bytes.len(), ..RecvMeta::default() };
        Poll::Ready(Ok(1))
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.address)
    }
}

#[derive(Debug)]
struct Writable;

impl UdpPoller for Writable {
    fn poll_writable(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
