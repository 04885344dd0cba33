//! Avoids one registry commit when a player is relayed to a distant server.
//!
//! Normally the gateway reserves a seat and the room's server confirms it: two commits. If the local registry shows
//! which room the player would get, the gateway can relay it there at once, and that server takes the seat in one
//! commit. A wrong guess costs more than a right one saves, so guessing pauses after a wrong guess.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::Joins;
use crate::{
    adapter::Consistency,
    manager::entry::{
        attempt::{Attempt, Entered, EntryRequest, Goal, PlayerGateway},
        policy::Setback,
    },
    model::{PlayerId, Preferences, RoomQuery, RoutingRequest},
    room::{JoinError, JoinRequest, JoinTarget, Redirect},
    routing::Plan,
};

/// Minimum round-trip time at which it pays to guess a player's room and so avoid one commit.
const ROUND_TRIP_MIN: Duration = Duration::from_millis(25);
/// Maximum number of rooms in the cluster for guessing a player's room. Each guess scans all rooms of a type.
const ROOMS_MAX: u64 = 5_000;
/// Number of open rooms examined when guessing a player's room. One is not enough: the oldest may be parked, or on a
/// draining server.
const OPEN_ROOMS_MAX: usize = 32;
/// How long the join shortcut stays disabled after a wrong guess. The pause also applies if all servers are nearby or
/// the router ranks servers by proximity.
const PAUSE: Duration = Duration::from_secs(5);

/// When the join shortcut was last paused.
pub(super) type ShortcutPause = Mutex<Option<Instant>>;

impl Joins {
    /// Relays the player to its most likely room. Returns `None` to fall back to the normal join path.
    pub(super) async fn try_shortcut(
        &self,
        request: &mut EntryRequest,
        gateway: &mut dyn PlayerGateway,
    ) -> Option<Attempt> {
        let Goal::Join(join) = &request.goal else { return None };
        let JoinRequest { target, player_id, preferences, watches: false, .. } = &join.request else { return None };
        if !request.player.connection.gateway_reconnects() {
            return None;
        }
        let room = self.guess(target, player_id, preferences).await?;
        let attempt = gateway.relay(&mut request.goal, room).await;
        let was_right = match &attempt {
            Ok(Entered::Seated(..)) | Err(Setback::Failed(JoinError::Refused { .. } | JoinError::Invalid(_))) => true,
            Err(Setback::Moved(redirect)) => redirect.reservation.is_some(),
            _ => false,
        };
        if !was_right {
            self.pause_shortcut();
        }
        was_right.then_some(attempt)
    }

    /// Predicts the open room in which the registry would seat this player. Returns a redirect if it is on another
    /// server.
    async fn guess(&self, target: &JoinTarget, player_id: &PlayerId, preferences: &Preferences) -> Option<Redirect> {
        let JoinTarget::Type { room_type, metadata, .. } = target else { return None };
        if !self.is_worth_a_guess() {
            return None;
        }
        let own = self.local.require_accepting().await.ok()?.server_id;
        let servers = self.local.adapter.servers(Consistency::Local).await.ok()?;
        if servers.iter().map(|server| u64::from(server.room_count)).sum::<u64>() > ROOMS_MAX {
            return None;
        }
        let open = |server_id| RoomQuery {
            server_id,
            limit: Some(OPEN_ROOMS_MAX),
            ..RoomQuery::open(room_type.clone(), metadata.clone())
        };
        if !self.local.adapter.rooms(&open(Some(own)), Consistency::Local).await.ok()?.is_empty() {
            return None;
        }
        let mut rooms = self.local.adapter.rooms(&open(None), Consistency::Local).await.ok()?;
        let is_online = |owner| servers.iter().any(|server| server.server_id == owner);
        rooms.retain(|room| room.server_id.clone().is_some_and(is_online));
        self.local.adapter.skip_deserted(&mut rooms).await;
        let room = rooms.into_iter().next()?;
        let routing = RoutingRequest {
            room_type: Some(room_type.clone()),
            preferences: preferences.clone(),
            ..RoutingRequest::new(player_id.clone())
        };
        // Do not guess with a proximity router: it may create a room nearby instead of using this open room.
        if !matches!(self.placement.plan(routing, &servers), Plan::Anywhere(_)) {
            self.pause_shortcut();
            return None;
        }
        Some(Redirect::to(&room, None))
    }

    fn pause_shortcut(&self) {
        *self.shortcut_pause.lock() = Some(Instant::now());
    }

    fn is_worth_a_guess(&self) -> bool {
        if self.shortcut_pause.lock().is_some_and(|at| at.elapsed() < PAUSE) {
            return false;
        }
        let is_distant = self.local.adapter.longest_round_trip() > Some(ROUND_TRIP_MIN);
        if !is_distant {
            self.pause_shortcut();
        }
        is_distant
    }
}
