//! The states allowed after a power cut: all acknowledged writes, plus possibly some that were in progress.

use std::fmt::Debug;

use super::plan::{Log, State, Step};

/// The successive states of a value. Recovery must find the last durable state or a later one.
#[derive(Debug, Clone)]
pub(crate) struct Passed<T> {
    states: Vec<T>,
    /// Index of the newest state known to be durable.
    certain: usize,
}

impl<T: Clone + PartialEq + Debug> Passed<T> {
    fn new(states: Vec<T>) -> Self {
        Self { states, certain: 0 }
    }

    fn expect(&self, what: &str, found: &T) -> Result<(), String> {
        let possible = &self.states[self.certain..];
        if possible.contains(found) {
            return Ok(());
        }
        Err(format!("the {what} is {found:?}, expected one of {} from {:?} on", possible.len(), possible[0]))
    }
}

/// The durability guarantees given to the recorded process so far.
#[derive(Debug, Clone)]
pub(crate) struct Promises {
    state: State,
    log: Passed<Log>,
    snapshot: Passed<Option<u64>>,
    cluster: Passed<Option<String>>,
    /// Number of log states before the current step.
    logs_before: usize,
}

impl Promises {
    /// Creates the initial set of states that are allowed after a power cut. `found` is the storage's state right after
    /// opening. `started` is the state after openraft's startup.
    pub(crate) fn new(found: &State, started: &State) -> Self {
        Self {
            state: started.clone(),
            log: Passed::new(vec![found.log.clone(), started.log.clone()]),
            snapshot: Passed::new(vec![found.snapshot]),
            cluster: Passed::new(vec![found.cluster.clone()]),
            logs_before: 0,
        }
    }

    pub(crate) fn begin(&mut self, step: &Step) {
        self.logs_before = self.log.states.len();
        self.log.states.extend(self.state.logs_within(step));
        self.state.advance(step);
        self.snapshot.states.push(self.state.snapshot);
        self.cluster.states.push(self.state.cluster.clone());
    }

    /// Records how many entries of the current append have been acknowledged.
    pub(crate) fn acknowledge_entries(&mut self, entries: usize) {
        self.log.certain = self.logs_before + entries - 1;
    }

    /// Records that `step` has completed, and which writes must now be durable.
    pub(crate) fn end(&mut self, step: &Step) {
        match step {
            // Commits and purges become durable with the next write.
            Step::Commit { .. } | Step::Purge { .. } | Step::PassDay => {}
            Step::Vote { .. } | Step::Append { .. } | Step::Truncate { .. } => {
                self.log.certain = self.log.states.len() - 1;
            }
            Step::Reopen => {
                self.log.certain = self.log.states.len() - 1;
                self.snapshot.certain = self.snapshot.states.len() - 1;
            }
            Step::BuildSnapshot | Step::InstallSnapshot { .. } => {
                self.snapshot.certain = self.snapshot.states.len() - 1;
            }
            Step::NameCluster(_) => self.cluster.certain = self.cluster.states.len() - 1,
        }
    }

    /// Checks that the recovered state `found` contains all acknowledged writes.
    ///
    /// # Errors
    /// Returns a description of the missing data.
    pub(crate) fn check(&self, found: &State) -> Result<(), String> {
        self.snapshot.expect("snapshot", &found.snapshot)?;
        self.check_damaged(found)
    }

    /// Checks the state recovered from a corrupted disk. A snapshot may be missing if the log is complete.
    ///
    /// # Errors
    /// Returns a description of the missing data.
    pub(crate) fn check_damaged(&self, found: &State) -> Result<(), String> {
        self.log.expect("log", &found.log)?;
        self.cluster.expect("cluster", &found.cluster)?;
        if found.applied > self.state.applied {
            return Err(format!("{:?} is applied, more than {:?}", found.applied, self.state.applied));
        }
        Ok(())
    }
}
