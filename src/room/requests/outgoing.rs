//! A room's outgoing requests. Each is part of the room's saved state until its outcome is known.

use std::{any::Any, future::ready, sync::Arc, time::Duration};

use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::Value;

use super::{
    read_outcome,
    refusals::{Refusal, Refused, Unsendable},
    writes::NoAnswer,
};
use crate::{
    calls::{
        answer::Outcome,
        request::{Callback, OpenRequest, Request, RoomRequest, TIMEOUT_MAX, new_client},
        services::{PendingCalls, Service, ServiceTable, Wait},
    },
    clock::millis,
    model::RoomId,
    protocol::RequestError,
    registry::CallContent,
    room::{Effect, HookWork, RoomContext, Then, work::Progress},
};

/// Default request timeout. Longer than a failover with the default lease of any backend.
const TIMEOUT: Duration = Duration::from_mins(1);
/// Per-room limits on the number and total size of unanswered requests.
const OPEN_MAX: usize = 256;
const OPEN_BYTES_MAX: usize = 128 * 1024;
/// Number of unanswered requests reserved for each player and for the room itself. A requester within this number and
/// `RESERVED_BYTES` is checked against twice the per-room limits. One player who exhausts the normal limits therefore
/// cannot block the others.
const RESERVED: usize = 4;
const RESERVED_BYTES: usize = 4 * 1024;

/// A room's unanswered requests.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Sent {
    /// Requests with their deadlines. Deadlines use the wall clock, the only clock shared with the room's next owner.
    open: Vec<(Request, u64)>,
    /// The client name under which this room sends requests, and the last request id. Not saved: a restored room picks
    /// a new name, so that its new requests are not mistaken for duplicates.
    #[serde(skip)]
    client: Option<(String, u64)>,
}

/// The argument of `on_work_done` for a restored request, which has no callback.
pub(crate) struct RestoredAnswer(pub(crate) RoomRequest, pub(crate) Result<Value, RequestError>);

impl RoomContext {
    /// Sends a [request](crate::guide::messages#in-rust) to a room on any server. The target's `on_remote_request` handles it
    /// once. `target` is a [`RoomId`] or the name of a single room. The request is retried for a minute, even while the
    /// target moves or fails over. On an answer or a timeout, `then` is called like a hook. Only for a
    /// [`game::Room`](crate::game::Room); `R` must be the calling room's type.
    ///
    /// An unanswered request is saved with this room. If the room is restored, the request is sent again, and its outcome goes
    /// to `on_restored_answer` instead of `then`. If the room is disposed of, the request is still repeated, but nothing is
    /// called. Requests may arrive in any order.
    ///
    /// `target` may also name a [service](crate::guide::services). Such a request implies [`save`](Self::save), has no
    /// timeout, and outlives this room and its server.
    pub fn request<R: 'static, T: DeserializeOwned + Send + 'static>(
        &self,
        target: impl AsRef<str>,
        request_type: &str,
        data: &(impl Serialize + ?Sized),
        then: impl FnOnce(&mut R, &mut Self, Result<T, RequestError>) + Send + 'static,
    ) {
        let request = Request::new(target.as_ref(), request_type, data).map_err(Unsendable::invalid);
        self.send_request(target.as_ref(), request, Wait::Default, then);
    }

    /// Sends a request like [`request`](Self::request), with a custom timeout, which is capped at one hour. For a
    /// service, it only ends the room's wait for the answer.
    pub fn request_with_timeout<R: 'static, T: DeserializeOwned + Send + 'static>(
        &self,
        target: impl AsRef<str>,
        request_type: &str,
        data: &(impl Serialize + ?Sized),
        timeout: Duration,
        then: impl FnOnce(&mut R, &mut Self, Result<T, RequestError>) + Send + 'static,
    ) {
        let request = Request::new(target.as_ref(), request_type, data).map_err(Unsendable::invalid);
        self.send_request(target.as_ref(), request, Wait::For(timeout.min(TIMEOUT_MAX)), then);
    }

    pub(super) fn send_request<R: 'static, T: DeserializeOwned + Send + 'static>(
        &self,
        target: &str,
        request: Result<Request, Unsendable>,
        wait: Wait,
        then: impl FnOnce(&mut R, &mut Self, Result<T, RequestError>) + Send + 'static,
    ) {
        let cause = self.blame.cause();
        let then: Callback = Box::new(|outcome| {
            let then: Then<R> = Box::new(|room, ctx| {
                ctx.blame.set_cause(cause);
                then(room, ctx, read_outcome(outcome));
            });
            Box::new(then)
        });
        self.send_or_refuse(target, request, wait, then);
    }

    fn send_or_refuse(&self, target: &str, request: Result<Request, Unsendable>, wait: Wait, then: Callback) {
        let open =
            |request: Request| self.open_request(request.clone(), wait).map_err(|error| Unsendable::of(request, error));
        let Unsendable { request, error } = match request.and_then(open) {
            Ok(open) => {
                return self.effects().send(Effect::Request(Box::new(OpenRequest { then: Some(then), ..open })));
            }
            Err(unsendable) => unsendable,
        };
        if let Some(service) = RoomId::new(target).ok().and_then(|name| self.service(&name)) {
            service.note_refusal(self.id(), &error);
        }
        let Some(request) = request else { return self.send_outcome(then(Err(error))) };
        let refusal = Arc::new(Refusal::new(*request, error));
        self.with_requests(|requests| requests.refusals.add(&refusal));
        self.send_outcome(Box::new(Refused { refusal, then: Some(then) }));
    }

    /// Has `on_work_done` called with `outcome` after this hook, even if the hook's save fails.
    pub(super) fn send_outcome(&self, outcome: Box<dyn Any + Send>) {
        let progress = Box::new(Progress::new(self.id().clone(), self.blame.cause()));
        self.core.ask(Effect::Work(HookWork { future: Box::pin(ready(outcome)), progress, needs_save: false }));
    }

    /// Removes a refusal from the saved state. Returns the argument for `on_work_done`.
    pub(crate) fn close_refusal(&self, Refused { refusal, then }: Refused) -> Box<dyn Any + Send> {
        self.with_requests(|requests| requests.refusals.remove(&refusal));
        let error = refusal.error.clone();
        match then {
            Some(then) => then(Err(error)),
            None if self.core.ended.get().is_some() => Box::new(NoAnswer),
            None => Box::new(RestoredAnswer(refusal.request().for_hook(Some(self.id().clone())), Err(error))),
        }
    }

    /// Adds a request to the saved state.
    pub(super) fn open_request(&self, request: Request, wait: Wait) -> Result<OpenRequest, RequestError> {
        let wall_ms = self.clock().wall_ms();
        if let Some(service) = self.service(&request.target) {
            let content = CallContent::Request(request.kind.clone(), request.data.as_str().into());
            let call = service.new_call(self.id(), wall_ms, content)?;
            let cause = self.acting_player.clone();
            let has_ended = self.core.ended.get().is_some();
            let pending = self.with_requests(|requests| requests.calls.add(call, cause, wait, has_ended))?;
            self.save();
            return Ok(OpenRequest { request, timeout: pending.timeout(wall_ms), call: Some(pending), then: None });
        }
        let request = Request { cause: self.acting_player.clone(), ..request };
        let timeout = wait.timeout().unwrap_or(TIMEOUT);
        let request = self.with_requests(|requests| requests.sent.add(request, wall_ms + millis(timeout)))?;
        Ok(OpenRequest { request, timeout, call: None, then: None })
    }

    pub(crate) fn service(&self, name: &RoomId) -> Option<Arc<Service>> {
        self.core.shared.value::<ServiceTable>()?.service(name)
    }

    pub(in crate::room) fn has_open_requests(&self) -> bool {
        // A room that cannot be saved must be able to end: only its removal can store its calls.
        let has_calls = !self.with_calls(|calls| calls.is_empty()) && self.core.save_failure().is_none();
        has_calls || self.requests.lock().as_ref().is_some_and(|requests| !requests.sent.is_empty())
    }

    pub(in crate::room) fn is_waiting_for(&self, target: &RoomId) -> bool {
        let requests = self.requests.lock();
        requests.as_ref().is_some_and(|requests| requests.sent.requests().any(|open| open.target == *target))
    }

    /// Removes a request from the saved state. Returns the argument for `on_work_done`.
    pub(crate) fn close_request(&self, open: OpenRequest, outcome: Outcome) -> Box<dyn Any + Send> {
        let Request { client, id, .. } = &open.request;
        self.with_requests(|requests| requests.sent.open.retain(|(sent, _)| (&sent.client, &sent.id) != (client, id)));
        if let Some(closed) = &open.call {
            self.with_calls(|calls| calls.0.retain(|pending| !Arc::ptr_eq(pending, closed)));
        }
        match open.then {
            Some(then) => then(outcome),
            None if open.call.as_ref().is_some_and(|pending| pending.wants_no_answer) => Box::new(NoAnswer),
            None => Box::new(RestoredAnswer(open.for_hook(self.id()), read_outcome(outcome))),
        }
    }

    pub(super) fn call_again(&self, calls: &PendingCalls) {
        for pending in &calls.0 {
            let CallContent::Request(kind, data) = &pending.call.content else { continue };
            if !pending.is_stored() {
                // The state may come from a standby's copy, which another crash could still undo.
                self.save();
            }
            let request = Request::unnumbered(pending.call.service.clone(), kind.clone(), data.to_string());
            let timeout = pending.timeout(self.clock().wall_ms());
            let call = Some(Arc::clone(pending));
            self.effects().send(Effect::Request(Box::new(OpenRequest { request, timeout, call, then: None })));
        }
    }

    pub(super) fn send_again(&self, sent: &Sent) {
        for (request, deadline_ms) in &sent.open {
            let timeout = Duration::from_millis(deadline_ms.saturating_sub(self.clock().wall_ms()));
            self.effects().send(Effect::Request(Box::new(OpenRequest {
                request: request.clone(),
                timeout,
                call: None,
                then: None,
            })));
        }
    }
}

impl Sent {
    pub(super) fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    /// Moves all deadlines into the past, so that a restored room gets `TimedOut` for each request without sending it.
    pub(super) fn time_out(&mut self) {
        self.open.iter_mut().for_each(|(_, deadline_ms)| *deadline_ms = 0);
    }

    fn add(&mut self, request: Request, deadline_ms: u64) -> Result<Request, RequestError> {
        if !self.has_place_for(&request) {
            let limit = format!("a room may have {OPEN_MAX} unanswered requests, with {OPEN_BYTES_MAX} bytes in all");
            return Err(RequestError::NotHandled(limit));
        }
        let (client, id) = self.client.get_or_insert_with(|| (new_client(), 0));
        *id += 1;
        let client = client.clone();
        let id = *id;
        let waiting = || self.requests().filter(|open| open.client == client && open.target == request.target);
        let oldest = waiting().next().map_or(id, |open| open.id);
        let previous = waiting().last().map_or(0, |open| open.id);
        let request = Request { previous: Some(previous), ..request.numbered(client, id, oldest) };
        self.open.push((request.clone(), deadline_ms));
        Ok(request)
    }

    fn has_place_for(&self, request: &Request) -> bool {
        let (own, own_bytes) = size(self.requests().filter(|open| open.cause == request.cause));
        let factor = if own < RESERVED && own_bytes + request.bytes() <= RESERVED_BYTES { 2 } else { 1 };
        let (all, bytes) = size(self.requests());
        all < OPEN_MAX * factor && bytes + request.bytes() <= OPEN_BYTES_MAX * factor
    }

    fn requests(&self) -> impl Iterator<Item = &Request> {
        self.open.iter().map(|(request, _)| request)
    }
}

/// Returns the number of requests and their total size in bytes.
fn size<'a>(requests: impl Iterator<Item = &'a Request>) -> (usize, usize) {
    requests.fold((0, 0), |(count, bytes), request| (count + 1, bytes + request.bytes()))
}
