//! Deduplicates commands by caching each reply until its proposer has acknowledged it.

use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use super::{Change, CommandId, Operation, ProposerId, Registry, Rejection, Reply, effects::Effects};

/// The cached replies for a node's current process.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Proposer {
    /// Increases with each start of the node.
    pub(super) incarnation: u64,
    /// The proposer has received all replies below this serial.
    pub(super) settled_below: u64,
    /// Unacknowledged replies, keyed by serial.
    pub(super) outcomes: OrdMap<u64, Arc<Reply>>,
}

impl Registry {
    /// Returns the newest incarnation of `node` that has sent a command, or 0.
    pub(crate) fn incarnation_of(&self, node: u64) -> u64 {
        self.proposers.get(&node).map_or(0, |proposer| proposer.incarnation)
    }

    /// Runs a command, or returns the cached reply if it has already run.
    pub(super) fn run_once(&mut self, effects: &mut Effects, id: CommandId, operation: &Operation) -> Reply {
        let CommandId { proposer: id, serial, settled_below } = id;
        if let Some(proposer) = self.proposers.get(&id.node) {
            if id.incarnation < proposer.incarnation {
                return Reply::Rejected(Rejection::Superseded);
            }
            if id.incarnation == proposer.incarnation {
                if let Some(outcome) = proposer.outcomes.get(&serial) {
                    return Reply::clone(outcome);
                }
                if serial < proposer.settled_below {
                    return Reply::Rejected(Rejection::Superseded);
                }
            } else {
                effects.change(Change::Proposer(ProposerId { incarnation: proposer.incarnation, ..id }));
                self.proposers.remove(&id.node);
            }
        }
        let reply = self.run(effects, operation);
        let proposer = Arc::make_mut(self.proposers.entry(id.node).or_default());
        proposer.incarnation = id.incarnation;
        proposer.outcomes.insert(serial, Arc::new(reply.clone()));
        proposer.settle(settled_below);
        effects.change(Change::Proposer(id));
        reply
    }
}

impl Proposer {
    fn settle(&mut self, below: u64) {
        self.settled_below = self.settled_below.max(below);
        while let Some((serial, _)) = self.outcomes.get_min().filter(|(serial, _)| *serial < self.settled_below) {
            let serial = *serial;
            self.outcomes.remove(&serial);
        }
    }
}
