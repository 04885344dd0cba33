//! A simulated UDP network with delay, loss, duplication, reordering and partitions.

use std::{
    collections::{BTreeMap, VecDeque},
    io::{self, IoSliceMut},
    net::SocketAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, Waker},
};

use parking_lot::Mutex;
use quinn::{
    AsyncUdpSocket, UdpPoller,
    udp::{EcnCodepoint, RecvMeta, Transmit},
};
use rand::{RngExt, rngs::StdRng};

use crate::world::World;

/// Receive buffer limit of a socket, in datagrams.
const WAITING_MAX: usize = 2_000;

/// The ports on which each node listens for Raft traffic and for partner traffic.
const RAFT_PORT: u16 = 7400;
const PARTNERS_PORT: u16 = 7401;

/// The state of a one-way link between two nodes.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Link {
    /// Number of active faults that cut this link.
    pub(crate) cuts: u32,
    /// Probabilities of datagram loss and duplication.
    pub(crate) lost: f64,
    pub(crate) doubled: f64,
    /// Maximum jitter in microseconds. Each datagram gets a random delay, which causes reordering.
    pub(crate) delay_us: u64,
    /// Fixed latency in microseconds, in addition to the jitter.
    pub(crate) latency_us: u64,
    /// Time of the last latency increase.
    pub(crate) slowed_ms: Option<u64>,
}

/// The shortest delay in microseconds.
const DELAY_MIN_US: u64 = 100;
/// A healthy link with the delay of a local network.
pub(crate) const GOOD: Link = Link { cuts: 0, lost: 0.0, doubled: 0.0, delay_us: 900, latency_us: 0, slowed_ms: None };

#[derive(Debug)]
struct Datagram {
    from: SocketAddr,
    to: SocketAddr,
    ecn: Option<EcnCodepoint>,
    bytes: Vec<u8>,
}

/// The simulated UDP network that connects all nodes. Nodes are numbered from 0.
#[derive(Debug)]
pub(crate) struct Network {
    world: Arc<World>,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    dice: StdRng,
    links: BTreeMap<(usize, usize), Link>,
    /// Number of active faults that cut each node off from its partners.
    partner_cuts: BTreeMap<usize, u32>,
    /// Datagrams in flight, keyed by arrival time in microseconds and sequence number.
    travelling: BTreeMap<(u64, u64), Datagram>,
    sent: u64,
    sockets: BTreeMap<SocketAddr, Arc<Socket>>,
}

/// Returns the address at which `node` listens for Raft traffic.
pub(crate) fn address(node: usize) -> SocketAddr {
    let host = u8::try_from(node + 1).unwrap_or(u8::MAX);
    SocketAddr::from(([10, 0, 0, host], RAFT_PORT))
}

/// Returns the address at which `node` listens for its partners.
pub(crate) fn partners_address(node: usize) -> SocketAddr {
    SocketAddr::new(address(node).ip(), PARTNERS_PORT)
}

pub(crate) fn node_at(address: SocketAddr) -> usize {
    match address {
        SocketAddr::V4(address) => usize::from(address.ip().octets()[3]) - 1,
        SocketAddr::V6(_) => usize::MAX,
    }
}

impl Network {
    pub(crate) fn new(world: Arc<World>, dice: StdRng) -> Self {
        let state = State {
            dice,
            links: BTreeMap::new(),
            partner_cuts: BTreeMap::new(),
            travelling: BTreeMap::new(),
            sent: 0,
            sockets: BTreeMap::new(),
        };
        Self { world, state: Mutex::new(state) }
    }

    /// Binds a new socket, replacing any earlier socket at `address`.
    pub(crate) fn socket(self: &Arc<Self>, address: SocketAddr) -> Arc<Socket> {
        let socket = Arc::new(Socket { address, network: Arc::clone(self), inbox: Mutex::default() });
        self.state.lock().sockets.insert(address, Arc::clone(&socket));
        socket
    }

    /// Removes a node's sockets and their unread datagrams. The sockets send nothing more.
    pub(crate) fn unplug(&self, node: usize) {
        self.state.lock().sockets.retain(|address, _| node_at(*address) != node);
    }

    pub(crate) fn change(&self, from: usize, to: usize, change: impl FnOnce(&mut Link)) {
        let mut state = self.state.lock();
        let link = state.links.entry((from, to)).or_insert(GOOD);
        let before = *link;
        change(link);
        link.slowed_ms = if link.latency_us > before.latency_us { Some(self.world.now_ms()) } else { before.slowed_ms };
    }

    pub(crate) fn change_partner_cuts(&self, node: usize, change: impl FnOnce(&mut u32)) {
        change(self.state.lock().partner_cuts.entry(node).or_default());
    }

    pub(crate) fn link(&self, from: usize, to: usize) -> Link {
        self.state.lock().links.get(&(from, to)).copied().unwrap_or(GOOD)
    }

    /// Delivers the datagrams that are due by `now_us`.
    pub(crate) fn deliver(&self, now_us: u64) {
        loop {
            let arrived = {
                let mut state = self.state.lock();
                let State { travelling, links, sockets, .. } = &mut *state;
                let Some(next) = travelling.first_entry().filter(|next| next.key().0 <= now_us) else { return };
                let datagram = next.remove();
                let cut = links.get(&(node_at(datagram.from), node_at(datagram.to))).is_some_and(|link| link.cuts > 0);
                let socket = sockets.get(&datagram.to).filter(|_| !cut).cloned();
                socket.map(|socket| (socket, datagram))
            };
            if let Some((socket, datagram)) = arrived {
                let numbers = [node_at(datagram.from), node_at(datagram.to), datagram.bytes.len()];
                self.world.trace("arrived", &numbers.map(|number| number as u64));
                socket.take(datagram);
            }
        }
    }

    fn send(&self, from: SocketAddr, transmit: &Transmit<'_>) {
        let to = transmit.destination;
        let now_us = self.world.now_ms() * 1_000;
        let mut state = self.state.lock();
        if !state.sockets.contains_key(&from) {
            return;
        }
        let link = state.links.get(&(node_at(from), node_at(to))).copied().unwrap_or(GOOD);
        let has_no_partners = |address| state.partner_cuts.get(&node_at(address)).is_some_and(|cuts| *cuts > 0);
        let is_cut = link.cuts > 0 || (to.port() == PARTNERS_PORT && [from, to].into_iter().any(has_no_partners));
        let copies = if is_cut || state.dice.random_bool(link.lost) {
            0
        } else {
            1 + usize::from(state.dice.random_bool(link.doubled))
        };
        for _ in 0..copies {
            let delay_us = state.dice.random_range(DELAY_MIN_US..=link.delay_us.max(DELAY_MIN_US));
            state.sent += 1;
            let key = (now_us + link.latency_us + delay_us, state.sent);
            let datagram = Datagram { from, to, ecn: transmit.ecn, bytes: transmit.contents.to_vec() };
            state.travelling.insert(key, datagram);
        }
    }
}

/// A simulated UDP socket.
#[derive(Debug)]
pub(crate) struct Socket {
    address: SocketAddr,
    network: Arc<Network>,
    inbox: Mutex<Inbox>,
}

#[derive(Debug, Default)]
struct Inbox {
    arrived: VecDeque<Datagram>,
    reader: Option<Waker>,
}

impl Socket {
    fn take(&self, datagram: Datagram) {
        let mut inbox = self.inbox.lock();
        if inbox.arrived.len() < WAITING_MAX {
            inbox.arrived.push_back(datagram);
        }
        let reader = inbox.reader.take();
        drop(inbox);
        if let Some(reader) = reader {
            reader.wake();
        }
    }
}

impl AsyncUdpSocket for Socket {
    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        Box::pin(AlwaysWritable)
    }

    fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        self.network.send(self.address, transmit);
        Ok(())
    }

    fn poll_recv(
        &self,
        context: &mut Context<'_>,
        buffers: &mut [IoSliceMut<'_>],
        meta: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        let mut inbox = self.inbox.lock();
        let mut count = 0;
        for (buffer, meta) in buffers.iter_mut().zip(meta) {
            let Some(datagram) = inbox.arrived.pop_front() else { break };
            let length = datagram.bytes.len().min(buffer.len());
            buffer[..length].copy_from_slice(&datagram.bytes[..length]);
            *meta = RecvMeta { addr: datagram.from, len: length, stride: length, ecn: datagram.ecn, dst_ip: None };
            count += 1;
        }
        if count > 0 {
            return Poll::Ready(Ok(count));
        }
        inbox.reader = Some(context.waker().clone());
        Poll::Pending
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.address)
    }

    fn may_fragment(&self) -> bool {
        false
    }
}

#[derive(Debug)]
struct AlwaysWritable;

impl UdpPoller for AlwaysWritable {
    fn poll_writable(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
