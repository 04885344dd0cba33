//! Joins many independent players concurrently.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use tokio::{sync::Semaphore, task::JoinSet};

use super::player::{CallError, Place, Player};

/// Limit on concurrent handshakes, so that the test's own sockets are not overloaded.
const HANDSHAKES: usize = 128;

/// The result of a join.
pub type Joined = Result<(Player, Place), CallError>;

/// Joins `count` players concurrently to `arena` rooms, round-robin over the gateways.
pub fn crowd(gateways: &[String], count: usize) -> JoinSet<(usize, Joined)> {
    let gate = Arc::new(Semaphore::new(HANDSHAKES));
    let mut joins = JoinSet::new();
    for n in 0..count {
        let (gate, gateway) = (Arc::clone(&gate), gateways[n % gateways.len()].clone());
        joins.spawn(async move {
            let _permit = gate.acquire().await;
            (n, Player::join(&gateway, "arena").await)
        });
    }
    joins
}

/// Groups the player ids in `places` by room id.
///
/// # Panics
/// If a player appears twice in a room.
pub fn rooms_of(places: &[Place]) -> BTreeMap<&str, BTreeSet<&str>> {
    let mut rooms: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for place in places {
        let new = rooms.entry(&place.room_id).or_default().insert(&place.player_id);
        assert!(new, "player {} sits in room {} twice", place.player_id, place.room_id);
    }
    rooms
}
