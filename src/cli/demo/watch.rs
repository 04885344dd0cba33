//! Watches the cluster from outside, through the ops listeners.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, LazyLock},
    time::Duration,
};

use parking_lot::Mutex;
use serde_json::Value;
use tokio_util::sync::CancellationToken;

use super::report::{RoomSeen, overfull};
use crate::{
    cli::query::{ask, metric},
    util::threads::blocking,
};

/// The operators' token of the demo's nodes.
pub(super) static TOKEN: LazyLock<String> = LazyLock::new(|| format!("{:032x}", rand::random::<u128>()));
/// Time between two checks of all rooms.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Fetches a node's room list, keyed by room id. Fails if an id is listed twice.
pub(super) async fn rooms(ops: &str) -> Result<BTreeMap<String, RoomSeen>, String> {
    let answer = get(ops, "/rooms").await?;
    let mut rooms = BTreeMap::new();
    for room in answer["rooms"].as_array().into_iter().flatten() {
        let number = |field: &str| room[field].as_u64().unwrap_or_default();
        let text = |field: &str| room[field].as_str().map(str::to_owned);
        let seen = RoomSeen {
            server_id: text("serverId"),
            players: number("playerCount"),
            seats_taken: number("seatCount"),
            seats: number("maxPlayers"),
        };
        let room_id = text("roomId").unwrap_or_default();
        if rooms.insert(room_id.clone(), seen).is_some() {
            return Err(format!("the room {room_id} is listed twice"));
        }
    }
    Ok(rooms)
}

/// Queries a node for the current leader's server id.
pub(super) async fn leader(ops: &str) -> Option<String> {
    let status = get(ops, "/status").await.ok()?;
    status["leader"].as_str().map(str::to_owned)
}

/// Whether the node has enough witnesses for fast failover.
pub(super) async fn has_witnesses(ops: &str) -> bool {
    let ops = ops.to_owned();
    let witnesses = blocking(move || metric(&ops, "roomraft_witnesses")).await;
    witnesses.is_ok_and(|witnesses| witnesses >= Some(2.0))
}

/// Fetches JSON from a node's ops listener.
pub(super) async fn get(ops: &str, path: &'static str) -> Result<Value, String> {
    let ops = ops.to_owned();
    let answer = blocking(move || ask(&ops, path, &TOKEN)).await;
    answer.map_err(|error| error.to_string())?
}

/// Collects the rooms that were overfull at any time.
#[derive(Debug, Clone, Default)]
pub(super) struct Watch {
    overfull: Arc<Mutex<BTreeSet<String>>>,
}

impl Watch {
    /// Polls the nodes in turn for rooms that exceed their capacity, until `stop` is cancelled.
    pub(super) async fn run(self, nodes: Vec<String>, stop: CancellationToken) {
        for ops in nodes.iter().cycle() {
            // Skip a node that does not respond: it may have been killed.
            if let Ok(rooms) = rooms(ops).await {
                self.overfull.lock().extend(overfull(&rooms).cloned());
            }
            tokio::select! {
                () = stop.cancelled() => return,
                () = tokio::time::sleep(CHECK_INTERVAL) => {}
            }
        }
    }

    /// The rooms that were found overfull.
    pub(super) fn overfull(&self) -> Vec<String> {
        self.overfull.lock().iter().cloned().collect()
    }
}
