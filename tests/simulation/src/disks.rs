//! Scripted runs with disks that hang for good, and with a node that starts on a slow disk.
//!
//! While the disks of a minority hang, every room runs and saves again, and new matches start, within 20 s. While those
//! of a majority hang, no node ends.

use std::{
    collections::BTreeSet,
    sync::{Arc, mpsc},
};

use futures_util::{FutureExt, future::BoxFuture};
use roomraft::{
    adapter::RegistryBackend,
    model::{PlayerId, Preferences, RoomId, RoomQuery, ServerEpoch, ServerStatus},
    raft::RaftRole,
    registry::{Operation, Registry},
    room::{GroupRequest, RoomError, RoomHandle},
};

use crate::{
    cluster::{Cluster, Outcome},
    layouts::{Checked, in_role, settle, wait_for},
    plan::Kind,
    server::{Server, TYPES},
};

/// When the rooms are tested after a hang has begun, and how long that may take.
const RECOVERY_MS: u64 = 17_000;
const TEST_MS: u64 = 3_000;
/// Long enough for a node to give up.
const HANG_MS: u64 = 14_000;
const PLAYERS: usize = 2;

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
pub(crate) enum Scenario {
    /// A follower's disk hangs.
    Follower,
    /// The leader's disk hangs.
    Leader,
    /// A follower's disk hangs, and then the leader restarts.
    Election,
    /// A learner's disk hangs.
    Learner,
    /// The disks of two of five voters hang.
    TwoOfFive,
    /// The disks of both followers hang.
    Majority,
    /// All disks hang, and return 2 s apart.
    All,
    /// All disks hang in an idle cluster, while only one follower flushes.
    Idle,
    /// A follower's disk hangs for 9 s.
    Brief,
    /// A follower is paused for 12 s in a flush that takes 3 s more.
    Pause,
    /// A follower restarts on a slow disk, and the leader is drained while it catches up.
    SlowStart,
}

pub(crate) fn run(seed: u64, scenario: Scenario) -> Outcome {
    let mut cluster = match scenario {
        Scenario::Learner => Cluster::with_learners(seed, 1, PLAYERS),
        Scenario::TwoOfFive => Cluster::new(seed, 5, PLAYERS),
        Scenario::Idle => Cluster::idle(seed, 3),
        _ => Cluster::new(seed, 3, PLAYERS),
    };
    if let Err(problem) = play(&mut cluster, scenario) {
        cluster.world.fail(&problem);
    }
    cluster.outcome(Vec::new())
}

fn play(cluster: &mut Cluster, scenario: Scenario) -> Checked {
    settle(cluster)?;
    let leader = in_role(cluster, RaftRole::Leader)[0];
    let followers = in_role(cluster, RaftRole::Follower);
    match scenario {
        Scenario::Follower => minority(cluster, &followers[..1], None),
        Scenario::Leader => minority(cluster, &[leader], None),
        Scenario::Election => minority(cluster, &followers[..1], Some(leader)),
        Scenario::Learner => minority(cluster, &in_role(cluster, RaftRole::Learner)[..1], None),
        Scenario::TwoOfFive => minority(cluster, &followers[..2], None),
        Scenario::Majority => stall(cluster, &followers, HANG_MS, 0),
        Scenario::All => stall(cluster, &[0, 1, 2], HANG_MS, 2_000),
        Scenario::Idle => idle(cluster, leader, followers[0]),
        Scenario::Brief => stall(cluster, &followers[..1], 9_000, 0),
        Scenario::Pause => pause(cluster, followers[0]),
        Scenario::SlowStart => slow_start(cluster, leader, followers[0]),
    }
}

/// Hangs the disks of nodes that have rooms, and restarts another node 3 s later.
fn minority(cluster: &mut Cluster, hung: &[usize], restarted: Option<usize>) -> Checked {
    work_on(cluster, hung, |server| vec![create_town(server).boxed()])?;
    set_hung(cluster, hung, true);
    pass(cluster, 3_000);
    if let Some(node) = restarted {
        server(cluster, node)?.stop();
    }
    pass(cluster, RECOVERY_MS - 3_000);
    let healthy: Vec<usize> = (0..cluster.nodes.len()).filter(|node| !hung.contains(node)).collect();
    check_rooms(cluster, &healthy)?;
    set_hung(cluster, hung, false);
    settle(cluster)
}

/// Hangs disks for `length_ms`, and lets them return `gap_ms` apart.
fn stall(cluster: &mut Cluster, hung: &[usize], length_ms: u64, gap_ms: u64) -> Checked {
    set_hung(cluster, hung, true);
    pass(cluster, length_ms);
    for node in hung {
        set_hung(cluster, &[*node], false);
        pass(cluster, gap_ms);
    }
    check_none_ended(cluster)
}

fn idle(cluster: &mut Cluster, leader: usize, flushing: usize) -> Checked {
    // Let the writes of the start pass.
    pass(cluster, 5_000);
    set_hung(cluster, &[flushing], true);
    work_on(cluster, &[leader], |server| {
        vec![async move { server.adapter.propose(Operation::Tick).await.map(drop).map_err(text) }.boxed()]
    })?;
    stall(cluster, &[0, 1, 2], HANG_MS, 0)
}

fn pause(cluster: &mut Cluster, node: usize) -> Checked {
    set_hung(cluster, &[node], true);
    pass(cluster, 1_500);
    cluster.nodes[node].pauses += 1;
    pass(cluster, 12_000);
    cluster.nodes[node].pauses -= 1;
    stall(cluster, &[node], 3_000, 0)
}

fn slow_start(cluster: &mut Cluster, leader: usize, slow: usize) -> Checked {
    work_on(cluster, &[leader], |server| vec![create_town(server).boxed()])?;
    let before = registration(cluster, leader, slow);
    cluster.nodes[slow].crash(false);
    let slow_disk = Kind::SlowDisk { node: slow, sync_ms: 2_500 };
    slow_disk.switch(true, &mut cluster.nodes);
    let is_new = |cluster: &Cluster| registration(cluster, leader, slow).is_some_and(|now| Some(now) != before);
    wait_for(cluster, "a registration", 30_000, is_new)?;
    let first = registration(cluster, leader, slow);
    let drained = server(cluster, leader)?;
    cluster.nodes[leader].spawn(async move { drop(drained.manager.drain().await) });
    pass(cluster, 1_200);
    if server(cluster, slow)?.manager.is_serving() {
        return Err("the slow node has caught up within a lease".to_owned());
    }
    pass(cluster, HANG_MS);
    if registration(cluster, leader, slow) != first || !server(cluster, slow)?.manager.is_serving() {
        return Err("the slow node has lost its first registration".to_owned());
    }
    slow_disk.switch(false, &mut cluster.nodes);
    pass(cluster, TEST_MS);
    check_rooms(cluster, &(0..3).filter(|node| *node != leader).collect::<Vec<_>>())
}

/// The registration of `node` that is online, as `viewer` knows it.
fn registration(cluster: &Cluster, viewer: usize, node: usize) -> Option<ServerEpoch> {
    let registry = cluster.nodes[viewer].registry()?;
    let server = registry.servers().find(|server| server.server_id.as_str() == format!("s{node}"))?;
    (server.status == ServerStatus::Online).then(|| server.server_epoch())
}

fn check_none_ended(cluster: &mut Cluster) -> Checked {
    settle(cluster)?;
    let restarted = cluster.nodes.iter().find(|node| node.process_number() > 1);
    restarted.map_or(Ok(()), |node| Err(format!("s{} has ended", node.number)))
}

/// Checks that these nodes can start matches and save their rooms, and that all lasting rooms run on them.
fn check_rooms(cluster: &mut Cluster, nodes: &[usize]) -> Checked {
    let count = cluster.nodes.len();
    work_on(cluster, nodes, |server| {
        let matches = (0..count).map(|preferred| start_match(Arc::clone(&server), preferred).boxed());
        matches.chain(server.manager.rooms().into_iter().map(|room| save(room).boxed())).collect()
    })?;
    let mut missing = towns(&cluster.nodes[nodes[0]].registry().ok_or("a healthy node does not run")?);
    missing.extend(cluster.world.rules(|rules| rules.rooms.kept()).iter().filter_map(|room| room.parse().ok()));
    for node in nodes {
        for room in server(cluster, *node)?.manager.rooms() {
            missing.remove(room.id());
        }
    }
    missing.first().map_or(Ok(()), |room| Err(format!("room {room} runs on no healthy node")))
}

fn towns(registry: &Registry) -> BTreeSet<RoomId> {
    let rooms = registry.rooms(&RoomQuery::default()).into_iter();
    rooms.filter(|room| room.room_type.as_str() == TYPES[1]).map(|room| room.room_id.clone()).collect()
}

async fn create_town(server: Arc<Server>) -> Checked {
    let room = server.manager.create(&TYPES[1].parse().map_err(text)?, serde_json::Value::Null).await.map_err(text)?;
    save(room).await
}

async fn save(room: RoomHandle) -> Checked {
    match room.save().await {
        Ok(_) | Err(RoomError::Ended) => Ok(()),
        Err(error) => Err(format!("room {} is not saved: {error}", room.id())),
    }
}

/// Starts a match as a queue does whose players wait at the node `preferred`.
async fn start_match(server: Arc<Server>, preferred: usize) -> Checked {
    let player_id = PlayerId::new(format!("rival{preferred}-{}", server.node)).map_err(text)?;
    let request = GroupRequest::new(TYPES[0].parse().map_err(text)?, vec![player_id]);
    let preferred_server_id = Some(format!("s{preferred}").parse().map_err(text)?);
    let preferences = Preferences { preferred_server_id, ..Preferences::default() };
    let seats = server.manager.reserve_near(GroupRequest { private: true, ..request }, vec![preferences]).await;
    seats.map(drop).map_err(|error| format!("a match does not start: {error}"))
}

/// Runs tasks on each of `nodes`, and waits until all have succeeded.
fn work_on(
    cluster: &mut Cluster,
    nodes: &[usize],
    tasks: impl Fn(Arc<Server>) -> Vec<BoxFuture<'static, Checked>>,
) -> Checked {
    let (sender, outcomes) = mpsc::channel();
    for node in nodes {
        for task in tasks(server(cluster, *node)?) {
            let sender = sender.clone();
            cluster.nodes[*node].spawn(async move { drop(sender.send(task.await)) });
        }
    }
    drop(sender);
    for _ in 0..TEST_MS {
        match outcomes.try_recv() {
            Ok(outcome) => outcome?,
            Err(mpsc::TryRecvError::Empty) => cluster.step(),
            Err(mpsc::TryRecvError::Disconnected) => return Ok(()),
        }
    }
    Err(format!("a save or a new room takes more than {TEST_MS} ms"))
}

fn set_hung(cluster: &mut Cluster, nodes: &[usize], hung: bool) {
    for node in nodes {
        cluster.nodes[*node].change_condition(|disk| disk.hung = hung);
    }
}

fn server(cluster: &Cluster, node: usize) -> Result<Arc<Server>, String> {
    cluster.nodes[node].server().cloned().ok_or_else(|| format!("s{node} does not run"))
}

fn pass(cluster: &mut Cluster, ms: u64) {
    (0..ms).for_each(|_| cluster.step());
}

#[expect(clippy::needless_pass_by_value, reason = "it is what map_err takes")]
fn text(error: impl ToString) -> String {
    error.to_string()
}
