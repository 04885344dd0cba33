//! Sends events to other nodes' subscribers: at most once, in order per sender.
//!
//! Each other node has a bounded queue and a sender task, with one frame in flight at a time. Events that cannot be
//! delivered are dropped and counted, and the node [is told](super::event_gap) if any were the game's.
//! [Conditional messages](super::conditional) share the queue, which keeps the order.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use metrics::counter;
use parking_lot::Mutex;
use tokio::{
    sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc, oneshot},
    time::Instant,
};

use super::{
    event_codec::Encoded,
    event_frame::{Frame, Outgoing},
    event_gap::Gap,
};
use crate::{
    adapter::{AdapterError, AdapterResult},
    raft::{
        member::{AskError, RaftNode},
        peers::messages::{ApplicationRefusal, ApplicationResponse},
        types::NodeNumber,
    },
    util::task::boxed,
};

/// Maximum number of queued events per node.
const QUEUE_MAX: usize = 8192;
/// Maximum size of the queued events per node, in bytes.
const QUEUE_BYTES_MAX: usize = 32 * 1024 * 1024;
/// A node is *prompt* while it has answered a frame that is at most this old. Only such a node gets conditional
/// messages, because their senders wait for it, and cannot turn to another owner if it has died.
pub(super) const PROMPT_MAX: Duration = Duration::from_millis(5);
/// How long a node gets no conditional messages after a refusal, which has cost a round trip in vain.
const REFUSAL_PAUSE: Duration = Duration::from_millis(100);

/// Maximum size of an event, in bytes.
pub(in crate::raft) const EVENT_BYTES_MAX: usize = 1024 * 1024;

/// Whether a conditional message is accepted; an error if that is unknown. Closing this drops the condition: unless a
/// verdict has arrived, the message is then delivered like any event, in its order.
pub(super) type Verdict = oneshot::Receiver<bool>;

/// The outgoing event queues, one per peer.
#[derive(Debug)]
pub(in crate::raft) struct EventQueues {
    node: RaftNode,
    /// Timeout for a peer's response.
    answer_max: Duration,
    queues: Mutex<BTreeMap<NodeNumber, Queue>>,
}

/// The outgoing events for one node.
#[derive(Debug)]
struct Queue {
    events: mpsc::Sender<QueuedEvent>,
    /// The queue's remaining capacity, as one permit per byte.
    free_bytes: Arc<Semaphore>,
    answers: Arc<Mutex<Answers>>,
    lost: Arc<Notify>,
}

/// When the last frame that a node has answered was sent, and the last one with a refusal.
#[derive(Debug, Default)]
struct Answers {
    any: Option<Instant>,
    refusal: Option<Instant>,
}

/// An encoded event, with the permit that counts its size against the queue limit.
#[derive(Debug)]
struct QueuedEvent {
    event: Outgoing,
    _permit: OwnedSemaphorePermit,
}

impl Queue {
    fn new() -> (Self, mpsc::Receiver<QueuedEvent>) {
        let (events, inbox) = mpsc::channel(QUEUE_MAX);
        let free_bytes = Arc::new(Semaphore::new(QUEUE_BYTES_MAX));
        (Self { events, free_bytes, answers: Arc::default(), lost: Arc::default() }, inbox)
    }

    fn put(&self, encoded: Encoded, verdict: Option<oneshot::Sender<bool>>) -> Option<()> {
        let size = u32::try_from(encoded.bytes.len()).ok()?;
        let permit = Arc::clone(&self.free_bytes).try_acquire_many_owned(size).ok()?;
        self.events.try_send(QueuedEvent { event: Outgoing { encoded, verdict }, _permit: permit }).ok()
    }
}

impl Answers {
    fn record(&mut self, sent: Instant, has_refusal: bool) {
        self.any = Some(sent);
        self.refusal = if has_refusal { Some(sent) } else { self.refusal };
    }

    fn suggest_acceptance(&self, now: Instant) -> bool {
        self.any.is_some_and(|sent| now - sent <= PROMPT_MAX)
            && self.refusal.is_none_or(|sent| now - sent > REFUSAL_PAUSE)
    }
}

impl EventQueues {
    pub(in crate::raft) fn new(node: RaftNode, answer_max: Duration) -> Self {
        Self { node, answer_max, queues: Mutex::default() }
    }

    /// Queues an encoded event for a node.
    ///
    /// # Errors
    /// `Unavailable` if the queue is full.
    pub(super) fn post(&self, to: NodeNumber, event: Encoded) -> AdapterResult<()> {
        let mut queues = self.queues.lock();
        let queue = queues.entry(to).or_insert_with(|| {
            let (queue, inbox) = Queue::new();
            let answers = Arc::clone(&queue.answers);
            let gap = Gap::new(Arc::clone(&queue.lost));
            self.node.runtime().spawn(boxed(send_events(self.node.clone(), to, self.answer_max, inbox, answers, gap)));
            queue
        });
        queue.put(event, None).ok_or_else(|| {
            counter!("roomraft_events_undelivered_total").increment(1);
            AdapterError::Unavailable(format!("node {to:016x} does not take events fast enough"))
        })
    }

    /// Whether a conditional message to a node is likely to be accepted, and sooner than a read would end.
    pub(super) fn suits_conditional(&self, to: NodeNumber) -> bool {
        let is_likely = |queue: &Queue| queue.answers.lock().suggest_acceptance(Instant::now());
        if !self.queues.lock().get(&to).is_some_and(is_likely) {
            return false;
        }
        let voters = self.node.other_voters();
        self.node.timing().latencies().is_as_near_as(to, &voters)
    }

    /// Queues a conditional message; `None` if there is no space.
    pub(super) fn post_conditional(&self, to: NodeNumber, event: Encoded) -> Option<Verdict> {
        let (sender, verdict) = oneshot::channel();
        self.queues.lock().get(&to)?.put(event, Some(sender))?;
        Some(verdict)
    }

    /// Queues an encoded event for every other member. Skips members whose queue is full.
    pub(super) fn post_all(&self, event: &Encoded) {
        let others = self.node.others();
        // Drop the queues of former members. Each queue's task drains the remaining events and then exits.
        self.queues.lock().retain(|node, _| others.contains(node));
        for node in others {
            if self.post(node, event.clone()).is_err()
                && event.reports_loss
                && let Some(queue) = self.queues.lock().get(&node)
            {
                queue.lost.notify_one();
            }
        }
    }
}

async fn send_events(
    node: RaftNode,
    to: NodeNumber,
    answer_max: Duration,
    mut inbox: mpsc::Receiver<QueuedEvent>,
    answers: Arc<Mutex<Answers>>,
    mut gap: Gap,
) {
    let mut frame = Frame::default();
    loop {
        if frame.is_empty() {
            let first = tokio::select! {
                biased;
                marker = gap.marker(), if !inbox.is_closed() => Some(Outgoing { encoded: marker, verdict: None }),
                queued = inbox.recv() => queued.map(|queued| queued.event),
            };
            let Some(first) = first else { return };
            frame.push(first);
        }
        while !frame.is_full()
            && let Ok(next) = inbox.try_recv()
        {
            frame.push(next.event);
        }
        let count = frame.event_count();
        let reports_loss = frame.reports_loss();
        let sent = Instant::now();
        let (request, conditional) = frame.seal();
        let accepted = accepted_of(node.ask(to, request, answer_max).await);
        if accepted.is_err() && reports_loss && node.others().contains(&to) {
            gap.lost.notify_one();
        }
        frame = match accepted {
            Ok(accepted) => {
                answers.lock().record(sent, accepted < conditional.len());
                Frame::after_verdicts(conditional, accepted)
            }
            Err(AskError::Unsent(reason)) => {
                count_undelivered(to, count - conditional.len(), &reason);
                answers.lock().any = None;
                Frame::after_verdicts(conditional, 0)
            }
            Err(AskError::Unknown(reason)) => {
                count_undelivered(to, count, &reason);
                answers.lock().any = None;
                Frame::default()
            }
        };
    }
}

/// How many of a frame's conditional messages are accepted.
fn accepted_of(answer: Result<ApplicationResponse, AskError>) -> Result<usize, AskError> {
    match answer? {
        ApplicationResponse::Done => Ok(0),
        ApplicationResponse::Accepted(count) => Ok(count as usize),
        ApplicationResponse::Refused(ApplicationRefusal::NotReady(reason)) => Err(AskError::Unsent(reason)),
        other => Err(AskError::Unknown(format!("{other:?}"))),
    }
}

fn count_undelivered(to: NodeNumber, count: usize, reason: &str) {
    counter!("roomraft_events_undelivered_total").increment(count as u64);
    tracing::debug!(node = to, count, reason, "events were not delivered");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queue_enforces_its_byte_limit() {
        let (queue, mut inbox) = Queue::new();
        let large = || Encoded { bytes: vec![0; EVENT_BYTES_MAX], reports_loss: true };
        let taken = (0..QUEUE_MAX).take_while(|_| queue.put(large(), None).is_some()).count();
        assert_eq!(taken, QUEUE_BYTES_MAX / EVENT_BYTES_MAX);
        drop(inbox.try_recv().expect("an event"));
        assert!(queue.put(large(), None).is_some(), "what was sent frees its bytes");
    }

    #[test]
    fn only_a_prompt_node_without_a_recent_refusal_gets_conditional_messages() {
        let mut answers = Answers::default();
        let start = Instant::now();
        assert!(!answers.suggest_acceptance(start));
        answers.record(start, false);
        assert!(answers.suggest_acceptance(start + PROMPT_MAX));
        assert!(!answers.suggest_acceptance(start + 2 * PROMPT_MAX));
        answers.record(start, true);
        for (after, expected) in [(REFUSAL_PAUSE, false), (2 * REFUSAL_PAUSE, true)] {
            answers.record(start + after, false);
            assert_eq!(answers.suggest_acceptance(start + after), expected);
        }
    }
}
