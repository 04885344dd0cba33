//! The target's side of a migration: handles forwarded messages, and gives back a room that cannot be restored.

use std::time::Duration;

use tokio::time::Instant;

use crate::{
    adapter::{AdapterError, Consistency, retry, retry_for},
    clock::millis,
    host::migration::Forwarded,
    model::{RoomOffer, ServerId},
    protocol::PlayerInput,
    registry::Rejection,
    room::{Ended, Environment, PlayerMessage, RoomCore, actor::RoomActor},
    util::log_limit::log_limited,
};

/// How long a room that cannot be restored is offered back to its former owner before it is parked.
const OFFER: Duration = Duration::from_secs(5);
/// Poll interval for the room's registry record. A registry event triggers an immediate read.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The server that a moved room came from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FormerOwner {
    pub(crate) from: ServerId,
    /// The version of the snapshot that was offered.
    pub(crate) version: u64,
}

impl RoomActor {
    /// Handles an item forwarded by the room's former owner.
    pub(crate) async fn handle_forwarded(&mut self, item: Forwarded) {
        let Some(player) = self.core().player(item.player_id()).filter(|player| !player.connected()) else { return };
        match item {
            Forwarded::Message { message_type, data, text, send, .. } => {
                let mut message = PlayerMessage::new(PlayerInput { message_type, data, text }, None).numbered(send);
                self.handle_input(player, &mut message).await;
            }
            Forwarded::Leave { player_id, reason } => self.remove(&player_id, &reason).await,
        }
    }
}

/// Hands off a room that could not be restored here: offers it back to its former owner, or else parks it. Returns
/// `Failed` if the room was never saved, or in `dev` mode.
pub(crate) async fn leave_to_others(
    env: &Environment,
    core: &RoomCore,
    former_owner: Option<FormerOwner>,
    reason: String,
) -> Ended {
    if let Some(dev) = env.host.dev.get() {
        dev.note_dropped(core.room_epoch(), &reason);
        return Ended::Failed(reason);
    }
    match former_owner {
        Some(former_owner) => give_back(env, core, &former_owner, &reason).await,
        None => park_failed(env, core, reason, false).await,
    }
}

/// Offers the room back to its former owner, and parks the room if the offer is not taken.
async fn give_back(env: &Environment, core: &RoomCore, former_owner: &FormerOwner, reason: &str) -> Ended {
    log_limited!(warn, room = %core.room_id, from = %former_owner.from, reason, "cannot restore a moved room: offering it back");
    let room = core.room_epoch();
    let target = former_owner.from.clone();
    let version = former_owner.version;
    let offer = RoomOffer { room, target, version, ttl_ms: millis(OFFER) };
    let deadline = Instant::now() + OFFER;
    let offered = retry_for(OFFER, || env.host.adapter.offer_room(offer.clone())).await;
    if offered.is_ok() && went_back(env, core, deadline).await {
        return Ended::Lost("it went back to the server that it came from".to_owned());
    }
    match park_failed(env, core, reason.to_owned(), false).await {
        Ended::Failed(_) => Ended::Lost("this server no longer owns it".to_owned()),
        ended => ended,
    }
}

/// Parks a failed room and records the reason. If `is_final`, the pause before its next try is long. Retries until
/// the registry answers.
pub(crate) async fn park_failed(env: &Environment, core: &RoomCore, reason: String, is_final: bool) -> Ended {
    let adapter = &env.host.adapter;
    let room = core.room_epoch();
    let park =
        || if is_final { adapter.give_up_room(&room, &reason) } else { adapter.park_failed_room(&room, &reason) };
    match retry(park).await {
        Ok(()) => {
            metrics::counter!("roomraft_rooms_failed_total").increment(1);
            tracing::error!(room = %room.room_id, reason, "a room cannot go on here: it is kept, parked, with its last state");
            Ended::Parked
        }
        // `Failed` deletes the room, which is right only if it was never saved.
        Err(AdapterError::Rejected(Rejection::SnapshotMissing(_))) => Ended::Failed(reason),
        Err(error) => Ended::Lost(error.to_string()),
    }
}

/// Waits until another server owns the room. Returns `false` if the offer ends first.
async fn went_back(env: &Environment, core: &RoomCore, deadline: Instant) -> bool {
    loop {
        let record_changed = core.record_changed.notified();
        match env.host.adapter.room(&core.room_id, Consistency::Linearizable).await {
            Ok(Some(record)) if record.epoch == core.epoch() => {
                if record.migration.is_none() || deadline <= Instant::now() {
                    return false;
                }
            }
            Ok(_) | Err(AdapterError::Disconnected | AdapterError::Rejected(Rejection::RoomUnknown(_))) => return true,
            Err(_) => {}
        }
        tokio::select! {
            () = record_changed => {}
            () = tokio::time::sleep(POLL_INTERVAL) => {}
        }
    }
}
