//! Shared by the benchmarks: the command line, child processes, machine conditions and output.
#![allow(
    clippy::expect_used,
    clippy::unwrap_used,
    clippy::missing_panics_doc,
    clippy::return_self_not_must_use,
    missing_docs,
    missing_debug_implementations,
    reason = "unpublished, and reports failures by panicking"
)]

pub mod child;
pub mod conditions;
pub mod disk;
pub mod etcd;
pub mod figures;
pub mod game_server;
pub mod joins;
pub mod meter;
pub mod raft_node;

use std::process::ExitCode;

use tokio::runtime::{Builder, Runtime};

use self::{conditions::Conditions, figures::Figure};

/// Runs a benchmark: parses the command line, measures, and prints the machine conditions and figures. `pairs` lists
/// the benchmark's numeric options.
pub fn run(name: &str, pairs: &[&str], measure: impl FnOnce(&Options) -> Vec<Figure>) -> ExitCode {
    let options = match Options::read(pairs) {
        Ok(options) => options,
        Err(problem) => {
            eprintln!("{problem}");
            return ExitCode::from(2);
        }
    };
    eprintln!("before: {}", Conditions::now());
    let figures = measure(&options);
    eprintln!("after:  {}", Conditions::now());
    figures::print(name, &figures, options.json);
    ExitCode::SUCCESS
}

/// Builds a runtime with two workers, matching the cores of the machine used for the published figures.
pub fn runtime() -> Runtime {
    Builder::new_multi_thread().worker_threads(2).enable_all().build().expect("a runtime")
}

/// The size of part `number` when `whole` is split evenly into `parts`.
pub fn share(whole: usize, parts: usize, number: usize) -> usize {
    whole / parts + usize::from(number < whole % parts)
}

/// A benchmark's command line: `[PART] [--quick] [--json]` and numeric options such as `--kills 20`. The `--bench` flag
/// that cargo passes is ignored.
#[derive(Debug)]
pub struct Options {
    /// Whether to shorten the run to at most two minutes.
    pub quick: bool,
    /// Whether to print one JSON object per line instead of a table.
    pub json: bool,
    part: Option<String>,
    pairs: Vec<(String, usize)>,
}

impl Options {
    /// Parses the command line. `pairs` lists the numeric options.
    ///
    /// # Errors
    /// Returns a usage message for an invalid argument.
    pub fn read(pairs: &[&str]) -> Result<Self, String> {
        let mut options = Self { quick: false, json: false, part: None, pairs: Vec::new() };
        let mut arguments = std::env::args().skip(1);
        while let Some(argument) = arguments.next() {
            match argument.as_str() {
                "--bench" => {}
                "--quick" => options.quick = true,
                "--json" => options.json = true,
                name if pairs.contains(&name) => {
                    let value = arguments.next().and_then(|value| value.parse().ok());
                    let value = value.ok_or_else(|| format!("{name} needs a whole number after it"))?;
                    options.pairs.push((name.to_owned(), value));
                }
                part if !part.starts_with('-') => {
                    if let Some(first) = options.part.replace(part.to_owned()) {
                        return Err(format!("both {first} and {part} are named: name one part, or none for all"));
                    }
                }
                other => return Err(format!("{other} is not understood: --quick, --json, {}", pairs.join(", "))),
            }
        }
        Ok(options)
    }

    /// Whether `part` should run. All parts run unless one is named.
    pub fn wants(&self, part: &str) -> bool {
        self.part.as_ref().is_none_or(|wanted| wanted == part)
    }

    /// Whether `part` was named explicitly.
    pub fn names(&self, part: &str) -> bool {
        self.part.as_deref() == Some(part)
    }

    /// Returns a numeric option, defaulting to `quick` or `full` according to `--quick`.
    pub fn number(&self, name: &str, quick: usize, full: usize) -> usize {
        let given = self.pairs.iter().rev().find(|(given, _)| given == name).map(|(_, value)| *value);
        given.unwrap_or(if self.quick { quick } else { full })
    }
}
