//! Server CPU use in the absence of failures.

use std::time::Duration;

use bench_support::{
    figures::{Figure, count, maximum, median},
    meter::Meter,
};
use futures_util::{SinkExt, StreamExt};
use serde_json::json;
use test_support::{
    player::{Player, Socket},
    process::{Cluster, Node},
    steady_player::open_room,
};
use tokio::{
    task::JoinSet,
    time::{Instant, interval_at, sleep},
};
use tokio_tungstenite::tungstenite::Message;

use crate::{
    Compared,
    servers::{Backend, Build, Failover},
};

const ARENAS: usize = 20;
const PLAYERS: usize = 20;
/// How often each player sends a message in the arena measurement.
const STEER_EVERY: Duration = Duration::from_millis(500);
const WRITE_EVERY: Duration = Duration::from_millis(100);
/// Delay before measuring, so that rooms save their first snapshots and servers connect to each other.
const SETTLE: Duration = Duration::from_secs(2);

/// Measures the CPU use of three Raft nodes that run the `arena` example with default settings. Each player steers
/// twice a second.
pub async fn of_arenas(builds: &[Build], turns: usize, window: Duration) -> Vec<Figure> {
    let mut usage = Compared::new();
    for _ in 0..turns {
        for build in builds {
            let servers = build.start(3, Backend::Raft, Failover::ByLease, &[]).await;
            let mut players = fill_arenas(&servers.cluster).await;
            let percent: f64 = percent_of_each(&servers.cluster, window).await.iter().sum();
            assert!(players.try_join_next().is_none(), "a player has lost its connection");
            eprintln!("{}: {percent:.1} % of a core", build.name());
            usage.of(build).push(percent);
        }
    }
    vec![usage.figure(format!("{ARENAS} arenas of {PLAYERS}: CPU of all servers"), "% of a core", median)]
}

/// Measures CPU use per server on Redis with fast failover. Each server has one room, whose state changes ten times a
/// second.
pub async fn of_fleets(builds: &[Build], large: usize, window: Duration) -> Vec<Figure> {
    let mut figures = Vec::new();
    for size in [3, large] {
        let mut usage = Compared::new();
        for build in builds {
            let mut servers = build.start(size, Backend::Redis, Failover::Fast, &["--room", "arena=relay"]).await;
            let mut players = JoinSet::new();
            for node in &servers.prepared().await.nodes {
                let write = || json!({ "type": "$set", "data": { "key": "dice", "value": rand::random::<u32>() } });
                players.spawn(play(open_room(node).await.0.into_socket(), WRITE_EVERY, write));
            }
            *usage.of(build) = percent_of_each(&servers.cluster, window).await;
            assert!(players.try_join_next().is_none(), "a player has lost its connection");
        }
        let mean = |percents: &[f64]| percents.iter().sum::<f64>() / count(percents.len());
        figures.push(usage.figure(format!("fleet of {size}: CPU of one server, mean"), "% of a core", mean));
        figures.push(usage.figure(format!("fleet of {size}: CPU of one server, worst"), "% of a core", maximum));
    }
    figures
}

async fn fill_arenas(cluster: &Cluster) -> JoinSet<Option<()>> {
    let mut players = JoinSet::new();
    for (arena, node) in cluster.nodes.iter().cycle().take(ARENAS).enumerate() {
        let join = json!({
            "roomType": "arena",
            "query": { "metadata": { "arena": arena } },
            "preferredServerId": node.server_id,
            "reservations": true,
            "compactState": true,
        });
        for _ in 0..PLAYERS {
            let player = Player::connect(&node.gateway).await.expect("a connection");
            let (player, _) = player.join_with(join.clone()).await.expect("a seat");
            let any = || rand::random_range(-1.0..=1.0);
            let steer = move || json!({ "type": "steer", "data": { "dx": any(), "dy": any() } });
            players.spawn(play(player.into_socket(), STEER_EVERY, steer));
        }
    }
    players
}

/// Sends one message every `period` and discards incoming messages, until the connection ends.
async fn play(mut socket: Socket, period: Duration, message: impl Fn() -> serde_json::Value) -> Option<()> {
    let mut ticks = interval_at(Instant::now() + period.mul_f64(rand::random()), period);
    loop {
        tokio::select! {
            _ = ticks.tick() => socket.send(Message::text(json!([3, "RoomMessage", message()]).to_string())).await.ok()?,
            received = socket.next() => drop(received?.ok()?),
        }
    }
}

/// Measures each server's CPU use over `window`, in percent of one core.
async fn percent_of_each(cluster: &Cluster, window: Duration) -> Vec<f64> {
    sleep(SETTLE).await;
    let meter = Meter::start(&cluster.nodes.iter().filter_map(Node::process).collect::<Vec<_>>());
    sleep(window).await;
    meter.stop().percent_of_each()
}
