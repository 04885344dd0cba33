//! Measures competing server setups alternately, each with its own players.

use std::any::Any;

use bench_support::{child, figures::median};

use super::players::{Heard, Load, Players};

/// One setup under comparison: its servers, players and results.
pub struct Side {
    pub name: &'static str,
    players: Players,
    processes: Vec<String>,
    turns: Vec<Turn>,
    /// Stops the servers when dropped.
    _servers: Box<dyn Any>,
}

pub struct Turn {
    /// Server CPU time per delivered message, in µs.
    pub cost_us: f64,
    pub servers_cores: f64,
    pub heard: Heard,
}

impl Side {
    pub fn new(name: &'static str, players: Players, processes: Vec<String>, servers: impl Any) -> Self {
        Self { name, players, processes, turns: Vec::new(), _servers: Box::new(servers) }
    }

    pub fn talk(&mut self, load: Load) -> Turn {
        let time = || self.processes.iter().map(|process| running_time(process)).sum::<f64>();
        let before = time();
        let heard = self.players.talk(load);
        let used = time() - before;
        Turn { cost_us: used * 1e6 / heard.messages, servers_cores: used * heard.per_second / heard.messages, heard }
    }

    /// The servers' memory in bytes.
    pub fn resident(&self) -> u64 {
        self.processes.iter().map(|process| child::resident(process)).sum()
    }

    pub fn median(&self, value: fn(&Turn) -> f64) -> f64 {
        median(&self.turns.iter().map(value).collect::<Vec<_>>())
    }
}

/// Measures each setup in turn, `turns` times, after one warm-up turn that is not counted.
pub fn take_turns(case: &str, sides: &mut [Side], load: Load, turns: usize) {
    for number in 0..=turns {
        for side in &mut *sides {
            let turn = side.talk(load);
            let (name, Turn { cost_us, servers_cores, heard: Heard { p50_ms, p99_ms, lost, .. } }) = (side.name, &turn);
            assert_eq!(*lost, 0, "players of {name} lost their connections");
            eprintln!(
                "{case}, turn {number}, {name}: {cost_us:.2} µs a message, {servers_cores:.2} cores, p50 {p50_ms:.2} ms, p99 {p99_ms:.2} ms"
            );
            if number > 0 {
                side.turns.push(turn);
            }
        }
    }
}

/// CPU time of a process's live threads in seconds. More precise than the process total, which has 10 ms steps.
fn running_time(process: &str) -> f64 {
    let threads = std::fs::read_dir(format!("/proc/{process}/task")).expect("the server runs");
    let times = threads.filter_map(|thread| std::fs::read_to_string(thread.ok()?.path().join("schedstat")).ok());
    times.filter_map(|line| line.split(' ').next()?.parse::<f64>().ok()).sum::<f64>() / 1e9
}
