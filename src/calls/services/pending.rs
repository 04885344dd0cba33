//! The calls whose outcome a room has not got yet. They are part of its saved state.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::{
    calls::{answer::Outcome, peers::Awaiting},
    clock::millis,
    model::PlayerId,
    protocol::RequestError,
    registry::ServiceCall,
};

/// Size limit of a room's pending calls to one service, which are part of its snapshots.
const PENDING_BYTES_MAX: u64 = 256 * 1024;
/// A player, or the room itself, with less than this is checked against twice that limit.
const RESERVED_BYTES: u64 = 4 * 1024;
/// How far the calls to all services together may exceed the limit for one.
const OTHER_SERVICES_BYTES: u64 = 128 * 1024;
/// The limit in the last hooks, after which no snapshot is taken.
const LAST_BYTES_MAX: u64 = 4 * 1024 * 1024;
/// Above this size, a room waits only for [`BRIEF_WAIT`]. So it stays below its limit while a database is down.
const PATIENT_BYTES_MAX: u64 = 64 * 1024;
const BRIEF_WAIT: Duration = Duration::from_secs(2);
pub(super) const STOPPED_WAITING: &str = "the room has stopped waiting, but the service is still called";

/// How long a room waits for an answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wait {
    Default,
    For(Duration),
    /// The room still waits briefly, so that `leave()` returns after the writes of `on_leave`.
    NoAnswer,
}

impl Wait {
    /// As long as [`Self::NoAnswer`], for a caller that still takes the outcome.
    pub(crate) const BRIEF: Self = Self::For(BRIEF_WAIT);

    pub(crate) fn timeout(self) -> Option<Duration> {
        match self {
            Self::Default => None,
            Self::For(timeout) => Some(timeout),
            Self::NoAnswer => Self::BRIEF.timeout(),
        }
    }
}

/// A call that a room waits for.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PendingCall {
    pub(crate) call: ServiceCall,
    /// When the room stops waiting, by the wall clock.
    deadline_ms: Option<u64>,
    /// Whether the call has reached the backlog.
    is_stored: AtomicBool,
    /// Whether no hook gets the outcome.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) wants_no_answer: bool,
    #[serde(skip)]
    cause: Option<PlayerId>,
    /// Whether this run of the room has made the call.
    #[serde(skip)]
    pub(super) is_new: bool,
    /// Whether a snapshot of its hook may be stored. From then on the call cannot be refused.
    #[serde(skip)]
    is_accepted: AtomicBool,
    /// Whether the first snapshot of its hook had no space for it.
    #[serde(skip)]
    is_refused: AtomicBool,
    /// Cancelled once no crash can undo the hook that made the call.
    #[serde(skip)]
    pub(crate) committed: CancellationToken,
    /// Whether the call keeps an empty room from ending or sleeping.
    #[serde(skip)]
    room_is_idle: watch::Sender<bool>,
    #[serde(skip)]
    pub(super) outcome: watch::Sender<Option<Outcome>>,
    #[serde(skip)]
    pub(super) awaiting: Mutex<Option<Awaiting>>,
}

impl PendingCall {
    pub(crate) fn is_stored(&self) -> bool {
        self.is_stored.load(Ordering::Acquire)
    }

    pub(super) fn set_stored(&self) {
        self.is_stored.store(true, Ordering::Release);
    }

    pub(super) fn may_be_refused(&self) -> bool {
        self.is_new && !self.is_accepted.load(Ordering::Acquire) && !self.committed.is_cancelled()
    }

    pub(super) fn is_refused(&self) -> bool {
        self.is_refused.load(Ordering::Acquire)
    }

    /// Returns once the room has been idle for `time` without a break.
    pub(super) async fn until_idle_for(&self, time: Duration) {
        let mut is_idle = self.room_is_idle.subscribe();
        loop {
            _ = is_idle.wait_for(|is_idle| *is_idle).await;
            if tokio::time::timeout(time, is_idle.changed()).await.is_err() {
                return;
            }
        }
    }

    /// How much longer the room waits for the answer.
    pub(crate) fn timeout(&self, wall_ms: u64) -> Duration {
        self.deadline_ms.map_or(Duration::MAX, |deadline_ms| Duration::from_millis(deadline_ms.saturating_sub(wall_ms)))
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct PendingCalls(pub(crate) Vec<Arc<PendingCall>>);

impl PendingCalls {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Makes a restored room get `TimedOut` for each call, without sending it.
    pub(crate) fn time_out(&mut self) {
        for pending in self.0.iter_mut().filter_map(Arc::get_mut) {
            pending.deadline_ms = Some(0);
            pending.set_stored();
        }
    }

    pub(crate) fn add(
        &mut self,
        call: ServiceCall,
        cause: Option<PlayerId>,
        wait: Wait,
        has_room_ended: bool,
    ) -> Result<Arc<PendingCall>, RequestError> {
        let mut timeout = wait.timeout();
        let earlier_bytes = self.bytes(&call, |_| true);
        let bytes_max = if has_room_ended { LAST_BYTES_MAX } else { self.bytes_max(cause.as_ref(), &call) };
        if earlier_bytes + call.bytes() > bytes_max {
            let problem = format!("a room may have {bytes_max} bytes of unanswered requests to a service");
            return Err(RequestError::NotHandled(problem));
        }
        let total_bytes = self.0.iter().map(|pending| pending.call.bytes()).sum::<u64>();
        let total_max = bytes_max + OTHER_SERVICES_BYTES;
        if !has_room_ended && total_bytes + call.bytes() > total_max {
            let problem = format!("a room may have {total_max} bytes of unanswered requests to all services");
            return Err(RequestError::NotHandled(problem));
        }
        if earlier_bytes > PATIENT_BYTES_MAX {
            timeout = Some(timeout.unwrap_or(BRIEF_WAIT).min(BRIEF_WAIT));
        }
        let pending = Arc::new(PendingCall {
            deadline_ms: timeout.map(|timeout| call.created_ms + millis(timeout)),
            call,
            is_stored: AtomicBool::new(false),
            wants_no_answer: wait == Wait::NoAnswer,
            cause,
            is_new: true,
            is_accepted: AtomicBool::new(false),
            is_refused: AtomicBool::new(false),
            committed: CancellationToken::new(),
            room_is_idle: watch::Sender::default(),
            outcome: watch::Sender::default(),
            awaiting: Mutex::default(),
        });
        self.0.push(Arc::clone(&pending));
        Ok(pending)
    }

    fn bytes_max(&self, cause: Option<&PlayerId>, call: &ServiceCall) -> u64 {
        let own_bytes = self.bytes(call, |pending| pending.cause.as_ref() == cause) + call.bytes();
        if own_bytes <= RESERVED_BYTES { 2 * PENDING_BYTES_MAX } else { PENDING_BYTES_MAX }
    }

    /// Counts only calls to the same service as `call`, so that a failing service leaves space for the others.
    fn bytes(&self, call: &ServiceCall, counts: impl Fn(&PendingCall) -> bool) -> u64 {
        self.0
            .iter()
            .filter(|pending| pending.call.service == call.service && counts(pending))
            .map(|pending| pending.call.bytes())
            .sum()
    }

    pub(crate) fn unstored(&self) -> Vec<Arc<PendingCall>> {
        self.0.iter().filter(|pending| !pending.is_stored()).cloned().collect()
    }

    /// Records that a snapshot is about to be written without the `refused` calls.
    pub(crate) fn accept_all_but(&mut self, refused: &[Arc<PendingCall>]) {
        for pending in refused {
            pending.is_refused.store(true, Ordering::Release);
            pending.committed.cancel();
        }
        self.0.retain(|pending| !pending.is_refused());
        self.0.iter().for_each(|pending| pending.is_accepted.store(true, Ordering::Release));
    }

    /// Drops the calls of the hooks that a panic undoes.
    pub(crate) fn roll_back(&mut self) {
        self.0.retain(|pending| !pending.is_new || pending.committed.is_cancelled());
    }

    /// Makes each unanswered call time out as soon as the backlog has it.
    pub(crate) fn stop_waiting(&self) {
        let timed_out = || Err(RequestError::TimedOut(STOPPED_WAITING.to_owned()));
        for pending in &self.0 {
            pending.outcome.send_modify(|outcome| _ = outcome.get_or_insert_with(timed_out));
        }
    }

    /// Limits the wait for the answers while the room wants to end or to sleep.
    pub(crate) fn set_room_idle(&self, is_idle: bool) {
        for pending in &self.0 {
            pending.room_is_idle.send_if_modified(|was_idle| std::mem::replace(was_idle, is_idle) != is_idle);
        }
    }
}
