//! Checks that witnesses declare a server dead only if two conditions hold. The server has fast failover enabled, and
//! the server was killed or blocked by a firewall.

use std::collections::{BTreeMap, BTreeSet};

/// How long a server may keep running rooms after a firewall has made the server look dead. The limit covers one lease
/// period, even with the longer leases of distant nodes.
const OVERLAP_MS: u64 = 5_000;

#[derive(Debug, Default)]
pub(crate) struct Witnesses {
    /// The nodes that have fast failover.
    pub(crate) watched: BTreeSet<usize>,
    /// Whether witnesses are allowed to end each server registration, keyed by (node, epoch).
    registrations: BTreeMap<(usize, u64), bool>,
    /// The last time at which a firewall made each node look dead.
    imitated_ms: BTreeMap<usize, u64>,
    /// The server registrations that witnesses have ended, as (log index, node).
    pub(crate) ended: BTreeSet<(u64, usize)>,
}

impl Witnesses {
    pub(crate) fn registered(&mut self, node: usize, epoch: u64) {
        self.registrations.entry((node, epoch)).or_default();
    }

    /// Records that the node's process died or appears dead.
    pub(crate) fn seems_dead(&mut self, node: usize) {
        if let Some((_, may_end)) = self.registrations.range_mut((node, 0)..(node + 1, 0)).next_back() {
            *may_end = self.watched.contains(&node);
        }
    }

    /// Records that a firewall refuses connections from the node's witnesses.
    pub(crate) fn imitated(&mut self, node: usize, now_ms: u64) {
        self.seems_dead(node);
        self.imitated_ms.insert(node, now_ms);
    }

    /// Whether the node may still run rooms that already have new owners.
    pub(crate) fn may_overlap(&self, node: usize, now_ms: u64) -> bool {
        self.watched.contains(&node) && self.imitated_ms.get(&node).is_some_and(|at_ms| now_ms < at_ms + OVERLAP_MS)
    }

    /// Checks that witnesses were allowed to end the registration of `node`. `index` is the log index of the expiry.
    pub(crate) fn expired(&mut self, node: usize, index: u64) -> Result<(), String> {
        self.ended.insert((index, node));
        match self.registrations.range((node, 0)..(node, index)).next_back() {
            Some((_, true)) => Ok(()),
            _ => Err(format!("witnesses have ended s{node}, which was healthy or has no fast failover")),
        }
    }
}
