//! Reconnects: finds the room of a session token on any server, and gives the player its seat back.

use std::{sync::Arc, time::Duration};

use tokio::time::{Instant, timeout_at};
#[cfg(feature = "gateway")]
use {crate::model::RoomState, tokio::time::timeout};

use super::{
    Round,
    seats::{Owner, redirect},
};
use crate::{
    adapter::Consistency,
    model::{RoomId, ServerEpoch, ServerId},
    room::{
        Connection, JoinError, JoinOutcome, Redirect, Responder, RoomHandle,
        actor::RoomCommand,
        entry::{
            attempt::{Attempt, Entered, EntryRequest, Requester},
            token::SessionToken,
        },
        manager::{DistributedRoomManager, Inner, LEASE_PATIENCE},
    },
};

/// How long to wait for a room whose server cannot be reached: longer than a lease and an election.
const TAKEOVER_WAIT: Duration = Duration::from_secs(3);
/// Time between two reads of the room's record; an event triggers a read at once.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The error for a player when this server's lease is over.
const NO_LEASE: &str = "this server has lost its connection to the cluster: try again, or connect to another one";

/// Where a session's room is.
enum RoomLocation {
    /// On this server; `None` if this ownership has ended here.
    Here(Option<RoomHandle>),
    /// On another server.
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

    /// The same for a player that was redirected to the address `unreachable` and could not connect.
    /// If the room is still registered there, this waits up to three seconds for another server to
    /// take it over.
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
        self.enter_to_the_end(request).await
    }

    pub(super) async fn try_reconnect(
        &self,
        text: &str,
        unreachable: Option<&str>,
        player: &Requester,
        round: &Round,
    ) -> Result<Attempt, JoinError> {
        let (inner, (room_id, token)) = (&self.inner, SessionToken::parse(text).ok_or_else(unknown)?);
        let found = tokio::select! {
            found = inner.wait_for_room(&round.server, &room_id, unreachable, round.began + TAKEOVER_WAIT) => found?,
            () = player.connection.closed() => return Err(JoinError::Unavailable("the connection has ended".to_owned())),
            () = inner.services.lease.over_for(LEASE_PATIENCE) => return Err(JoinError::Unavailable(NO_LEASE.to_owned())),
        };
        match found {
            RoomLocation::Elsewhere(redirect) => {
                let session_token = Some(text.to_owned());
                Ok(Attempt::Entered(Entered::Redirected(Redirect { session_token, ..redirect })))
            }
            // It has ended here after its record was read. If it has moved, the next record says where.
            RoomLocation::Here(None) => Ok(Attempt::RoomEnded(unknown())),
            RoomLocation::Here(Some(room)) => {
                let command = |entry| RoomCommand::Reconnect(Box::new(entry));
                self.enter_room(&room, player, token, command, "the room is moving: try again").await
            }
        }
    }
}

#[cfg(feature = "gateway")]
impl DistributedRoomManager {
    /// Returns once a room has another owner than this server, or can be claimed, or is gone.
    pub(crate) async fn wait_for_other_owner(&self, room_id: &RoomId, former: &ServerId) {
        let mut handovers = self.inner.handovers.subscribe();
        loop {
            handovers.mark_unchanged();
            match self.inner.adapter.room(room_id, Consistency::Local).await {
                Ok(None) => return,
                Ok(Some(record)) if record.state == RoomState::Parked => return,
                Ok(Some(record)) if record.server_id.as_ref().is_some_and(|owner| owner != former) => return,
                Ok(Some(_)) | Err(_) => {}
            }
            // After an event and after a timeout alike, the record is read again.
            let _ = timeout(POLL_INTERVAL, handovers.changed()).await;
        }
    }
}

impl Inner {
    /// The way to a room that has moved from `former` to a third server, if the local registry knows of that already. This
    /// saves a request to the leader; the new owner checks for itself that it has the room.
    pub(super) async fn redirect_after_move(&self, token: &str, former: &ServerId) -> Option<Redirect> {
        if self.adapter.remote_registry().is_some() || !self.services.lease.may_act() {
            return None;
        }
        let (room_id, _) = SessionToken::parse(token)?;
        let record = self.adapter.room(&room_id, Consistency::Local).await.ok()??;
        record.server_id.as_ref().filter(|owner| *owner != former && **owner != self.options.server_id)?;
        Some(Redirect { session_token: Some(token.to_owned()), ..redirect(&record, None) })
    }

    /// Finds a session's room. Waits until `deadline` while no server runs it, or only the unreachable one.
    async fn wait_for_room(
        self: &Arc<Self>,
        server: &ServerEpoch,
        room_id: &RoomId,
        unreachable: Option<&str>,
        deadline: Instant,
    ) -> Result<RoomLocation, JoinError> {
        let mut handovers = self.handovers.subscribe();
        loop {
            handovers.mark_unchanged();
            let found = self.find_room(server, room_id).await;
            let waits = match &found {
                Ok(RoomLocation::Elsewhere(redirect)) => Some(redirect.address.as_str()) == unreachable,
                Err(JoinError::Unavailable(_)) => true,
                _ => false,
            };
            if !waits || Instant::now() >= deadline {
                return found;
            }
            // After an event and after a timeout alike, the record is read again.
            let _ = timeout_at(deadline.min(Instant::now() + POLL_INTERVAL), handovers.changed()).await;
        }
    }

    async fn find_room(self: &Arc<Self>, server: &ServerEpoch, room_id: &RoomId) -> Result<RoomLocation, JoinError> {
        if let Some(room) = self.table.room(room_id) {
            return Ok(RoomLocation::Here(Some(room)));
        }
        match self.owner(server, room_id).await {
            Ok(Owner::Here(record)) => self.ensure_running(server, &record).map(RoomLocation::Here),
            Ok(Owner::Elsewhere(record)) => Ok(RoomLocation::Elsewhere(redirect(&record, None))),
            Err(JoinError::NotFound(_)) => Err(unknown()),
            Err(error) => Err(error),
        }
    }
}

fn unknown() -> JoinError {
    JoinError::NotFound("the session is unknown or over: join again".to_owned())
}
