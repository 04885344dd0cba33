//! Requests to and from a [`TestRoom`].

use std::time::Duration;

use serde::Serialize;
use serde_json::{Value, json};

use super::backlog::TestBacklog;
use crate::{
    calls::{
        answer::{Outcome, ReturnAddress},
        dispatcher::RemoteRequest,
        request::{OpenRequest, Request},
    },
    game::{Room, TestRoom},
    model::{PlayerId, ServerId},
    protocol::{RequestError, message::RESPONSE, read_response},
    room::{Effect, HostedRoom, RoomRequest, requests::read_outcome},
};

type Answer = Result<Value, RequestError>;

/// The in-flight requests and answers of a test room.
#[derive(Debug, Default)]
pub(in crate::game) struct TestRequests {
    last_id: u64,
    /// The room's answers that the test has not taken yet, with their ids.
    answers: Vec<(u64, Answer)>,
    /// Unanswered requests that the room has sent, each with its deadline.
    open: Vec<(OpenRequest, Duration)>,
    backlog: TestBacklog,
}

impl TestRequests {
    /// Records a request or an answer from the room. Ignores other effects.
    pub(in crate::game) fn add(&mut self, effect: Effect, now: Duration) {
        match effect {
            Effect::Answer(answer) => self.answers.push((answer.address.ticket, read_outcome(answer.outcome))),
            Effect::Request(request) => {
                if let Some(pending) = &request.call {
                    self.backlog.add(&pending.call);
                }
                let deadline = now.saturating_add(request.timeout);
                self.open.push((*request, deadline));
            }
            _ => {}
        }
    }

    /// Returns the state to keep across a restart. Open requests are dropped, because the room restores them itself.
    pub(super) fn restarted(&mut self) -> Self {
        Self { open: Vec::new(), ..std::mem::take(self) }
    }
}

impl<R: Room> TestRoom<R> {
    /// Sends a request from a player, and returns the answer.
    ///
    /// # Errors
    /// The room's refusal, or [`RequestError::TimedOut`] if the room has not answered yet: see
    /// [`late_answers`](Self::late_answers).
    pub fn request(&mut self, player: &PlayerId, input: R::Input) -> Result<Value, RequestError> {
        let player = self.player(player);
        let id = self.next_id();
        let message = json!({ "id": id, "type": "" });
        self.call(|hosted, ctx| {
            ctx.handle_request(&player, message, |ctx, _, _| hosted.room.on_request(ctx, &player, input));
        });
        self.take_answer(id)
    }

    /// Sends a request as an external program or another room would, and returns the answer.
    ///
    /// # Errors
    /// As [`request`](Self::request).
    pub fn remote_request(&mut self, request_type: &str, data: impl Serialize) -> Result<Value, RequestError> {
        let id = self.next_id();
        let request =
            Request::new(self.context().id().as_str(), request_type, &data)?.numbered("test".to_owned(), id, 0);
        let Ok(server) = ServerId::new("test") else { unreachable!("the name is valid") };
        let address = ReturnAddress { server, ticket: id, is_durable: false };
        let message = json!(RemoteRequest { request, sender: None, address, remaining_ms: u64::MAX });
        self.call(|hosted, ctx| {
            ctx.handle_remote_request(message, |ctx, request| hosted.room.on_remote_request(ctx, request));
        });
        self.take_answer(id)
    }

    /// Returns the [deferred answers](crate::room::RoomContext::answer_later) that the room has sent since the last
    /// call, in request order.
    pub fn late_answers(&mut self) -> Vec<Result<Value, RequestError>> {
        self.collect_responses();
        self.requests.answers.sort_by_key(|(id, _)| *id);
        self.requests.answers.drain(..).map(|(_, answer)| answer).collect()
    }

    /// The room's own unanswered requests, oldest first. They time out in [`advance`](Self::advance).
    pub fn open_requests(&self) -> Vec<RoomRequest> {
        self.requests.open.iter().map(|(open, _)| open.for_hook(self.context().id())).collect()
    }

    /// Answers the room's oldest open request of this type.
    ///
    /// # Panics
    /// If there is none.
    pub fn answer(&mut self, request_type: &str, answer: Result<Value, RequestError>) {
        let open = self.open_requests();
        let Some(index) = open.iter().position(|request| request.request_type() == request_type) else {
            panic!("the room has no open request of type {request_type:?}, only {open:?}")
        };
        self.close(index, answer.map(|answer| answer.to_string()));
    }

    pub(super) fn next_retry_in(&self) -> Option<Duration> {
        self.requests.backlog.next_retry_in(self.context().clock().boot())
    }

    /// Calls the services, and gives the room the answers that it still waits for.
    pub(super) fn call_services(&mut self) {
        let mut backlog = std::mem::take(&mut self.requests.backlog);
        let finished = backlog.poll(self.context());
        self.requests.backlog = backlog;
        for (id, outcome) in finished {
            let waits = |open: &OpenRequest| open.call.as_ref().is_some_and(|pending| pending.call.id == id);
            if let Some(index) = self.requests.open.iter().position(|(open, _)| waits(open)) {
                self.close(index, outcome);
            }
        }
    }

    pub(super) fn time_out_requests(&mut self) {
        let now = self.context().clock().boot();
        // Bound the loop: a callback may make new requests that also time out immediately.
        for _ in 0..self.requests.open.len() {
            let Some(index) = self.requests.open.iter().position(|(_, deadline)| *deadline <= now) else { return };
            self.close(index, Err(RequestError::TimedOut("the test has not answered it".to_owned())));
        }
    }

    fn close(&mut self, index: usize, outcome: Outcome) {
        let (open, _) = self.requests.open.remove(index);
        if self.ended().is_none() {
            self.report(|hosted, ctx| {
                let done = ctx.close_request(open, outcome);
                hosted.on_work_done(ctx, done)
            });
        }
    }

    fn next_id(&mut self) -> u64 {
        self.requests.last_id += 1;
        self.requests.last_id
    }

    fn take_answer(&mut self, id: u64) -> Answer {
        self.collect_responses();
        match self.requests.answers.iter().position(|(answered, _)| *answered == id) {
            Some(index) => self.requests.answers.remove(index).1,
            None => Err(RequestError::TimedOut("the room has not answered yet: see `late_answers`".to_owned())),
        }
    }

    pub(super) fn collect_responses(&mut self) {
        for seen in self.players.values_mut() {
            seen.read();
            for (_, response) in seen.heard.extract_if(.., |(message_type, _)| message_type == RESPONSE) {
                self.requests.answers.push((response["id"].as_u64().unwrap_or_default(), read_response(response)));
            }
        }
    }
}
