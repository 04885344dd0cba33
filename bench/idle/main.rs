//! Compares the resource usage of an idle node and an idle etcd server.
//!
//! Three `roomraft node` processes without players or rooms run alongside three empty etcd servers, all with default
//! settings. Measurement starts after a few seconds of settling. CPU time comes from the kernel's per-process
//! accounting. Memory is the final resident size, including the executable's pages.
//!
//! ```sh
//! cargo bench --bench idle                       # 30 s
//! cargo bench --bench idle -- --quick --json     # 10 s
//! cargo bench --bench idle -- --seconds 300
//! ```
//! etcd is included if `etcd` and `protoc` are installed (Debian: `etcd-server`, `protobuf-compiler`).
#![allow(clippy::expect_used, clippy::print_stdout, clippy::print_stderr, reason = "a benchmark reports by printing")]
#![allow(missing_docs, missing_debug_implementations, unreachable_pub, reason = "nobody links a benchmark")]

use std::{process::ExitCode, thread::sleep, time::Duration};

use bench_support::{
    Options,
    child::{anonymous, processor_time, resident},
    etcd::Etcd,
    figures::{Figure, count, maximum},
};
use test_support::process::Cluster;

/// Time for both clusters to become idle.
const SETTLE: Duration = Duration::from_secs(5);
const MEBIBYTE: f64 = 1024.0 * 1024.0;

/// The resource usage of one process.
struct Idle {
    /// CPU use in percent of a core.
    processor: f64,
    /// Resident memory in MiB.
    resident: f64,
    /// Anonymous resident memory in MiB.
    anonymous: f64,
}

fn main() -> ExitCode {
    bench_support::run("idle", &["--seconds"], measure)
}

fn measure(options: &Options) -> Vec<Figure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let (cluster, etcd) = (runtime.block_on(Cluster::started(3, &[])), Etcd::start());
    let ours: Vec<u32> = cluster.nodes.iter().filter_map(test_support::process::Node::process).collect();
    let theirs = etcd.as_ref().map_or_default(Etcd::processes);
    sleep(SETTLE);
    let seconds = options.number("--seconds", 10, 30);
    let (ours, theirs) = watch(&ours, &theirs, seconds);
    report(&ours, &theirs)
}

/// Measures all processes over the same period.
fn watch(ours: &[u32], theirs: &[u32], seconds: usize) -> (Vec<Idle>, Vec<Idle>) {
    let all: Vec<String> = ours.iter().chain(theirs).map(u32::to_string).collect();
    let before: Vec<f64> = all.iter().map(|process| processor_time(process)).collect();
    sleep(Duration::from_secs(seconds as u64));
    let took = |(process, before): (&String, f64)| Idle {
        processor: (processor_time(process) - before) / count(seconds) * 100.0,
        resident: mebibytes(resident(process)),
        anonymous: mebibytes(anonymous(process)),
    };
    let mut ours_idle: Vec<Idle> = all.iter().zip(before).map(took).collect();
    let theirs_idle = ours_idle.split_off(ours.len());
    (ours_idle, theirs_idle)
}

fn report(ours: &[Idle], theirs: &[Idle]) -> Vec<Figure> {
    let mut figures = Vec::new();
    let mut add = |case: &str, value: fn(&[f64]) -> f64, part: fn(&Idle) -> f64, unit| {
        let of = |idle: &[Idle]| value(&idle.iter().map(part).collect::<Vec<_>>());
        let peer = (!theirs.is_empty()).then(|| of(theirs));
        figures.push(Figure { case: case.to_owned(), ours: of(ours), peer, unit });
    };
    add("processor time a node", mean, |idle| idle.processor, "% of a core");
    add("processor time of the busiest node", maximum, |idle| idle.processor, "% of a core");
    add("resident memory a node", mean, |idle| idle.resident, "MiB");
    add("of it no pages of files", mean, |idle| idle.anonymous, "MiB");
    figures
}

fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / count(values.len().max(1))
}

fn mebibytes(bytes: u64) -> f64 {
    count(usize::try_from(bytes / 1024).unwrap_or(usize::MAX)) * 1024.0 / MEBIBYTE
}
