//! Observes and times the stages of a failover from outside.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use serde_json::{Value, json};
use test_support::{player::Player, process::Node, wait::DEADLINE};
use tokio::{task::JoinSet, time::sleep};

const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The addresses of a server that was not killed.
#[derive(Debug, Clone)]
pub struct Survivor {
    pub server_id: String,
    pub gateway: String,
    pub ops: String,
}

impl Survivor {
    pub fn of(node: &Node) -> Self {
        let Node { server_id, gateway, ops, .. } = node;
        Self { server_id: server_id.clone(), gateway: gateway.clone(), ops: ops.clone() }
    }
}

/// Sends a GET request to an ops listener and parses the response as JSON.
pub async fn get(ops: &str, path: &str) -> Option<Value> {
    test_support::process::http(ops, path).await.ok()
}

/// Returns the owner and snapshot version of each `arena` room, by room id.
pub async fn rooms(ops: &str) -> BTreeMap<String, (Option<String>, u64)> {
    let rooms = get(ops, "/rooms?type=arena&limit=100000").await.unwrap_or_default();
    let row = |room: &Value| {
        let owner = room["serverId"].as_str().map(str::to_owned);
        Some((room["roomId"].as_str()?.to_owned(), (owner, room["snapshotVersion"].as_u64().unwrap_or_default())))
    };
    rooms["rooms"].as_array().into_iter().flatten().filter_map(row).collect()
}

/// Returns the time from the kill until any surviving server reports `dead` as offline.
pub async fn until_offline(survivors: Vec<Survivor>, dead: String, killed: Instant) -> Option<Duration> {
    while killed.elapsed() < DEADLINE {
        for survivor in &survivors {
            let status = get(&survivor.ops, "/status").await.unwrap_or_default();
            let servers = status["servers"].as_array().cloned().unwrap_or_default();
            if !servers.is_empty() && servers.iter().all(|server| server["serverId"] != dead.as_str()) {
                return Some(killed.elapsed());
            }
        }
        sleep(POLL_INTERVAL).await;
    }
    None
}

/// Returns the time from the kill until every surviving server has accepted a join.
pub async fn until_joins(survivors: Vec<Survivor>, killed: Instant) -> Option<Duration> {
    let mut probes = JoinSet::new();
    for survivor in survivors {
        probes.spawn(async move {
            while killed.elapsed() < DEADLINE {
                if Player::join(&survivor.gateway, "lobby").await.is_ok() {
                    return Some(killed.elapsed());
                }
                sleep(POLL_INTERVAL).await;
            }
            None
        });
    }
    probes.join_all().await.into_iter().collect::<Option<Vec<_>>>()?.into_iter().max()
}

/// Returns, for each lost room, the time until a surviving server has restored the room and its players.
pub async fn until_restored(survivors: Vec<Survivor>, rooms_lost: Vec<String>, killed: Instant) -> Vec<Duration> {
    let (mut watched, mut waiting) = (JoinSet::new(), rooms_lost);
    while !waiting.is_empty() && killed.elapsed() < DEADLINE {
        let seen = rooms(&survivors[0].ops).await;
        waiting.retain(|room_id| {
            let owner = seen.get(room_id).and_then(|(owner, _)| owner.as_ref());
            match survivors.iter().find(|survivor| Some(&survivor.server_id) == owner) {
                Some(owner) => {
                    watched.spawn(until_it_runs(owner.clone(), room_id.clone(), killed));
                    false
                }
                None => true,
            }
        });
        sleep(POLL_INTERVAL).await;
    }
    watched.join_all().await.into_iter().flatten().collect()
}

async fn until_it_runs(owner: Survivor, room_id: String, killed: Instant) -> Option<Duration> {
    let mut watcher = Player::connect(&owner.gateway).await.ok()?;
    while killed.elapsed() < DEADLINE {
        // Check `runsHere`, because the registry lists a room's players even before the room has started.
        let has_started = get(&owner.ops, &format!("/rooms/{room_id}")).await?["runsHere"] == true;
        let info = watcher.call("GetRoomInfo", json!({ "roomId": room_id })).await.ok()?;
        if has_started && info["players"].as_array().is_some_and(|players| !players.is_empty()) {
            return Some(killed.elapsed());
        }
        sleep(POLL_INTERVAL).await;
    }
    None
}
