//! Puts the calls of this server's rooms into the backlog, and brings the answers back.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use tokio::time::sleep;
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use super::{PendingCall, ServiceError, ServiceTable, pending::STOPPED_WAITING, retry_pause, table::UNSTORED_MAX};
use crate::{
    adapter::{AdapterResult, DistributedAdapter},
    calls::{
        answer::Outcome,
        peers::{Awaiting, PeerMessage, Peers, Subject},
    },
    model::{RoomEpoch, RoomId},
    protocol::RequestError,
    registry::{ServiceCall, StoredCall},
    util::{backoff::Backoff, log_limit::log_limited},
};

/// How long a room that could end or sleep waits for an answer.
const IDLE_WAIT: Duration = Duration::from_secs(10);
/// The pauses after which a waiting room adds its call again, in case the answer was lost.
const REPEAT: Backoff = Backoff { first: Duration::from_secs(10), max: Duration::from_mins(1) };

/// The room that waits for a call.
pub(crate) trait CallingRoom: Sync {
    fn has_ended(&self) -> bool;
    /// Cancelled when its task has ended too.
    fn gone(&self) -> &CancellationToken;
}

#[derive(Debug)]
pub(crate) struct Caller {
    pub(super) adapter: Arc<dyn DistributedAdapter>,
    /// Without a backlog in the registry, calls wait in this server's memory.
    pub(super) has_backlog: bool,
    pub(super) peers: Peers,
    pub(crate) table: ServiceTable,
    /// The service that is told of each room's end.
    pub(crate) end_service: OnceLock<RoomId>,
    /// The workers, and the calls that are not in the backlog. A stopping server closes it, and waits.
    pub(super) tasks: TaskTracker,
    pub(crate) stopping: CancellationToken,
    /// Cancelled when a stopping server waits no longer for its running calls.
    pub(super) given_up: CancellationToken,
    pub(crate) stopped: CancellationToken,
}

impl Caller {
    pub(crate) fn new(peers: Peers) -> Self {
        Self {
            adapter: Arc::clone(&peers.adapter),
            has_backlog: peers.adapter.extras().is_some(),
            peers,
            given_up: CancellationToken::new(),
            table: ServiceTable::default(),
            end_service: OnceLock::new(),
            tasks: TaskTracker::new(),
            stopping: CancellationToken::new(),
            stopped: CancellationToken::new(),
        }
    }

    /// Adds calls to the backlog, if the backend has one. A stored snapshot must include their hooks.
    pub(crate) async fn store(&self, calls: &[Arc<PendingCall>]) -> AdapterResult<()> {
        let unstored: Vec<_> = calls.iter().filter(|pending| !pending.is_stored()).cloned().collect();
        if !unstored.is_empty() {
            self.add(&unstored).await?;
        }
        for pending in calls {
            pending.committed.cancel();
        }
        Ok(())
    }

    async fn add(&self, calls: &[Arc<PendingCall>]) -> AdapterResult<()> {
        if self.has_backlog {
            self.adapter.add_calls(self.expect_answers(calls)).await?;
            self.note_stored(calls);
        }
        Ok(())
    }

    /// Removes a room from the registry, and adds its last calls in the same step.
    pub(crate) async fn end_room(
        &self,
        room: &RoomEpoch,
        reason: &str,
        calls: &[Arc<PendingCall>],
    ) -> AdapterResult<()> {
        let unstored: Vec<_> = calls.iter().filter(|pending| !pending.is_stored()).cloned().collect();
        if !unstored.is_empty() && self.has_backlog {
            self.adapter.end_room(room, reason, self.expect_answers(&unstored)).await?;
            self.note_stored(&unstored);
        } else {
            self.adapter.unregister_room(room, reason).await?;
        }
        for pending in calls {
            pending.committed.cancel();
        }
        if let Some(service) = self.end_service.get() {
            self.wake(service);
        }
        Ok(())
    }

    fn expect_answers(&self, calls: &[Arc<PendingCall>]) -> Vec<StoredCall> {
        for pending in calls {
            let sender = pending.outcome.clone();
            let deliver = move |reply| {
                if let PeerMessage::ServiceAnswer { outcome, .. } = reply {
                    sender.send_replace(Some(outcome));
                }
            };
            let subject = Subject::ServiceCall(pending.call.id.to_string());
            *pending.awaiting.lock() = Some(self.peers.on_reply(subject, Arc::new(deliver)));
        }
        calls.iter().map(|pending| StoredCall::new(pending.call.clone(), Some(self.peers.server_id.clone()))).collect()
    }

    fn note_stored(&self, calls: &[Arc<PendingCall>]) {
        for pending in calls {
            pending.set_stored();
            self.wake(&pending.call.service);
        }
    }

    fn wake(&self, service: &RoomId) {
        if let Some(service) = self.table.service(service) {
            service.added.notify_one();
        }
    }

    /// Ends an attempt with an error at a stop. Without an outcome, it would count as the cause of a crash.
    pub(super) async fn until_given_up(
        &self,
        attempt: impl Future<Output = Result<Outcome, ServiceError>>,
    ) -> Result<Outcome, ServiceError> {
        self.given_up.run_until_cancelled(attempt).await.unwrap_or_else(|| Err("its server has stopped".into()))
    }

    /// Returns a call's outcome for its room.
    pub(crate) async fn ask(&self, pending: &Arc<PendingCall>, room: &dyn CallingRoom) -> Outcome {
        let unanswered = |problem: &str| {
            if !pending.is_stored() {
                let ServiceCall { service, sender: room, id, .. } = &pending.call;
                let request_type = pending.call.request_type();
                log_limited!(error, %service, %room, %id, request_type, problem, "a request to a service is not stored");
            }
            Err(RequestError::TimedOut(problem.to_owned()))
        };
        tokio::select! {
            biased;
            () = pending.committed.cancelled() => {}
            () = room.gone().cancelled() => return unanswered("the room has ended before it was saved"),
        }
        if pending.is_refused() {
            let problem = "the room's snapshot has no space for it: raise --room-snapshot-bytes-max";
            let error = RequestError::NotHandled(problem.to_owned());
            self.table
                .service(&pending.call.service)
                .inspect(|service| service.note_refusal(&pending.call.sender, &error));
            return Err(error);
        }
        match self.stopped.run_until_cancelled(self.tasks.track_future(self.store_or_call(pending))).await {
            None => return unanswered("the server has stopped"),
            Some(Some(outcome)) => return outcome,
            Some(None) => {}
        }
        let gone = async {
            room.gone().cancelled().await;
            sleep(IDLE_WAIT).await;
        };
        let mut outcome = pending.outcome.subscribe();
        let timeout = pending.timeout(self.peers.clock.wall_ms());
        tokio::select! {
            biased;
            _ = outcome.wait_for(Option::is_some) => {}
            () = sleep(timeout) => {}
            () = pending.until_idle_for(IDLE_WAIT) => {}
            () = gone => {}
            () = self.repeat(pending, room), if !timeout.is_zero() => {}
        }
        let outcome = pending.outcome.borrow().clone();
        outcome.unwrap_or_else(|| unanswered(STOPPED_WAITING))
    }

    /// Returns `None` once the call is in the backlog. While the backend has none, calls the service directly.
    async fn store_or_call(&self, pending: &Arc<PendingCall>) -> Option<Outcome> {
        let service = self.table.service(&pending.call.service);
        let mut attempt = 0;
        let mut place = None;
        loop {
            attempt += 1;
            let is_reachable = self.store(std::slice::from_ref(pending)).await.is_ok();
            if pending.is_stored() {
                return None;
            }
            if is_reachable && let Some(service) = &service {
                place = place.or_else(|| service.unstored.try_acquire().ok());
                if place.is_none() {
                    let problem = format!("this server has {UNSTORED_MAX} requests to that service already");
                    let error = RequestError::unanswered(!pending.is_new, problem);
                    service.note_refusal(&pending.call.sender, &error);
                    return Some(Err(error));
                }
                let outcome = service.attempt(&pending.call, attempt).await.map_or_else(|error| error.outcome(), Some);
                if outcome.is_some() {
                    return outcome;
                }
            }
            sleep(retry_pause(attempt)).await;
        }
    }

    /// Adds a stored call again and again, which tells the backlog where its room waits. Never returns.
    async fn repeat(&self, pending: &Arc<PendingCall>, room: &dyn CallingRoom) {
        let is_expected = pending.awaiting.lock().as_ref().is_some_and(Awaiting::is_current);
        for repetitions in 0.. {
            // An ended room cannot know whether its removal has added the call, or another owner came first.
            if (repetitions > 0 || !is_expected) && !room.has_ended() {
                // The next repetition makes up for a failure.
                let _ = self.add(std::slice::from_ref(pending)).await;
            }
            sleep(REPEAT.pause(repetitions)).await;
        }
    }
}
