//! After the faults, the status of every server must name each room that is stuck, and nothing else.

use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(crate) struct Statuses {
    /// The rooms whose bug keeps them from being restored or saved for good.
    pub(crate) stuck: BTreeSet<String>,
    /// The latest status of each node.
    latest: BTreeMap<usize, Status>,
}

#[derive(Debug)]
pub(crate) struct Status {
    pub(crate) at_ms: u64,
    pub(crate) problems: Vec<String>,
}

impl Statuses {
    pub(crate) fn seen(&mut self, node: usize, status: Status) {
        self.latest.insert(node, status);
    }

    /// Reports a node whose status is wrong, or not newer than `since_ms`.
    pub(crate) fn unfinished(&self, nodes: usize, since_ms: u64) -> Option<String> {
        (0..nodes).find_map(|node| {
            let status = self.latest.get(&node).filter(|status| status.at_ms > since_ms);
            let error = status.map_or_else(|| Some("is missing".to_owned()), |status| self.error(&status.problems))?;
            Some(format!("the status of s{node} {error}"))
        })
    }

    fn error(&self, problems: &[String]) -> Option<String> {
        if let Some(room) = self.stuck.iter().find(|room| !problems.iter().any(|problem| problem.contains(*room))) {
            return Some(format!("does not name room {room}, which is stuck: {problems:?}"));
        }
        let other = problems.iter().find(|problem| !self.stuck.iter().any(|room| problem.contains(room)))?;
        Some(format!("still says: {other}"))
    }
}
