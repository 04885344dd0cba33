//! Runs many seeds, each in a separate process.

use std::{
    path::PathBuf,
    process::{Command, Output, Stdio},
    sync::atomic::{AtomicU64, Ordering},
    time::{Duration, Instant},
};

use clap::ValueEnum;
use parking_lot::Mutex;

use crate::{cluster::Outcome, games::Game};

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Number of seeds to run.
    #[arg(long, default_value_t = 100)]
    seeds: u64,
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    from: u64,
    /// Runs this game instead of the default room and lock workload.
    #[arg(long)]
    game: Option<Game>,
    /// Starts no new seeds after this many minutes.
    #[arg(long)]
    minutes: Option<u64>,
    /// Runs each seed only once, which halves the time but skips the determinism check.
    #[arg(long)]
    once: bool,
    /// How many processes run at once.
    #[arg(long, default_value_t = 2)]
    jobs: usize,
}

/// Prints the outcome of a seed. The last line is deterministic.
pub(crate) fn report(seed: u64, outcome: &Outcome) {
    let Outcome { faults, nodes, passed_ms, trace: (hash, events), broken } = outcome;
    for (number, fault) in faults {
        println!("  fault {number}: {fault}");
    }
    let verdict = broken.as_deref().unwrap_or("all rules held");
    println!(
        "seed {seed}: {nodes} nodes, {} faults, {passed_ms} ms, {events} events, trace {hash:016x}: {verdict}",
        faults.len()
    );
}

/// Runs many seeds. Returns `true` if no rule was violated.
pub(crate) fn play(options: &Options) -> bool {
    let (begun, game) = (Instant::now(), options.game);
    let limit = options.minutes.map(|minutes| Duration::from_secs(minutes * 60));
    let tally = Mutex::new(Tally::default());
    let next = AtomicU64::new(options.from);
    std::thread::scope(|scope| {
        for _ in 0..options.jobs.max(1) {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    let late = limit.is_some_and(|limit| begun.elapsed() >= limit);
                    if late || seed - options.from >= options.seeds {
                        return;
                    }
                    let played = if options.once { play_one(seed, game, None) } else { play_twice(seed, game) };
                    tally.lock().note(seed, &played, if options.once { 1 } else { 2 });
                }
            });
        }
    });
    let Tally { seeds, failed, faults, virtual_ms, events } = tally.into_inner();
    println!(
        "{seeds} seeds with {faults} faults, each played {}: {} s of virtual time with {events} events in {} s, {} failed",
        if options.once { "once" } else { "twice" },
        virtual_ms / 1_000,
        begun.elapsed().as_secs(),
        failed.len()
    );
    for seed in &failed {
        println!("to replay: {} {} --log info", program().display(), arguments(*seed, game, None).join(" "));
    }
    failed.is_empty()
}

/// Totals over all seeds. A seed that runs twice adds its time and events twice.
#[derive(Debug, Default)]
struct Tally {
    seeds: u64,
    failed: Vec<u64>,
    faults: u64,
    virtual_ms: u64,
    events: u64,
}

impl Tally {
    fn note(&mut self, seed: u64, played: &Result<String, String>, runs: u64) {
        self.seeds += 1;
        match played {
            Ok(report) => {
                self.faults += number(report, "faults,");
                self.virtual_ms += runs * number(report, "ms,");
                self.events += runs * number(report, "events,");
            }
            Err(problem) => {
                self.failed.push(seed);
                println!("{problem}");
            }
        }
    }
}

/// Runs a seed twice and returns its report. Fails if either run fails or the reports differ.
fn play_twice(seed: u64, game: Option<Game>) -> Result<String, String> {
    let [first, second] = [(); 2].map(|()| play_one(seed, game, None));
    let (first, second) = (first?, second?);
    if first == second { Ok(first) } else { Err(format!("seed {seed} gives different runs:\n{first}{second}")) }
}

/// Runs a seed in a child process. Returns its report, as `Err` if the run failed.
fn play_one(seed: u64, game: Option<Game>, only: Option<&[usize]>) -> Result<String, String> {
    let mut command = Command::new(program());
    command.args(arguments(seed, game, only)).stdin(Stdio::null());
    let Output { status, stdout, stderr } = command.output().map_err(|error| error.to_string())?;
    let report = String::from_utf8_lossy(&stdout).into_owned();
    if status.success() {
        return Ok(report);
    }
    let errors = String::from_utf8_lossy(&stderr);
    let ended = if status.code() == Some(1) { String::new() } else { format!("seed {seed}: {status}\n") };
    Err(format!("{report}{ended}{errors}").trim_end().to_owned())
}

fn program() -> PathBuf {
    std::env::current_exe().unwrap_or_else(|_| "simulation".into())
}

/// Parses the number that precedes `word` in the last line of `report`.
fn number(report: &str, word: &str) -> u64 {
    let words: Vec<&str> = report.lines().last().unwrap_or_default().split(' ').collect();
    let number = words.windows(2).find(|pair| pair[1] == word).and_then(|pair| pair[0].parse().ok());
    number.unwrap_or_default()
}

/// Builds the command-line arguments for running one seed in a child process.
fn arguments(seed: u64, game: Option<Game>, only: Option<&[usize]>) -> Vec<String> {
    let game = game.and_then(|game| game.to_possible_value()).map(|game| format!("--game={}", game.get_name()));
    ["run".to_owned(), seed.to_string()].into_iter().chain(game).chain(only.into_iter().flat_map(chosen)).collect()
}

/// Builds the command-line arguments that restrict a run to the given fault indexes.
fn chosen(faults: &[usize]) -> Vec<String> {
    let numbers: Vec<String> = faults.iter().map(ToString::to_string).collect();
    ["--only".to_owned()].into_iter().chain((!numbers.is_empty()).then(|| numbers.join(","))).collect()
}

/// Removes a failing seed's faults one at a time, until every remaining fault is needed for the failure.
pub(crate) fn shrink(seed: u64, game: Option<Game>) -> bool {
    let Err(mut report) = play_one(seed, game, None) else {
        println!("seed {seed} does not fail");
        return false;
    };
    let count = report.lines().filter(|line| line.starts_with("  fault ")).count();
    let mut left: Vec<usize> = (0..count).collect();
    loop {
        let before = left.len();
        // Start from the end, because faults after the failure are never needed.
        for fault in left.clone().into_iter().rev() {
            let fewer: Vec<usize> = left.iter().copied().filter(|other| *other != fault).collect();
            if let Err(smaller) = play_one(seed, game, Some(&fewer)) {
                (left, report) = (fewer, smaller);
            }
        }
        if left.len() == before {
            break;
        }
    }
    println!(
        "{report}\nto replay: {} {} --log info",
        program().display(),
        arguments(seed, game, Some(&left)).join(" ")
    );
    true
}
