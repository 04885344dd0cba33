//! What happens when a crowd comes at once, stays, and leaves at once?
//!
//! Three `roomraft node` processes with default settings serve rooms of four. In each round, players join as fast as
//! possible, 192 at a time, and stay while their rooms save snapshots. `kill -9` on the player processes then drops all
//! connections at once. A probe player measures join latency throughout. `--busy N` adds N CPU-bound threads, and
//! `--idle-rooms N` adds a fourth node with N rooms.
//!
//! ```sh
//! cargo bench --bench crowd                          # 55,000 players, ten rounds; needs a high limit on open files
//! cargo bench --bench crowd -- --quick               # 4,500 players, one round
//! cargo bench --bench crowd -- --players 20000 --at-once 5000 --seconds 30 --rounds 2 --busy 2
//! ```
//! It fails if a server lost its registration, or if a player lost its connection or was moved to another server.
#![allow(clippy::expect_used, clippy::print_stdout, clippy::print_stderr, reason = "a benchmark reports by printing")]
#![allow(missing_docs, missing_debug_implementations, unreachable_pub, reason = "nobody links a benchmark")]

mod idle_rooms;
mod lone;
mod players;
mod round;

use std::{process::ExitCode, thread};

use bench_support::{
    Options, child,
    figures::{Figure, count, maximum, median},
};
use test_support::process::Cluster;

use round::{Plan, Round};

/// Node arguments that raise the capacity limits. All other settings are defaults.
const ARGUMENTS: [&str; 4] = ["--capacity", "1000000", "--connections-max", "200000"];

fn main() -> ExitCode {
    if let Some(role) = child::role() {
        if role.is_null() {
            players::serve();
        } else {
            idle_rooms::serve(&role);
        }
        return ExitCode::SUCCESS;
    }
    let mut faults = 0;
    let done = bench_support::run(
        "crowd",
        &["--players", "--at-once", "--seconds", "--rounds", "--busy", "--idle-rooms"],
        |options| {
            let rounds = bench_support::runtime().block_on(measure(options));
            faults = rounds.iter().map(Round::faults).sum();
            summary(&rounds)
        },
    );
    if faults == 0 { done } else { ExitCode::FAILURE }
}

async fn measure(options: &Options) -> Vec<Round> {
    for _ in 0..options.number("--busy", 0, 0) {
        thread::spawn(|| {
            loop {
                std::hint::spin_loop();
            }
        });
    }
    let plan = Plan {
        players: options.number("--players", 4_500, 55_000),
        at_once: options.number("--at-once", 192, 192),
        seconds: options.number("--seconds", 10, 120) as u64,
        idle_rooms: options.number("--idle-rooms", 0, 0),
    };
    let cluster = Cluster::started(3, &ARGUMENTS).await;
    let idle_rooms = match plan.idle_rooms {
        0 => None,
        rooms => Some(idle_rooms::register(&cluster, rooms)),
    };
    let mut rounds = Vec::new();
    for number in 1..=options.number("--rounds", 1, 10) {
        let round = Round::run(&cluster, &plan).await;
        eprintln!("round {number}: {round}");
        rounds.push(round);
    }
    drop(idle_rooms);
    rounds
}

fn summary(rounds: &[Round]) -> Vec<Figure> {
    let of = |value: fn(&Round) -> f64| rounds.iter().map(value).collect::<Vec<f64>>();
    let mut figures = vec![
        Figure::alone("players seated, median".to_owned(), median(&of(|round| count(round.arrival.seated))), "players"),
        Figure::alone(
            "until all were seated, median".to_owned(),
            median(&of(|round| round.arrival.took.as_secs_f64())),
            "s",
        ),
        Figure::alone(
            "joins refused or failed".to_owned(),
            of(|round| count(round.arrival.refused)).iter().sum(),
            "joins",
        ),
        Figure::alone("elections".to_owned(), of(|round| count(round.elections)).iter().sum(), "terms"),
        Figure::alone("registrations lost".to_owned(), of(|round| count(round.registrations_lost)).iter().sum(), ""),
        Figure::alone("players who were disturbed".to_owned(), of(|round| count(round.disturbed)).iter().sum(), ""),
        Figure::alone(
            "until all rooms had ended, median".to_owned(),
            median(&of(|round| round.end.as_secs_f64())),
            "s",
        ),
    ];
    for (place, phase) in lone::PHASES.into_iter().enumerate() {
        let worst = rounds.iter().map(|round| round.lone[place].p99_ms).collect::<Vec<_>>();
        figures.push(Figure::alone(
            format!("a lone join while they {phase}, p99 of the worst round"),
            maximum(&worst),
            "ms",
        ));
    }
    figures
}
