//! Compares how long roomraft and etcd cannot accept writes after their leader is killed.
//!
//! Three Raft node processes and three etcd servers run with default settings. Their leaders are killed alternately
//! with `kill -9`. Each survivor then gets a new write every 10 ms until it acknowledges one. Times count from the
//! kill. A write is a lock acquisition, or a `put` through etcd's native client. The killed node restarts, and its
//! cluster idles for a second before the next kill.
//!
//! ```sh
//! cargo bench --bench leader_kill                       # 20 kills each
//! cargo bench --bench leader_kill -- --quick --json
//! cargo bench --bench leader_kill -- --kills 50
//! ```
//! etcd is included if `etcd` and `protoc` are installed (Debian: `etcd-server`, `protobuf-compiler`).
#![allow(clippy::expect_used, clippy::print_stdout, clippy::print_stderr, reason = "a benchmark reports by printing")]
#![allow(missing_docs, missing_debug_implementations, unreachable_pub, reason = "nobody links a benchmark")]

mod node;
mod nodes;
mod puts;

use std::{process::ExitCode, time::Duration};

use bench_support::{
    Options, child,
    etcd::Etcd,
    figures::{self, Figure, maximum, median},
    raft_node::RaftCluster,
};

/// How long both clusters are left alone before a kill.
const REST: Duration = Duration::from_secs(1);

/// How long writes were unavailable after the leader was killed, in milliseconds.
#[derive(Debug, Clone, Copy)]
pub struct Outage {
    /// Time from the kill until any surviving node acknowledged a write.
    first: f64,
    /// Time from the kill until every surviving node acknowledged a write.
    all: f64,
}

impl Outage {
    /// Computes the outage. `begun` is the delay from the kill to the first write attempt. `times` holds each surviving
    /// node's time from the first attempt to success, in milliseconds.
    pub fn new(begun: Duration, times: &[f64]) -> Self {
        let begun = begun.as_secs_f64() * 1000.0;
        Self { first: begun + times.iter().copied().fold(f64::INFINITY, f64::min), all: begun + maximum(times) }
    }
}

fn main() -> ExitCode {
    if let Some(role) = child::role() {
        node::serve(&role);
        return ExitCode::SUCCESS;
    }
    bench_support::run("leader_kill", &["--kills"], measure)
}

fn measure(options: &Options) -> Vec<Figure> {
    let (mut cluster, mut etcd) = (RaftCluster::start(3), Etcd::start());
    let (mut ours, mut theirs) = (Vec::new(), Vec::new());
    for turn in 1..=options.number("--kills", 5, 20) {
        let outage = nodes::lose_leader(&mut cluster, REST);
        let beside = etcd.as_mut().map(|etcd| puts::lose_leader(etcd, REST));
        let peer = beside.map_or_default(|peer| format!(", etcd {:.0} ms", peer.first));
        eprintln!("kill {turn}: a write is accepted after {:.0} ms{peer}", outage.first);
        ours.push(outage);
        theirs.extend(beside);
    }
    report(&ours, &theirs)
}

fn report(ours: &[Outage], theirs: &[Outage]) -> Vec<Figure> {
    let mut figures = Vec::new();
    let mut add = |what: &str, moment: fn(&Outage) -> f64| {
        let times = |outages: &[Outage]| outages.iter().map(moment).collect::<Vec<_>>();
        let (ours, theirs) = (times(ours), times(theirs));
        for (name, value) in [("median", median as fn(&[f64]) -> f64), ("maximum", maximum)] {
            let peer = (!theirs.is_empty()).then(|| value(&theirs));
            figures.push(Figure { case: format!("{what}, {name}"), ours: value(&ours), peer, unit: "ms" });
        }
    };
    add("until a write is accepted", |outage| outage.first);
    add("until every survivor accepts writes", |outage| outage.all);
    figures.push(Figure::alone("kills of each".to_owned(), figures::count(ours.len()), "kills"));
    figures
}
