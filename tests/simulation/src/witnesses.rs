//! Enables fast failover on random nodes, and injects faults that fake a process death or delay its detection.

use rand::{RngExt, rngs::StdRng};

use crate::{
    cluster::Cluster,
    node::Node,
    plan::{Fault, Kind},
};

/// Enables fast failover on all, some or none of the nodes.
pub(crate) fn choose_watched(cluster: &mut Cluster, dice: &mut StdRng) {
    let share = [1.0, 1.0, 1.0, 0.6, 0.0][dice.random_range(0..5)];
    let watched: Vec<usize> = (0..cluster.nodes.len()).filter(|_| dice.random_bool(share)).collect();
    watch(cluster, watched);
    for node in &mut cluster.nodes {
        // The kernel closes a killed process's sockets only after freeing its memory, which can take a while.
        node.close_delay_ms = [0, 0, 20, 200, 1_500][dice.random_range(0..5)];
    }
}

/// Enables fast failover on these nodes from their next start.
pub(crate) fn watch(cluster: &Cluster, nodes: impl IntoIterator<Item = usize>) {
    cluster.world.rules(|rules| rules.witnesses.watched.extend(nodes));
}

/// Generates connection resets. Each reset happens shortly after a fault in `others` begins.
pub(crate) fn draw(dice: &mut StdRng, others: &[Fault], nodes: usize) -> Vec<Fault> {
    let share = [0.0, 0.3, 1.0][dice.random_range(0..3)];
    let mut faults = Vec::new();
    for other in others {
        let node = match other.kind {
            Kind::Isolate { node } | Kind::Pause { node } => node,
            _ => dice.random_range(0..nodes),
        };
        let kind = Kind::Reset { node, both_ends: dice.random_bool(0.5), refuses: dice.random_bool(0.5) };
        let from_ms = other.from_ms + dice.random_range(0..200);
        if dice.random_bool(share) {
            faults.push(Fault { from_ms, to_ms: from_ms + dice.random_range(1..2_000), kind });
        }
    }
    faults
}

/// Resets a node's witness connections. If `refuses` is set, new connections fail too, so the process looks dead.
pub(crate) fn switch_reset(node: &Node, begins: bool, both_ends: bool, refuses: bool) {
    if begins {
        node.tcp().reset(node.number, both_ends);
    }
    if refuses {
        node.tcp().refuse(node.number, begins);
    }
}

/// Reports current server registrations and firewalled nodes to the invariant checkers.
pub(crate) fn observe(cluster: &Cluster, now_ms: u64) {
    for node in &cluster.nodes {
        if let Some(registration) = node.server().and_then(|server| server.manager.server_epoch()) {
            cluster.world.rules(|rules| rules.witnesses.registered(node.number, registration.epoch.0));
        }
        if cluster.tcp.is_refused(node.number) {
            cluster.world.rules(|rules| rules.witnesses.imitated(node.number, now_ms));
        }
    }
}
