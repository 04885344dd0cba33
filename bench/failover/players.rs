//! Measures player reconnect time with fast failover.
//!
//! Three processes serve rooms of two players. One is killed, and restarted after recovery. Each room's state is saved
//! before the kill and verified afterwards.

use std::time::Duration;

use bench_support::figures::{Figure, count};

use crate::{
    Compared,
    round::{Round, Victim},
    servers::{Backend, Build, Failover},
};

/// Node arguments. The snapshot interval is short, so that rounds spend little time waiting for saves.
const ARGUMENTS: [&str; 6] = [
    "--snapshot-interval-ms",
    "100",
    "--room",
    "arena=relay,max_players=2,reconnect_grace_ms=60000",
    "--room",
    "lobby=relay,max_players=1000,reconnect_grace_ms=0",
];

/// The name of a recovery stage, and a function that reads the stage's duration from a [`Round`].
type Moment = (&'static str, fn(&Round) -> Duration);

const MOMENTS: [Moment; 6] = [
    ("known to be offline", |round| round.offline),
    ("every survivor accepts joins", |round| round.joins),
    ("first room restored", |round| round.first_room),
    ("last room restored", |round| round.last_room),
    ("last player back", |round| round.last_player),
    ("cluster whole after the restart", |round| round.whole),
];

/// Alternately kills the leader and a follower in each build's cluster.
pub async fn on_raft(builds: &[Build], kills: usize, rooms: usize, broken: &mut Vec<String>) -> Vec<Figure> {
    let mut clusters = Vec::new();
    for build in builds {
        clusters.push(build.start(3, Backend::Raft, Failover::Fast, &ARGUMENTS).await);
    }
    let mut cases = [(Victim::Leader, Compared::new()), (Victim::Follower, Compared::new())];
    for turn in 0..kills {
        for (victim, rounds) in &mut cases {
            for (build, servers) in builds.iter().zip(&mut clusters) {
                let round = Round::run(servers.prepared().await, *victim, turn, rooms).await;
                eprintln!("{}, {round}", build.name());
                broken.extend(round.broken.clone());
                rounds.of(build).push(round);
            }
        }
    }
    cases
        .iter()
        .flat_map(|(victim, rounds)| summary(&format!("Raft, fast failover, {victim} killed"), rounds))
        .collect()
}

/// Kills each server in turn. Returns the times until the last player reconnected.
pub async fn on_redis(build: &Build, kills: usize, rooms: usize, broken: &mut Vec<String>) -> Vec<Duration> {
    let mut servers = build.start(3, Backend::Redis, Failover::Fast, &ARGUMENTS).await;
    let mut times = Vec::new();
    for turn in 0..kills {
        let round = Round::run(servers.prepared().await, Victim::Any, turn, rooms).await;
        eprintln!("{}, {round}", build.name());
        times.push(round.last_player);
        broken.extend(round.broken);
    }
    times
}

fn summary(case: &str, rounds: &Compared<Round>) -> Vec<Figure> {
    let times = MOMENTS.iter().flat_map(|(what, moment)| rounds.times(&format!("{case}: {what}"), moment));
    let moved = |rounds: &[Round]| count(rounds.iter().map(|round| round.moved).sum());
    let uneven = |rounds: &[Round]| count(rounds.iter().map(|round| round.uneven).max().unwrap_or_default());
    times
        .chain([
            rounds.figure(format!("{case}: rooms restored with their state"), "rooms", moved),
            rounds.figure(format!("{case}: rooms that one survivor has more"), "rooms", uneven),
        ])
        .collect()
}
