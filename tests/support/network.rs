//! Injects partitions and latency through one UDP proxy per node.
//!
//! A node sends from its listening socket, so a proxy can identify the sender of each datagram.

use std::{
    collections::{BTreeSet, HashMap},
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use tokio::{net::UdpSocket, task::JoinSet, time::sleep};

/// Larger than any datagram.
const DATAGRAM_MAX: usize = 65_536;

/// IP address of the proxies that add latency. For relay traffic, a node can advertise a different host but not a
/// different port. Each proxy therefore uses its node's port on this separate address. macOS lacks it by default.
pub const FAR_HOST: &str = "127.0.0.2";

/// A set of proxies, which stop when this is dropped.
pub struct Network {
    cuts: Arc<Mutex<Cuts>>,
    proxies: JoinSet<()>,
}

/// The nodes whose packets are dropped, identified by their listening address.
#[derive(Default)]
struct Cuts {
    /// Nodes whose outgoing packets are dropped.
    mute: BTreeSet<SocketAddr>,
    /// Nodes whose incoming packets are dropped.
    deaf: BTreeSet<SocketAddr>,
    /// Senders and receivers between which packets are dropped.
    links: BTreeSet<(SocketAddr, SocketAddr)>,
}

impl Network {
    /// Starts a proxy for each node. Returns the proxy addresses in the same order.
    pub async fn start(nodes: &[SocketAddr]) -> (Self, Vec<SocketAddr>) {
        let mut network = Self { cuts: Arc::default(), proxies: JoinSet::new() };
        let mut addresses = Vec::new();
        for node in nodes {
            let socket = UdpSocket::bind("127.0.0.1:0").await.expect("a port");
            addresses.push(socket.local_addr().expect("an address"));
            let proxy =
                Proxy { node: *node, socket: Arc::new(socket), cuts: Arc::clone(&network.cuts), delay: Duration::ZERO };
            network.proxies.spawn(proxy.run());
        }
        (network, addresses)
    }

    /// Starts one proxy per node, adding `round_trip` of latency. Each proxy listens at [`FAR_HOST`] on its node's
    /// port.
    pub async fn slow(nodes: &[SocketAddr], round_trip: Duration) -> Self {
        let mut network = Self { cuts: Arc::default(), proxies: JoinSet::new() };
        for node in nodes {
            let socket = Arc::new(UdpSocket::bind((FAR_HOST, node.port())).await.expect("a port"));
            let proxy = Proxy { node: *node, socket, cuts: Arc::clone(&network.cuts), delay: round_trip / 2 };
            network.proxies.spawn(proxy.run());
        }
        network
    }

    /// Drops all packets to and from `node`.
    pub fn cut_off(&self, node: &str) {
        self.mute(node);
        self.deafen(node);
    }

    /// Drops all packets from `node`.
    pub fn mute(&self, node: &str) {
        self.cuts.lock().mute.insert(node.parse().expect("an address"));
    }

    /// Drops all packets to `node`.
    pub fn deafen(&self, node: &str) {
        self.cuts.lock().deaf.insert(node.parse().expect("an address"));
    }

    /// Drops the packets from one socket to another, and no others.
    pub fn cut(&self, from: &str, to: &str) {
        self.cuts.lock().links.insert((from.parse().expect("an address"), to.parse().expect("an address")));
    }

    /// Undoes `mute` and `deafen` for `node`.
    pub fn rejoin(&self, node: &str) {
        let node = node.parse().expect("an address");
        let mut cuts = self.cuts.lock();
        cuts.mute.remove(&node);
        cuts.deaf.remove(&node);
    }

    /// Restores all links.
    pub fn heal(&self) {
        *self.cuts.lock() = Cuts::default();
    }
}

#[derive(Clone)]
struct Proxy {
    node: SocketAddr,
    socket: Arc<UdpSocket>,
    cuts: Arc<Mutex<Cuts>>,
    delay: Duration,
}

impl Proxy {
    async fn run(self) {
        // One socket per sender, so that the node's replies can be routed back. They are not connected, because
        // macOS would then refuse `send_to`.
        let mut senders: HashMap<SocketAddr, Arc<UdpSocket>> = HashMap::new();
        let mut answers = JoinSet::new();
        let mut buffer = vec![0; DATAGRAM_MAX];
        loop {
            let Ok((length, sender)) = self.socket.recv_from(&mut buffer).await else { continue };
            if !self.passes(sender, self.node) {
                continue;
            }
            if !senders.contains_key(&sender)
                && let Ok(forward) = UdpSocket::bind("127.0.0.1:0").await.map(Arc::new)
            {
                answers.spawn(self.clone().answer(Arc::clone(&forward), sender));
                senders.insert(sender, forward);
            }
            let Some(forward) = senders.get(&sender) else { continue };
            self.send(forward, &buffer[..length], self.node).await;
        }
    }

    async fn answer(self, forward: Arc<UdpSocket>, sender: SocketAddr) {
        let mut buffer = vec![0; DATAGRAM_MAX];
        loop {
            let Ok((length, from)) = forward.recv_from(&mut buffer).await else { continue };
            if from == self.node && self.passes(self.node, sender) {
                self.send(&self.socket, &buffer[..length], sender).await;
            }
        }
    }

    /// Sends a datagram after the configured delay. Ignores errors, because UDP may lose datagrams anyway.
    async fn send(&self, socket: &Arc<UdpSocket>, datagram: &[u8], to: SocketAddr) {
        if self.delay.is_zero() {
            let _ = socket.send_to(datagram, to).await;
            return;
        }
        let (socket, datagram, delay) = (Arc::clone(socket), datagram.to_vec(), sleep(self.delay));
        tokio::spawn(async move {
            delay.await;
            socket.send_to(&datagram, to).await
        });
    }

    fn passes(&self, from: SocketAddr, to: SocketAddr) -> bool {
        let cuts = self.cuts.lock();
        !cuts.mute.contains(&from) && !cuts.deaf.contains(&to) && !cuts.links.contains(&(from, to))
    }
}
