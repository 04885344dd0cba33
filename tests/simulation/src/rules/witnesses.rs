//! Witnesses end a registration only if its server has fast failover, and was killed or is behind a firewall that rejects.

use std::collections::{BTreeMap, BTreeSet};

/// How long after a firewall has imitated its end a server may still act: a lease, also between distant nodes.
const OVERLAP_MS: u64 = 5_000;

#[derive(Debug, Default)]
pub(crate) struct Witnesses {
    /// The nodes that have fast failover.
    pub(crate) watched: BTreeSet<usize>,
    /// By node and epoch: whether that registration may be ended by witnesses.
    registrations: BTreeMap<(usize, u64), bool>,
    /// When the end of each node was last imitated.
    imitated_ms: BTreeMap<usize, u64>,
    /// The commands that have ended one, each with the node.
    pub(crate) ended: BTreeSet<(u64, usize)>,
}

impl Witnesses {
    pub(crate) fn registered(&mut self, node: usize, epoch: u64) {
        self.registrations.entry((node, epoch)).or_default();
    }

    /// The node's process has ended, or seems to.
    pub(crate) fn seems_dead(&mut self, node: usize) {
        if let Some((_, may_end)) = self.registrations.range_mut((node, 0)..(node + 1, 0)).next_back() {
            *may_end = self.watched.contains(&node);
        }
    }

    /// A firewall refuses the connections of the node's witnesses.
    pub(crate) fn imitated(&mut self, node: usize, now_ms: u64) {
        self.seems_dead(node);
        self.imitated_ms.insert(node, now_ms);
    }

    /// Whether the node's rooms may act beside their new owners'.
    pub(crate) fn may_overlap(&self, node: usize, now_ms: u64) -> bool {
        self.watched.contains(&node) && self.imitated_ms.get(&node).is_some_and(|at_ms| now_ms < at_ms + OVERLAP_MS)
    }

    /// A node learns that the command `index` has ended a registration that two witnesses reported.
    pub(crate) fn expired(&mut self, node: usize, index: u64) -> Result<(), String> {
        self.ended.insert((index, node));
        match self.registrations.range((node, 0)..(node, index)).next_back() {
            Some((_, true)) => Ok(()),
            _ => Err(format!("witnesses have ended s{node}, which was healthy or has no fast failover")),
        }
    }
}
