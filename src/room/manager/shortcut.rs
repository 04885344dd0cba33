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
/// How many rooms with free seats a guess considers: the oldest may be parked, or on a draining server.
const OPEN_ROOMS_MAX: usize = 32;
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
        // The usual path refuses a player who is in a room here, or is joining one.
        let _joining = inner.services.sessions.begin(player_id).ok()?;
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
            limit: Some(OPEN_ROOMS_MAX),
            ..RoomQuery::default()
        };
        if !inner.adapter.rooms(&open(Some(own)), Consistency::Local).await.ok()?.is_empty() {
            return None;
        }
        let rooms = inner.adapter.rooms(&open(None), Consistency::Local).await.ok()?;
        let is_online = |owner| servers.iter().any(|server| server.server_id == owner);
        let room = rooms.into_iter().find(|room| room.server_id.clone().is_some_and(is_online))?;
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
