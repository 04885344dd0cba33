//! Checks that the use of disk, memory, file descriptors, tasks and Redis keys falls back after players leave.
//!
//! ```sh
//! cargo bench --profile release --bench soak -- --minutes 60
//! cargo bench --profile release --bench soak -- raft/usual --minutes 5 --program path/to/roomraft
//! ```
//! The backends run concurrently. Each uses the baseline settings for half of the time, then each variation in turn.
//! The benchmark needs `redis-server`, and exits with 1 if usage exceeds a bound or keeps rising.
#![allow(clippy::expect_used, clippy::print_stdout, clippy::print_stderr, reason = "a benchmark reports by printing")]
#![allow(missing_docs, missing_debug_implementations, unreachable_pub, reason = "nobody links a benchmark")]

mod plot;

use std::{
    cell::RefCell,
    fmt::Write as _,
    fs,
    panic::AssertUnwindSafe,
    path::{Path, PathBuf},
    process::ExitCode,
    time::{Duration, Instant},
};

use clap::Parser;
use futures_util::{FutureExt, future::join_all};
use test_support::soak::{Backend, Resource, Round, Setting, Soak};
use tokio::signal::{
    ctrl_c,
    unix::{SignalKind, signal},
};

#[derive(Parser)]
struct Options {
    /// Run only the setups whose name contains this, such as `redis` or `raft/usual`
    #[arg(default_value = "")]
    filter: String,
    /// How long to run
    #[arg(long, default_value_t = 10)]
    minutes: u64,
    /// The binary `roomraft`
    #[arg(long, default_value = env!("CARGO_BIN_EXE_roomraft"))]
    program: PathBuf,
    /// The folder for `soak.csv` and `soak.svg`, which are written after each round
    #[arg(long, default_value = env!("CARGO_TARGET_TMPDIR"))]
    output: PathBuf,
    /// Ignored. `cargo bench` passes this flag.
    #[arg(long, hide = true)]
    bench: bool,
}

/// How long players play in each round.
const PLAY: Duration = Duration::from_secs(8);

type Setup = (Backend, Setting);

/// The results of one round, with its setup and end time.
struct Sample {
    setup: Setup,
    time: Duration,
    round: Round,
}

/// The samples of all setups.
struct Record {
    began: Instant,
    folder: PathBuf,
    samples: RefCell<Vec<Sample>>,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let Options { filter, minutes, program: original, output, .. } = Options::parse();
    // Copy the binary, because a build may replace it during the run.
    let folder = tempfile::tempdir().expect("a throwaway folder");
    let program = folder.path().join("roomraft");
    fs::copy(original, &program).expect("--program names a file");
    fs::create_dir_all(&output).expect("--output names a folder");

    let lanes = Backend::ALL.map(|backend| {
        let setups = backend.settings().iter().map(|setting| (backend, *setting));
        setups.filter(|setup| name(*setup).contains(&filter)).collect::<Vec<_>>()
    });
    assert!(lanes.iter().any(|lane| !lane.is_empty()), "no setup has {filter:?} in its name");
    let record = Record { began: Instant::now(), folder: output, samples: RefCell::default() };
    let all = join_all(lanes.iter().map(|lane| in_turn(lane, Duration::from_mins(minutes), &program, &record)));
    // On a signal, the futures are dropped, which stops their servers and removes their directories.
    let mut terminate = signal(SignalKind::terminate()).expect("a signal handler");
    let passed = tokio::select! {
        passed = all => passed,
        _ = terminate.recv() => vec![false],
        _ = ctrl_c() => vec![false],
    };
    println!("samples and plot: {}/soak.{{csv,svg}}", record.folder.display());
    if passed.contains(&false) { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}

/// Runs one backend's setups and returns whether all passed. The first setup gets as much time as all others together.
async fn in_turn(lane: &[Setup], time: Duration, program: &Path, record: &Record) -> bool {
    let others = u32::try_from(lane.len().saturating_sub(1)).expect("a few setups");
    let mut have_passed = true;
    for (setup, shares) in lane.iter().zip(others..) {
        let end = record.began + (time * shares).checked_div(2 * others).unwrap_or(time);
        let soaked = AssertUnwindSafe(soak(*setup, end, program, record)).catch_unwind();
        match soaked.await.unwrap_or_else(|_| Err("see the panic above".to_owned())) {
            Ok(summary) => println!("{}: {summary}", name(*setup)),
            Err(problem) => {
                println!("{}: FAILED: {problem}", name(*setup));
                have_passed = false;
            }
        }
    }
    have_passed
}

async fn soak(setup: Setup, end: Instant, program: &Path, record: &Record) -> Result<String, String> {
    let mut soak = Soak::start(setup.0, setup.1, program).await?;
    loop {
        let round = soak.round(PLAY).await?;
        record.add(setup, round);
        round.at_rest.check_bounds(setup.0)?;
        if Instant::now() >= end {
            return soak.finish().await;
        }
    }
}

fn name((backend, setting): Setup) -> String {
    format!("{}/{}", backend.name(), setting.name())
}

impl Record {
    fn add(&self, setup: Setup, round: Round) {
        let mut samples = self.samples.borrow_mut();
        samples.push(Sample { setup, time: self.began.elapsed(), round });
        fs::write(self.folder.join("soak.csv"), table(&samples)).expect("the samples are written");
        fs::write(self.folder.join("soak.svg"), plot::draw(&samples)).expect("the plot is written");
    }
}

fn table(samples: &[Sample]) -> String {
    let mut table = format!("setup,seconds,phase,{}\n", Resource::ALL.map(Resource::name).join(","));
    for Sample { setup, time, round } in samples {
        for (phase, usage) in [("in play", round.in_play), ("at rest", round.at_rest)] {
            let amounts = Resource::ALL.map(|resource| usage.of(resource).to_string()).join(",");
            let _ = writeln!(table, "{},{},{phase},{amounts}", name(*setup), time.as_secs());
        }
    }
    table
}
