//! What may be found after a power cut: everything that was acknowledged, and of what was begun then a part.

use std::fmt::Debug;

use super::plan::{Log, State, Step};

/// The states that something has passed through, in order. Whatever is found must be one of the last ones.
#[derive(Debug, Clone)]
pub(crate) struct Passed<T> {
    states: Vec<T>,
    /// The place of the newest state that is certainly on the disk.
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

/// What the recorded process was promised.
#[derive(Debug, Clone)]
pub(crate) struct Promises {
    state: State,
    log: Passed<Log>,
    snapshot: Passed<Option<u64>>,
    cluster: Passed<Option<String>>,
    /// How many states of the log there were before the present step.
    logs_before: usize,
}

impl Promises {
    /// For a folder in which `found` was found, and which is `started` once it was opened and the node has begun.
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

    /// The first `entries` of the present step, which appends, are acknowledged.
    pub(crate) fn acknowledge_entries(&mut self, entries: usize) {
        self.log.certain = self.logs_before + entries - 1;
    }

    /// The step has ended, and with it all that it promises.
    pub(crate) fn end(&mut self, step: &Step) {
        match step {
            // They are durable with the next write.
            Step::Commit { .. } | Step::Purge { .. } => {}
            Step::Vote { .. } | Step::Append { .. } | Step::Truncate { .. } | Step::Reopen => {
                self.log.certain = self.log.states.len() - 1;
            }
            Step::BuildSnapshot | Step::InstallSnapshot { .. } => {
                self.snapshot.certain = self.snapshot.states.len() - 1;
            }
            Step::NameCluster(_) => self.cluster.certain = self.cluster.states.len() - 1,
        }
    }

    /// # Errors
    /// What is missing.
    pub(crate) fn check(&self, found: &State) -> Result<(), String> {
        self.snapshot.expect("snapshot", &found.snapshot)?;
        self.check_damaged(found)
    }

    /// For a disk that has changed what was written: a damaged snapshot is no loss as long as the log has everything.
    ///
    /// # Errors
    /// What is missing.
    pub(crate) fn check_damaged(&self, found: &State) -> Result<(), String> {
        self.log.expect("log", &found.log)?;
        self.cluster.expect("cluster", &found.cluster)?;
        if found.applied > self.state.applied {
            return Err(format!("{:?} is applied, more than {:?}", found.applied, self.state.applied));
        }
        Ok(())
    }
}
