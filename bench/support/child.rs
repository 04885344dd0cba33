//! Child processes that re-run the benchmark's executable in a given role.
//!
//! A child reads commands from stdin and answers each with one line. It exits with its parent, when stdin closes.

use std::{
    fmt,
    io::{self, BufRead, BufReader, Write},
    process::{Child as Process, ChildStdin, ChildStdout, Command, Stdio},
};

use serde_json::Value;

/// Environment variable that holds a child's role as JSON.
const VARIABLE: &str = "BENCH_CHILD";

/// Clock ticks per second in `/proc` CPU times (`USER_HZ`).
const TICKS: f64 = 100.0;

/// Returns this process's role if it is a child.
pub fn role() -> Option<Value> {
    let role = std::env::var(VARIABLE).ok()?;
    Some(serde_json::from_str(&role).expect("the parent writes JSON"))
}

/// Answers one command per line until the parent exits. Blocks the calling thread.
pub fn serve(mut answer: impl FnMut(&str) -> Value) {
    for line in io::stdin().lock().lines() {
        let Ok(line) = line else { return };
        let answer = answer(&line);
        let mut out = io::stdout().lock();
        if writeln!(out, "{answer}").and_then(|()| out.flush()).is_err() {
            return;
        }
    }
}

/// A running child.
#[derive(Debug)]
pub struct Child {
    process: Process,
    orders: ChildStdin,
    answers: BufReader<ChildStdout>,
}

impl Child {
    /// Starts a child with the given role.
    pub fn start(role: &Value) -> Self {
        let executable = std::env::current_exe().expect("this executable");
        Self::spawn(Command::new(executable).env(VARIABLE, role.to_string()))
    }

    /// Starts another program that answers commands in the same way.
    pub fn spawn(command: &mut Command) -> Self {
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("a child starts");
        let orders = process.stdin.take().expect("its input");
        let answers = BufReader::new(process.stdout.take().expect("its output"));
        Self { process, orders, answers }
    }

    /// Sends a command. Read the reply with [`answer`](Self::answer).
    pub fn order(&mut self, command: impl fmt::Display) {
        writeln!(self.orders, "{command}").expect("the child reads");
    }

    /// Reads the next reply.
    pub fn answer(&mut self) -> Value {
        let mut line = String::new();
        self.answers.read_line(&mut line).expect("the child answers");
        assert!(!line.is_empty(), "a child ended: see its words above");
        serde_json::from_str(&line).expect("the child writes JSON")
    }

    /// Sends a command and returns its reply.
    pub fn ask(&mut self, command: impl fmt::Display) -> Value {
        self.order(command);
        self.answer()
    }

    /// Kills the child with SIGKILL.
    pub fn kill(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }

    /// The process id.
    pub fn id(&self) -> String {
        self.process.id().to_string()
    }

    /// CPU time used so far, in seconds.
    pub fn processor_time(&self) -> f64 {
        processor_time(&self.id())
    }

    /// Resident memory in bytes.
    pub fn resident(&self) -> u64 {
        resident(&self.id())
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        self.kill();
    }
}

/// CPU time in seconds, with 10 ms resolution. `process` is a PID or `self`.
pub fn processor_time(process: &str) -> f64 {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).unwrap_or_default();
    // Skip past the process name (the second field), because it may contain spaces.
    let fields = stat.rsplit_once(')').map_or_default(|(_, rest)| rest);
    fields.split_whitespace().skip(11).take(2).filter_map(|field| field.parse::<f64>().ok()).sum::<f64>() / TICKS
}

/// Resident memory in bytes. `process` is a PID or `self`.
pub fn resident(process: &str) -> u64 {
    status(process, "VmRSS:")
}

/// The highest resident memory so far, in bytes.
pub fn resident_peak(process: &str) -> u64 {
    status(process, "VmHWM:")
}

/// Anonymous resident memory in bytes.
pub fn anonymous(process: &str) -> u64 {
    status(process, "RssAnon:")
}

/// Reads a kB field of `/proc/PID/status` and converts it to bytes.
fn status(process: &str, field: &str) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{process}/status")).unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix(field)).unwrap_or_default();
    line.trim().trim_end_matches("kB").trim().parse::<u64>().unwrap_or_default() * 1024
}
