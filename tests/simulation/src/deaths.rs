//! Scripted fast failover scenarios with real and apparent process deaths.

use rand::RngExt;
use roomraft::{
    model::{RoomQuery, RoomState, ServerStatus},
    raft::RaftRole,
};

use crate::{
    chance::dice,
    cluster::{Cluster, Outcome},
    layouts::{Checked, in_role, set_distance, settle, wait_for},
    node::Node,
    plan::{self, Kind},
    witnesses,
};

/// Time limit for witnesses to connect, even after many connection resets.
const CONNECT_MS: u64 = 40_000;
/// Time limit for a fast failover. Shorter than an election timeout, and far shorter than a lease.
const FAST_MS: u64 = 300;
/// Time allowed for lease expiry plus takeover.
const LEASE_MS: u64 = 3_000;

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
pub(crate) enum Scenario {
    /// Each of three nodes is killed in turn.
    ThreeNodes,
    /// The leader of five voters is killed, and then the next one.
    FiveVoters,
    /// The leader of eight nodes is killed while a learner is its witness.
    LearnerWitness,
    /// The leader of three nodes 150 ms apart is killed.
    FarApart,
    /// The witnesses notice a kill only after the restarted process has bound the port.
    QuickRestart,
    /// A machine loses its power, and a node without fast failover is killed.
    NoSign,
    /// First, a running server's connections are reset and new connections are refused. Later, the server is paused and
    /// its connections are reset again.
    FalseAlarms,
    /// A firewall isolates a server and makes it look dead.
    Imitation,
    /// Without fast failover, the leader of five voters is killed while a follower has a slow disk.
    SlowFollower,
}

pub(crate) fn run(seed: u64, scenario: Scenario) -> Outcome {
    let nodes = match scenario {
        Scenario::FiveVoters | Scenario::SlowFollower => 5,
        Scenario::LearnerWitness => 8,
        _ => 3,
    };
    let mut cluster = Cluster::new(seed, nodes, 6);
    let unwatched = match scenario {
        Scenario::NoSign => 1,
        Scenario::SlowFollower => nodes,
        _ => 0,
    };
    witnesses::watch(&cluster, unwatched..nodes);
    let checked = settle(&mut cluster).and_then(|()| match scenario {
        Scenario::ThreeNodes => (0..3).try_for_each(|node| kill(&mut cluster, node, FAST_MS)),
        Scenario::FiveVoters => (0..2).try_for_each(|_| kill_leader(&mut cluster, FAST_MS)),
        Scenario::LearnerWitness => learner_witness(&mut cluster),
        Scenario::FarApart => far_apart(&mut cluster),
        Scenario::QuickRestart => quick_restart(&mut cluster),
        Scenario::NoSign => no_sign(&mut cluster),
        Scenario::FalseAlarms => false_alarms(&mut cluster),
        Scenario::Imitation => imitation(&mut cluster),
        Scenario::SlowFollower => slow_follower(&mut cluster),
    });
    if let Err(problem) = checked {
        cluster.world.fail(&problem);
    }
    cluster.outcome(Vec::new())
}

/// Injects link faults, resets and pauses for `seconds`. No process dies, so witnesses must not end any registration.
pub(crate) fn run_bad_links(seed: u64, seconds: u64) -> Outcome {
    let mut draws = dice(seed, "bad links");
    let nodes = if draws.random_bool(0.2) { 5 } else { 3 };
    let mut cluster = Cluster::new(seed, nodes, 3);
    witnesses::watch(&cluster, 0..nodes);
    let (mut played, mut watched_ms) = (0, 0);
    while cluster.world.now_ms() < seconds * 1_000 && cluster.world.broken().is_none() {
        set_distance(&cluster, &[draws.random_range(0..nodes)], [0, 0, 0, 40, 300][draws.random_range(0..5)]);
        let mut faults = plan::draw(&mut draws, nodes);
        faults.retain(|fault| fault.kind.is_of_links() || matches!(fault.kind, Kind::Pause { .. }));
        faults.extend(witnesses::draw(&mut draws, &faults, nodes));
        faults.retain(|fault| !matches!(fault.kind, Kind::Reset { refuses: true, .. }));
        for now_ms in 1..=faults.iter().map(|fault| fault.to_ms).max().unwrap_or_default() {
            for fault in faults.iter().filter(|fault| fault.from_ms == now_ms || fault.to_ms == now_ms) {
                fault.kind.switch(fault.from_ms == now_ms, &mut cluster.nodes);
            }
            cluster.step();
            watched_ms += u64::from(is_watched(&cluster, 0));
        }
        played += faults.len();
    }
    set_distance(&cluster, &(0..nodes).collect::<Vec<_>>(), 0);
    println!("  {played} faults; s0 had two witnesses for {} s", watched_ms / 1_000);
    if let Err(problem) = settle(&mut cluster).and_then(|()| await_witnesses(&mut cluster, 0)) {
        cluster.world.fail(&problem);
    }
    cluster.outcome(Vec::new())
}

fn learner_witness(cluster: &mut Cluster) -> Checked {
    for _ in 0..10 {
        let leader = leader(cluster)?;
        await_witnesses(cluster, leader)?;
        let learners = in_role(cluster, RaftRole::Learner);
        let has_learner = cluster.tcp.witnesses(leader).iter().any(|node| learners.contains(node));
        kill(cluster, leader, FAST_MS)?;
        if has_learner {
            return Ok(());
        }
    }
    Err("no leader had a learner as its witness".to_owned())
}

fn far_apart(cluster: &mut Cluster) -> Checked {
    set_distance(cluster, &[0, 1, 2], 150);
    pass(cluster, 15_000);
    kill_leader(cluster, 4_000)
}

fn quick_restart(cluster: &mut Cluster) -> Checked {
    await_witnesses(cluster, 0)?;
    cluster.nodes[0].close_delay_ms = 10;
    // The new process binds the port immediately, but its slow disk delays registration.
    cluster.nodes[0].change_condition(|disk| disk.sync_ms = 1_000);
    cluster.nodes[0].crash(false);
    wait_for(cluster, "the end of the former registration", FAST_MS, |cluster| witnessed(cluster) == 1)
}

fn no_sign(cluster: &mut Cluster) -> Checked {
    await_witnesses(cluster, 1)?;
    fail_over(cluster, 1, true, LEASE_MS)?;
    fail_over(cluster, 0, false, LEASE_MS)?;
    expect(witnessed(cluster) == 0, "witnesses have reported what they could not see")
}

fn false_alarms(cluster: &mut Cluster) -> Checked {
    let registration = |cluster: &Cluster| cluster.nodes[0].server().and_then(|server| server.manager.server_epoch());
    let before = registration(cluster);
    for (both_ends, refuses) in [(false, true), (true, true), (false, false), (true, false)] {
        await_witnesses(cluster, 0)?;
        let reset = Kind::Reset { node: 0, both_ends, refuses };
        cluster.nodes[0].pauses = u32::from(!refuses);
        reset.switch(true, &mut cluster.nodes);
        pass(cluster, 300);
        reset.switch(false, &mut cluster.nodes);
        cluster.nodes[0].pauses = 0;
        settle(cluster)?;
    }
    expect(registration(cluster) == before, "a live server has lost its registration")
}

/// Makes a live server look dead by firewalling it and resetting its witness connections. The server sees the reset
/// too, and must pause its rooms before other servers take them over.
fn imitation(cluster: &mut Cluster) -> Checked {
    let has_rooms = |node: &&Node| node.server().is_some_and(|server| !server.manager.rooms().is_empty());
    let node = cluster.nodes.iter().find(has_rooms).ok_or("there is no room")?.number;
    await_witnesses(cluster, node)?;
    let switch = |cluster: &mut Cluster, begins| {
        Kind::Isolate { node }.switch(begins, &mut cluster.nodes);
        cluster.tcp.refuse(node, begins);
    };
    let serves = |cluster: &Cluster| cluster.nodes[node].server().is_some_and(|server| server.manager.is_serving());
    switch(cluster, true);
    cluster.tcp.reset(node, true);
    pass(cluster, 2);
    expect(!serves(cluster), "it has not paused")?;
    wait_for(cluster, "the takeover", FAST_MS, |cluster| is_taken_over(cluster, node))?;
    for _ in 0..500 {
        cluster.step();
        expect(!serves(cluster), "it goes on without a confirmed lease")?;
    }
    switch(cluster, false);
    settle(cluster)?;
    await_witnesses(cluster, node)
}

/// Checks that a follower with a slow disk keeps its lease during an election. The follower must write its vote to disk
/// first, and only then learns of the new leader.
fn slow_follower(cluster: &mut Cluster) -> Checked {
    let leader = leader(cluster)?;
    let slow = (leader + 1) % cluster.nodes.len();
    let server = cluster.nodes[slow].server().cloned().ok_or("the follower does not run")?;
    let registration = server.manager.server_epoch();
    let faults = [Kind::SlowDisk { node: slow, sync_ms: 2 * LEASE_MS }, Kind::Crash { node: leader, power: false }];
    for fault in &faults {
        fault.switch(true, &mut cluster.nodes);
    }
    wait_for(cluster, "the takeover", LEASE_MS, |cluster| is_taken_over(cluster, leader))?;
    pass(cluster, 1_000);
    let known = server.adapter.status().and_then(|status| status.leader);
    expect(known.is_none_or(|known| known == format!("s{leader}")), "the slow disk did not hide the new leader")?;
    for fault in &faults {
        fault.switch(false, &mut cluster.nodes);
    }
    settle(cluster)?;
    expect(server.manager.server_epoch() == registration, "the server with the slow disk lost its registration")
}

fn kill_leader(cluster: &mut Cluster, limit_ms: u64) -> Checked {
    kill(cluster, leader(cluster)?, limit_ms)
}

/// Kills a node's process, and checks that witnesses end the node's registration.
fn kill(cluster: &mut Cluster, node: usize, limit_ms: u64) -> Checked {
    await_witnesses(cluster, node)?;
    let before = witnessed(cluster);
    fail_over(cluster, node, false, limit_ms)?;
    expect(witnessed(cluster) == before + 1, "the registration was not ended by witnesses")
}

/// Kills a node's process (or cuts its power), waits until other servers take over its rooms, and restarts the node.
fn fail_over(cluster: &mut Cluster, node: usize, power: bool, limit_ms: u64) -> Checked {
    let crash = Kind::Crash { node, power };
    crash.switch(true, &mut cluster.nodes);
    wait_for(cluster, "the takeover", limit_ms, |cluster| is_taken_over(cluster, node))?;
    crash.switch(false, &mut cluster.nodes);
    settle(cluster)
}

fn is_taken_over(cluster: &Cluster, node: usize) -> bool {
    let name = format!("s{node}");
    cluster.nodes.iter().filter_map(Node::registry).any(|registry| {
        registry.servers().all(|server| server.server_id.as_str() != name || server.status == ServerStatus::Offline)
            && registry.rooms(&RoomQuery::default()).iter().all(|room| room.state != RoomState::Orphaned)
    })
}

/// Waits for two witness connections, plus time for their setup to complete.
fn await_witnesses(cluster: &mut Cluster, node: usize) -> Checked {
    pass(cluster, 500);
    wait_for(cluster, "two witnesses", CONNECT_MS, |cluster| is_watched(cluster, node))?;
    pass(cluster, 500);
    Ok(())
}

fn is_watched(cluster: &Cluster, node: usize) -> bool {
    cluster.tcp.witnesses(node).len() == 2
}

fn leader(cluster: &Cluster) -> Result<usize, String> {
    in_role(cluster, RaftRole::Leader).first().copied().ok_or_else(|| "nobody leads".to_owned())
}

/// Returns how many server registrations have been ended by witness reports.
fn witnessed(cluster: &Cluster) -> usize {
    cluster.world.rules(|rules| rules.witnesses.ended.len())
}

fn pass(cluster: &mut Cluster, ms: u64) {
    (0..ms).for_each(|_| cluster.step());
}

fn expect(holds: bool, problem: &str) -> Checked {
    if holds { Ok(()) } else { Err(problem.to_owned()) }
}
