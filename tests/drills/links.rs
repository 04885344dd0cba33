//! The network around Redis: a TCP proxy before each port, which delays or holds what two hosts send each other.
//!
//! A proxy knows a Redis process by its source address, and a game server by the user that it logs in as. Nothing
//! hinders other callers.

use std::{
    collections::BTreeMap,
    io,
    net::{Ipv4Addr, SocketAddr},
    time::Duration,
};

use test_support::ports::free_address;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{
        TcpListener, TcpSocket, TcpStream,
        tcp::{ReadHalf, WriteHalf},
    },
    sync::watch,
    time::{Instant, timeout_at},
};

use crate::plan::SERVERS_MAX;

/// The delay of a link that is cut. As with TCP, what was sent arrives when the link is back.
pub const CUT: Duration = Duration::from_hours(1);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Host {
    Server(usize),
    /// Sentinels included.
    Redis(usize),
}

type Delays = BTreeMap<(Host, Host), Duration>;

pub fn source_address(redis: usize) -> Ipv4Addr {
    Ipv4Addr::new(127, 0, 1, u8::try_from(redis).unwrap())
}

pub fn user(server: usize) -> String {
    format!("game-server-{server}")
}

pub fn listen() -> (TcpListener, SocketAddr) {
    let (socket, address) = (TcpSocket::new_v4().unwrap(), free_address());
    socket.set_reuseaddr(true).unwrap();
    socket.bind(address).unwrap();
    (socket.listen(128).unwrap(), address)
}

#[derive(Default)]
pub struct Links {
    delays: watch::Sender<Delays>,
}

impl Links {
    /// Returns the port of a new proxy, which ends with the runtime.
    pub fn proxy(&self, host: Host, port: u16) -> u16 {
        let (listener, address) = listen();
        tokio::spawn(accept(listener, host, port, self.delays.subscribe()));
        address.port()
    }

    /// Also applies to what is under way.
    pub fn delay(&self, from: Host, to: Host, delay: Duration) {
        self.delays.send_modify(|delays| delays.extend([((from, to), delay)]));
    }

    pub fn cut(&self, one: Host, other: Host) {
        self.delay(one, other, CUT);
        self.delay(other, one, CUT);
    }

    pub fn heal(&self) {
        self.delays.send_modify(Delays::clear);
    }
}

async fn accept(listener: TcpListener, host: Host, port: u16, delays: watch::Receiver<Delays>) {
    while let Ok((near, _)) = listener.accept().await {
        tokio::spawn(connect(near, host, port, delays.clone()));
    }
}

async fn connect(mut near: TcpStream, host: Host, port: u16, delays: watch::Receiver<Delays>) -> io::Result<()> {
    let mut far = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
    near.set_nodelay(true)?;
    far.set_nodelay(true)?;
    let caller = caller(&near).await?.unwrap_or(host);
    let ((from_near, to_near), (from_far, to_far)) = (near.split(), far.split());
    tokio::select! {
        ended = forward(from_near, to_far, (caller, host), delays.clone()) => ended,
        ended = forward(from_far, to_near, (host, caller), delays) => ended,
    }
}

async fn caller(stream: &TcpStream) -> io::Result<Option<Host>> {
    if let SocketAddr::V4(address) = stream.peer_addr()?
        && let [127, 0, 1, redis] = address.ip().octets()
    {
        return Ok(Some(Host::Redis(redis.into())));
    }
    let mut first = [0; 256];
    let length = stream.peek(&mut first).await?;
    let first = String::from_utf8_lossy(&first[..length]);
    Ok((0..SERVERS_MAX).find(|server| first.contains(&user(*server))).map(Host::Server))
}

async fn forward(
    mut from: ReadHalf<'_>,
    mut to: WriteHalf<'_>,
    link: (Host, Host),
    mut delays: watch::Receiver<Delays>,
) -> io::Result<()> {
    let mut buffer = Vec::with_capacity(1 << 20);
    while from.read_buf(&mut buffer).await? > 0 {
        let read = Instant::now();
        loop {
            let Some(delay) = delays.borrow_and_update().get(&link).copied() else { break };
            let Ok(changed) = timeout_at(read + delay, delays.changed()).await else { break };
            changed.map_err(io::Error::other)?;
        }
        to.write_all(&buffer).await?;
        buffer.clear();
    }
    Ok(())
}
