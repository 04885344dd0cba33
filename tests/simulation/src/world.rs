//! Global state of a run: the simulation clock, the event trace and the first rule violation.

use std::collections::BTreeSet;

use parking_lot::{Mutex, MutexGuard};

use crate::rules::{
    aborts::Aborts, expiries::Expiries, leases::Leases, letters::Letters, locks::Locks, matches::Matches,
    moments::Moments, outputs::Outputs, prizes::Prizes, registries::Registries, requests::Requests, rooms::Rooms,
    service::Service, statuses::Statuses, stops::Stops, timelines::Timelines, witnesses::Witnesses, writes::Writes,
};

/// Global state of a simulation run: the clock, the event trace and the invariant checkers.
#[derive(Debug)]
pub(crate) struct World {
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    now_ms: u64,
    trace: u64,
    events: u64,
    broken: Option<String>,
    printed: BTreeSet<String>,
    rules: Rules,
}

/// The state of all invariant checkers.
#[derive(Debug)]
pub(crate) struct Rules {
    pub(crate) leases: Leases,
    pub(crate) locks: Locks,
    pub(crate) rooms: Rooms,
    pub(crate) timelines: Timelines,
    pub(crate) registries: Registries,
    pub(crate) witnesses: Witnesses,
    pub(crate) stops: Stops,
    pub(crate) games: GameRules,
}

/// The invariant checkers that are used only when the simulation runs a game.
#[derive(Debug, Default)]
pub(crate) struct GameRules {
    pub(crate) moments: Moments,
    pub(crate) outputs: Outputs,
    pub(crate) requests: Requests,
    pub(crate) prizes: Prizes,
    pub(crate) matches: Matches,
    pub(crate) service: Service,
    pub(crate) aborts: Aborts,
    pub(crate) expiries: Expiries,
    pub(crate) statuses: Statuses,
    pub(crate) writes: Writes,
    pub(crate) letters: Letters,
}

impl World {
    pub(crate) fn new(nodes: usize) -> Self {
        let rules = Rules {
            leases: Leases::new(nodes),
            locks: Locks::default(),
            rooms: Rooms::default(),
            timelines: Timelines::default(),
            registries: Registries::default(),
            witnesses: Witnesses::default(),
            stops: Stops::default(),
            games: GameRules::default(),
        };
        let state =
            State { now_ms: 0, trace: 0xcbf2_9ce4_8422_2325, events: 0, broken: None, printed: BTreeSet::new(), rules };
        Self { state: Mutex::new(state) }
    }

    /// Returns the global simulation time. Nodes see only their own clocks.
    pub(crate) fn now_ms(&self) -> u64 {
        self.state.lock().now_ms
    }

    pub(crate) fn set_now_ms(&self, now_ms: u64) {
        self.state.lock().now_ms = now_ms;
        crate::log::set_now_ms(now_ms);
    }

    /// Adds an event to the FNV-1a trace hash that is used to compare runs.
    pub(crate) fn trace(&self, what: &str, numbers: &[u64]) {
        let mut state = self.state.lock();
        let now = state.now_ms.to_le_bytes();
        let traced = numbers;
        let numbers = numbers.iter().flat_map(|number| number.to_le_bytes());
        let bytes = now.into_iter().chain(what.bytes()).chain(numbers);
        state.trace = bytes.fold(state.trace, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3));
        state.events += 1;
        tracing::trace!(what, ?traced);
    }

    /// Returns the hash of the event trace and the number of traced events.
    pub(crate) fn traced(&self) -> (u64, u64) {
        let state = self.state.lock();
        (state.trace, state.events)
    }

    /// Prints the first occurrence of a situation, so that a scenario can check that it occurs.
    pub(crate) fn print_once(&self, situation: &str) {
        let mut state = self.state.lock();
        if state.printed.insert(situation.to_owned()) {
            println!("  at {} ms, {situation}", state.now_ms);
        }
    }

    /// Runs a rule check and records any violation.
    pub(crate) fn check(&self, look: impl FnOnce(&mut Rules, u64) -> Result<(), String>) {
        let mut state = self.state.lock();
        let now_ms = state.now_ms;
        if let Err(problem) = look(&mut state.rules, now_ms) {
            broken(&mut state, &problem);
        }
    }

    /// Calls `access` with the state of the invariant checkers.
    pub(crate) fn rules<T>(&self, access: impl FnOnce(&mut Rules) -> T) -> T {
        access(&mut self.state.lock().rules)
    }

    /// Fails the run, unless it has already failed.
    pub(crate) fn fail(&self, problem: &str) {
        broken(&mut self.state.lock(), problem);
    }

    /// Returns the run's first invariant violation, if any.
    pub(crate) fn broken(&self) -> Option<String> {
        self.state.lock().broken.clone()
    }
}

fn broken(state: &mut MutexGuard<'_, State>, problem: &str) {
    let now_ms = state.now_ms;
    state.broken.get_or_insert_with(|| format!("at {}.{:03} s: {problem}", now_ms / 1_000, now_ms % 1_000));
}
