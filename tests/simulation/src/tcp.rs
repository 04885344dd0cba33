//! Simulated TCP between servers and their witnesses, including kernel behaviour.
//!
//! Segments arrive in order, and are retransmitted after loss, a cut link or a power cut at the receiver. The kernel
//! accepts connections for a paused process and closes them for a killed process.

use std::{
    collections::{BTreeMap, VecDeque},
    io::{self, ErrorKind},
    net::SocketAddr,
    sync::Arc,
};

use parking_lot::Mutex;
use rand::{RngExt, rngs::StdRng};
use roomraft::{async_trait, internals};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use crate::{
    network::{Network, node_at, partners_address},
    world::World,
};

/// Retransmission timeout.
const RESEND_MS: u64 = 200;

#[derive(Debug, Clone, PartialEq, Eq)]
enum Segment {
    Open,
    Opened,
    Refused,
    Byte(u8),
    Markers(Vec<u8>),
    Closed,
    Reset,
}

/// Identifies one end of a connection, as (connection number, whether this is the accepting end).
type EndId = (u64, bool);

#[derive(Debug)]
struct End {
    node: usize,
    /// Delivers incoming segments to the process that owns the socket. `None` if no process owns it.
    process: Option<UnboundedSender<Segment>>,
    /// Segments in flight, with their arrival times.
    sent: VecDeque<(u64, Segment)>,
    sends_markers: bool,
}

#[derive(Debug, Default)]
struct Host {
    has_power: bool,
    has_process: bool,
    listener: Option<UnboundedSender<Socket>>,
    /// Number of active firewalls that refuse connections to this host.
    firewalls: u32,
}

#[derive(Debug)]
pub(crate) struct Tcp {
    world: Arc<World>,
    network: Arc<Network>,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    dice: StdRng,
    hosts: BTreeMap<usize, Host>,
    ends: BTreeMap<EndId, End>,
    connections: u64,
}

fn other((number, accepts): EndId) -> EndId {
    (number, !accepts)
}

impl Tcp {
    pub(crate) fn new(world: Arc<World>, network: Arc<Network>, dice: StdRng) -> Self {
        let state = State { dice, hosts: BTreeMap::new(), ends: BTreeMap::new(), connections: 0 };
        Self { world, network, state: Mutex::new(state) }
    }

    /// Creates the TCP interface for a new process on `node`.
    pub(crate) fn for_process(self: &Arc<Self>, node: usize) -> Arc<dyn internals::Tcp> {
        let mut state = self.state.lock();
        let host = state.hosts.entry(node).or_default();
        (host.has_power, host.has_process) = (true, true);
        Arc::new(Process { tcp: Arc::clone(self), node })
    }

    /// Closes a killed process's connections after `delay_ms`. Pass `None` for a power cut, where peers are not
    /// notified.
    pub(crate) fn kill(&self, node: usize, delay_ms: Option<u64>) {
        let mut state = self.state.lock();
        let host = state.hosts.entry(node).or_default();
        (host.has_power, host.has_process, host.listener) = (delay_ms.is_some(), false, None);
        for end in state.ends.values_mut().filter(|end| end.node == node) {
            match (end.process.take(), delay_ms) {
                (Some(_), Some(delay_ms)) => end.sent.push_back((self.world.now_ms() + delay_ms, Segment::Closed)),
                (None, Some(_)) => {}
                (_, None) => end.sent.clear(),
            }
        }
    }

    /// Sends bytes on the connection that carries a node's crash markers.
    pub(crate) fn send_with_markers(&self, node: usize, bytes: &[u8]) {
        let carries = |end: &End| end.node == node && end.sends_markers && end.process.is_some();
        let id = self.state.lock().ends.iter().find_map(|(id, end)| carries(end).then_some(*id));
        if let Some(id) = id {
            self.send(id, Segment::Markers(bytes.to_vec()));
        }
    }

    /// Resets a node's witness connections, as a middlebox would. With `both_ends`, the node also receives the reset.
    pub(crate) fn reset(&self, node: usize, both_ends: bool) {
        let mut state = self.state.lock();
        let accepted = state.ends.iter().filter(|((_, accepts), end)| *accepts && end.node == node);
        for id in accepted.map(|(id, _)| *id).collect::<Vec<_>>() {
            for id in [Some(other(id)), both_ends.then_some(id)].into_iter().flatten() {
                if let Some(process) = state.ends.get_mut(&id).and_then(|end| end.process.take()) {
                    let _ = process.send(Segment::Reset);
                }
            }
        }
    }

    /// Adds or removes a firewall that immediately refuses connections to `node`.
    pub(crate) fn refuse(&self, node: usize, begins: bool) {
        let mut state = self.state.lock();
        let firewalls = &mut state.hosts.entry(node).or_default().firewalls;
        *firewalls = if begins { *firewalls + 1 } else { *firewalls - 1 };
    }

    pub(crate) fn is_refused(&self, node: usize) -> bool {
        self.state.lock().hosts.get(&node).is_some_and(|host| host.firewalls > 0)
    }

    /// Returns the nodes that have an open witness connection to `node`.
    pub(crate) fn witnesses(&self, node: usize) -> Vec<usize> {
        let state = self.state.lock();
        let open = |id| state.ends.get(&id).filter(|end| end.process.is_some());
        let accepted =
            state.ends.keys().filter(|id| id.1 && open(**id).is_some_and(|end| end.node == node && !end.sends_markers));
        accepted.filter_map(|id| Some(open(other(*id))?.node)).collect()
    }

    /// Delivers the segments that are due by `now_ms`.
    pub(crate) fn deliver(self: &Arc<Self>, now_ms: u64) {
        while let Some((to, segment)) = self.next_arrival(now_ms) {
            self.world.trace("segment", &[to.0, u64::from(to.1)]);
            if segment == Segment::Open {
                self.accept(to);
                continue;
            }
            let process = self.state.lock().ends[&to].process.clone();
            match process {
                Some(process) => drop(process.send(segment)),
                None if matches!(segment, Segment::Byte(_) | Segment::Markers(_)) => self.send(to, Segment::Reset),
                None => {}
            }
        }
        let mut state = self.state.lock();
        let is_over = |id: &EndId| state.ends[id].process.is_none() && state.ends[id].sent.is_empty();
        let over: Vec<EndId> = state.ends.keys().copied().filter(|id| is_over(id) && is_over(&other(*id))).collect();
        state.ends.retain(|id, _| !over.contains(id));
    }

    fn next_arrival(&self, now_ms: u64) -> Option<(EndId, Segment)> {
        let State { dice, hosts, ends, .. } = &mut *self.state.lock();
        loop {
            let (&id, from) = ends.iter().find(|(_, end)| end.sent.front().is_some_and(|(due, _)| *due <= now_ms))?;
            let to = ends[&other(id)].node;
            let link = self.network.link(from.node, to);
            let sent = &mut ends.get_mut(&id)?.sent;
            if link.cuts == 0 && hosts.get(&to).is_some_and(|host| host.has_power) && !dice.random_bool(link.lost) {
                return Some((other(id), sent.pop_front()?.1));
            }
            sent[0].0 = now_ms + RESEND_MS;
        }
    }

    fn accept(self: &Arc<Self>, id: EndId) {
        let listener = {
            let state = self.state.lock();
            state.hosts[&state.ends[&id].node].listener.clone().filter(|listener| !listener.is_closed())
        };
        self.send(id, if listener.is_some() { Segment::Opened } else { Segment::Refused });
        if let Some(listener) = listener {
            drop(listener.send(self.socket(id)));
        }
    }

    /// Creates the socket for one end of a connection.
    fn socket(self: &Arc<Self>, id: EndId) -> Socket {
        let (sender, arrived) = unbounded_channel();
        let mut state = self.state.lock();
        state.ends.entry(id).and_modify(|end| end.process = Some(sender));
        Socket { tcp: Arc::clone(self), id, peer: state.ends[&other(id)].node, arrived }
    }

    fn send(&self, id: EndId, segment: Segment) {
        let State { dice, ends, .. } = &mut *self.state.lock();
        let link = self.network.link(ends[&id].node, ends[&other(id)].node);
        let due = self.world.now_ms() + (link.latency_us + dice.random_range(1..=link.delay_us.max(1))).div_ceil(1_000);
        ends.entry(id).and_modify(|end| end.sent.push_back((due, segment)));
    }

    fn is_open(&self, id: EndId) -> bool {
        self.state.lock().ends.get(&id).is_some_and(|end| end.process.is_some())
    }
}

struct Process {
    tcp: Arc<Tcp>,
    node: usize,
}

struct Listener(UnboundedReceiver<Socket>);

#[derive(Debug)]
struct Socket {
    tcp: Arc<Tcp>,
    id: EndId,
    peer: usize,
    arrived: UnboundedReceiver<Segment>,
}

#[async_trait]
impl internals::Tcp for Process {
    async fn listen(&self, _: SocketAddr) -> io::Result<Box<dyn internals::Listener>> {
        let (sender, accepted) = unbounded_channel();
        self.tcp.state.lock().hosts.entry(self.node).or_default().listener = Some(sender);
        Ok(Box::new(Listener(accepted)))
    }

    async fn connect(&self, address: &str) -> io::Result<Box<dyn internals::Socket>> {
        let to = node_at(address.parse().map_err(io::Error::other)?);
        if self.tcp.is_refused(to) || !self.tcp.state.lock().hosts[&self.node].has_process {
            return Err(ErrorKind::ConnectionRefused.into());
        }
        let id = {
            let mut state = self.tcp.state.lock();
            state.connections += 1;
            let (id, end) = ((state.connections, false), |node| End {
                node,
                process: None,
                sent: VecDeque::new(),
                sends_markers: false,
            });
            state.ends.extend([(id, end(self.node)), (other(id), end(to))]);
            id
        };
        let mut socket = self.tcp.socket(id);
        self.tcp.send(id, Segment::Open);
        match socket.arrived.recv().await {
            Some(Segment::Opened) => Ok(Box::new(socket)),
            Some(Segment::Refused) => Err(ErrorKind::ConnectionRefused.into()),
            _ => Err(ErrorKind::ConnectionReset.into()),
        }
    }
}

#[async_trait]
impl internals::Listener for Listener {
    fn port(&self) -> u16 {
        partners_address(0).port()
    }

    async fn accept(&mut self) -> io::Result<Box<dyn internals::Socket>> {
        Ok(Box::new(self.0.recv().await.ok_or(ErrorKind::NotConnected)?))
    }
}

#[async_trait]
impl internals::Socket for Socket {
    fn peer(&self) -> SocketAddr {
        partners_address(self.peer)
    }

    async fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        for byte in bytes {
            self.send_now(*byte);
        }
        Ok(())
    }

    fn send_now(&self, byte: u8) {
        if self.tcp.is_open(self.id) {
            self.tcp.send(self.id, Segment::Byte(byte));
        }
    }

    async fn receive(&mut self) -> io::Result<u8> {
        match self.arrived.recv().await {
            Some(Segment::Byte(byte)) => Ok(byte),
            Some(Segment::Closed) => Err(ErrorKind::UnexpectedEof.into()),
            _ => Err(ErrorKind::ConnectionReset.into()),
        }
    }

    async fn receive_available(&mut self) -> io::Result<Vec<u8>> {
        match self.arrived.recv().await {
            Some(Segment::Markers(bytes)) => Ok(bytes),
            _ => Err(ErrorKind::ConnectionReset.into()),
        }
    }

    fn writer(&self) -> io::Result<Box<dyn io::Write + Send>> {
        self.tcp.state.lock().ends.entry(self.id).and_modify(|end| end.sends_markers = true);
        Ok(Box::new(MarkerWriter { tcp: Arc::clone(&self.tcp), id: self.id }))
    }
}

/// Adds crash markers to the segment that is still in flight, if there is one.
struct MarkerWriter {
    tcp: Arc<Tcp>,
    id: EndId,
}

impl io::Write for MarkerWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut state = self.tcp.state.lock();
        let end = state.ends.get_mut(&self.id).filter(|end| end.process.is_some()).ok_or(ErrorKind::BrokenPipe)?;
        if let Some((_, Segment::Markers(waiting))) = end.sent.back_mut() {
            waiting.extend_from_slice(bytes);
        } else {
            drop(state);
            self.tcp.send(self.id, Segment::Markers(bytes.to_vec()));
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        let process = self.tcp.state.lock().ends.get_mut(&self.id).and_then(|end| end.process.take());
        if process.is_some() {
            self.tcp.send(self.id, Segment::Closed);
        }
    }
}
