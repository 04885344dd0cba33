//! Deduplicates group reservations, so that a retry does not reserve a second set of seats.
//!
//! The registry stores only hashes of session tokens. The issuing server keeps the tokens while the seats are held, and
//! the room's server learns them when the players join.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use serde_json::json;
use sha2::{Digest, Sha256};
use tokio::time::sleep;

use super::Groups;
use crate::{
    adapter::Consistency,
    manager::refusal::refusal,
    model::{PlayerId, Preferences, Public, RoomId},
    room::{GroupRequest, GroupSeats, JoinError},
};

/// Session tokens by player.
pub(super) type Tokens = BTreeMap<PlayerId, String>;

/// The last response to each recent request, by the request's hash. Equal requests run one after the other.
pub(super) type RecentGroups = Mutex<HashMap<[u8; 32], Arc<tokio::sync::Mutex<Option<GroupSeats>>>>>;

impl Groups {
    /// Reserves seats for a group. If an identical earlier request still holds seats, returns those instead.
    pub(super) async fn reserve_once(
        self: &Arc<Self>,
        request: Public<GroupRequest>,
        preferences: &[Preferences],
    ) -> Result<GroupSeats, JoinError> {
        let mut request = request.into_inner();
        request.players.sort_unstable();
        let key: [u8; 32] = Sha256::digest(json!(request).to_string()).into();
        let entry = Arc::clone(self.recent.lock().entry(key).or_default());
        let mut earlier = entry.lock().await;
        let seats = self.reserve_group(&request, preferences, earlier.as_ref()).await;
        if let Ok(seats) = &seats {
            *earlier = Some(seats.clone());
        }
        drop(earlier);
        let kept = Duration::from_millis(if seats.is_ok() { request.hold_ms } else { 0 });
        let groups = Arc::clone(self);
        self.local.spawn_until_stopped(async move {
            sleep(kept).await;
            let mut recent = groups.recent.lock();
            drop(entry);
            if recent.get(&key).is_some_and(|entry| Arc::strong_count(entry) == 1) {
                recent.remove(&key);
            }
        });
        seats
    }

    /// Returns the `players` that are in the room, with their tokens if the room is local and knows them.
    pub(super) async fn seated(
        &self,
        room_id: &RoomId,
        players: &[PlayerId],
    ) -> Result<Vec<(PlayerId, Option<String>)>, JoinError> {
        let room = self.hosting.table.room(room_id);
        if room.is_some() {
            self.local.env.host.seat_releases.flush().await;
        } else {
            // Brings this server's copy of the registry up to date.
            self.local.adapter.room(room_id, Consistency::Linearizable).await.map_err(refusal)?;
        }
        let present = self.local.adapter.players(room_id).await.map_err(refusal)?;
        let token = |player_id| room.as_ref()?.player(player_id)?.session_token();
        let seated = players.iter().filter(|player_id| present.contains(player_id));
        Ok(seated.map(|player_id| (player_id.clone(), token(player_id))).collect())
    }
}
