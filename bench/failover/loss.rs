//! Measures how much play time is lost when a server with default settings is killed with `kill -9`.
//!
//! Each server has a room whose player writes a timestamp into the state 20 times a second. The loss is the last
//! timestamp seen before the kill minus the first one seen after reconnecting. Runs are slow: a room must outlive one
//! snapshot interval, and a Redis lease takes as long to expire. Several clusters therefore run concurrently, and each
//! loses its three servers in turn.

use std::time::{Duration, Instant};

use bench_support::figures::Figure;
use futures_util::future::join_all;
use test_support::{process::Cluster, steady_player::open_room};
use tokio::{sync::Mutex, time::sleep};

use crate::{
    Compared,
    guest::Guest,
    servers::{Backend, Build, Failover},
};

const ARGUMENTS: [&str; 2] = ["--room", "arena=relay"];
const SERVERS: usize = 3;
const TICK: Duration = Duration::from_millis(50);
/// Quiet period before a kill, in which no process may start: startup uses a whole core.
const CALM: Duration = Duration::from_millis(200);
/// How long a restarted server runs before the next one is killed.
const SETTLE: Duration = Duration::from_secs(2);
/// Reconnect timeout, longer than any lease and the client's retry limit.
const RETURN_MAX: Duration = Duration::from_secs(70);

/// The lost play time and reconnect time of one kill.
pub struct Loss {
    pub undone: Duration,
    pub back: Duration,
}

pub fn figures(backend: &str, losses: &Compared<Loss>) -> Vec<Figure> {
    let undone = losses.times(&format!("{backend}, defaults: play lost"), |loss| loss.undone);
    undone.into_iter().chain(losses.times(&format!("{backend}, defaults: player back"), |loss| loss.back)).collect()
}

pub async fn measure(
    builds: &[Build],
    backend: Backend,
    kills: usize,
    warm: Duration,
    broken: &mut Vec<String>,
) -> Compared<Loss> {
    // On Raft, measure one build at a time. Even idle Raft nodes use too much CPU to run both builds together.
    let at_once = if backend == Backend::Raft { 1 } else { builds.len() };
    let (mut losses, machine) = (Compared::new(), Mutex::new(()));
    for builds in builds.chunks(at_once) {
        let shares = (0..kills).step_by(SERVERS).map(|done| SERVERS.min(kills - done));
        let runs = shares.flat_map(|kills| builds.iter().map(move |build| (build, kills)));
        let runs = runs.map(|(build, kills)| {
            let machine = &machine;
            async move { (build, run(build, backend, kills, warm, machine).await) }
        });
        for (build, outcomes) in join_all(runs).await {
            for outcome in outcomes {
                match outcome {
                    Ok(loss) => losses.of(build).push(loss),
                    Err(problem) => broken.push(format!("{} on {backend:?}: {problem}", build.name())),
                }
            }
        }
    }
    losses
}

/// Starts one cluster, kills `kills` of its servers in turn and returns the loss from each kill. The `machine` lock
/// prevents concurrent clusters from starting or killing servers at the same time.
async fn run(
    build: &Build,
    backend: Backend,
    kills: usize,
    warm: Duration,
    machine: &Mutex<()>,
) -> Vec<Result<Loss, String>> {
    let starting = machine.lock().await;
    let mut servers = build.start(SERVERS, backend, Failover::ByLease, &ARGUMENTS).await;
    drop(starting);
    let cluster = &mut servers.cluster;
    let mut guests = Vec::new();
    for node in &cluster.nodes[..kills] {
        let (mut first, room_id) = open_room(node).await;
        let guest = Guest::join_room(cluster.gateways(), &room_id).await;
        first.call("LeaveRoom", serde_json::json!({})).await.expect("it leaves");
        guests.push((guest.write_time(TICK), guest));
    }
    sleep(warm).await;
    let mut outcomes = Vec::new();
    for (place, (writing, guest)) in guests.into_iter().enumerate() {
        if place > 0 {
            let starting = machine.lock().await;
            cluster.start().await;
            drop(starting);
            sleep(SETTLE).await;
        }
        let outcome = kill(cluster, place, &guest, machine).await;
        if let Ok(Loss { undone, back }) = &outcome {
            eprintln!(
                "{}, {backend:?}: {} ms lost, back after {} ms",
                build.name(),
                undone.as_millis(),
                back.as_millis()
            );
        }
        outcomes.push(outcome);
        drop(writing);
        guest.leave().await;
    }
    outcomes
}

async fn kill(cluster: &mut Cluster, place: usize, guest: &Guest, machine: &Mutex<()>) -> Result<Loss, String> {
    let calm = machine.lock().await;
    // Kill at a random point between two standby copies.
    sleep(CALM.mul_f64(1.0 + rand::random::<f64>())).await;
    let killed = Instant::now();
    cluster.nodes[place].kill();
    drop(calm);
    while killed.elapsed() < RETURN_MAX && guest.closed().is_none() {
        if let Some((back, undone)) = guest.back_after(killed).zip(guest.time_undone()) {
            return Ok(Loss { undone, back });
        }
        sleep(TICK).await;
    }
    Err(format!("{} did not come back to {}: {:?}", guest.player_id, guest.room_id, guest.closed()))
}
