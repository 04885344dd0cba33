//! Sends events to other nodes' subscribers: at most once, in order per sender.
//!
//! Each other node has a bounded queue and a sender task, with one frame in flight at a time. Events that cannot be
//! delivered are dropped and counted.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use metrics::counter;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

use crate::{
    adapter::{AdapterError, AdapterResult},
    raft::{
        member::RaftNode,
        peers::messages::{ApplicationRequest, ApplicationResponse},
        types::NodeNumber,
    },
    util::task::boxed,
};

/// Maximum number of queued events per node.
const QUEUE_MAX: usize = 8192;
/// Maximum size of the queued events per node, in bytes.
const QUEUE_BYTES_MAX: usize = 32 * 1024 * 1024;
/// A frame is full once it has this many bytes.
const FRAME_BYTES: usize = 1024 * 1024;
/// Maximum number of events in a frame.
const FRAME_EVENTS_MAX: usize = 1024;

/// Maximum size of an event, in bytes.
pub(in crate::raft) const EVENT_BYTES_MAX: usize = 1024 * 1024;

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
}

/// An encoded event, with the permit that counts its size against the queue limit.
#[derive(Debug)]
struct QueuedEvent {
    bytes: Vec<u8>,
    _permit: OwnedSemaphorePermit,
}

impl Queue {
    fn put(&self, bytes: Vec<u8>) -> Option<()> {
        let size = u32::try_from(bytes.len()).ok()?;
        let permit = Arc::clone(&self.free_bytes).try_acquire_many_owned(size).ok()?;
        self.events.try_send(QueuedEvent { bytes, _permit: permit }).ok()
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
    pub(in crate::raft) fn post(&self, to: NodeNumber, event: Vec<u8>) -> AdapterResult<()> {
        let mut queues = self.queues.lock();
        let queue = queues.entry(to).or_insert_with(|| {
            let (events, inbox) = mpsc::channel(QUEUE_MAX);
            self.node.runtime().spawn(boxed(send_events(self.node.clone(), to, self.answer_max, inbox)));
            Queue { events, free_bytes: Arc::new(Semaphore::new(QUEUE_BYTES_MAX)) }
        });
        queue.put(event).ok_or_else(|| {
            counter!("roomraft_events_undelivered_total").increment(1);
            AdapterError::Unavailable(format!("node {to:016x} does not take events fast enough"))
        })
    }

    /// Queues an encoded event for every other member. Skips members whose queue is full.
    pub(in crate::raft) fn post_all(&self, event: &[u8]) {
        let others = self.node.others();
        // Drop the queues of former members. Each queue's task drains the remaining events and then exits.
        self.queues.lock().retain(|node, _| others.contains(node));
        for node in others {
            // Delivery is at most once, and `post` counts the loss.
            let _ = self.post(node, event.to_vec());
        }
    }
}

async fn send_events(node: RaftNode, to: NodeNumber, answer_max: Duration, mut events: mpsc::Receiver<QueuedEvent>) {
    while let Some(first) = events.recv().await {
        let mut bytes = first.bytes.len();
        let mut frame = vec![first.bytes];
        while bytes < FRAME_BYTES && frame.len() < FRAME_EVENTS_MAX {
            let Ok(event) = events.try_recv() else { break };
            bytes += event.bytes.len();
            frame.push(event.bytes);
        }
        let count = frame.len() as u64;
        match node.ask(to, ApplicationRequest::Publish(frame), answer_max).await {
            Ok(ApplicationResponse::Done) => {}
            Ok(other) => count_undelivered(to, count, &format!("{other:?}")),
            Err(error) => count_undelivered(to, count, &error.to_string()),
        }
    }
}

fn count_undelivered(to: NodeNumber, count: u64, reason: &str) {
    counter!("roomraft_events_undelivered_total").increment(count);
    tracing::debug!(node = to, count, reason, "events were not delivered");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queue_enforces_its_byte_limit() {
        let (events, mut inbox) = mpsc::channel(QUEUE_MAX);
        let queue = Queue { events, free_bytes: Arc::new(Semaphore::new(QUEUE_BYTES_MAX)) };
        let taken = (0..QUEUE_MAX).take_while(|_| queue.put(vec![0; EVENT_BYTES_MAX]).is_some()).count();
        assert_eq!(taken, QUEUE_BYTES_MAX / EVENT_BYTES_MAX);
        drop(inbox.try_recv().expect("an event"));
        assert!(queue.put(vec![0; EVENT_BYTES_MAX]).is_some(), "what was sent frees its bytes");
    }
}
