//! The TCP connections between a server and its witnesses, behind traits that a simulation implements too.
//!
//! A witness marks its connection with a small maximum segment size. NAT and firewalls preserve the mark, though they
//! may change addresses and ports. A proxy opens a connection of its own, which lacks the mark.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use async_trait::async_trait;
use futures_util::FutureExt;
use socket2::{SockRef, TcpKeepalive};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpSocket, TcpStream, lookup_host},
};

use crate::{partners::Partners, platform::segments};

/// After this idle time the kernel sends a keep-alive, so that NAT and firewalls do not forget the connection.
const KEEP_ALIVE: Duration = Duration::from_secs(15);
/// The TCP maximum segment size that a witness sets, so that the watched server can tell a direct connection from a
/// proxied one. Ordinary connections use about twice this size or more on any network that can carry QUIC.
const MARK_BYTES: u32 = 640;
/// The size of one read of crash markers, and the pause in which further markers gather.
const READ_BYTES: usize = 16 * 1024;
const READ_PAUSE: Duration = Duration::from_millis(2);

/// A TCP implementation.
#[async_trait]
pub trait Tcp: Send + Sync + 'static {
    /// Listens on an address; port 0 picks a free one.
    async fn listen(&self, address: SocketAddr) -> io::Result<Box<dyn Listener>>;
    /// Connects to `host:port`. Fails with `ConnectionRefused` if no process listens there.
    async fn connect(&self, address: &str) -> io::Result<Box<dyn Socket>>;
}

/// A listening socket.
#[async_trait]
pub trait Listener: Send + Sync {
    /// Returns the local port.
    fn port(&self) -> u16;
    /// Accepts the next connection.
    async fn accept(&mut self) -> io::Result<Box<dyn Socket>>;
}

/// A connection; dropping it closes it.
#[async_trait]
pub trait Socket: Send + Sync {
    /// The address of the other end.
    fn peer(&self) -> SocketAddr;
    /// Whether an accepted connection has the small segment size that witnesses set; `true` if the OS cannot tell.
    fn is_marked(&self) -> bool {
        true
    }
    /// Sends a few bytes.
    async fn send(&mut self, bytes: &[u8]) -> io::Result<()>;
    /// Sends one byte without a runtime. The send buffer of an idle connection has room for it.
    fn send_now(&self, byte: u8);
    /// Reads one byte. The end of the stream is an error. Cancel safe.
    async fn receive(&mut self) -> io::Result<u8>;
    /// Reads the bytes that have arrived, where [`receive`](Self::receive) reads one.
    async fn receive_available(&mut self) -> io::Result<Vec<u8>>;
    /// Returns a writer that never blocks. The kernel may delay its bytes, but sends them even if the process ends.
    fn writer(&self) -> io::Result<Box<dyn io::Write + Send>>;
    /// Returns another descriptor of the connection, if it is one of the OS.
    fn duplicate(&self) -> io::Result<std::net::TcpStream> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

impl Partners {
    /// Replaces the system's TCP. It must be called before the server registers.
    pub fn use_tcp(&self, tcp: Arc<dyn Tcp>) {
        self.inner.tcp.get_or_init(|| tcp);
    }

    pub(super) fn tcp(&self) -> &dyn Tcp {
        self.inner.tcp.get_or_init(|| Arc::new(SystemTcp)).as_ref()
    }
}

/// The OS's TCP. Sockets are closed on `exec`, so programs that the game starts do not keep them open.
pub(super) struct SystemTcp;

struct SystemListener {
    listener: TcpListener,
    port: u16,
}

struct SystemSocket {
    stream: TcpStream,
    peer: SocketAddr,
}

#[async_trait]
impl Tcp for SystemTcp {
    async fn listen(&self, address: SocketAddr) -> io::Result<Box<dyn Listener>> {
        let listener = TcpListener::bind(address).await?;
        Ok(Box::new(SystemListener { port: listener.local_addr()?.port(), listener }))
    }

    async fn connect(&self, address: &str) -> io::Result<Box<dyn Socket>> {
        let mut failure = io::Error::new(io::ErrorKind::InvalidInput, "the name has no address");
        for address in lookup_host(address).await? {
            match connect_marked(address).await {
                Ok(stream) => return SystemSocket::boxed(stream),
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }
}

async fn connect_marked(address: SocketAddr) -> io::Result<TcpStream> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    segments::limit(&socket, MARK_BYTES);
    socket.connect(address).await
}

#[async_trait]
impl Listener for SystemListener {
    fn port(&self) -> u16 {
        self.port
    }

    async fn accept(&mut self) -> io::Result<Box<dyn Socket>> {
        SystemSocket::boxed(self.listener.accept().await?.0)
    }
}

impl SystemSocket {
    fn boxed(stream: TcpStream) -> io::Result<Box<dyn Socket>> {
        // Send the close notice immediately, even if the previous byte is still unacknowledged.
        stream.set_nodelay(true)?;
        SockRef::from(&stream).set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEP_ALIVE))?;
        Ok(Box::new(Self { peer: stream.peer_addr()?, stream }))
    }
}

#[async_trait]
impl Socket for SystemSocket {
    fn peer(&self) -> SocketAddr {
        self.peer
    }

    fn is_marked(&self) -> bool {
        segments::size(&self.stream).is_none_or(|bytes| bytes <= MARK_BYTES)
    }

    async fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.stream.write_all(bytes).await
    }

    fn send_now(&self, byte: u8) {
        // This fails only if the connection is already closed.
        let _ = SockRef::from(&self.stream).send(&[byte]);
    }

    async fn receive(&mut self) -> io::Result<u8> {
        self.stream.read_u8().await
    }

    async fn receive_available(&mut self) -> io::Result<Vec<u8>> {
        if self.stream.readable().now_or_never().is_none() {
            tokio::time::sleep(READ_PAUSE).await;
        }
        let mut bytes = Vec::with_capacity(READ_BYTES);
        if self.stream.read_buf(&mut bytes).await? == 0 { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(bytes) }
    }

    fn writer(&self) -> io::Result<Box<dyn io::Write + Send>> {
        // Nagle's algorithm merges the many small writes into few packets.
        self.stream.set_nodelay(false)?;
        let writer = self.duplicate()?;
        writer.set_nonblocking(true)?;
        Ok(Box::new(writer))
    }

    fn duplicate(&self) -> io::Result<std::net::TcpStream> {
        Ok(SockRef::from(&self.stream).try_clone()?.into())
    }
}
