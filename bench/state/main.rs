//! Measures the cost of syncing a room's state to its players.
//!
//! In one case, a hundred entities change position and angle. In another, ten of 10,000 numbers change. The benchmark
//! times the work per patch that is independent of the player count: serializing, diffing and encoding. If npm can
//! install `@colyseus/schema` into the target directory, that library runs both cases in alternate turns. The last
//! row is the reply latency in a room that diffs views before replying.
//!
//! ```sh
//! cargo bench --bench state
//! cargo bench --bench state -- --quick --json
//! ```
#![allow(clippy::expect_used, clippy::print_stdout, clippy::print_stderr, reason = "a benchmark reports by printing")]
#![allow(missing_docs, missing_debug_implementations, unreachable_pub, reason = "nobody links a benchmark")]

mod replies;

use std::{
    collections::BTreeMap,
    io::{BufRead, BufReader, Write},
    process::{Child, ChildStdout, Command, ExitCode, Stdio},
    time::Instant,
};

use bench_support::figures::{Figure, median};
use roomraft::{
    game::{hundredths, tenths},
    internals::Tape,
};
use serde::Serialize;

/// Number of patches in each measurement.
const PATCHES: usize = 3_001;
const PEER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/bench/state/peer.mjs");

#[derive(Serialize)]
struct Exact {
    x: f32,
    y: f32,
    angle: f32,
}

#[derive(Serialize)]
struct Rounded {
    #[serde(serialize_with = "tenths")]
    x: f32,
    #[serde(serialize_with = "tenths")]
    y: f32,
    #[serde(serialize_with = "hundredths")]
    angle: f32,
}

/// The size of one patch and the time taken to compute it.
#[derive(Clone, Copy)]
struct Cost {
    bytes: f64,
    us: f64,
}

fn main() -> ExitCode {
    bench_support::run("state", &["--turns"], |options| {
        let turns = options.number("--turns", 3, 9);
        measure(turns).into_iter().chain([replies::measure(turns)]).collect()
    })
}

fn measure(turns: usize) -> Vec<Figure> {
    let mut peer = Peer::start();
    if peer.is_none() {
        eprintln!("without a peer: npm could not install @colyseus/schema");
    }
    let mut exact = things(|n| Exact { x: n, y: n, angle: 0.0 });
    let mut rounded = things(|n| Rounded { x: n, y: n, angle: 0.0 });
    let mut numbers: Vec<f32> = (0..10_000_u16).map(f32::from).collect();
    let mut costs: [Vec<Cost>; 5] = Default::default();
    for _ in 0..turns {
        costs[0].push(patches(&mut exact, |things| {
            for thing in things.values_mut() {
                (thing.x, thing.y, thing.angle) = (thing.x + 0.37, thing.y + 0.21, thing.angle + 0.01);
            }
        }));
        costs[1].push(patches(&mut rounded, |things| {
            for thing in things.values_mut() {
                (thing.x, thing.y, thing.angle) =
                    ((thing.x + 0.37) % 800.0, (thing.y + 0.21) % 800.0, thing.angle + 0.01);
            }
        }));
        costs[2].push(patches(&mut numbers, |numbers| {
            numbers.iter_mut().step_by(1_000).for_each(|number| *number += 1.0);
        }));
        costs[3].extend(peer.as_mut().map(|peer| peer.turn("things")));
        costs[4].extend(peer.as_mut().map(|peer| peer.turn("numbers")));
    }
    let [exact, rounded, numbers, peers, peers_numbers] = costs.map(|costs| {
        let of = |part: fn(&Cost) -> f64| median(&costs.iter().map(part).collect::<Vec<_>>());
        Cost { bytes: of(|cost| cost.bytes), us: of(|cost| cost.us) }
    });
    let beside =
        |case: &str, ours, peer, unit| Figure { case: case.to_owned(), ours, peer: (peer > 0.0).then_some(peer), unit };
    vec![
        beside("100 things move, f32: a patch", exact.bytes, peers.bytes, "bytes"),
        beside("100 things move, f32: time", exact.us, peers.us, "µs"),
        beside("100 things move, rounded: a patch", rounded.bytes, peers.bytes, "bytes"),
        beside("100 things move, rounded: time", rounded.us, peers.us, "µs"),
        beside("10 of 10,000 numbers change: a patch", numbers.bytes, peers_numbers.bytes, "bytes"),
        beside("10 of 10,000 numbers change: time", numbers.us, peers_numbers.us, "µs"),
    ]
}

fn things<T>(make: impl Fn(f32) -> T) -> BTreeMap<String, T> {
    (0..100_u8).map(|n| (format!("p-{n:032x}"), make(f32::from(n)))).collect()
}

/// Applies `change` repeatedly and returns the median cost of the resulting patches.
fn patches<S: Serialize>(state: &mut S, change: impl Fn(&mut S)) -> Cost {
    let (mut last, mut next) = (Tape::default(), Tape::default());
    last.write(state).expect("it is JSON");
    let (mut bytes, mut times) = (Vec::new(), Vec::new());
    for _ in 0..PATCHES {
        let began = Instant::now();
        change(state);
        next.write(state).expect("it is JSON");
        let patch = next.compact_changes(&last, false).expect("something has changed");
        times.push(began.elapsed().as_secs_f64() * 1e6);
        bytes.push(f64::from(u32::try_from(patch.len()).expect("a small patch")));
        std::mem::swap(&mut last, &mut next);
    }
    Cost { bytes: median(&bytes), us: median(&times) }
}

/// A Node process that runs `@colyseus/schema`.
struct Peer {
    process: Child,
    answers: BufReader<ChildStdout>,
}

impl Peer {
    fn start() -> Option<Self> {
        let folder = env!("CARGO_TARGET_TMPDIR");
        let package = "@colyseus/schema@5";
        let installed = Command::new("npm").args(["install", "--silent", "--prefix", folder, package]).status();
        if !installed.is_ok_and(|status| status.success()) {
            return None;
        }
        let mut command = Command::new("node");
        let command = command.args([PEER, folder]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = command.spawn().ok()?;
        let answers = BufReader::new(process.stdout.take()?);
        Some(Self { process, answers })
    }

    fn turn(&mut self, case: &str) -> Cost {
        let orders = self.process.stdin.as_mut().expect("it listens");
        writeln!(orders, "{case}").expect("it listens");
        let mut line = String::new();
        self.answers.read_line(&mut line).expect("an answer");
        let (bytes, us) = line.trim().split_once(' ').expect("two numbers");
        Cost { bytes: bytes.parse().expect("a number"), us: us.parse().expect("a number") }
    }
}

impl Drop for Peer {
    fn drop(&mut self) {
        // Ignore errors: the process also exits when its stdin closes.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
