//! The leader's heartbeats to the voters, which also confirm its leadership for reads and leases (`ReadIndex`).
//!
//! openraft sends each heartbeat to learners too, waits for the response before sending the next, and times out after
//! one interval. Its heartbeats are therefore set to a low rate, and this module sends additional ones. These go only
//! to voters and may overlap, so their rate does not depend on latency. A heartbeat is an empty append request, which
//! every release answers.
//!
//! [`tracker`] counts the answers, [`sender`] does the I/O.

mod sender;
mod tracker;

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, timeout},
};

use self::{sender::Sender, tracker::Tracker};
use super::{
    peers::links::Links,
    storage::RaftHandle,
    timing::{Timeouts, Timing},
    types::{LogId, NodeNumber},
};

/// How soon a caller needs the next heartbeat round to start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::raft) enum Urgency {
    /// Start within half a heartbeat interval. The delay lets many callers share one round of heartbeats.
    Soon,
    /// Start a round of heartbeats immediately.
    Now,
}

/// Sends the read index to a waiting caller. Dropped if no quorum acknowledges the heartbeats.
type Caller = oneshot::Sender<LogId>;
/// The shared state of the leader's heartbeat rounds; `None` while this node is not the leader.
type SharedTracker = Arc<Mutex<Option<Tracker<(LogId, Vec<Caller>)>>>>;

/// A handle to the task that sends the leader's heartbeats. Cheap to clone.
#[derive(Debug, Clone)]
pub(in crate::raft) struct Heartbeats {
    callers: mpsc::UnboundedSender<(Urgency, Caller)>,
    tracker: SharedTracker,
    timing: Timing,
}

impl Heartbeats {
    /// Returns the handle, and the task that sends heartbeats whenever this node leads.
    pub(in crate::raft) fn new(raft: RaftHandle, links: Links, timing: Timing) -> (Self, impl Future<Output = ()>) {
        let (callers, inbox) = mpsc::unbounded_channel();
        let tracker = SharedTracker::default();
        let sender = Sender::new(raft, links, timing.clone(), Arc::clone(&tracker));
        (Self { callers, tracker, timing }, sender.run(inbox))
    }

    /// Confirms leadership with a new round of heartbeats. Returns a read index that covers every entry committed
    /// before the call.
    pub(in crate::raft) async fn confirm(&self, urgency: Urgency) -> Option<LogId> {
        let (caller, confirmed) = oneshot::channel();
        self.callers.send((urgency, caller)).ok()?;
        timeout(round_timeout(&self.timing.current()), confirmed).await.ok()?.ok()
    }

    /// How long ago a quorum last answered; `None` before its first answer.
    pub(in crate::raft) fn quorum_silence(&self) -> Option<Duration> {
        Some(self.tracker.lock().as_ref()?.confirmed?.elapsed())
    }

    /// How long ago a voter last answered.
    pub(in crate::raft) fn silence_of(&self, voter: NodeNumber) -> Option<Duration> {
        Some(self.tracker.lock().as_ref()?.answered(voter)?.elapsed())
    }

    /// Whether a quorum acknowledges this node's heartbeats in time. `None` if this node is not sending any.
    pub(in crate::raft) fn has_quorum(&self) -> Option<bool> {
        let election_max = self.timing.current().raft.election_max;
        Some(self.tracker.lock().as_ref()?.overdue(election_max, Instant::now()).is_none())
    }
}

fn round_timeout(timeouts: &Timeouts) -> Duration {
    timeouts.raft.quorum_silence() + timeouts.round_trip
}
