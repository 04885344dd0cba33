//! Cluster-wide operator commands for rooms and players.
//!
//! A [`RoomOrder`] is sent as a room message and executed on the room's owner. Delivery may fail silently, so the
//! caller waits until the registry shows the result.
//!
//! A ban is stored as a registry lock, so it is durable, works on every backend and expires automatically.

use std::{sync::Arc, time::Duration};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};

use super::hosting::Hosting;
use crate::{
    adapter::{AdapterError, AdapterResult, Consistency, EventFilter, EventItem, EventStream, HeldLock},
    calls::{
        peers::PeerMessage,
        reserved::ORDER,
        waker::{IfMissing, claim_anywhere, send_internal},
    },
    manager::DistributedRoomManager,
    model::{DistributedEvent, EventKind, EventPayload, PlayerId, RoomClaim, RoomId, RoomRegistration, ServerId},
    registry::Rejection,
    room::RoomHandle,
    util::task::spawn,
};

/// How long to wait for an operator's command to take effect.
const ORDER_MAX: Duration = Duration::from_secs(5);
/// How long to wait for a kicked player to leave. If the player is in a room, the room's server responds at once.
const KICK_MAX: Duration = Duration::from_secs(2);
pub(crate) const BAN_PREFIX: &str = "roomraft:ban:";
/// Attempt limit and retry interval for a ban that races with other bans of the same player.
const BAN_ATTEMPTS: usize = 20;
const BAN_PAUSE: Duration = Duration::from_millis(50);
/// Interval for polling the registry if no event arrives.
const ORDER_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// An operator's command to a room.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum RoomOrder {
    /// Close the room to new players.
    Lock,
    /// Open the room to new players again.
    Unlock,
    /// End the room permanently, notify its players and delete its state.
    Dispose {
        /// The reason sent to the players.
        reason: String,
    },
    /// Migrate the room and its players to another server.
    Move {
        /// The target server.
        to: ServerId,
    },
}

/// Why an operator's command ([`RoomOrder`]) failed.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum OrderError {
    /// There is no such room.
    #[error("there is no room {0}: `roomraft rooms` lists them")]
    RoomUnknown(RoomId),
    /// The registry did not show the result in time. The command may still take effect.
    #[error("room {0} has not done it within {seconds} s: the log of its server may say why", seconds = ORDER_MAX.as_secs())]
    NotSeen(RoomId),
    /// The backend refuses or does not answer.
    #[error(transparent)]
    Backend(#[from] AdapterError),
}

impl RoomOrder {
    /// Whether the room's record shows that this command took effect. `record` is `None` if the room is gone.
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
    /// Returns the [report](crate::guide::runbook#a-hook-panics) of the room's last panic or exception on this
    /// server. It contains players' data.
    pub fn panic_report(&self, room_id: &RoomId) -> Option<Value> {
        self.parts.local.env.panic_reports.report(room_id)
    }

    /// Sends an operator's command to a room on any server, and waits until the registry shows the result.
    ///
    /// # Errors
    /// [`OrderError`]; after `NotSeen` and `Backend` the command may still take effect.
    pub async fn order(&self, room_id: &RoomId, order: &RoomOrder) -> Result<(), OrderError> {
        let adapter = self.adapter();
        let unknown = || OrderError::RoomUnknown(room_id.clone());
        let record = adapter.room(room_id, Consistency::Linearizable).await?.ok_or_else(unknown)?;
        if record.server_id.is_none()
            && let RoomOrder::Dispose { reason } = order
        {
            return Ok(self.dispose_ownerless(record, reason).await?);
        }
        self.parts.hosting.claim_if_sharing(room_id).await;
        let mut events = adapter.own_events().await?;
        send_internal(adapter.as_ref(), room_id, ORDER, &json!(order), IfMissing::Fail).await?;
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
            wait_for(&mut events, ORDER_POLL_INTERVAL, |event| (event.room_id.as_ref() == Some(room_id)).then_some(()))
                .await;
        }
    }

    /// Disposes of an ownerless room without running it.
    async fn dispose_ownerless(&self, record: RoomRegistration, reason: &str) -> AdapterResult<()> {
        let adapter = self.adapter();
        if adapter.extras().is_some() {
            return adapter.dispose_ownerless(&record.room_epoch(), reason).await;
        }
        let claimant = self
            .server_epoch()
            .ok_or_else(|| AdapterError::Unavailable("this server is not registered: ask another one".to_owned()))?;
        let claim = RoomClaim { claimant, room: record.room_epoch() };
        let claimed = match adapter.claim_room(claim.clone()).await {
            // The room's recorded failure blocks the claim, so clear the failure and claim again. The failure is not
            // cleared up front, because clearing also lets other servers try to restore the room.
            Err(AdapterError::Rejected(Rejection::RoomFailed { .. })) => {
                adapter.retry_room(&record.room_id).await?;
                adapter.claim_room(claim).await?
            }
            Err(error) if error.is_server_unfit() => claim_anywhere(adapter.as_ref(), record).await?,
            claimed => claimed?,
        };
        adapter.unregister_room(&claimed.room_epoch(), reason).await
    }

    /// Removes a player from its room on any server. Returns the room's id, or `None` if the player is in no room. The
    /// player may join again: see [`ban`](Self::ban).
    ///
    /// # Errors
    /// The backend's error.
    pub async fn kick(&self, player_id: &PlayerId, reason: &str) -> AdapterResult<Option<RoomId>> {
        // An earlier leave must not be taken for the result.
        self.adapter().fetch_batch().await;
        let mut events = self.adapter().subscribe(EventFilter::Kind(EventKind::PlayerLeft), None).await?;
        let kick = PeerMessage::Kick { player_id: player_id.clone(), reason: reason.to_owned() };
        self.parts.local.env.calls.peers.send(None, &kick).await?;
        let left = wait_for(&mut events, KICK_MAX, |event| match &event.payload {
            EventPayload::Player(left) if left == player_id => event.room_id.clone(),
            _ => None,
        });
        Ok(left.await)
    }

    /// Bans a player id from joining rooms for `length`, replacing any earlier ban. The player stays in its current
    /// room: see [`kick`](Self::kick). A ban is only effective if player ids come from logins.
    ///
    /// [`join`](Self::join) and its variants then fail with `Invalid`. A player who takes a [reserved](Self::reserve)
    /// seat is removed again at once, with the same error. If the ban cannot be looked up within a second, the
    /// join goes on. On Raft, the other servers learn of the ban a moment after this one.
    ///
    /// # Errors
    /// The backend's error. After that, or if this future is dropped, the new ban or any earlier one is in force. The
    /// call may be repeated.
    pub async fn ban(&self, player_id: &PlayerId, length: Duration) -> AdapterResult<()> {
        let key = ban_key(player_id);
        for _ in 0..BAN_ATTEMPTS {
            // Releasing the earlier ban first would lift it if this call failed afterwards.
            let is_set = match self.current_ban(&key).await? {
                Some(earlier) => self.adapter().extend_lock(&key, earlier.token, length).await?,
                None => self.adapter().acquire_lock(&key, length).await?.is_some(),
            };
            if is_set {
                return self.current_ban(&key).await.map(drop).map_err(unconfirmed);
            }
            // Another caller changed the ban meanwhile. Retry, so that the last ban wins.
            sleep(BAN_PAUSE).await;
        }
        Err(AdapterError::Unavailable(format!("others change the ban of {player_id} all the time: try again")))
    }

    /// Lifts a player's ban. Returns `false` if the player was not banned.
    ///
    /// # Errors
    /// The backend's error.
    pub async fn unban(&self, player_id: &PlayerId) -> AdapterResult<bool> {
        let key = ban_key(player_id);
        let Some(ban) = self.current_ban(&key).await? else { return Ok(false) };
        let is_lifted = self.adapter().release_lock(&key, ban.token).await?;
        self.current_ban(&key).await.map(|_| is_lifted).map_err(unconfirmed)
    }

    /// Also brings this node's registry up to date, in which joins look bans up.
    async fn current_ban(&self, key: &str) -> AdapterResult<Option<HeldLock>> {
        self.adapter().lock_holder(key, Consistency::Linearizable).await
    }

    /// Returns the remaining time of a player's ban, or `None` if there is no ban. Uses a local read, which may be
    /// stale.
    ///
    /// # Errors
    /// The backend's error.
    pub async fn banned_for(&self, player_id: &PlayerId) -> AdapterResult<Option<Duration>> {
        let ban = self.adapter().lock_holder(&ban_key(player_id), Consistency::Local).await?;
        Ok(ban.map(|ban| ban.left))
    }
}

/// The error of a read after a write. `Unavailable` would say that nothing has changed.
fn unconfirmed(error: AdapterError) -> AdapterError {
    match error {
        AdapterError::Unavailable(problem) => AdapterError::Timeout(problem),
        other => other,
    }
}

fn ban_key(player_id: &PlayerId) -> String {
    format!("{BAN_PREFIX}{player_id}")
}

/// Waits for the first event that `find` maps to `Some`. Returns `None` on timeout.
async fn wait_for<T>(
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

/// Executes an operator's command ([`RoomOrder`]) on a local room.
pub(super) fn carry_out(hosting: &Arc<Hosting>, room: RoomHandle, order: &Value) {
    match serde_json::from_value(order.clone()) {
        Ok(RoomOrder::Lock) => room.set_locked(true),
        Ok(RoomOrder::Unlock) => room.set_locked(false),
        Ok(RoomOrder::Dispose { reason }) => room.dispose(&reason),
        Ok(RoomOrder::Move { to }) => {
            let hosting = Arc::clone(hosting);
            spawn(async move {
                if let Err(error) = hosting.move_room(&room, &to).await {
                    tracing::warn!(room = %room.id(), to = %to, %error, "a room move ordered by an operator failed");
                }
            });
        }
        Err(error) => tracing::warn!(room = %room.id(), %error, "cannot parse an order for a room"),
    }
}

/// Kicks a player from all local rooms. The player may have a seat in one room and be a spectator in another.
pub(super) fn carry_out_kick(hosting: &Hosting, player_id: &PlayerId, reason: &str) {
    for room in hosting.table.rooms() {
        let core = room.core();
        // The check includes disconnected players, who still have seats.
        if core.player(player_id).is_some() || core.spectators().iter().any(|spectator| spectator.id() == player_id) {
            room.kick(player_id, reason);
        }
    }
}
