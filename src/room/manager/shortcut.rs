//! Saves a commit when a player is relayed to a distant server.
//!
//! Normally the gateway reserves a seat and the room's server confirms it: two commits. If the local registry shows which
//! room the player would get, the gateway can relay it there at once, and that server takes the seat in one commit. A wrong
//! guess costs more than a right one saves, so guessing pauses after each.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::{DistributedRoomManager, seats::redirect};
use crate::{
    adapter::Consistency,
    model::{PlayerId, Preferences, RoomQuery, RoutingRequest},
    room::{JoinTarget, Redirect},
    routing::Plan,
};

/// Between servers that are nearer than this, a commit is not worth a guess.
const ROUND_TRIP_MIN: Duration = Duration::from_millis(25);
/// A guess scans the rooms of a type, so there is none in a cluster with more rooms than this.
const ROOMS_MAX: u64 = 5_000;
/// How long guessing pauses after a wrong guess, or after finding all servers near.
const PAUSE: Duration = Duration::from_secs(5);

/// Guesses the rooms of one gateway's players.
#[derive(Debug, Default)]
pub(crate) struct Shortcut {
    paused_at: Mutex<Option<Instant>>,
}

impl Shortcut {
    /// The open room on another server in which the registry would most likely seat this player.
    pub(crate) async fn guess(
        &self,
        manager: &DistributedRoomManager,
        target: &JoinTarget,
        player_id: &PlayerId,
        preferences: &Preferences,
    ) -> Option<Redirect> {
        let JoinTarget::Type { room_type, metadata, .. } = target else { return None };
        if room_type.is_private() || !self.is_worthwhile(manager) {
            return None;
        }
        let inner = &manager.inner;
        let own = inner.require_accepting().await.ok()?.server_id;
        let servers = inner.adapter.servers(Consistency::Local).await.ok()?;
        if servers.iter().map(|server| u64::from(server.room_count)).sum::<u64>() > ROOMS_MAX {
            return None;
        }
        let open = |server_id| RoomQuery {
            room_type: Some(room_type.clone()),
            server_id,
            has_space: Some(true),
            not_locked: Some(true),
            is_private: Some(false),
            metadata: metadata.clone(),
            limit: Some(1),
            ..RoomQuery::default()
        };
        if !inner.adapter.rooms(&open(Some(own)), Consistency::Local).await.ok()?.is_empty() {
            return None;
        }
        let room = inner.adapter.rooms(&open(None), Consistency::Local).await.ok()?.pop()?;
        let routing = RoutingRequest {
            room_type: Some(room_type.clone()),
            preferences: preferences.clone(),
            ..RoutingRequest::new(player_id.clone())
        };
        // A router that goes by nearness prefers a new room nearby to an open one far away.
        if !matches!(inner.plan(routing, &servers), Plan::Anywhere(_)) {
            self.pause();
            return None;
        }
        Some(redirect(&room, None))
    }

    pub(crate) fn pause(&self) {
        *self.paused_at.lock() = Some(Instant::now());
    }

    fn is_worthwhile(&self, manager: &DistributedRoomManager) -> bool {
        if self.paused_at.lock().is_some_and(|at| at.elapsed() < PAUSE) {
            return false;
        }
        let is_distant = manager.adapter().round_trips().values().any(|round_trip| *round_trip > ROUND_TRIP_MIN);
        if !is_distant {
            self.pause();
        }
        is_distant
    }
}
