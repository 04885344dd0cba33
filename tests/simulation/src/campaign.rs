//! Plays many seeds, each in processes of its own.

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
    /// How many seeds to play.
    #[arg(long, default_value_t = 100)]
    seeds: u64,
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    from: u64,
    /// Plays them with this game instead of halls and locks.
    #[arg(long)]
    game: Option<Game>,
    /// Begins no further seed after this time.
    #[arg(long)]
    minutes: Option<u64>,
    /// Plays each seed once only: this takes half the time, but does not notice whether a seed always gives the same run.
    #[arg(long)]
    once: bool,
    /// How many processes run at once.
    #[arg(long, default_value_t = 2)]
    jobs: usize,
}

/// Prints what became of a seed. The last line is the same for two runs of it.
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

/// Plays many seeds; true if all rules held in all of them.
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

/// What was played. Time and events are those of all runs of a seed.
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

/// Two runs of a seed: the report that both gave. Otherwise what was wrong.
fn play_twice(seed: u64, game: Option<Game>) -> Result<String, String> {
    let [first, second] = [(); 2].map(|()| play_one(seed, game, None));
    let (first, second) = (first?, second?);
    if first == second { Ok(first) } else { Err(format!("seed {seed} gives different runs:\n{first}{second}")) }
}

/// One run in a process of its own: its report, as an error if it failed.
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

/// The number before a word in the last line of a report.
fn number(report: &str, word: &str) -> u64 {
    let words: Vec<&str> = report.lines().last().unwrap_or_default().split(' ').collect();
    let number = words.windows(2).find(|pair| pair[1] == word).and_then(|pair| pair[0].parse().ok());
    number.unwrap_or_default()
}

/// The arguments of one run.
fn arguments(seed: u64, game: Option<Game>, only: Option<&[usize]>) -> Vec<String> {
    let game = game.and_then(|game| game.to_possible_value()).map(|game| format!("--game={}", game.get_name()));
    ["run".to_owned(), seed.to_string()].into_iter().chain(game).chain(only.into_iter().flat_map(chosen)).collect()
}

/// The arguments that choose some of a seed's faults.
fn chosen(faults: &[usize]) -> Vec<String> {
    let numbers: Vec<String> = faults.iter().map(ToString::to_string).collect();
    ["--only".to_owned()].into_iter().chain((!numbers.is_empty()).then(|| numbers.join(","))).collect()
}

/// Leaves out the faults of a failing seed one after the other, as long as it still fails, until all that are left are
/// needed.
pub(crate) fn shrink(seed: u64, game: Option<Game>) -> bool {
    let Err(mut report) = play_one(seed, game, None) else {
        println!("seed {seed} does not fail");
        return false;
    };
    let count = report.lines().filter(|line| line.starts_with("  fault ")).count();
    let mut left: Vec<usize> = (0..count).collect();
    loop {
        let before = left.len();
        // The last ones first: what comes after the failure is never needed.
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
