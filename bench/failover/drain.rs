//! Measures the gap in state updates during a graceful shutdown, with default settings.
//!
//! The server that receives SIGTERM runs eight rooms of four players. In each room, one relayed player changes the
//! state every 10 ms, and the other three follow redirects. The reported "silence" is a player's longest gap between
//! two state updates, including the normal 10 ms interval.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use bench_support::figures::{Figure, percentile};
use nix::sys::signal::Signal;
use parking_lot::Mutex;
use serde_json::json;
use test_support::{player::Player, process::Cluster, steady_player::open_room, wait::DEADLINE};
use tokio::time::{MissedTickBehavior, interval, sleep};
use tokio_util::task::AbortOnDropHandle;

use crate::{
    Compared,
    guest::{Guest, Silence},
    millis,
    servers::{Backend, Build, Failover},
};

/// Node arguments. The reconnect grace period is zero, so that rooms end after each round. The fifth seat is for the
/// player who creates the room.
const ARGUMENTS: [&str; 2] = ["--room", "arena=relay,max_players=5,reconnect_grace_ms=0"];
const ROOMS: usize = 8;
const TICK: Duration = Duration::from_millis(10);
/// How long the rooms run before their server receives SIGTERM.
const WARM: Duration = Duration::from_millis(400);

pub async fn measure(builds: &[Build], stops: usize, broken: &mut Vec<String>) -> Vec<Figure> {
    let mut clusters = Vec::new();
    for build in builds {
        clusters.push(build.start(3, Backend::Raft, Failover::ByLease, &ARGUMENTS).await);
    }
    let (mut relayed, mut redirected) = (Compared::new(), Compared::new());
    for turn in 0..stops {
        for (build, servers) in builds.iter().zip(&mut clusters) {
            match Box::pin(stop(&mut servers.cluster, turn % 3)).await {
                Ok((writers, guests)) => {
                    eprintln!("{}: silent for {:?}", build.name(), writers.iter().chain(&guests).max());
                    relayed.of(build).extend(writers);
                    redirected.of(build).extend(guests);
                }
                Err(problem) => broken.push(format!("{}: {problem}", build.name())),
            }
            servers.cluster.start().await;
        }
    }
    let mut figures = Vec::new();
    for (who, silences) in [("relayed", relayed), ("redirected", redirected)] {
        let case = format!("a server drains: silence of {who} players");
        figures.extend(silences.times(&case, |silence| *silence));
        figures.push(silences.figure(format!("{case}, p99"), "ms", |silences| {
            let mut sorted = silences.to_vec();
            sorted.sort();
            percentile(&sorted, 990).map_or(0.0, millis)
        }));
    }
    figures
}

/// Stops one node. Returns the longest update gaps of the relayed and the redirected players.
async fn stop(cluster: &mut Cluster, place: usize) -> Result<(Vec<Duration>, Vec<Duration>), String> {
    let (mut writers, mut guests) = (Vec::new(), Vec::new());
    for room in 0..ROOMS {
        let (mut first, room_id) = open_room(&cluster.nodes[place]).await;
        let player = Player::connect(&cluster.nodes[(place + 1 + room % 2) % 3].gateway).await.expect("a connection");
        let (player, _) = player.join_with(json!({ "roomId": room_id })).await.expect("a relayed seat");
        first.call("LeaveRoom", json!({})).await.expect("it leaves");
        for _ in 0..3 {
            guests.push(Guest::join_room(cluster.gateways(), &room_id).await);
        }
        let silence = Arc::<Mutex<Silence>>::default();
        writers.push((AbortOnDropHandle::new(tokio::spawn(write(player, Arc::clone(&silence)))), silence));
    }
    sleep(WARM).await;
    guests.iter().for_each(Guest::forget_silence);
    for (_, silence) in &writers {
        *silence.lock() = Silence::default();
    }
    sleep(3 * TICK).await;
    cluster.nodes[place].signal(Signal::SIGTERM);
    cluster.nodes[place].exit().await;
    let ended = Instant::now();
    let silences = || writers.iter().map(|(_, silence)| *silence.lock()).chain(guests.iter().map(Guest::silence));
    while silences().any(|silence| silence.last < Some(ended)) {
        if ended.elapsed() > DEADLINE {
            return Err("a player heard nothing any more after its room had moved".to_owned());
        }
        sleep(TICK).await;
    }
    let mut relayed: Vec<Duration> = silences().map(|silence| silence.longest).collect();
    let redirected = relayed.split_off(writers.len());
    for guest in guests {
        guest.leave().await;
    }
    Ok((relayed, redirected))
}

/// Keeps changing the room's state and records the gaps between updates, until the connection ends.
async fn write(mut player: Player, silence: Arc<Mutex<Silence>>) -> Option<()> {
    let mut ticks = interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    loop {
        tokio::select! {
            _ = ticks.tick() => player.say("$set", json!({ "key": "dice", "value": rand::random::<u32>() })).await.ok()?,
            state = player.heard("$state") => state.ok().map(|_| silence.lock().end())?,
        }
    }
}
