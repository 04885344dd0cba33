//! Generates the recorded process's storage operations from a seed.

use std::collections::BTreeMap;

use rand::{RngExt, rngs::StdRng};
use serde::{Deserialize, Serialize};

/// A storage operation. Entries are identified by log index.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Step {
    Vote {
        term: u64,
        committed: bool,
    },
    /// Appends entries of one term. Uses one pipelined call per entry if `apart` is set, and a single call otherwise.
    Append {
        term: u64,
        from: u64,
        to: u64,
        apart: bool,
    },
    /// Removes the entries after `last`.
    Truncate {
        last: u64,
    },
    /// Commits and applies the entries up to `to`.
    Commit {
        to: u64,
    },
    BuildSnapshot,
    /// Installs a leader's snapshot that is ahead of the log, then purges the log.
    InstallSnapshot {
        term: u64,
        index: u64,
    },
    /// Removes the entries up to `to`.
    Purge {
        term: u64,
        to: u64,
    },
    NameCluster(String),
    /// Closes the storage cleanly, which makes a snapshot, and reopens it.
    Reopen,
    /// Lets a day pass, in which rooms are written to packs, and packs with dead bytes are compacted.
    PassDay,
}

/// The content of the log.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Log {
    /// The stored vote: its term, and whether the vote is committed.
    pub(crate) vote: Option<(u64, bool)>,
    /// Term and index of the last entry that was purged.
    pub(crate) purged: Option<(u64, u64)>,
    /// The term of each remaining entry, by index.
    pub(crate) entries: BTreeMap<u64, u64>,
}

impl Log {
    /// Term and index of the last entry.
    pub(crate) fn last(&self) -> Option<(u64, u64)> {
        self.entries.last_key_value().map(|(index, term)| (*term, *index)).or(self.purged)
    }

    pub(crate) fn next_index(&self) -> u64 {
        self.last().map_or(0, |(_, index)| index + 1)
    }

    fn term_of(&self, index: u64) -> Option<u64> {
        self.entries.get(&index).copied().or_else(|| self.purged.filter(|last| last.1 == index).map(|last| last.0))
    }
}

/// The storage state that determines which steps are valid.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct State {
    pub(crate) log: Log,
    /// Index of the last applied log entry.
    pub(crate) applied: Option<u64>,
    /// Index of the last log entry in the newest Raft snapshot.
    pub(crate) snapshot: Option<u64>,
    pub(crate) cluster: Option<String>,
}

impl State {
    /// Picks a random valid step.
    pub(crate) fn next_step(&self, chance: &mut StdRng) -> Step {
        loop {
            if let Some(step) = self.draw(chance) {
                return step;
            }
        }
    }

    /// Picks a random step. Returns `None` if it is invalid in this state.
    fn draw(&self, chance: &mut StdRng) -> Option<Step> {
        let Some((term, committed)) = self.log.vote else { return Some(Step::Vote { term: 1, committed: false }) };
        let (next, first_unapplied) = (self.log.next_index(), self.applied.map_or(0, |index| index + 1));
        let step = match chance.random_range(0..110) {
            0..8 => Step::Vote { term: term + u64::from(committed), committed: !committed },
            8..50 => {
                // Entries from an earlier term may replace entries from a later term.
                let oldest = self.log.last().map_or(term, |(term, _)| term);
                let to = next + chance.random_range(0..14);
                Step::Append { term: chance.random_range(oldest..=term), from: next, to, apart: chance.random() }
            }
            50..60 if first_unapplied > 0 && first_unapplied < next => {
                Step::Truncate { last: chance.random_range(first_unapplied - 1..next - 1) }
            }
            60..78 if first_unapplied < next => Step::Commit { to: chance.random_range(first_unapplied..next) },
            78..84 if self.applied.is_some() => Step::BuildSnapshot,
            84..90 => {
                let first = self.log.purged.map_or(0, |last| last.1 + 1);
                let to = chance.random_range(first..=self.snapshot.filter(|last| *last >= first)?);
                Step::Purge { term: self.log.term_of(to)?, to }
            }
            // The leader has compacted its log, and sends a snapshot that is ahead of this node's log.
            90..93 if first_unapplied == next => {
                Step::InstallSnapshot { term, index: next + chance.random_range(3..30) }
            }
            93..96 if self.cluster.is_none() => Step::NameCluster("c-1".to_owned()),
            96..100 => Step::Reopen,
            100..110 => Step::PassDay,
            _ => return None,
        };
        Some(step)
    }

    /// Returns the successive states of the log during `step`.
    pub(crate) fn logs_within(&self, step: &Step) -> Vec<Log> {
        let mut log = self.log.clone();
        match step {
            Step::Vote { term, committed } => log.vote = Some((*term, *committed)),
            Step::Append { term, from, to, .. } => {
                let appended = |index| {
                    log.entries.insert(index, *term);
                    log.clone()
                };
                return (*from..=*to).map(appended).collect();
            }
            Step::Truncate { last } => drop(log.entries.split_off(&(last + 1))),
            Step::Purge { term, to } | Step::InstallSnapshot { term, index: to } => {
                log.purged = Some((*term, *to));
                log.entries = log.entries.split_off(&(to + 1));
            }
            _ => return Vec::new(),
        }
        vec![log]
    }

    /// Applies a completed step.
    pub(crate) fn advance(&mut self, step: &Step) {
        self.log = self.logs_within(step).pop().unwrap_or_else(|| self.log.clone());
        match step {
            Step::Commit { to } => self.applied = Some(*to),
            Step::BuildSnapshot | Step::Reopen => self.snapshot = self.applied,
            Step::InstallSnapshot { index, .. } => (self.applied, self.snapshot) = (Some(*index), Some(*index)),
            Step::NameCluster(cluster) => self.cluster = Some(cluster.clone()),
            _ => {}
        }
    }
}
