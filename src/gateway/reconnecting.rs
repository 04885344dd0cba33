//! `ReconnectRoom`, and waiting out a failover for clients that do not retry.
//!
//! A client that follows redirects searches for its room by itself. Others may take any error for the end of their
//! session, so the gateway searches for them before it responds.

use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until};

use super::{
    calls::Caller,
    config::DuplicateJoinPolicy,
    joining::{Arrival, HOPS_MAX},
    returning::RETRY,
    seat::Seat,
};
use crate::{
    adapter::Consistency,
    model::{RoomFailure, RoomId},
    protocol::{CallId, ErrorCode, ReconnectRoomInput},
    room::{JoinError, SessionToken},
};

/// No attempt begins later than this, so that the response beats the 30 s timeout of the reference's client.
const SEARCH_MAX: Duration = Duration::from_secs(20);
/// The same while this server takes no players itself: longer than an election.
const OWN_OUTAGE_MAX: Duration = Duration::from_secs(5);

impl Caller {
    /// Needs no login: the session token proves who the player is. If this connection already has a seat,
    /// `duplicate_join_policy` applies as in a second join.
    pub(super) async fn reconnect(&mut self, id: CallId, input: &ReconnectRoomInput) {
        // By another connection it may be in the very room that it comes back to.
        if self.has_seat() && self.shared.config.duplicate_join_policy == DuplicateJoinPolicy::Reject {
            return self.fail(id, ErrorCode::InvalidRequest, "you are in a room already: leave it first");
        }
        self.connection.set_reads_compact(input.compact_state);
        self.set_follows_redirects(input.reservations || input.unreachable.is_some());
        let room_id = SessionToken::parse(&input.session_token).map(|(room_id, _)| room_id);
        let before = self.set_seat_aside(room_id.as_ref());
        let (began, mut hops) = (Instant::now(), 0);
        let arrival = loop {
            self.registered = self.registration();
            let arrival = self.take_seat_again(&input.session_token, input.unreachable.as_deref(), Some(&id)).await;
            hops += 1;
            match (&arrival, &room_id) {
                (Arrival::Elsewhere(_), _) if hops < HOPS_MAX => {}
                (_, Some(room_id)) if self.wait_to_retry(&arrival, room_id, began).await => {}
                _ => break arrival,
            }
        };
        let is_seated = matches!(arrival, Arrival::Seated);
        self.answer(id, arrival);
        self.settle_seats(before).await;
        if is_seated {
            self.turn_out_if_banned().await;
        }
    }

    /// Waits until another attempt makes sense; `false` if the client is to get this outcome.
    pub(super) async fn wait_to_retry(&self, arrival: &Arrival, room_id: &RoomId, began: Instant) -> bool {
        let lost = match arrival {
            _ if self.follows_redirects || self.connection.is_closed() => return false,
            Arrival::NotReached(host, _) => Some(host.clone()),
            Arrival::Elsewhere(_) | Arrival::Refused(JoinError::Unavailable(_)) => None,
            _ => return false,
        };
        let manager = &self.shared.manager;
        let record = manager.adapter().room(room_id, Consistency::Local).await.ok().flatten();
        let failure = record.filter(|record| record.server_id.is_none()).and_then(|record| record.failure);
        if failure.as_ref().is_some_and(RoomFailure::has_reason) {
            return false;
        }
        tokio::join!(self.sign_of_room(room_id, lost), sleep(RETRY));
        // The player may have asked again elsewhere: its dead connection must not take the seat from that one.
        tokio::select! {
            () = self.state.sign_of_life() => {}
            () = self.connection.closed() => return false,
            () = sleep_until(began + SEARCH_MAX) => return false,
        }
        !self.connection.is_closed() && began.elapsed() < if manager.is_serving() { SEARCH_MAX } else { OWN_OUTAGE_MAX }
    }

    /// Takes this connection's seat out of use while it asks for one in `room_id`.
    pub(super) fn set_seat_aside(&mut self, room_id: Option<&RoomId>) -> Option<Seat> {
        self.seat.take().inspect(|seat| seat.set_reentering(Some(&seat.joined.room_id) == room_id))
    }

    /// Leaves this connection with one seat: the new one if it has got one, else the one that was set aside.
    pub(super) async fn settle_seats(&mut self, before: Option<Seat>) {
        let Some(before) = before else { return };
        let Some(seat) = &self.seat else {
            before.set_reentering(false);
            return self.seat = Some(before);
        };
        let (old, new) = (&before.joined, &seat.joined);
        if !old.is_watching() && old.room_id == new.room_id && old.player_id == new.player_id {
            let (rest, _bound) = before.drain().await;
            self.resend(rest).await;
        } else {
            before.leave("took another seat", &self.shared.manager).await;
        }
    }
}
