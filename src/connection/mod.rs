//! One player's connection as rooms see it: its send queue, and how its writes are batched.

pub(crate) mod arrival;
pub(crate) mod disconnect_cause;
pub(crate) mod gathering;
pub(crate) mod write_batch;

use std::{
    fmt,
    sync::{
        Arc, OnceLock, Weak,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
    },
};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::sync::{
    Notify,
    mpsc::{
        self,
        error::{TryRecvError, TrySendError},
    },
};
use tokio_util::sync::CancellationToken;

use self::{arrival::Arrival, disconnect_cause::DisconnectCause, write_batch::Flush};
use crate::{
    model::{KeptLogin, ServerId},
    protocol::{Acknowledgement, Packet, message::UNCERTAIN},
};

/// How many bytes a send queue holds, unless configured otherwise.
pub(crate) const SEND_QUEUE_BYTES: usize = 4 * 1024 * 1024;
/// The memory that a queued message takes beside its content: its place in the channel, and its allocation's header.
const MESSAGE_OVERHEAD_BYTES: usize = 80;

/// A message to a player.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outgoing {
    /// A text message: one JSON packet.
    Text(Arc<str>),
    /// A raw binary message: game data.
    Binary(Bytes),
}

impl Outgoing {
    /// A [message packet](Packet::Message).
    pub(crate) fn message(name: &str, data: Value) -> Self {
        Self::Text(Packet::Message { name: name.to_owned(), data }.encode().into())
    }

    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::Text(text) => text.len(),
            Self::Binary(bytes) => bytes.len(),
        }
    }
}

/// The id of a connection, unique in this process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnectionId(u64);

/// One player's connection as rooms see it: a bounded send queue. Cheap to clone.
///
/// A full queue closes the connection: a player that reads too slowly is disconnected, so that its
/// messages do not fill the memory. The queue is limited in messages and in bytes.
#[derive(Debug, Clone)]
pub struct Connection(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    id: ConnectionId,
    queue: Queue,
    /// Whether `closed` is cancelled. Cached here because it is read for every message, and checking the token takes a
    /// lock.
    is_closed: AtomicBool,
    closed: CancellationToken,
    close_cause: OnceLock<DisconnectCause>,
    /// Cancelled once the gateway has passed all of the player's buffered messages to the room. Unset until
    /// `defer_disconnect` is called.
    drained: OnceLock<CancellationToken>,
    /// Whether the client supports the compact encoding of a room's state.
    reads_compact: AtomicBool,
    reads_list_shifts: AtomicBool,
    reads_motion: AtomicBool,
    login: Mutex<KeptLogin>,
    arrival: Mutex<Arrival>,
    acknowledgement: Mutex<Acknowledgement>,
    /// The number of the player's last `send` that its room has taken, even if that is not acknowledged yet.
    taken_send: AtomicU64,
    /// Empty if the player cannot be pinged.
    pinger: OnceLock<Weak<dyn Pinger>>,
    /// Whether the player has read its last `$left` before the connection closed.
    has_read_all: AtomicBool,
}

/// Finds out whether a connection still carries data from its player.
pub(crate) trait Pinger: Send + Sync {
    /// Sends a ping, and returns once anything arrives.
    fn ping(&self) -> BoxFuture<'_, ()>;
    /// Returns once the player has read all that was written to it before. Never, if only the connection's end tells.
    fn confirm(&self) -> BoxFuture<'_, ()> {
        Box::pin(std::future::pending())
    }
}

/// The queue for messages to a player.
#[derive(Debug)]
enum Queue {
    /// A dedicated queue for a local socket.
    Own { messages: mpsc::Sender<Queued>, load: Arc<Load> },
    /// A queue shared by all players of a remote gateway.
    Shared(Arc<dyn SharedQueue>),
}

/// One player's handle to the shared send queue for another server's gateway.
pub(crate) trait SharedQueue: fmt::Debug + Send + Sync {
    /// Queues a message; `false` if the queue is full or closed.
    fn send(&self, message: Outgoing) -> bool;
    /// Reports that the room has handled the player's messages up to this number.
    fn report_handled(&self, number: u64);
    fn acknowledge(&self, acknowledgement: Acknowledgement);
    fn gateway(&self) -> &ServerId;
}

/// A socket that senders can write to directly, bypassing the connection's task.
pub(crate) trait DirectSocket: fmt::Debug + Send + Sync {
    /// Buffers a message for the next [`flush`](Self::flush).
    fn buffer(&self, message: &Outgoing) -> Buffered;
    /// Writes as much as possible without blocking. If data remains, returns the batch's full size in bytes, and the
    /// connection's task must write the rest.
    fn flush(&self) -> Option<usize>;
}

/// The result of buffering a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Buffered {
    /// The message is the first that this thread has buffered since the last flush.
    First,
    /// The message was appended to earlier ones.
    Later,
    /// The buffer is full and must be flushed now.
    Full,
    /// Earlier messages are still unwritten, so the caller must queue this one.
    Refused,
}

/// An item in a player's own queue.
#[derive(Debug)]
pub(crate) enum Queued {
    Message(Outgoing),
    /// A batch was only partly written, and the rest is in the socket's buffer. Holds the size of the whole batch in
    /// bytes.
    Rest(usize),
}

impl Queued {
    fn bytes(&self) -> usize {
        match self {
            Self::Message(message) => message.bytes().max(1),
            Self::Rest(bytes) => (*bytes).max(1),
        }
    }
}

/// The state of a player's own queue.
#[derive(Debug)]
struct Load {
    /// The player's socket, if messages can be written to it directly while nothing is queued.
    direct: OnceLock<Weak<dyn DirectSocket>>,
    /// Bytes that are queued or being written; each message counts as one byte at least.
    bytes: AtomicUsize,
    bytes_max: usize,
    /// What each waiting message counts against `bytes_max` beside its size.
    overhead_bytes: usize,
    /// Size in bytes of the oversized message in the queue, or 0 if there is none. The queue may hold one message
    /// larger than `bytes_max`, and that message does not count against `bytes_max`.
    oversized: AtomicUsize,
    /// Notified when bytes were written.
    written: Notify,
    overrun: AtomicBool,
    /// Whether the gateway reconnects the player automatically after a migration or failover.
    gateway_reconnects: AtomicBool,
}

/// The receiving end of a connection's send queue, for the task that writes to the socket.
#[derive(Debug)]
pub struct SendQueue {
    messages: mpsc::Receiver<Queued>,
    load: Arc<Load>,
    /// The size of the last dequeued message, which is being written to the socket.
    writing: usize,
    closed: CancellationToken,
}

impl Connection {
    /// Creates a connection whose queue holds up to `capacity` messages and up to 4 MiB.
    pub fn new(capacity: usize) -> (Self, SendQueue) {
        Self::with_bytes(capacity, SEND_QUEUE_BYTES)
    }

    /// Creates a connection whose queue holds up to `capacity` messages and up to `bytes_max` bytes. One message larger
    /// than `bytes_max` may be queued in addition.
    pub fn with_bytes(capacity: usize, bytes_max: usize) -> (Self, SendQueue) {
        Self::with_overhead(capacity, bytes_max, 0)
    }

    /// Like [`with_bytes`](Self::with_bytes), but `bytes_max` limits the queue's memory, even with many small messages.
    pub(crate) fn with_memory(capacity: usize, bytes_max: usize) -> (Self, SendQueue) {
        Self::with_overhead(capacity, bytes_max, MESSAGE_OVERHEAD_BYTES)
    }

    fn with_overhead(capacity: usize, bytes_max: usize, overhead_bytes: usize) -> (Self, SendQueue) {
        let (queue, messages) = mpsc::channel(capacity.clamp(1, tokio::sync::Semaphore::MAX_PERMITS));
        let load = Arc::new(Load {
            direct: OnceLock::new(),
            bytes: AtomicUsize::new(0),
            bytes_max,
            overhead_bytes,
            oversized: AtomicUsize::new(0),
            written: Notify::new(),
            overrun: AtomicBool::new(false),
            gateway_reconnects: AtomicBool::new(false),
        });
        let connection = Self::on(Queue::Own { messages: queue, load: Arc::clone(&load) });
        let closed = connection.0.closed.clone();
        (connection, SendQueue { messages, load, writing: 0, closed })
    }

    /// Creates the connection of a relayed player.
    pub(crate) fn shared(queue: Arc<dyn SharedQueue>) -> Self {
        Self::on(Queue::Shared(queue))
    }

    fn on(queue: Queue) -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(1);
        let id = ConnectionId(NEXT.fetch_add(1, Ordering::Relaxed));
        let is_closed = AtomicBool::new(false);
        let closed = CancellationToken::new();
        let reads_compact = AtomicBool::new(false);
        Self(Arc::new(Inner {
            id,
            queue,
            is_closed,
            closed,
            close_cause: OnceLock::new(),
            drained: OnceLock::new(),
            reads_compact,
            reads_list_shifts: AtomicBool::new(false),
            reads_motion: AtomicBool::new(false),
            login: Mutex::default(),
            arrival: Mutex::default(),
            acknowledgement: Mutex::default(),
            taken_send: AtomicU64::new(0),
            pinger: OnceLock::new(),
            has_read_all: AtomicBool::new(false),
        }))
    }

    /// The connection's id.
    pub fn id(&self) -> ConnectionId {
        self.0.id
    }

    /// Writes or queues a message; `false` if the connection is closed, or was closed just now because its queue is full.
    pub fn send(&self, message: Outgoing) -> bool {
        if self.is_closed() {
            return false;
        }
        let sent = match &self.0.queue {
            Queue::Own { messages, load } => {
                match load.socket().map_or(Buffered::Refused, |socket| socket.buffer(&message)) {
                    Buffered::First => {
                        write_batch::add(Arc::<Inner>::clone(&self.0));
                        true
                    }
                    Buffered::Later => true,
                    Buffered::Full => {
                        self.0.flush();
                        !self.is_closed()
                    }
                    Buffered::Refused => load.queue(messages, Queued::Message(message)),
                }
            }
            Queue::Shared(queue) => queue.send(message),
        };
        if !sent {
            self.close_for(if self.has_own_queue() { DisconnectCause::Broken } else { DisconnectCause::GatewayLost });
        }
        sent
    }

    /// Reports to a relayed player's gateway that the room has handled the player's messages up to `number`.
    pub(crate) fn report_handled(&self, number: u64) {
        if let Queue::Shared(queue) = &self.0.queue {
            queue.report_handled(number);
        }
    }

    /// The server that relays the connection.
    pub(crate) fn gateway(&self) -> Option<&ServerId> {
        if let Queue::Shared(queue) = &self.0.queue { Some(queue.gateway()) } else { None }
    }

    /// Whether the connection has a dedicated queue, which means that it is not relayed.
    pub(crate) fn has_own_queue(&self) -> bool {
        self.load().is_some()
    }

    /// Lets messages be written to this socket directly, as long as nothing is queued.
    pub(crate) fn set_direct(&self, socket: Weak<dyn DirectSocket>) {
        if let Some(load) = self.load() {
            // Ignore the result: a connection's socket is set only once.
            let _ = load.direct.set(socket);
        }
    }

    /// Whether the connection was closed because its own queue was full.
    pub fn is_overrun(&self) -> bool {
        self.load().is_some_and(|load| load.overrun.load(Ordering::Acquire))
    }

    /// Sets whether the gateway reconnects this player automatically.
    pub(crate) fn set_gateway_reconnects(&self, gateway_reconnects: bool) {
        if let Some(load) = self.load() {
            load.gateway_reconnects.store(gateway_reconnects, Ordering::Release);
        }
    }

    /// Whether the gateway reconnects the player automatically after a migration or failover. If so, the room does not
    /// notify the player.
    pub(crate) fn gateway_reconnects(&self) -> bool {
        self.load().is_none_or(|load| load.gateway_reconnects.load(Ordering::Acquire))
    }

    /// Sets whether the player's client reads the compact form of a room's state.
    pub(crate) fn set_reads_compact(&self, reads_compact: bool) {
        self.0.reads_compact.store(reads_compact, Ordering::Release);
    }

    /// Whether the player's client supports the compact encoding of a room's state. Other clients get JSON.
    pub(crate) fn reads_compact(&self) -> bool {
        self.0.reads_compact.load(Ordering::Acquire)
    }

    pub(crate) fn set_reads_list_shifts(&self, reads_list_shifts: bool) {
        self.0.reads_list_shifts.store(reads_list_shifts, Ordering::Release);
    }

    /// Whether the player's client has asked for compact patches that follow the items of a list when they shift.
    pub(crate) fn reads_list_shifts(&self) -> bool {
        self.0.reads_list_shifts.load(Ordering::Acquire)
    }

    pub(crate) fn set_reads_motion(&self, reads_motion: bool) {
        self.0.reads_motion.store(reads_motion, Ordering::Release);
    }

    /// Whether the player's client reads compact patches that predict numbers, and binary ticks.
    pub(crate) fn reads_motion(&self) -> bool {
        self.0.reads_motion.load(Ordering::Acquire)
    }

    /// Sets the login for the player's next join.
    pub(crate) fn set_login(&self, login: KeptLogin) {
        *self.0.login.lock() = login;
    }

    pub(crate) fn login(&self) -> KeptLogin {
        self.0.login.lock().clone()
    }

    /// Call before each join or reconnect.
    pub(crate) fn set_arrival(&self, arrival: Arrival) {
        *self.0.arrival.lock() = arrival;
    }

    pub(crate) fn arrival(&self) -> Arrival {
        self.0.arrival.lock().clone()
    }

    /// Adds to what the client is told with each echo of a heartbeat. It learns of uncertain sends at once, since it may
    /// leave before the next echo.
    pub(crate) fn acknowledge(&self, acknowledgement: Acknowledgement) {
        let (before, after) = self.add_acknowledgement(acknowledgement);
        if let Queue::Shared(queue) = &self.0.queue {
            queue.acknowledge(acknowledgement);
        } else if after.uncertain != before.uncertain && (before.handled.is_some() || self.arrival().is_automatic) {
            self.send(Outgoing::message(UNCERTAIN, after.notice(&[])));
        }
    }

    /// Like [`acknowledge`](Self::acknowledge), without a notice. Returns the sum before and after.
    pub(crate) fn add_acknowledgement(&self, acknowledgement: Acknowledgement) -> (Acknowledgement, Acknowledgement) {
        let mut sum = self.0.acknowledgement.lock();
        let before = *sum;
        sum.add(acknowledgement);
        (before, *sum)
    }

    pub(crate) fn acknowledgement(&self) -> Acknowledgement {
        *self.0.acknowledgement.lock()
    }

    pub(crate) fn set_taken_send(&self, number: u64) {
        self.0.taken_send.store(number, Ordering::Release);
    }

    /// Call before the connection enters a room. Returns the acknowledgement so far, and the last send that was taken.
    pub(crate) fn reset_sends(&self) -> (Acknowledgement, u64) {
        (std::mem::take(&mut self.0.acknowledgement.lock()), self.0.taken_send.swap(0, Ordering::AcqRel))
    }

    pub(crate) fn set_pinger(&self, pinger: Weak<dyn Pinger>) {
        self.0.pinger.get_or_init(|| pinger);
    }

    /// Returns a future that pings the player and ends with the answer; `None` if this connection has no pings.
    pub(crate) fn ping(&self) -> Option<impl Future<Output = ()> + use<>> {
        let pinger = self.0.pinger.get()?.upgrade();
        Some(async move {
            match pinger {
                Some(pinger) => pinger.ping().await,
                None => std::future::pending().await,
            }
        })
    }

    pub(crate) fn has_pings(&self) -> bool {
        self.0.pinger.get().is_some()
    }

    /// Waits until the player has read all that was sent to it; `false` if the connection closes without that proof.
    /// Without pings, an open connection counts as proof.
    pub(crate) async fn reads_all(&self) -> bool {
        let Some(pinger) = self.0.pinger.get() else { return !self.is_closed() };
        // A ping overtakes the queue.
        self.unwritten_at_most(0).await;
        if let Some(pinger) = pinger.upgrade().filter(|_| !self.is_closed()) {
            tokio::select! {
                biased;
                () = pinger.confirm() => return true,
                () = self.closed() => {}
            }
        }
        self.0.has_read_all.load(Ordering::Acquire)
    }

    /// Records that the player has read its last `$left`. Call right before the connection is closed.
    pub(crate) fn set_read_all(&self) {
        self.0.has_read_all.store(true, Ordering::Release);
    }

    fn load(&self) -> Option<&Load> {
        match &self.0.queue {
            Queue::Own { load, .. } => Some(load),
            Queue::Shared(_) => None,
        }
    }

    /// Waits until the player's own queue holds at most `bytes` unwritten bytes, or the connection is closed.
    pub async fn unwritten_at_most(&self, bytes: usize) {
        let Some(load) = self.load() else { return };
        loop {
            let written = load.written.notified();
            if load.bytes.load(Ordering::Acquire) <= bytes {
                return;
            }
            tokio::select! {
                () = written => {}
                () = self.closed() => return,
            }
        }
    }

    /// Closes the connection. Queued messages are still written.
    pub fn close(&self) {
        self.0.close();
    }

    pub(crate) fn close_for(&self, cause: DisconnectCause) {
        self.set_close_cause(cause);
        self.close();
    }

    /// Records why the connection is about to close. The first cause counts.
    pub(crate) fn set_close_cause(&self, cause: DisconnectCause) {
        if !self.is_closed() {
            let _ = self.0.close_cause.set(cause);
        }
    }

    pub(crate) fn close_cause(&self) -> Option<DisconnectCause> {
        if self.is_overrun() { Some(DisconnectCause::Slow) } else { self.0.close_cause.get().copied() }
    }

    /// Whether the connection was closed.
    pub fn is_closed(&self) -> bool {
        self.0.is_closed.load(Ordering::Acquire)
    }

    /// Returns once the connection is closed.
    pub async fn closed(&self) {
        self.0.closed.cancelled().await;
    }

    /// Keeps rooms from treating the player as disconnected before [`set_drained`](Self::set_drained).
    pub(crate) fn defer_disconnect(&self) {
        self.0.drained.get_or_init(CancellationToken::new);
    }

    /// Reports that the gateway has delivered the player's last message.
    pub(crate) fn set_drained(&self) {
        if let Some(drained) = self.0.drained.get() {
            drained.cancel();
        }
    }

    /// Waits until the connection is closed and the gateway has delivered the player's buffered messages.
    pub(crate) async fn drained(&self) {
        self.closed().await;
        if let Some(drained) = self.0.drained.get() {
            drained.cancelled().await;
        }
    }
}

impl Inner {
    fn close(&self) {
        self.is_closed.store(true, Ordering::Release);
        self.closed.cancel();
    }
}

impl Flush for Inner {
    fn flush(&self) {
        if let Queue::Own { messages, load } = &self.queue
            && let Some(bytes) = load.direct.get().and_then(Weak::upgrade).and_then(|socket| socket.flush())
            && !load.queue(messages, Queued::Rest(bytes))
        {
            self.close();
        }
    }
}

impl Load {
    /// Queues an item; returns `false` if the queue is full or closed.
    fn queue(&self, queue: &mpsc::Sender<Queued>, queued: Queued) -> bool {
        let bytes = queued.bytes();
        let oversized = self.oversized.load(Ordering::Acquire);
        let before = self.bytes.fetch_add(bytes, Ordering::AcqRel);
        let fits = if bytes > self.bytes_max {
            self.oversized.compare_exchange(0, bytes, Ordering::AcqRel, Ordering::Acquire).is_ok()
        } else {
            let overhead = (queue.max_capacity() - queue.capacity()) * self.overhead_bytes;
            before.saturating_sub(oversized).saturating_add(bytes + overhead) <= self.bytes_max
        };
        let full = if fits {
            match queue.try_send(queued) {
                Ok(()) => return true,
                Err(refused) => matches!(refused, TrySendError::Full(_)),
            }
        } else {
            true
        };
        self.bytes.fetch_sub(bytes, Ordering::AcqRel);
        self.overrun.fetch_or(full, Ordering::Release);
        false
    }

    /// Returns the socket for direct writes, but only while nothing is queued, so that messages stay in order.
    fn socket(&self) -> Option<Arc<dyn DirectSocket>> {
        self.direct.get().filter(|_| self.bytes.load(Ordering::Acquire) == 0)?.upgrade()
    }
}

impl SendQueue {
    /// Receives the next message, and marks the previous one as written. Cancel-safe.
    ///
    /// Returns `None` once the queue is empty and the connection is closed or dropped. Close the socket then.
    pub async fn recv(&mut self) -> Option<Outgoing> {
        let closed = self.closed.clone();
        while let Some(next) = closed.run_until_cancelled(self.next()).await {
            if let Queued::Message(message) = next? {
                return Some(message);
            }
        }
        self.try_recv().ok()
    }

    /// Receives the next item, which is either a message or the marker for a partly written batch.
    pub(crate) async fn next(&mut self) -> Option<Queued> {
        self.count_written();
        let next = self.messages.recv().await;
        self.writing = next.as_ref().map_or(0, Queued::bytes);
        next
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.messages.len()
    }

    /// Receives the next message without waiting. Marks the previous message as written.
    ///
    /// # Errors
    /// If the queue is empty: `Disconnected` once the connection is closed or dropped, and `Empty` before.
    pub fn try_recv(&mut self) -> Result<Outgoing, TryRecvError> {
        if self.closed.is_cancelled() {
            self.messages.close();
        }
        loop {
            self.count_written();
            let next = self.messages.try_recv()?;
            self.writing = next.bytes();
            if let Queued::Message(message) = next {
                return Ok(message);
            }
        }
    }

    fn count_written(&mut self) {
        let written = std::mem::take(&mut self.writing);
        if written > 0 {
            self.load.bytes.fetch_sub(written, Ordering::AcqRel);
            if written > self.load.bytes_max {
                self.load.oversized.store(0, Ordering::Release);
            }
            self.load.written.notify_waiters();
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    fn text(bytes: usize) -> Outgoing {
        Outgoing::Text("x".repeat(bytes).into())
    }

    #[test]
    fn exceeding_the_byte_limit_closes_the_connection() {
        let (connection, mut queue) = Connection::with_bytes(100, 1000);
        assert!(connection.send(text(600)) && connection.send(text(400)));
        queue.try_recv().unwrap();
        assert!(!connection.is_closed());
        queue.try_recv().unwrap();
        assert!(connection.send(text(600)), "the first one was written");
        assert!(!connection.send(text(1)), "400 bytes are being written, 600 wait");
        assert!(connection.is_overrun() && connection.is_closed());
    }

    #[test]
    fn a_single_message_may_be_larger_than_the_queue() {
        let (connection, mut queue) = Connection::with_bytes(100, 1000);
        assert!(connection.send(text(5000)));
        assert_eq!(queue.try_recv(), Ok(text(5000)));
        assert!(queue.try_recv().is_err());
        assert!(connection.send(text(5000)), "nothing waits any more");
        assert!(connection.send(text(1)));
        assert!(!connection.send(text(5000)));
    }

    #[test]
    fn waiting_for_unwritten_bytes_ends_when_the_queue_drains() {
        let (connection, mut queue) = Connection::new(100);
        connection.send(text(60));
        connection.send(text(50));
        let mut waiting = Box::pin(connection.unwritten_at_most(50));
        assert_eq!(waiting.as_mut().now_or_never(), None);
        queue.try_recv().unwrap();
        assert_eq!(waiting.as_mut().now_or_never(), None, "the first is being written");
        queue.try_recv().unwrap();
        assert_eq!(waiting.as_mut().now_or_never(), Some(()));
        connection.close();
        assert_eq!(connection.unwritten_at_most(0).now_or_never(), Some(()));
    }
}
