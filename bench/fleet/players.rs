//! WebSocket players who join at a steady rate, and play on when a server is killed.

use std::time::Duration;

use bench_support::figures::{count, maximum, median};
use futures_util::future::join_all;
use serde_json::json;
use test_support::{player::Player, process::Cluster, wait::DEADLINE};
use tokio::time::{Instant, sleep, timeout};

use crate::Rows;

/// The arguments of every node.
pub const ARENA: [&str; 4] = ["--capacity", "1000", "--room", "arena=relay,max_players=4"];
/// How long to keep measuring after the last join. A room saves within a second of a join, and the save is part of the
/// join's cost.
const SAVED: Duration = Duration::from_millis(1_500);

/// Players who have joined.
pub struct Crowd {
    /// Each player and its room id.
    seated: Vec<(Player, String)>,
    pub median_ms: f64,
    pub refused: f64,
}

impl Crowd {
    /// Joins `rate` players per second, round-robin over the servers. Without `follow_redirects`, they are relayed.
    pub async fn join(cluster: &Cluster, rate: usize, seconds: usize, follow_redirects: bool) -> Self {
        let gateways = cluster.gateways();
        let joins = gateways.iter().cycle().take(rate * seconds).enumerate().map(|(number, gateway)| async move {
            sleep(Duration::from_secs_f64(count(number) / count(rate))).await;
            let player = Player::connect(gateway).await.ok()?;
            let began = Instant::now();
            let request = json!({ "roomType": "arena", "reservations": follow_redirects });
            let (player, place) = player.join_with(request).await.ok()?;
            Some(((player, place.room_id), began.elapsed().as_secs_f64() * 1e3))
        });
        let (seated, times): (Vec<_>, Vec<f64>) = join_all(joins).await.into_iter().flatten().unzip();
        sleep(SAVED).await;
        Self { refused: count(rate * seconds - seated.len()), seated, median_ms: median(&times) }
    }

    /// Kills a server, and waits until the players who were relayed to it can write to their rooms again.
    pub async fn survive(&mut self, cluster: &mut Cluster, victim: usize) -> Rows {
        let victim = &mut cluster.nodes[victim];
        let mut rooms = victim.rooms().await.expect("the rooms");
        rooms.retain(|room| room["serverId"] == victim.server_id.as_str());
        victim.kill();
        let killed = Instant::now();
        let displaced = self.seated.iter_mut().filter(|(player, room_id)| {
            player.gateway != victim.gateway && rooms.iter().any(|room| room["roomId"] == *room_id)
        });
        let waits = displaced.enumerate().map(|(number, (player, _))| async move {
            timeout(DEADLINE, write(player, &number.to_string())).await.ok()??;
            Some(killed.elapsed().as_secs_f64())
        });
        let waits = join_all(waits).await;
        let back: Vec<f64> = waits.iter().flatten().copied().collect();
        vec![
            ("displaced players who play on", count(back.len()), "in all runs"),
            ("displaced players lost", count(waits.len() - back.len()), "in all runs"),
            ("last player back after kill -9", maximum(&back), "s"),
        ]
    }
}

/// Retries a write until the room confirms it, because messages to the dead server are lost.
async fn write(player: &mut Player, key: &str) -> Option<()> {
    loop {
        player.say("$set", json!({ "key": key, "value": true })).await.ok()?;
        while let Ok(state) = timeout(Duration::from_millis(100), player.heard("$state")).await {
            if state.ok()?[key] == true {
                return Some(());
            }
        }
    }
}
