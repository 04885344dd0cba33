//! What operators want of rooms and players, wherever in the cluster they are.
//!
//! An order travels to the room's server as a message to the room, and this module carries it out there. That may fail
//! silently, so whoever gives an order then waits until the registry shows what was ordered.
//!
//! A ban is a lock of the registry that nobody else takes: so it is kept as safely as all else, works on every backend, and
//! ends by itself.

use std::{sync::Arc, time::Duration};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};

use super::hosting::Hosting;
use crate::{
    adapter::{AdapterError, AdapterResult, Consistency, EventFilter, EventItem, EventStream, own_events},
    model::{DistributedEvent, EventKind, EventPayload, PlayerId, RoomClaim, RoomId, RoomRegistration, ServerId},
    registry::Rejection,
    room::{DistributedRoomManager, RoomHandle, requests::ORDER, single},
    util::task::spawn,
};

/// The kind of the event that asks the server of a player to remove it.
pub(super) const KICK: &str = "roomraft:kick";
/// How long to wait until an order is carried out.
const ORDER_MAX: Duration = Duration::from_secs(5);
/// How long to wait for a player to leave: if it is in a room, its server answers at once.
const KICK_MAX: Duration = Duration::from_secs(2);
/// How often a ban is tried while others set one for the same player, and the time between two attempts.
const BAN_ATTEMPTS: usize = 20;
const BAN_PAUSE: Duration = Duration::from_millis(50);
/// Time between two looks at the registry if no event comes.
const LOOK_AGAIN: Duration = Duration::from_millis(200);

/// What an operator wants of a room.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RoomOrder {
    /// It takes no new players.
    Lock,
    /// It takes new players again.
    Unlock,
    /// It ends for good; its players are told the reason, and its state is deleted.
    Dispose {
        /// Why, for its players.
        reason: String,
    },
    /// It goes on on another server, with its players.
    Move {
        /// That server.
        to: ServerId,
    },
}

/// Why an order was not carried out.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum OrderError {
    /// There is no such room.
    #[error("there is no room {0}: `roomraft rooms` lists them")]
    RoomUnknown(RoomId),
    /// The registry does not show it yet. It may still happen.
    #[error("room {0} has not done it within {seconds} s: the log of its server may say why", seconds = ORDER_MAX.as_secs())]
    NotSeen(RoomId),
    /// The backend refuses or does not answer.
    #[error(transparent)]
    Backend(#[from] AdapterError),
}

impl RoomOrder {
    /// Whether a room's record shows that this was carried out; `None`: the room is gone.
    fn is_done(&self, record: Option<&RoomRegistration>) -> bool {
        match (self, record) {
            (Self::Dispose { .. }, record) => record.is_none(),
            (Self::Lock, Some(record)) => record.is_locked,
            (Self::Unlock, Some(record)) => !record.is_locked,
            (Self::Move { to }, Some(record)) => record.server_id.as_ref() == Some(to) && record.migration.is_none(),
            (_, None) => false,
        }
    }
}

impl DistributedRoomManager {
    /// Has a room carry out an order, on whichever server it runs, and returns once the registry shows it.
    ///
    /// # Errors
    /// [`OrderError`]; after `NotSeen` and `Backend` it may still happen.
    pub async fn order(&self, room_id: &RoomId, order: &RoomOrder) -> Result<(), OrderError> {
        let adapter = self.adapter();
        let unknown = || OrderError::RoomUnknown(room_id.clone());
        let record = adapter.room(room_id, Consistency::Linearizable).await?.ok_or_else(unknown)?;
        if let (None, RoomOrder::Dispose { reason }) = (&record.server_id, order) {
            return Ok(self.dispose_ownerless(record, reason).await?);
        }
        let mut events = own_events(adapter.as_ref()).await?;
        single::send_or_wake(adapter.as_ref(), room_id, ORDER, &json!(order), None).await?;
        let deadline = Instant::now() + ORDER_MAX;
        loop {
            let record = adapter.room(room_id, Consistency::Linearizable).await?;
            if order.is_done(record.as_ref()) {
                return Ok(());
            }
            if record.is_none() {
                return Err(unknown());
            }
            if Instant::now() >= deadline {
                return Err(OrderError::NotSeen(room_id.clone()));
            }
            wait_for(&mut events, LOOK_AGAIN, |event| (event.room_id.as_ref() == Some(room_id)).then_some(())).await;
        }
    }

    /// Ends a room that no server runs: it is claimed, and then removed.
    async fn dispose_ownerless(&self, record: RoomRegistration, reason: &str) -> AdapterResult<()> {
        let adapter = self.adapter();
        let claimant = self
            .server_epoch()
            .ok_or_else(|| AdapterError::Unavailable("this server is not registered: ask another one".to_owned()))?;
        let claim = RoomClaim { claimant, room: record.room_epoch() };
        let claimed = match adapter.claim_room(claim.clone()).await {
            // Only now: from then on others may try to restore it as well.
            Err(AdapterError::Rejected(Rejection::RoomFailed { .. })) => {
                adapter.retry_room(&record.room_id).await?;
                adapter.claim_room(claim).await?
            }
            Err(error) if error.is_server_unfit() => single::claim_for_any_server(adapter.as_ref(), &record).await?,
            claimed => claimed?,
        };
        adapter.unregister_room(&claimed.room_epoch(), reason).await
    }

    /// Removes a player from its room, on whichever server that runs; `None` if it is in no room. It may join again: see
    /// [`ban`](Self::ban).
    ///
    /// # Errors
    /// The backend's error.
    pub async fn kick(&self, player_id: &PlayerId, reason: &str) -> AdapterResult<Option<RoomId>> {
        let mut events = self.adapter().subscribe(EventFilter::Kind(EventKind::PlayerLeft), None).await?;
        self.parts.local.publish(KICK, EventPayload::Json(json!({ "playerId": player_id, "reason": reason }))).await?;
        let left = wait_for(&mut events, KICK_MAX, |event| match &event.payload {
            EventPayload::Player(left) if left == player_id => event.room_id.clone(),
            _ => None,
        });
        Ok(left.await)
    }

    /// Lets no player with this id join a room, for a time; a further ban replaces it. The player stays in the room that it
    /// is in: see [`kick`](Self::kick). It means something only where a login says who a player is.
    ///
    /// # Errors
    /// The backend's error.
    pub async fn ban(&self, player_id: &PlayerId, length: Duration) -> AdapterResult<()> {
        for _ in 0..BAN_ATTEMPTS {
            self.unban(player_id).await?;
            if self.adapter().acquire_lock(&ban_key(player_id), length).await?.is_some() {
                return Ok(());
            }
            // Somebody else has set one in between: the last one counts.
            sleep(BAN_PAUSE).await;
        }
        Err(AdapterError::Unavailable(format!("others change the ban of {player_id} all the time: try again")))
    }

    /// Lets a player join again; `false` if it was not banned.
    ///
    /// # Errors
    /// The backend's error.
    pub async fn unban(&self, player_id: &PlayerId) -> AdapterResult<bool> {
        let key = ban_key(player_id);
        match self.adapter().lock_holder(&key, Consistency::Linearizable).await? {
            Some(ban) => self.adapter().release_lock(&key, ban.token).await,
            None => Ok(false),
        }
    }

    /// For how much longer a player may not join, as this server knows it; `None` if it may.
    ///
    /// # Errors
    /// The backend's error.
    pub async fn banned_for(&self, player_id: &PlayerId) -> AdapterResult<Option<Duration>> {
        let ban = self.adapter().lock_holder(&ban_key(player_id), Consistency::Local).await?;
        Ok(ban.map(|ban| ban.left))
    }
}

fn ban_key(player_id: &PlayerId) -> String {
    format!("roomraft:ban:{player_id}")
}

/// The first thing that `find` makes of an event; `None` if there is none in time.
pub(super) async fn wait_for<T>(
    events: &mut EventStream,
    limit: Duration,
    find: impl Fn(&DistributedEvent) -> Option<T>,
) -> Option<T> {
    let found = async {
        loop {
            match events.next().await {
                Some(EventItem::Event(event)) => {
                    if let Some(found) = find(&event) {
                        return Some(found);
                    }
                }
                Some(EventItem::Lagged) => {}
                None => std::future::pending().await,
            }
        }
    };
    timeout(limit, found).await.ok().flatten()
}

/// Carries out an order for a room of this server.
pub(super) fn carry_out(hosting: &Arc<Hosting>, room: RoomHandle, order: &Value) {
    match serde_json::from_value(order.clone()) {
        Ok(RoomOrder::Lock) => room.set_locked(true),
        Ok(RoomOrder::Unlock) => room.set_locked(false),
        Ok(RoomOrder::Dispose { reason }) => room.dispose(&reason),
        Ok(RoomOrder::Move { to }) => {
            let hosting = Arc::clone(hosting);
            spawn(async move {
                if let Err(error) = hosting.move_room(&room, &to).await {
                    tracing::warn!(room = %room.id(), to = %to, %error, "an operator wanted to move a room");
                }
            });
        }
        Err(error) => tracing::warn!(room = %room.id(), %error, "an order for a room is not understood"),
    }
}

/// Removes a player from its rooms on this server: it may have a seat in one and watch another.
pub(super) fn carry_out_kick(hosting: &Hosting, request: &Value) {
    let (Some(player_id), reason) = (request["playerId"].as_str(), request["reason"].as_str()) else { return };
    let Ok(player_id) = PlayerId::new(player_id) else { return };
    for room in hosting.table.rooms() {
        let core = room.core();
        // Players who are away have seats too.
        if core.player(&player_id).is_some() || core.watchers().iter().any(|watcher| *watcher.id() == player_id) {
            room.kick(&player_id, reason.unwrap_or("removed by an operator"));
        }
    }
}
