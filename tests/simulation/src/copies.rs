//! Covers standbys in randomized runs. Disables standbys on some nodes, injects faults that lose standby copies, and
//! tracks which copies a takeover must restore.

use rand::{RngExt, rngs::StdRng};

use crate::{
    cluster::Cluster,
    plan::{Fault, Kind},
};

/// Time allowed after a fault for servers to re-register and reconnect to their partners.
const RECOVERED_MS: u64 = 5_000;

/// In a quarter of the runs, gives random nodes no partners, as if they had no relay.
pub(crate) fn choose_loners(cluster: &Cluster, dice: &mut StdRng) {
    let share = if dice.random_bool(0.25) { 0.4 } else { 0.0 };
    let loners = (0..cluster.nodes.len()).filter(|_| dice.random_bool(share));
    cluster.world.rules(|rules| rules.timelines.loners.extend(loners));
}

/// Generates extra faults that exercise standbys. For some of the faults in `others`, cuts a random node off from its
/// partners at about the same time. After all faults have ended, kills one node.
pub(crate) fn draw(dice: &mut StdRng, others: &[Fault], nodes: usize) -> Vec<Fault> {
    let (mut faults, share) = (Vec::new(), if dice.random_bool(0.5) { 0.5 } else { 0.0 });
    for other in others {
        let from_ms = other.from_ms.saturating_sub(dice.random_range(0..2_000)).max(1);
        let (to_ms, node) = (other.from_ms + dice.random_range(1..3_000), dice.random_range(0..nodes));
        if dice.random_bool(share) {
            faults.push(Fault { from_ms, to_ms, kind: Kind::NoPartners { node } });
        }
    }
    let calm_ms = others.iter().chain(&faults).map(|fault| fault.to_ms).max().unwrap_or_default();
    let from_ms = calm_ms + RECOVERED_MS + dice.random_range(1..500);
    let kind = Kind::Crash { node: dice.random_range(0..nodes), power: dice.random_bool(0.5) };
    faults.push(Fault { from_ms, to_ms: from_ms + dice.random_range(30..2_000), kind });
    faults
}

/// Records the standby copies that must be restored after `fault`. Copies are required only if `fault` kills a node and
/// no other fault happened recently.
pub(crate) fn before_fault(cluster: &Cluster, fault: &Fault, all: &[(usize, Fault)]) {
    let is_recent = |other: &Fault| (other.from_ms..=other.to_ms + RECOVERED_MS).contains(&fault.from_ms);
    let is_alone = all.iter().filter(|(_, other)| is_recent(other)).count() == 1;
    let mut copies = Vec::new();
    if let Kind::Crash { node, .. } = fault.kind
        && let Some(owner) = cluster.nodes[node].server().filter(|_| is_alone)
    {
        let others = cluster.nodes.iter().filter(|other| other.number != node);
        let standbys = others.filter_map(|other| other.server()?.partners.as_ref());
        copies.extend(standbys.flat_map(roomraft::internals::Partners::copied_states));
        copies.retain(|(room_id, _)| owner.manager.room(room_id).is_some());
    }
    cluster.world.rules(|rules| {
        rules.timelines.expect_no_copies();
        for (room_id, state) in copies {
            rules.timelines.expect_copy(room_id.as_str(), state["moment"].as_u64().unwrap_or_default());
        }
    });
}
