//! Queues a node's commands and sends them to the leader, with retries.
//!
//! ```text
//! callers ─┬─ calls ──────▶ up to 4 frames in flight, each retried until all its commands are answered
//!          └─ snapshots ──▶ up to 2 smaller ones
//! ```
//! Every command has a number that stays the same at each retry, so the registry runs it only once. Concurrent commands
//! are batched into one frame and one log entry. A command whose caller has stopped waiting is not retried; its outcome
//! is then unknown.

use std::{
    collections::{BTreeSet, VecDeque},
    ops::Range,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use tokio::{
    sync::{mpsc, oneshot},
    task::JoinSet,
    time::timeout,
};

use super::route::Route;
use crate::{
    adapter::{AdapterError, AdapterResult},
    codec::CodecError,
    raft::{
        batch::{Batch, Proposal},
        peers::messages::ApplicationRefusal,
    },
    registry::{CommandId, InternalOperation, Operation, ProposerId, Rejection, Reply, SNAPSHOT_BYTES_MAX},
    util::task::{boxed, spawn},
};

/// Maximum number of in-flight frames for commands other than room snapshots.
const FRAMES_MAX: usize = 4;
/// Multiplies `FRAMES_MAX` when the voters are far apart, because frames then mostly wait on the network.
const REMOTE_FACTOR: usize = 8;
/// Maximum number of commands in a frame. Applying a frame blocks registry reads.
const FRAME_COMMANDS_MAX: usize = 256;
/// A frame is full once it has this many bytes.
const FRAME_BYTES: usize = 1024 * 1024;
/// Maximum number of room snapshot frames in flight.
const SNAPSHOT_FRAMES_MAX: usize = 2;
/// A snapshot frame is full at this many bytes. Kept small because later log entries wait until it is on disk.
const SNAPSHOT_FRAME_BYTES: usize = 256 * 1024;
/// Maximum command size in bytes: the largest room snapshot plus the other fields. A larger command would not fit in a
/// replication frame, and would block all later log entries.
const COMMAND_BYTES_MAX: usize = SNAPSHOT_BYTES_MAX + 64 * 1024;
/// Capacity of the channel from callers to the queue.
const QUEUE_MAX: usize = 65_536;
/// Minimum queue length at which operations are removed if their callers have stopped waiting.
const PRUNE_FROM: usize = 1024;

/// A handle for proposing operations. Cheap to clone.
#[derive(Debug, Clone)]
pub(in crate::raft) struct Proposer {
    inbox: mpsc::Sender<Waiting>,
}

/// An operation whose caller waits for the reply.
#[derive(Debug)]
struct Waiting {
    proposal: Proposal,
    is_snapshot: bool,
    answer: oneshot::Sender<Reply>,
    /// Whether the command may have reached a leader.
    sent: Arc<AtomicBool>,
}

impl Proposer {
    /// Starts the task that sends proposals to the leader. Must be called on the Raft runtime.
    pub(in crate::raft) fn start(id: ProposerId, route: Arc<Route>) -> Self {
        let (inbox, callers) = mpsc::channel(QUEUE_MAX);
        let numbers = Numbers { id, next: 1, unsettled: BTreeSet::new() };
        let calls = Lane { remote_factor: REMOTE_FACTOR, ..Lane::new(FRAMES_MAX, FRAME_BYTES) };
        let snapshots = Lane::new(SNAPSHOT_FRAMES_MAX, SNAPSHOT_FRAME_BYTES);
        let queue = Queue { route, numbers, calls, snapshots };
        spawn(queue.run(callers));
        Self { inbox }
    }

    /// Proposes an operation and returns its reply. The operation is applied only once, even if retried.
    ///
    /// # Errors
    /// `Unavailable` if it reached no leader within `deadline`; `Timeout` if it may have reached one; `TooLarge` if it
    /// is too large to be replicated.
    pub(in crate::raft) async fn propose(&self, operation: Operation, deadline: Duration) -> AdapterResult<Reply> {
        let proposal = encode(&operation)?;
        let (answer, answered) = oneshot::channel();
        let sent = Arc::new(AtomicBool::new(false));
        let is_snapshot = matches!(
            operation,
            Operation::SaveSnapshot { .. }
                | Operation::Internal(
                    InternalOperation::ImportRoom { .. }
                        | InternalOperation::AddCalls(_)
                        | InternalOperation::EndRoom(..)
                        | InternalOperation::StoreEndings(_)
                )
        );
        let waiting = Waiting { proposal, is_snapshot, answer, sent: Arc::clone(&sent) };
        let outcome = timeout(deadline, async {
            self.inbox.send(waiting).await.map_err(|_| AdapterError::Disconnected)?;
            answered.await.map_err(|_| AdapterError::Timeout("the node was stopped".to_owned()))
        });
        match outcome.await {
            Ok(outcome) => outcome,
            Err(_) if sent.load(Ordering::Relaxed) => {
                Err(AdapterError::Timeout(format!("no quorum answered within {} ms", deadline.as_millis())))
            }
            Err(_) => Err(AdapterError::Unavailable(format!("no leader within {} ms", deadline.as_millis()))),
        }
    }
}

/// A node's pending commands. Room snapshots are large, so a separate lane keeps them from delaying other calls.
struct Queue {
    route: Arc<Route>,
    numbers: Numbers,
    calls: Lane,
    snapshots: Lane,
}

/// A queue of commands and its in-flight frames.
struct Lane {
    waiting: VecDeque<Waiting>,
    /// Queue length at which abandoned operations are next pruned.
    prune_at: usize,
    /// One task per in-flight frame. Each task returns the serial numbers of its commands.
    frames: JoinSet<Range<u64>>,
    frames_max: usize,
    remote_factor: usize,
    /// A frame is full once it has this many bytes.
    frame_bytes: usize,
}

/// Assigns serial numbers to a node's commands.
struct Numbers {
    id: ProposerId,
    next: u64,
    /// Serial numbers of the commands in flight.
    unsettled: BTreeSet<u64>,
}

impl Queue {
    /// Queues and sends the callers' commands until the last [`Proposer`] is dropped.
    async fn run(mut self, mut callers: mpsc::Receiver<Waiting>) {
        let mut arrived = Vec::new();
        loop {
            tokio::select! {
                biased;
                Some(settled) = self.calls.frames.join_next() => self.numbers.settle(settled.unwrap_or_default()),
                Some(settled) = self.snapshots.frames.join_next() => self.numbers.settle(settled.unwrap_or_default()),
                count = callers.recv_many(&mut arrived, FRAME_COMMANDS_MAX) => {
                    if count == 0 {
                        return;
                    }
                    for waiting in arrived.drain(..) {
                        let lane = if waiting.is_snapshot { &mut self.snapshots } else { &mut self.calls };
                        lane.waiting.push_back(waiting);
                    }
                }
            }
            for lane in [&mut self.calls, &mut self.snapshots] {
                lane.send(&mut self.numbers, &self.route);
            }
        }
    }
}

impl Lane {
    fn new(frames_max: usize, frame_bytes: usize) -> Self {
        Self {
            waiting: VecDeque::new(),
            prune_at: PRUNE_FROM,
            frames: JoinSet::new(),
            frames_max,
            remote_factor: 1,
            frame_bytes,
        }
    }

    /// Sends queued commands, up to the limit of in-flight frames.
    fn send(&mut self, numbers: &mut Numbers, route: &Arc<Route>) {
        let factor = if route.node.timing().current().round_trip.is_zero() { 1 } else { self.remote_factor };
        while self.frames.len() < self.frames_max * factor {
            let first = numbers.next;
            let frame = self.next_frame(numbers);
            if frame.is_empty() {
                break;
            }
            let route = Arc::clone(route);
            let serials = first..numbers.next;
            self.frames.spawn(boxed(async move {
                send_until_answered(&route, frame).await;
                serials
            }));
        }
        self.prune_at = prune(&mut self.waiting, self.prune_at);
    }

    /// Dequeues the commands for one frame and numbers them consecutively.
    fn next_frame(&mut self, numbers: &mut Numbers) -> Vec<Waiting> {
        let mut frame = Vec::new();
        let mut bytes = 0;
        while frame.len() < FRAME_COMMANDS_MAX && bytes < self.frame_bytes {
            let Some(mut waiting) = self.waiting.pop_front() else { break };
            if waiting.answer.is_closed() {
                continue;
            }
            bytes += waiting.proposal.operation_bytes();
            waiting.proposal = waiting.proposal.by(numbers.assign());
            frame.push(waiting);
        }
        frame
    }
}

impl Numbers {
    fn assign(&mut self) -> CommandId {
        let serial = self.next;
        self.next += 1;
        self.unsettled.insert(serial);
        let settled_below = self.unsettled.first().copied().unwrap_or(serial);
        CommandId { proposer: self.id, serial, settled_below }
    }

    fn settle(&mut self, serials: impl IntoIterator<Item = u64>) {
        for serial in serials {
            self.unsettled.remove(&serial);
        }
    }
}

fn encode(operation: &Operation) -> AdapterResult<Proposal> {
    let invalid = |error: CodecError| Rejection::Invalid(error.to_string());
    let proposal = Proposal::new(operation).map_err(invalid)?;
    // A log entry that cannot be decoded would stop every node.
    proposal.check_readable().map_err(invalid)?;
    let bytes = proposal.operation_bytes();
    if bytes > COMMAND_BYTES_MAX {
        let what = "a write to the registry".to_owned();
        return Err(AdapterError::TooLarge { what, bytes, limit: COMMAND_BYTES_MAX });
    }
    Ok(proposal)
}

/// Removes abandoned operations once the queue length reaches `at`. Returns the next threshold. Without a quorum
/// nothing else shrinks the queue.
fn prune(waiting: &mut VecDeque<Waiting>, at: usize) -> usize {
    if waiting.len() < at {
        return at;
    }
    waiting.retain(|waiting| !waiting.answer.is_closed());
    PRUNE_FROM.max(waiting.len() * 2)
}

/// Retries a frame until each command has a reply or is abandoned by its caller.
async fn send_until_answered(route: &Route, mut unanswered: Vec<Waiting>) {
    loop {
        unanswered.retain(|waiting| !waiting.answer.is_closed());
        if unanswered.is_empty() {
            return;
        }
        // Mark the commands as sent, and remember the previous flags. If this attempt is refused, the previous flags
        // are restored. Clearing the flags would be wrong, because an earlier attempt may have reached a leader.
        let before: Vec<bool> = unanswered.iter().map(|waiting| waiting.sent.swap(true, Ordering::Relaxed)).collect();
        let batch = Batch::new(unanswered.iter().map(|waiting| &waiting.proposal));
        let tried = route.node.leader();
        let outcome = match batch {
            Ok(batch) => route.propose(batch).await,
            Err(error) => Err(ApplicationRefusal::NotReady(error.to_string())),
        };
        match outcome {
            Ok(replies) if replies.len() == unanswered.len() => {
                for (waiting, reply) in unanswered.into_iter().zip(replies) {
                    // The caller may have timed out.
                    let _ = waiting.answer.send(reply);
                }
                return;
            }
            // Treat a wrong number of replies as an unknown outcome.
            Ok(_) | Err(ApplicationRefusal::Unknown(_)) => {}
            Err(_) => {
                for (waiting, before) in unanswered.iter().zip(before) {
                    waiting.sent.store(before, Ordering::Relaxed);
                }
            }
        }
        route.back_off(tried).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn waiting() -> (Waiting, oneshot::Receiver<Reply>) {
        let (answer, answered) = oneshot::channel();
        let proposal = encode(&Operation::Tick).expect("plain data");
        (Waiting { proposal, is_snapshot: false, answer, sent: Arc::default() }, answered)
    }

    #[test]
    fn abandoned_operations_are_pruned() {
        let mut queue = VecDeque::new();
        let mut at = PRUNE_FROM;
        let mut callers = Vec::new();
        for number in 0..100_000 {
            let (waiting, answered) = waiting();
            queue.push_back(waiting);
            if number < 3_000 {
                callers.push(answered);
            }
            at = prune(&mut queue, at);
            assert!(queue.len() <= 2 * callers.len() + PRUNE_FROM, "{} wait after {number}", queue.len());
        }
        let left = queue.iter().filter(|waiting| !waiting.answer.is_closed()).count();
        assert_eq!(left, 3_000, "nobody who waits is dropped");
    }

    #[test]
    fn command_id_carries_the_serial_of_the_oldest_pending_command() {
        let mut numbers = Numbers { id: ProposerId { node: 1, incarnation: 1 }, next: 1, unsettled: BTreeSet::new() };
        let [snapshot, join] = [(); 2].map(|()| numbers.assign());
        numbers.settle([join.serial]);
        assert_eq!(numbers.assign().settled_below, snapshot.serial, "the slower lane's command is still under way");
        numbers.settle([snapshot.serial]);
        assert_eq!(numbers.assign().settled_below, 3);
    }

    #[test]
    fn oversized_command_is_rejected() {
        let key = "k".repeat(COMMAND_BYTES_MAX);
        let error = encode(&Operation::AcquireLock { key, ttl_ms: 1 }).expect_err("too large");
        assert!(matches!(error, AdapterError::TooLarge { limit: COMMAND_BYTES_MAX, .. }), "{error}");
        const { assert!(COMMAND_BYTES_MAX + FRAME_BYTES < crate::quic::FRAME_BYTES_MAX) };
    }
}
