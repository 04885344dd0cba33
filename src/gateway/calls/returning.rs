//! Reconnects a player to its room after a migration or failover, while the player's socket stays open.
//!
//! Meanwhile the player's calls are queued. Reading from the socket pauses when the queue is full.

use std::{sync::atomic::Ordering, time::Duration};

use tokio::time::{sleep, timeout};

use super::{Caller, route::Route, seat::Seat};
use crate::{
    connection::arrival::Arrival,
    manager::entry::{
        attempt::{EntryRequest, Join},
        session::SeatEnd,
    },
    model::ServerId,
    protocol::{Acknowledgement, SendRange, message::UNCERTAIN},
    registry::MOVE_GRACE_MS,
    relay::RelayHost,
    room::{Connection, Ending, JoinError, JoinRequest, JoinTarget, JoinedRoom, Outgoing, PlayerMessage, left_message},
};

/// How long to wait for a room's new owner before closing the connection. The seat is kept equally long, because a
/// takeover can take several seconds on a busy machine.
const SEARCH_MAX: Duration = Duration::from_millis(MOVE_GRACE_MS);
/// How long a running reconnect attempt may continue after the player's connection has closed.
const LAST_ATTEMPT_MAX: Duration = Duration::from_secs(2);

impl Caller {
    /// Waits until the player's session with its room ends. Never completes without a seat.
    pub(in crate::gateway) async fn seat_ended(&self) -> SeatEnd {
        match &self.seat {
            Some(seat) => seat.ended().await,
            None => std::future::pending().await,
        }
    }

    /// Handles the end of a session: closes a replaced connection, or reconnects to a moved or lost room.
    pub(in crate::gateway) async fn after_seat(&mut self, end: SeatEnd) {
        let Some(seat) = self.seat.take() else { return };
        match end {
            SeatEnd::Left => {}
            SeatEnd::Replaced => self.connection.close(),
            SeatEnd::RoomMoved => self.return_to_room(None, seat).await,
            SeatEnd::Lost => self.return_to_room(seat.host.clone(), seat).await,
        }
    }

    async fn return_to_room(&mut self, lost: Option<RelayHost>, mut former: Seat) {
        let connection = self.connection.clone();
        let manager = self.shared.manager.clone();
        let owner = former.host.as_ref().map_or(&manager.options().server_id, |host| &host.server_id);
        let moved_from = lost.is_none().then(|| owner.clone());
        let unhandled = former.end_session();
        connection.defer_disconnect();
        let last_doubtful =
            unhandled.iter().filter(|message| message.may_be_handled).filter_map(|message| message.send).max();
        let (told, taken_send) = connection.reset_sends();
        let last_send =
            last_doubtful.unwrap_or(0).max(taken_send).max(former.arrival.last_send).max(told.handled.unwrap_or(0));
        let told = Acknowledgement { handled: told.handled.or(Some(former.arrival.last_send)), ..told };
        connection.set_arrival(Arrival { last_send, is_automatic: true, ..former.arrival.clone().returning() });
        // The player may disconnect while the gateway is reconnecting to the room. Give the reconnect attempt time to
        // finish, and only then forward the player's unhandled messages. In the opposite order, a successful reconnect
        // would make the room's new owner drop the forwarded messages.
        let abandoned = async {
            connection.closed().await;
            sleep(LAST_ATTEMPT_MAX).await;
        };
        let found = tokio::select! {
            found = timeout(SEARCH_MAX, self.search(&former.joined, lost, moved_from)) => found,
            () = abandoned => Ok(Ok(())),
        };
        if self.room_lost.load(Ordering::Acquire) {
            return;
        }
        if self.seat.is_none() && connection.is_closed() {
            // Resend only if this server was not cut off from the cluster. Otherwise the messages are stale, because
            // the player may have reconnected elsewhere.
            if self.registered == self.registration() && !former.joined.is_watching() {
                self.seat.insert(former).resend(unhandled, &manager).await;
            }
            return;
        }
        match found {
            Ok(Ok(())) => {
                if let Some(seat) = &mut self.seat {
                    seat.resend(report_uncertain(&connection, told, unhandled), &manager).await;
                }
                self.kick_if_banned().await;
            }
            Ok(Err(error)) => match Ending::find(&**manager.adapter(), &former.joined.session_token).await {
                Ok(Some(ending)) => ending.send_to(&connection),
                Ok(None) => _ = connection.send(left_message(&former.joined.room_id, &error.to_string(), false)),
                Err(_) => self.close_for_lost_room(),
            },
            Err(_) => {
                tracing::debug!(room = %former.joined.room_id, "no server has taken over a player's room in time");
                self.close_for_lost_room();
            }
        }
    }

    /// Tells the player to look for its room through another server.
    pub(super) fn close_for_lost_room(&self) {
        self.room_lost.store(true, Ordering::Release);
        self.connection.close();
    }

    /// Retries until the player has its seat back or disconnects. An error means that the seat cannot be recovered.
    async fn search(
        &mut self,
        joined: &JoinedRoom,
        lost: Option<RelayHost>,
        moved_from: Option<ServerId>,
    ) -> Result<(), JoinError> {
        let JoinedRoom { room_id, player_id, session_token, .. } = joined.clone();
        let mut request = if joined.is_watching() {
            let request = JoinRequest::new(JoinTarget::Room(room_id), player_id, self.connection.clone());
            let player_data = self.connection.arrival().parsed_player_data();
            EntryRequest::join(Join::parse(JoinRequest { watches: true, player_data, ..request })?)
        } else {
            EntryRequest::reconnect(session_token, None, self.connection.clone(), Box::new(|_| None))
        };
        request.is_return = true;
        request.moved_from = moved_from;
        let mut route = Route::new(self, None);
        if route.wait_to_return(&joined.room_id, lost).await
            && let Some(referral) = route.enter(request).await?
        {
            // The player cannot be relayed to the room's new owner, so redirect the player.
            self.send_redirect(referral.redirect);
        }
        Ok(())
    }
}

/// Tells the player of the sends that a lost server may have handled, unless the room knows which. `told` is the last
/// acknowledgement of that server. Returns the messages for the room.
fn report_uncertain(
    connection: &Connection,
    told: Acknowledgement,
    unhandled: Vec<PlayerMessage>,
) -> Vec<PlayerMessage> {
    let Arrival { counts, last_send, .. } = connection.arrival();
    if !counts || connection.acknowledgement().handled.is_some() {
        connection.add_acknowledgement(Acknowledgement { handled: None, ..told });
        return unhandled;
    }
    let (doubtful, rest): (Vec<_>, _) = unhandled.into_iter().partition(|one| one.may_be_handled && one.send.is_some());
    let unacknowledged = SendRange::after(told.handled.unwrap_or(0), last_send);
    let uncertain = SendRange::merged(told.uncertain, unacknowledged);
    if unacknowledged.is_some() {
        let messages: Vec<_> = doubtful.into_iter().map(|message| message.content).collect();
        connection.send(Outgoing::message(UNCERTAIN, Acknowledgement { uncertain, ..told }.notice(&messages)));
    }
    connection.add_acknowledgement(Acknowledgement { handled: Some(last_send), uncertain });
    rest
}
