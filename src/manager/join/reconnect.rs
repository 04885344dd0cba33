//! Reconnects: finds the room of a session token on any server, and gives the player its seat back.

use std::time::Duration;

use tokio::time::timeout;

use super::{Joins, Round};
use crate::{
    manager::{
        DistributedRoomManager,
        entry::{
            attempt::{Attempt, Entered, EntryRequest, Requester},
            policy::Setback,
        },
        hosting::{ownership::Owner, waitlist::PendingJoin},
        local_server::{LEASE_PATIENCE, NO_LEASE},
    },
    model::{RoomId, ServerEpoch, ServerId},
    room::{
        Connection, JoinError, JoinOutcome, Redirect, Responder, RoomHandle, SessionToken, actor::RoomCommand, endings,
        error::session_over,
    },
};

/// How long to wait for a room whose server cannot be reached: longer than a lease and an election.
const TAKEOVER_WAIT: Duration = Duration::from_secs(3);

/// Where a session's room is.
enum RoomLocation {
    /// The registry lists the room on this server; `None` if the room has already ended here.
    Here(Option<RoomHandle>),
    /// The room runs on another server.
    Elsewhere(Redirect),
}

impl DistributedRoomManager {
    /// Gives a player its seat back, or returns a redirect to the server that runs the room. If several connections
    /// use one token, the last one gets the seat.
    ///
    /// # Errors
    /// [`JoinError::NotFound`] if the session is unknown or over, otherwise as for [`join`](Self::join).
    pub async fn reconnect(
        &self,
        token: &str,
        connection: Connection,
        respond: Responder,
    ) -> Result<JoinOutcome, JoinError> {
        self.reconnect_avoiding(token, None, connection, respond).await
    }

    /// [Reconnects](Self::reconnect) a player that was redirected to the address `unreachable` and could not connect.
    /// If the room is still registered there, this waits up to three seconds for another server to take it over.
    ///
    /// # Errors
    /// As [`reconnect`](Self::reconnect).
    pub async fn reconnect_avoiding(
        &self,
        token: &str,
        unreachable: Option<&str>,
        connection: Connection,
        respond: Responder,
    ) -> Result<JoinOutcome, JoinError> {
        let request =
            EntryRequest::reconnect(token.to_owned(), unreachable.map(ToOwned::to_owned), connection, respond);
        self.enter_detached(request).await
    }

    /// Waits until the room has an owner other than `former`, is parked, or is removed.
    pub(crate) async fn wait_for_other_owner(&self, room_id: &RoomId, former: &ServerId) {
        let has_left = |record: &Option<crate::model::RoomRegistration>| {
            let Some(room) = record else { return true };
            room.state == crate::model::RoomState::Parked
                || room.server_id.as_ref().is_some_and(|owner| owner != former)
        };
        let handovers = &self.parts.handovers;
        handovers
            .wait_for_record(self.adapter().as_ref(), room_id, &|record| record.as_ref().is_ok_and(has_left))
            .await;
    }

    /// Waits until this registration of a server has ended, or this server has lost its own lease.
    pub(crate) async fn wait_for_end_of(&self, server: &ServerEpoch) {
        let look = || async {
            let record = self.adapter().server(&server.server_id).await;
            record.is_ok_and(|record| record.is_none_or(|record| !record.is_registered_as(server)))
        };
        tokio::select! {
            _ = self.parts.handovers.wait(None, look, |has_ended| *has_ended) => {}
            () = self.parts.joins.local.env.host.lease.over_for(LEASE_PATIENCE) => {}
        }
    }
}

impl Joins {
    pub(super) async fn try_reconnect(
        &self,
        text: &str,
        unreachable: Option<&str>,
        player: &Requester,
        round: &Round,
    ) -> Attempt {
        let (room_id, token) = SessionToken::parse(text).ok_or_else(session_over)?;
        // Keep waiting while the room has no owner, or is owned by the unreachable server.
        let is_final = |found: &Result<RoomLocation, JoinError>| match found {
            Ok(RoomLocation::Elsewhere(redirect)) => Some(redirect.address.as_str()) != unreachable,
            found => !matches!(found, Err(JoinError::Unavailable(_))),
        };
        let deadline = round.began + TAKEOVER_WAIT;
        let find = || self.find_room(&round.server, &room_id);
        let unavailable = |problem: &str| Err(JoinError::Unavailable(problem.to_owned()).into());
        let found = tokio::select! {
            found = self.handovers.wait(Some(deadline), find, is_final) => found?,
            () = player.connection.closed() => return unavailable("the connection has ended"),
            () = self.local.env.host.lease.over_for(LEASE_PATIENCE) => return unavailable(NO_LEASE),
        };
        match found {
            RoomLocation::Elsewhere(redirect) => {
                let session_token = Some(text.to_owned());
                Ok(Entered::Redirected(Redirect { session_token, ..redirect }))
            }
            // The room ended here after its record was read. If it has moved, the next attempt finds the new owner.
            RoomLocation::Here(None) => Err(Setback::RoomEnded(session_over())),
            RoomLocation::Here(Some(room)) => {
                // A reserved seat has no player until its admission check ends.
                let is_join = room.core().player_on_seat(token.seat_id()).is_none();
                let _pending = self.hosting.table.waitlist(room.id()).filter(|_| is_join).map(PendingJoin::new);
                let command = |entry| RoomCommand::Reconnect(Box::new(entry));
                let attempt = self.enter_room(&room, player, token, command, "the room is moving: try again").await;
                if matches!(attempt, Err(Setback::Failed(JoinError::NotFound(_)))) {
                    // The player may just have been kicked, and its gateway looks for its ending next.
                    let _ = timeout(endings::WAIT_MAX, room.core().pending_endings.wait()).await;
                }
                attempt
            }
        }
    }

    /// Returns a redirect if the local copy of the registry shows a new owner that is neither `former` nor this server.
    /// The local read saves a request to the leader. A stale result is safe, because the redirect's target checks that
    /// it owns the room.
    pub(super) async fn redirect_after_move(&self, token: &str, former: &ServerId) -> Option<Redirect> {
        if !self.local.env.host.lease.may_act() {
            return None;
        }
        let (room_id, _) = SessionToken::parse(token)?;
        let record = self.local.adapter.room_at_hand(&room_id).await?;
        record.server_id.as_ref().filter(|owner| *owner != former && **owner != self.local.options.server_id)?;
        Some(Redirect { session_token: Some(token.to_owned()), ..Redirect::to(&record, None) })
    }

    async fn find_room(&self, server: &ServerEpoch, room_id: &RoomId) -> Result<RoomLocation, JoinError> {
        if let Some(room) = self.hosting.table.room(room_id) {
            return Ok(RoomLocation::Here(Some(room)));
        }
        match self.hosting.owner(server, room_id).await {
            Ok(Owner::Here(record)) => self.hosting.ensure_running(server, &record).map(RoomLocation::Here),
            Ok(Owner::Elsewhere(record)) => Ok(RoomLocation::Elsewhere(Redirect::to(&record, None))),
            Err(JoinError::NotFound(_)) => {
                let dropped = self.local.env.host.dev.get().and_then(|dev| dev.why_dropped(room_id));
                Err(dropped.map_or_else(session_over, JoinError::NotFound))
            }
            Err(error) => Err(error),
        }
    }
}
