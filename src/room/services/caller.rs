//! Puts the calls of this server's rooms into the backlog, and brings the answers back.

use std::{
    collections::HashMap,
    sync::{Arc, OnceLock, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::json;
use tokio::time::sleep;
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use super::{PendingCall, ServiceTable, retry_pause};
use crate::{
    adapter::{AdapterResult, DistributedAdapter},
    clock::Clock,
    model::{DistributedEvent, EventKind, EventPayload, RoomEpoch, RoomId, ServerId},
    protocol::RequestError,
    registry::StoredCall,
    room::{core::RoomCore, requests::Outcome},
    util::backoff::Backoff,
};

/// The kind of the event that carries a service's answer.
pub(in crate::room) const SERVICE_ANSWER: &str = "roomraft:service-answer";
/// How long a room that could end or sleep waits for an answer.
const IDLE_WAIT: Duration = Duration::from_secs(10);
/// The pauses after which a waiting room adds its call again, in case the answer was lost.
const REPEAT: Backoff = Backoff { first: Duration::from_secs(10), max: Duration::from_mins(1) };
/// How many calls a server keeps in memory if the backend has no backlog.
const UNSTORED_MAX: usize = 16_384;
/// How often such a call checks whether an update has brought the backlog.
const BACKLOG_POLL: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct Caller {
    pub(super) adapter: Arc<dyn DistributedAdapter>,
    server_id: ServerId,
    clock: Clock,
    pub(in crate::room) table: ServiceTable,
    /// The service that is told of each room's end.
    pub(in crate::room) end_service: OnceLock<RoomId>,
    waiting: Mutex<HashMap<Arc<str>, Weak<PendingCall>>>,
    /// The workers, and the calls that are not in the backlog. A stopping server closes it, and waits.
    pub(super) tasks: TaskTracker,
    pub(super) stopping: CancellationToken,
    pub(in crate::room) stopped: CancellationToken,
}

impl Caller {
    pub(in crate::room) fn new(adapter: Arc<dyn DistributedAdapter>, server_id: ServerId, clock: Clock) -> Self {
        Self {
            adapter,
            server_id,
            clock,
            table: ServiceTable::default(),
            end_service: OnceLock::new(),
            waiting: Mutex::default(),
            tasks: TaskTracker::new(),
            stopping: CancellationToken::new(),
            stopped: CancellationToken::new(),
        }
    }

    /// Adds calls to the backlog, if the backend has one. A stored snapshot must list them.
    pub(in crate::room) async fn store(&self, calls: &[Arc<PendingCall>]) -> AdapterResult<()> {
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
        if let Some(backlog) = self.adapter.writable().await? {
            backlog.add_calls(self.expect_answers(calls)).await?;
            self.note_stored(calls);
        }
        Ok(())
    }

    /// Removes a room from the registry, and adds its last calls in the same step.
    pub(in crate::room) async fn end_room(
        &self,
        room: &RoomEpoch,
        reason: &str,
        calls: &[Arc<PendingCall>],
    ) -> AdapterResult<()> {
        let unstored: Vec<_> = calls.iter().filter(|pending| !pending.is_stored()).cloned().collect();
        if !unstored.is_empty()
            && let Some(backlog) = self.adapter.writable().await?
        {
            backlog.end_room(room, reason, self.expect_answers(&unstored)).await?;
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
        let mut waiting = self.waiting.lock();
        if waiting.len() + calls.len() > waiting.capacity() {
            waiting.retain(|_, pending| pending.strong_count() > 0);
            let live = waiting.len();
            waiting.reserve(live);
        }
        waiting.extend(calls.iter().map(|pending| (Arc::clone(&pending.call.id), Arc::downgrade(pending))));
        calls.iter().map(|pending| StoredCall::new(pending.call.clone(), Some(self.server_id.clone()))).collect()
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

    /// Returns a call's outcome for its room.
    pub(in crate::room) async fn ask(&self, pending: &Arc<PendingCall>, room: &RoomCore) -> Outcome {
        let unanswered = |problem: &str| Err(RequestError::TimedOut(problem.to_owned()));
        tokio::select! {
            biased;
            () = pending.committed.cancelled() => {}
            () = room.gone.cancelled() => return unanswered("the room has ended before it was saved"),
        }
        match self.stopped.run_until_cancelled(self.tasks.track_future(self.store_or_call(pending))).await {
            None => return unanswered("the server has stopped"),
            Some(Some(outcome)) => return outcome,
            Some(None) => {}
        }
        let idle = async {
            room.gone.run_until_cancelled(pending.room_is_idle.cancelled()).await;
            sleep(IDLE_WAIT).await;
        };
        let (mut outcome, timeout) = (pending.outcome.subscribe(), pending.timeout(self.clock.wall_ms()));
        tokio::select! {
            biased;
            _ = outcome.wait_for(Option::is_some) => {}
            () = sleep(timeout) => {}
            () = idle => {}
            () = self.repeat(pending, room), if !timeout.is_zero() => {}
        }
        let outcome = pending.outcome.borrow().clone();
        outcome.unwrap_or_else(|| unanswered("the room has stopped waiting, but the service is still called"))
    }

    /// Returns `None` once the call is in the backlog. While the backend has none, calls the service directly.
    async fn store_or_call(&self, pending: &Arc<PendingCall>) -> Option<Outcome> {
        let mut attempt = 0;
        loop {
            attempt += 1;
            let is_reachable = self.store(std::slice::from_ref(pending)).await.is_ok();
            if pending.is_stored() {
                return None;
            }
            if is_reachable && let Some(service) = self.table.service(&pending.call.service) {
                if attempt == 1 && self.tasks.len() > UNSTORED_MAX {
                    service.count("refused");
                    let problem = format!("this server has {UNSTORED_MAX} requests to services already");
                    return Some(Err(RequestError::unanswered(!pending.is_new, problem)));
                }
                let outcome = service.attempt(&pending.call, attempt).await.map_or_else(|error| error.outcome(), Some);
                if outcome.is_some() {
                    return outcome;
                }
            }
            let _ = tokio::time::timeout(retry_pause(attempt), self.wait_for_backlog()).await;
        }
    }

    async fn wait_for_backlog(&self) {
        loop {
            sleep(BACKLOG_POLL).await;
            if let Ok(Some(_)) = self.adapter.writable().await {
                return;
            }
        }
    }

    /// Adds a stored call again and again, which tells the backlog where its room waits. Never returns.
    async fn repeat(&self, pending: &Arc<PendingCall>, room: &RoomCore) {
        let expected = self.waiting.lock().get(&pending.call.id).and_then(Weak::upgrade);
        let is_expected = expected.is_some_and(|expected| Arc::ptr_eq(&expected, pending));
        for repetitions in 0.. {
            // An ended room cannot know whether its removal has added the call, or another owner came first.
            if (repetitions > 0 || !is_expected) && room.ended.get().is_none() {
                // The next repetition makes up for a failure.
                let _ = self.add(std::slice::from_ref(pending)).await;
            }
            sleep(REPEAT.pause(repetitions)).await;
        }
    }

    /// Sends an outcome to the server on which the call's room waits.
    pub(super) async fn answer(&self, stored: &StoredCall, outcome: Outcome) {
        let Some(server_id) = &stored.reply_to else { return };
        if *server_id == self.server_id {
            return self.resolve(&stored.call.id, outcome);
        }
        let event = DistributedEvent {
            kind: EventKind::from_name(SERVICE_ANSWER),
            server_id: Some(self.server_id.clone()),
            room_id: None,
            payload: EventPayload::Json(json!({ "id": stored.call.id, "outcome": outcome })),
            timestamp: self.clock.wall_ms(),
            revision: None,
        };
        if let Err(error) = self.adapter.send_to_server(server_id, event).await {
            tracing::debug!(%error, "cannot send a service's answer: a room that still waits will ask again");
        }
    }

    /// Handles an event of the kind [`SERVICE_ANSWER`].
    pub(in crate::room) fn receive_answer(&self, payload: &EventPayload) {
        if let EventPayload::Json(answer) = payload
            && let (Some(id), Ok(outcome)) = (answer["id"].as_str(), Outcome::deserialize(&answer["outcome"]))
        {
            self.resolve(id, outcome);
        }
    }

    fn resolve(&self, id: &str, outcome: Outcome) {
        if let Some(pending) = self.waiting.lock().get(id).and_then(Weak::upgrade) {
            pending.outcome.send_replace(Some(outcome));
        }
    }
}
