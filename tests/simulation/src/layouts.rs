//! Scripted runs on wide-area networks: steady long delays, with jitter and 1 % loss.

use roomraft::{
    adapter::DistributedAdapter,
    model::{RoomQuery, RoomState, ServerStatus},
    raft::{RaftRole, RaftStatus},
};

use crate::{
    cluster::{Cluster, Outcome},
    network::{GOOD, Link},
    node::Node,
};

/// How long a cluster may take to form, or to adapt to a change.
const SETTLE_MS: u64 = 30_000;
/// How long a cluster must run without an election or an expired lease to count as stable.
const STEADY_MS: u64 = 10_000;

/// A network topology and its scripted faults.
#[derive(Debug, Clone, Copy, clap::ValueEnum)]
pub(crate) enum Layout {
    /// Three nodes 150 ms apart; the leader dies.
    Continents,
    /// Three nodes 300 ms apart; the leader dies.
    Antipodes,
    /// Two nodes near each other, and the leader 200 ms from them.
    FarLeader,
    /// Five voters near each other, and a learner 300 ms away; the leader dies.
    FarLearner,
    /// A local network whose round trip jumps to 300 ms, and back.
    SlowRoute,
}

pub(crate) type Checked = Result<(), String>;

pub(crate) fn run(seed: u64, layout: Layout) -> Outcome {
    let nodes = if matches!(layout, Layout::FarLearner) { 6 } else { 3 };
    let mut cluster = Cluster::new(seed, nodes, 6);
    let checked = match layout {
        Layout::Continents => all_apart(&mut cluster, 150, 5_500),
        Layout::Antipodes => all_apart(&mut cluster, 300, 10_000),
        Layout::FarLeader => far_leader(&mut cluster),
        Layout::FarLearner => far_learner(&mut cluster),
        Layout::SlowRoute => slow_route(&mut cluster),
    };
    if let Err(problem) = checked {
        cluster.world.fail(&problem);
    }
    cluster.outcome(Vec::new())
}

fn all_apart(cluster: &mut Cluster, round_trip_ms: u64, takeover_max_ms: u64) -> Checked {
    set_distance(cluster, &[0, 1, 2], round_trip_ms);
    settle(cluster)?;
    stay_steady(cluster)?;
    fail_over(cluster, takeover_max_ms)
}

fn far_leader(cluster: &mut Cluster) -> Checked {
    settle(cluster)?;
    let far = in_role(cluster, RaftRole::Leader);
    set_distance(cluster, &far, 200);
    let has_moved = |cluster: &Cluster| in_role(cluster, RaftRole::Leader).iter().any(|node| !far.contains(node));
    wait_for(cluster, "a leader among the near nodes", SETTLE_MS, has_moved)?;
    settle(cluster)?;
    stay_steady(cluster)
}

fn far_learner(cluster: &mut Cluster) -> Checked {
    settle(cluster)?;
    set_distance(cluster, &in_role(cluster, RaftRole::Learner), 300);
    adapt_to_distance(cluster)?;
    stay_steady(cluster)?;
    fail_over(cluster, 7_000)
}

fn slow_route(cluster: &mut Cluster) -> Checked {
    settle(cluster)?;
    let (first_term, local_leases) = (term(cluster), leases_ms(cluster));
    set_distance(cluster, &[0, 1, 2], 300);
    adapt_to_distance(cluster)?;
    stay_steady(cluster)?;
    set_distance(cluster, &[0, 1, 2], 0);
    wait_for(cluster, "the leases of a local network", SETTLE_MS, |cluster| leases_ms(cluster) == local_leases)?;
    if term(cluster) != first_term {
        return Err("the change of latency caused an election".to_owned());
    }
    fail_over(cluster, 2_500)
}

/// Sets the round-trip time between each of `nodes` and all other nodes. Jitter adds at most 10 %.
pub(crate) fn set_distance(cluster: &Cluster, nodes: &[usize], round_trip_ms: u64) {
    let wanted = link_with(round_trip_ms);
    for (node, other) in nodes.iter().flat_map(|node| (0..cluster.nodes.len()).map(|other| (*node, other))) {
        cluster.network.change(node, other, |link| *link = wanted);
        cluster.network.change(other, node, |link| *link = wanted);
    }
}

pub(crate) fn link_with(round_trip_ms: u64) -> Link {
    let far = Link { latency_us: round_trip_ms * 500, delay_us: round_trip_ms * 50, lost: 0.01, ..GOOD };
    if round_trip_ms == 0 { GOOD } else { far }
}

pub(crate) fn settle(cluster: &mut Cluster) -> Checked {
    let since_ms = cluster.world.now_ms();
    wait_for(cluster, "a working cluster", SETTLE_MS, |cluster| {
        cluster.nodes.iter().all(works) && cluster.players.iter().all(|player| player.played_ms() > since_ms)
    })
}

/// Waits for leases to grow after the round trip jumps to 300 ms. Until then, one lost packet can expire a lease.
fn adapt_to_distance(cluster: &mut Cluster) -> Checked {
    let short_ms = leases_ms(cluster).into_iter().max().unwrap_or_default();
    wait_for(cluster, "longer leases", SETTLE_MS, |cluster| leases_ms(cluster).iter().all(|lease| *lease > 3_000))?;
    // Wait out the short leases that were granted before the latency rose.
    (0..short_ms).for_each(|_| cluster.step());
    settle(cluster)
}

/// Checks that no election occurs and no lease expires for `STEADY_MS`.
fn stay_steady(cluster: &mut Cluster) -> Checked {
    let first_term = term(cluster);
    for _ in 0..STEADY_MS {
        cluster.step();
        if let Some(node) = cluster.nodes.iter().find(|node| node.server().is_none_or(|it| !it.manager.is_serving())) {
            return Err(format!("s{} takes no players", node.number));
        }
    }
    if term(cluster) == first_term { Ok(()) } else { Err("there was an election without a fault".to_owned()) }
}

/// Kills the leader, waits until other servers take over its rooms, and restarts the killed node.
fn fail_over(cluster: &mut Cluster, limit_ms: u64) -> Checked {
    let leader = *in_role(cluster, RaftRole::Leader).first().ok_or("nobody leads")?;
    let name = format!("s{leader}");
    cluster.nodes[leader].crash(false);
    cluster.nodes[leader].downs += 1;
    wait_for(cluster, "the takeover of the leader's rooms", limit_ms, |cluster| {
        cluster.nodes.iter().filter_map(Node::registry).any(|registry| {
            registry.servers().all(|server| server.server_id.as_str() != name || server.status == ServerStatus::Offline)
                && registry.rooms(&RoomQuery::default()).iter().all(|room| room.state != RoomState::Orphaned)
        })
    })?;
    cluster.nodes[leader].downs -= 1;
    settle(cluster)
}

pub(crate) fn wait_for(cluster: &mut Cluster, what: &str, limit_ms: u64, holds: impl Fn(&Cluster) -> bool) -> Checked {
    for waited_ms in 0..=limit_ms {
        if waited_ms % 10 == 0 && holds(cluster) {
            println!("  {what} after {waited_ms} ms");
            return Ok(());
        }
        cluster.step();
    }
    Err(format!("waited {limit_ms} ms for {what}"))
}

/// Whether a node accepts players, reaches every member and has measured each round-trip time.
fn works(node: &Node) -> bool {
    let (Some(server), Some(status)) = (node.server(), status(node)) else { return false };
    server.manager.is_serving()
        && status.members.iter().all(|member| member.reachable)
        && server.adapter.round_trips().len() + 1 == status.members.len()
}

fn status(node: &Node) -> Option<RaftStatus> {
    node.server()?.adapter.status()
}

pub(crate) fn in_role(cluster: &Cluster, role: RaftRole) -> Vec<usize> {
    let found = cluster.nodes.iter().filter(|node| status(node).is_some_and(|status| status.role == role));
    found.map(|node| node.number).collect()
}

fn term(cluster: &Cluster) -> Option<u64> {
    cluster.nodes.iter().filter_map(status).map(|status| status.term).max()
}

/// Returns the maximum lease length according to each node's copy of the registry.
fn leases_ms(cluster: &Cluster) -> Vec<u64> {
    cluster.nodes.iter().filter_map(Node::registry).map(|registry| registry.lease_max_ms()).collect()
}
