//! Sends requests to rooms and ends them, for the game's web backend.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout_at};

use super::{DistributedRoomManager, RoomOrder, hosting::start::Milestone, refusal::refusal, seed::Seed};
use crate::{
    adapter::Consistency,
    calls::{
        receipts::Receipt,
        request::Request,
        reserved::ORDER,
        waker::{IfMissing, claim_anywhere, send_internal},
    },
    model::{RoomId, RoomRegistration, RoomState},
    room::{JoinError, RequestError, requests::read_outcome},
    util::backoff::Backoff,
};

/// How long a room may take to answer or to end.
const WAIT_MAX: Duration = Duration::from_secs(10);
const POLL: Backoff = Backoff { first: Duration::from_millis(10), max: Duration::from_millis(500) };

impl DistributedRoomManager {
    /// Like `request`. All calls with one seed are one request, which the room saves before it answers.
    pub(crate) async fn request_once(
        &self,
        room_id: &RoomId,
        request_type: &str,
        data: &Value,
        seed: Option<&Seed>,
        created_at: Option<u64>,
    ) -> Result<Result<Value, RequestError>, JoinError> {
        let request = Request::new(room_id.as_str(), request_type, data);
        let request = request.map_err(|error| JoinError::Invalid(error.to_string()))?;
        self.parts.local.require_serving().await?;
        let dispatcher = &self.parts.local.env.calls.dispatcher;
        let asked = match seed {
            Some(seed) => Ok(dispatcher.ask(request.keyed(client_of(seed), created_at), None, WAIT_MAX, false).await),
            None => dispatcher.ask_for_program(request, WAIT_MAX).await,
        };
        match asked {
            Ok(asked) if asked.found_no_room => Err(JoinError::NotFound(format!("there is no room {room_id}"))),
            asked => Ok(asked.and_then(|asked| read_outcome(asked.outcome))),
        }
    }

    /// Lets a room forget a request whose answer the registry has stored.
    pub(crate) fn confirm_answer(&self, room_id: RoomId, seed: &Seed) {
        self.parts.local.env.calls.dispatcher.send_receipts(vec![(room_id, Receipt::of_keyed(client_of(seed)))]);
    }

    /// Ends a room. Unlike an operator's order, this first wakes or restores it, so that its last hooks run.
    pub(crate) async fn end_room(&self, mut room: RoomRegistration, reason: String) -> Result<(), JoinError> {
        let order = json!(RoomOrder::Dispose { reason });
        let deadline = Instant::now() + WAIT_MAX;
        let mut round = 0;
        let mut next_order = Instant::now();
        let mut failure = None;
        while Instant::now() < deadline {
            // An order can be lost, for example while its room falls asleep.
            if failure.is_some() || Instant::now() >= next_order {
                failure = timeout_at(deadline, self.order_when_running(&room, &order)).await.ok().and_then(Result::err);
                next_order = Instant::now() + POLL.max;
            }
            sleep(POLL.pause(round)).await;
            match self.adapter().room(&room.room_id, Consistency::Linearizable).await.map_err(refusal)? {
                Some(found) if found.created_at == room.created_at => room = found,
                _ => return Ok(()),
            }
            round += 1;
        }
        let cause = failure.map_or_else(|| "try again".to_owned(), |error| error.to_string());
        Err(JoinError::Unavailable(format!("room {} has not ended yet: {cause}", room.room_id)))
    }

    async fn order_when_running(&self, room: &RoomRegistration, order: &Value) -> Result<(), JoinError> {
        if room.state == RoomState::Parked {
            claim_anywhere(self.adapter().as_ref(), room.clone()).await.map_err(refusal)?;
        }
        if room.server_id.is_none() {
            return Err(JoinError::Unavailable("it waits for a server".to_owned()));
        }
        self.parts.hosting.wait_for_start(room, Milestone::Running).await?;
        send_internal(self.adapter().as_ref(), &room.room_id, ORDER, order, IfMissing::Fail).await.map_err(refusal)
    }
}

fn client_of(seed: &Seed) -> String {
    format!("{:x}", seed.derive(&["client"]) >> 48)
}
