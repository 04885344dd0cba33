//! Brings a player back to its room when that has moved or has lost its server. Its socket stays open.
//!
//! Meanwhile the player's calls wait in the connection's queue: when that is full, its socket is not read.

use std::{sync::atomic::Ordering, time::Duration};

use tokio::time::{sleep, timeout};

use super::{
    calls::Caller,
    joining::Arrival,
    seat::{End, Seat},
};
use crate::{
    model::RoomId,
    registry::MOVE_GRACE_MS,
    relay::RelayHost,
    room::{JoinError, JoinedRoom, PlayerMessage, left_message},
};

/// How long a room without a server is waited for; then the connection is closed. So long the player's seat is kept: on a
/// busy machine another server may have the room only after several seconds.
const SEARCH_MAX: Duration = Duration::from_millis(MOVE_GRACE_MS);
/// How long to wait for a sign of a lost server or of its successor before the room is asked for anyway: its server may
/// have started again elsewhere.
const SIGN_MAX: Duration = Duration::from_millis(2500);
/// How long an attempt that is under way may go on after the connection has ended.
const LAST_ATTEMPT_MAX: Duration = Duration::from_secs(2);
/// Time between two attempts if nothing else says when to try again.
pub(super) const RETRY: Duration = Duration::from_millis(50);

impl Caller {
    /// Returns once the player's seat is over and something must be done about it.
    pub(super) async fn seat_ended(&mut self) -> End {
        match &mut self.seat {
            Some(seat) => seat.ended().await,
            None => std::future::pending().await,
        }
    }

    /// Does what the end of the player's seat asks for.
    pub(super) async fn after_seat(&mut self, end: End) {
        let Some(seat) = self.seat.take() else { return };
        match end {
            End::Left => {}
            End::Replaced => self.connection.close(),
            End::RoomMoved => self.return_to_room(seat, None).await,
            End::Lost(host) => self.return_to_room(seat, Some(host)).await,
        }
    }

    async fn return_to_room(&mut self, seat: Seat, lost: Option<RelayHost>) {
        let (joined, connection) = (seat.joined.clone(), self.connection.clone());
        let (rest, _bound) = seat.into_rest();
        connection.defer_disconnect();
        // The new owner drops forwarded messages of a player who is back, so the outcome of the last attempt matters.
        let abandoned = async {
            connection.closed().await;
            sleep(LAST_ATTEMPT_MAX).await;
        };
        let found = tokio::select! {
            found = timeout(SEARCH_MAX, self.search(&joined, lost)) => found,
            () = abandoned => Ok(Ok(())),
        };
        if self.seat.is_none() && connection.is_closed() {
            // What was said to a server that was cut off is old, and the player may have gone on elsewhere.
            if self.registered == self.registration() && !joined.is_watching() {
                self.seat = Some(Seat::behind(joined, rest, &self.shared.manager).await);
            }
            return;
        }
        match found {
            Ok(Ok(())) => {
                self.resend(rest).await;
                self.turn_out_if_banned().await;
            }
            Ok(Err(error)) => {
                self.connection.send(left_message(&joined.room_id, &error.to_string(), false));
            }
            Err(_) => {
                tracing::debug!(room = %joined.room_id, "no server has taken over a player's room in time");
                self.room_lost.store(true, Ordering::Release);
                self.connection.close();
            }
        }
    }

    /// Sends the messages that the room's former owner has not handled.
    pub(super) async fn resend(&mut self, rest: Vec<PlayerMessage>) {
        let Some(seat) = &mut self.seat else { return };
        for message in rest {
            seat.say(message.content, message.memory).await;
        }
    }

    /// Looks for the room until the player has its seat again or hangs up. The error says why it will not get it.
    async fn search(&mut self, joined: &JoinedRoom, mut lost: Option<RelayHost>) -> Result<(), JoinError> {
        while !self.connection.is_closed() {
            let (host, registration) = (lost.take(), self.registration());
            if host.is_some() || registration != self.registered {
                // The player may be on another server by now: its dead connection must not take the seat from the next one.
                let signs = async { tokio::join!(self.sign_of_room(&joined.room_id, host), self.state.sign_of_life()) };
                tokio::select! {
                    biased;
                    () = self.connection.closed() => break,
                    _ = signs => {}
                }
                self.registered = registration;
            }
            match self.go_back(joined).await {
                Arrival::Seated => return Ok(()),
                Arrival::Refused(JoinError::Unavailable(_)) => sleep(RETRY).await,
                Arrival::Refused(error) => return Err(error),
                Arrival::NotReached(host, _) => {
                    lost = Some(host);
                    sleep(RETRY).await;
                }
                Arrival::Elsewhere(_) => {}
                // That server takes no relayed players.
                Arrival::Redirected(redirect) => {
                    self.tell_redirect(redirect);
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// Returns when it is time to ask for a room again whose server was lost, if one was.
    pub(super) async fn sign_of_room(&self, room_id: &RoomId, lost: Option<RelayHost>) {
        let (Some(host), Some(relay)) = (lost, &self.shared.relay) else { return };
        tokio::select! {
            () = self.shared.manager.wait_for_other_owner(room_id, &host.server_id) => {}
            () = relay.wait_until_reached(&host) => {}
            () = sleep(SIGN_MAX) => {}
        }
    }
}
