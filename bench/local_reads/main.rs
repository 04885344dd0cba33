//! Compares a node's read throughput with Redis on the same machine.
//!
//! Three Raft node processes hold registered rooms. Callers inside one node, usually a follower, find an open room,
//! read a room by id and list ten rooms, one call at a time. *Local* reads use the node's applied state. *Linearizable*
//! reads first get a read index from the leader. In alternate turns, a separate process reads a room's record from a
//! loopback `redis-server` with GET and HGETALL, using the `redis` crate. A single caller uses a blocking connection,
//! and 64 callers share a multiplexed one.
//!
//! ```sh
//! cargo bench --bench local_reads                       # 10,000 rooms; 1 and 64 callers
//! cargo bench --bench local_reads -- --quick --json
//! cargo bench --bench local_reads -- --rooms 100000
//! ```
//! Redis is included if `redis-server` is installed.
#![allow(
    clippy::expect_used,
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a benchmark reports by printing"
)]
#![allow(missing_docs, missing_debug_implementations, unreachable_pub, reason = "nobody links a benchmark")]

mod callers;
mod node;
mod redis_reads;

use std::process::ExitCode;

use bench_support::{
    Options, child,
    figures::{Figure, median},
    raft_node::RaftCluster,
};
use callers::Slice;
use redis_reads::RedisReads;
use serde_json::{Value, json};

/// Pairs each kind of registry read with the Redis command that serves as its baseline.
const READS: [(&str, &str); 5] = [
    ("room, local", "GET"),
    ("room, linearizable", "GET"),
    ("open room, linearizable", "HGETALL"),
    ("ten rooms, local", "HGETALL"),
    ("ten rooms, linearizable", "HGETALL"),
];

fn main() -> ExitCode {
    if let Some(role) = child::role() {
        let serve = if role["redis"].is_string() { redis_reads::serve } else { node::serve };
        serve(&role);
        return ExitCode::SUCCESS;
    }
    bench_support::run("local_reads", &["--rooms", "--turns", "--seconds"], measure)
}

fn measure(options: &Options) -> Vec<Figure> {
    let (turns, seconds) = (options.number("--turns", 3, 7), options.number("--seconds", 1, 2));
    let rooms = options.number("--rooms", 10_000, 10_000);
    let mut cluster = RaftCluster::start(3);
    let record = cluster.nodes[0].ask(json!({ "fill": rooms }));
    cluster.nodes[2].ask(json!({ "until": rooms }));
    let mut redis = RedisReads::start(&record);
    let mut figures = Vec::new();
    for callers in [1, 64] {
        for (read, command) in READS {
            let (mut ours, mut theirs) = (Vec::new(), Vec::new());
            // The first turn warms up and is not counted.
            for turn in 0..=turns {
                let slices = (
                    cluster.nodes[2].ask(json!({ "read": read, "callers": callers, "seconds": seconds })),
                    redis.as_mut().map(|redis| redis.run(command, callers, seconds)),
                );
                if turn > 0 {
                    ours.push(slice(slices.0));
                    theirs.extend(slices.1.map(slice));
                }
            }
            report(&mut figures, &format!("{read}/{callers}, beside {command}"), &ours, &theirs);
        }
    }
    figures
}

fn slice(answer: Value) -> Slice {
    serde_json::from_value(answer).expect("a child gives figures")
}

/// Appends the medians over all measurement intervals to `figures`. The baseline, `peer`, may be empty.
fn report(figures: &mut Vec<Figure>, case: &str, ours: &[Slice], peer: &[Slice]) {
    let of = |slices: &[Slice], value: fn(&Slice) -> f64| {
        (!slices.is_empty()).then(|| median(&slices.iter().map(value).collect::<Vec<_>>()))
    };
    let mut add = |case: String, value: fn(&Slice) -> f64, unit| {
        figures.push(Figure { case, ours: of(ours, value).unwrap_or_default(), peer: of(peer, value), unit });
    };
    add(case.to_owned(), |slice| slice.per_second, "reads/s");
    add(format!("{case}, p50"), |slice| slice.p50_us, "µs");
    add(format!("{case}, p99"), |slice| slice.p99_us, "µs");
}
