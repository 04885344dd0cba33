//! Handles a room's incoming requests and sends their answers.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::handled::{Admission, Arrival, KEEP_MARGIN, REMOTE_SENDERS_MAX, RequestKey, Sender};
use crate::{
    calls::{
        answer::{Outcome, RemoteAnswer, ReturnAddress},
        dispatcher::{RECEIPT, RemoteRequest},
        receipts::Receipt,
        request::{RoomRequest, TIMEOUT_MAX},
    },
    model::PlayerId,
    protocol::{
        RequestError, RequestMessage, lenient,
        message::{ERROR, RESPONSE},
        not_handled,
    },
    room::{
        Effect, Outgoing, Player, Problem, RoomContext, RoomError, faults::panic_history,
        output::packets::written_message,
    },
    util::{json_text::message_json, log_limit::log_limited},
};

const CLIENT_BYTES_MAX: usize = 32;
/// The time between the saves that durable requests cause while saves fail.
const SAVE_PAUSE: Duration = Duration::from_secs(10);
const NO_GAME_ROOM: &str = "this room takes no requests: only a `game::Room` does";

/// A handle for [answering a request later](RoomContext::answer_later). Keep it in the room's state to answer after a
/// restore.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[must_use = "the request times out unless this is passed to `ctx.answer`"]
pub struct Reply(Option<RequestKey>);

/// The requests that the running hook deals with.
#[derive(Debug, Default)]
pub(super) struct CurrentHook {
    /// The request being handled. The hook's return value becomes its answer.
    request: Option<RequestKey>,
    is_deferred: bool,
    /// Requests whose answers are not sent yet.
    answered: Vec<(RequestKey, Option<ReturnAddress>)>,
}

impl RoomContext {
    /// Leaves the current request open until [`answer`](Self::answer) is called, for example after
    /// [`wait_for`](Self::wait_for) or [`request`](Self::request). Call it in `on_request` or `on_remote_request`. If
    /// the hook returns `Ok`, the value is ignored; an error still refuses the request. In any other hook, answering
    /// the returned reply has no effect.
    pub fn answer_later(&self) -> Reply {
        self.with_requests(|requests| {
            requests.hook.is_deferred = true;
            Reply(requests.hook.request.clone())
        })
    }

    /// Answers or refuses a request that was [left open](Self::answer_later). Only the first answer counts.
    pub fn answer(&self, reply: Reply, answer: Result<Value, RoomError>) {
        let Reply(Some(key)) = reply else { return };
        let outcome = self.outcome(&key, answer);
        let address = self.with_requests(|requests| {
            let address = requests.handled.answer(&key, &outcome)?;
            requests.hook.answered.push((key.clone(), address.clone()));
            Some(address)
        });
        if let Some(address) = address {
            self.respond(&key, address, outcome);
        }
    }

    /// Handles a player's `$request`. Calls `hook` with the type and data unless the request is a duplicate.
    pub(crate) fn handle_request(
        &mut self,
        player: &Player,
        mut message: Value,
        hook: impl FnOnce(&mut Self, &str, Value) -> Result<Value, RoomError>,
    ) {
        let data = message.get_mut("data").map_or_default(Value::take);
        self.key_order = std::mem::take(&mut self.key_order).into_member("data");
        let RequestMessage { client, id, oldest, request_type, .. } = match read_request(&mut message) {
            Ok(request) => request,
            Err(problem) => return reject(player, &message, &problem),
        };
        let key = RequestKey { sender: Sender(Some(player.id().clone()), client), id };
        let arrival =
            Arrival { key, oldest, previous: None, may_roll_back: false, keep: Duration::ZERO, address: None };
        self.handle(arrival, |ctx| {
            ctx.blame.admit(player, &request_type, &data)?;
            hook(ctx, &request_type, data)
        });
    }

    /// Handles a request from another room or from code outside any room. Calls `hook` unless the request is a
    /// duplicate.
    pub(crate) fn handle_remote_request(
        &mut self,
        message: Value,
        hook: impl FnOnce(&mut Self, RoomRequest) -> Result<Value, RoomError>,
    ) {
        if let Ok(receipt) = Receipt::deserialize(&message[RECEIPT]) {
            let now = self.clock().boot();
            return self.with_requests(|requests| requests.handled.take_receipt(receipt, now));
        }
        let Some(RemoteRequest { request, sender, mut address, remaining_ms }) = self.read_remote(message) else {
            return;
        };
        if request.target_created_at.is_some_and(|created_at| created_at < self.core.created_at) {
            return;
        }
        let is_durable = request.is_durable(sender.as_ref());
        address.is_durable = is_durable;
        let remaining = if request.is_keyed { TIMEOUT_MAX } else { Duration::from_millis(remaining_ms) };
        let arrival = Arrival {
            key: RequestKey { sender: Sender(None, request.client.clone()), id: request.id },
            oldest: request.oldest,
            previous: request.previous,
            may_roll_back: sender.is_some(),
            keep: remaining.min(TIMEOUT_MAX) + KEEP_MARGIN,
            address: Some(address),
        };
        if is_durable && let Err(error) = self.save_for_durable(&arrival.key) {
            return self.respond(&arrival.key, arrival.address, Err(error));
        }
        self.handle(arrival, |ctx| {
            if request.is_keyed {
                ctx.save();
            }
            let request = request.for_hook(sender.clone());
            let sender = sender.map_or(panic_history::Sender::Programs, panic_history::Sender::Room);
            ctx.blame
                .admit_remote(sender, request.request_type(), request.data())
                .map_err(|error| request.failure(error))?;
            hook(ctx, request).map_err(|error| match error {
                RoomError::Malformed(_) if is_durable => RequestError::TimedOut(error.to_string()).into(),
                error => error,
            })
        });
    }

    /// Rejects a player's `$request` in a room that is not a `game::Room`.
    pub(in crate::room) fn reject_request(player: &Player, message: &Value) {
        reject(player, message, NO_GAME_ROOM);
    }

    /// Rejects a request from a non-player sender, because this room is not a `game::Room`.
    pub(in crate::room) fn reject_remote_request(&self, message: Value) {
        if let Some(RemoteRequest { request, sender, address, .. }) = self.read_remote(message) {
            let error =
                if request.is_durable(sender.as_ref()) { RequestError::TimedOut } else { RequestError::Refused };
            let outcome = Err(error(NO_GAME_ROOM.to_owned()));
            self.effects().send(Effect::Answer(RemoteAnswer { address, outcome, wants_receipt: false }));
        }
    }

    pub(crate) fn forget_requests_of(&mut self, player: &PlayerId) {
        if let Some(requests) = self.requests.get_mut() {
            requests.handled.remove_player(player);
        }
    }

    pub(in crate::room) fn expire_requests(&mut self) {
        if let Some(requests) = self.requests.get_mut() {
            requests.handled.expire(self.core.clock.boot());
        }
    }

    /// Forgets the requests whose retry period has ended while the room slept. Call after a wake.
    pub(in crate::room) fn expire_requests_after_sleep(&mut self) {
        if let Some(requests) = self.requests.get_mut() {
            requests.handled.expire_after_sleep(self.core.claimed_at);
        }
    }

    /// Whether a room or program may still wait for the answer to a request that was left open.
    pub(in crate::room) fn owes_remote_answers(&mut self) -> bool {
        self.requests.get_mut().as_ref().is_some_and(|requests| requests.handled.has_open_remote())
    }

    /// Drops the cached answers after a requested save has failed. Otherwise a retried request could get an answer that
    /// describes unsaved state.
    pub(in crate::room) fn forget_answers(&mut self) {
        if let Some(requests) = self.requests.get_mut() {
            requests.handled.forget_answers();
        }
    }

    /// Replaces the answers that a failed save has dropped, so that durable requests do not wait for their timeout.
    pub(in crate::room) fn unsaved_answers(&self, mut answers: Vec<RemoteAnswer>) -> Vec<RemoteAnswer> {
        answers.retain(|answer| answer.address.is_durable);
        for answer in &mut answers {
            answer.outcome = Err(self.unsaved());
        }
        answers
    }

    /// Whether the last hook has answered a player's request.
    pub(in crate::room) fn has_answered_player(&mut self) -> bool {
        let requests = self.requests.get_mut().as_ref();
        requests.is_some_and(|requests| requests.hook.answered.iter().any(|(_, address)| address.is_none()))
    }

    /// Records that the last hook's answers were queued for sending.
    pub(crate) fn answers_queued(&mut self) {
        if let Some(requests) = self.requests.get_mut() {
            requests.hook.answered.clear();
        }
    }

    /// Fails the requests that may have caused a panic, so that a retry does not panic again. Sends the errors to
    /// players directly, and returns the answers for all other senders.
    pub(in crate::room) fn fail_requests_after_panic(&mut self) -> Vec<RemoteAnswer> {
        let Some(requests) = self.requests.get_mut() else { return Vec::new() };
        let outcome = Err(RequestError::TimedOut("the room has failed, and goes back to its saved state".to_owned()));
        let mut remote = Vec::new();
        for (key, address) in requests.handled.open().chain(requests.hook.answered.drain(..)) {
            let player = key.sender.0.as_ref().and_then(|player| self.core.player(player));
            if let Some(connection) = player.and_then(|player| player.connection()) {
                connection.send(response(&key, &outcome));
            }
            remote.extend(address.map(|address| RemoteAnswer {
                address,
                outcome: outcome.clone(),
                wants_receipt: false,
            }));
        }
        remote
    }

    /// Makes sure that the answer to a durable request describes a stored state. Fails while saves do, since each
    /// repetition would otherwise cost a snapshot.
    fn save_for_durable(&self, key: &RequestKey) -> Result<(), RequestError> {
        if self.core.save_failure().is_none() {
            // A repetition may find a state that only the standby's copy had.
            if !self.with_requests(|requests| requests.handled.is_durable(&key.sender)) {
                self.save();
            }
            return Ok(());
        }
        // A room without periodic snapshots might never try again.
        let now = self.clock().boot();
        if self.with_requests(|requests| requests.next_save_attempt <= now) {
            self.with_requests(|requests| requests.next_save_attempt = now + SAVE_PAUSE);
            self.save();
        }
        Err(self.unsaved())
    }

    fn unsaved(&self) -> RequestError {
        RequestError::NotHandled(format!("room {} cannot be saved", self.id()))
    }

    fn handle(&mut self, arrival: Arrival, hook: impl FnOnce(&mut Self) -> Result<Value, RoomError>) {
        let now = self.clock().boot();
        let outcome = match self.with_requests(|requests| requests.handled.admit(&arrival, now)) {
            Admission::Handle => return self.call_hook(arrival.key, hook),
            Admission::Wait | Admission::Postpone => return,
            Admission::Repeat(outcome) => outcome,
            Admission::Forgotten => Err(RequestError::TimedOut(match self.core.save_failure() {
                Some(failure) => format!("the room cannot be saved: {failure}"),
                None => "the room no longer has its answer".to_owned(),
            })),
            Admission::TooManySenders => {
                let problem = format!("room {} has recent requests of {REMOTE_SENDERS_MAX} other senders", self.id());
                self.effects().report(Problem::RequestSenders, || format!("requests are refused: {problem}"));
                Err(RequestError::NotHandled(problem))
            }
        };
        self.respond(&arrival.key, arrival.address, outcome);
    }

    fn call_hook(&mut self, key: RequestKey, hook: impl FnOnce(&mut Self) -> Result<Value, RoomError>) {
        self.with_requests(|requests| {
            requests.hook.request = Some(key);
            requests.hook.is_deferred = false;
        });
        let answer = hook(self);
        let (key, is_deferred) =
            self.with_requests(|requests| (requests.hook.request.take(), requests.hook.is_deferred));
        if !is_deferred || answer.is_err() {
            self.answer(Reply(key), answer);
        }
    }

    fn outcome(&self, key: &RequestKey, answer: Result<Value, RoomError>) -> Outcome {
        let answer = answer.map_err(|error| match error {
            // The room forwarded the request to another room, and the outcome there is unknown.
            RoomError::Request(RequestError::TimedOut(cause) | RequestError::BadAnswer(cause)) => {
                RequestError::TimedOut(cause)
            }
            error => RequestError::Refused(error.to_string()),
        })?;
        let quotes_integers = key.sender.0.is_some() && self.effects().quotes_integers();
        message_json(&answer, quotes_integers).map_err(|error| RequestError::BadAnswer(error.to_string()))
    }

    fn respond(&self, key: &RequestKey, address: Option<ReturnAddress>, outcome: Outcome) {
        if let Some(address) = address {
            self.effects().send(Effect::Answer(RemoteAnswer { address, outcome, wants_receipt: true }));
        } else if let Some(player) = key.sender.0.as_ref().and_then(|player| self.player(player)) {
            player.send_outgoing(&response(key, &outcome));
        }
    }

    fn read_remote(&self, message: Value) -> Option<RemoteRequest> {
        let read = serde_json::from_value(message);
        read.map_err(|error| log_limited!(warn, room = %self.id(), %error, "ignored a malformed request")).ok()
    }
}

fn read_request(message: &mut Value) -> Result<RequestMessage, String> {
    let request: RequestMessage =
        lenient::read(message).map_err(|problem| format!("a $request is {{client, id, type, data}}: {problem}"))?;
    if request.client.len() > CLIENT_BYTES_MAX {
        return Err(format!("the `client` of a $request may have {CLIENT_BYTES_MAX} bytes at most"));
    }
    Ok(request)
}

/// Tells a player that its `$request` was not handled.
pub(crate) fn reject(player: &Player, message: &Value, problem: &str) {
    if message["id"].is_null() {
        return player.send(ERROR, &json!({ "message": problem }));
    }
    let client = message["client"].as_str().unwrap_or_default();
    player.send(RESPONSE, &not_handled(client, &message["id"], problem));
}

fn response(RequestKey { sender: Sender(_, client), id }: &RequestKey, outcome: &Outcome) -> Outgoing {
    let client = Value::from(client.as_str());
    let content = match outcome {
        Ok(data) => format!(r#"{{"client":{client},"id":{id},"data":{data}}}"#),
        Err(error) => format!(r#"{{"client":{client},"id":{id},"error":{}}}"#, json!(error)),
    };
    written_message(RESPONSE, &content, "")
}

impl RoomRequest {
    /// Marks an error that the game has not chosen as its answer. A durable request is then kept for the operator. Any
    /// other sender hears a refusal.
    pub(crate) fn failure(&self, error: RoomError) -> RoomError {
        if self.is_durable { RequestError::TimedOut(error.to_string()).into() } else { error }
    }
}
