//! A scripted run that checks how late the other nodes are in a cluster with learners: in steady play, a stop and two kills.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use roomraft::{
    adapter::{Consistency, DistributedAdapter, EventFilter, EventItem},
    model::{DistributedEvent, EventKind, PlayerId, Revision, RoomId},
    raft::RaftRole,
    room::GroupRequest,
};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep},
};

use crate::{
    cluster::{Cluster, Outcome},
    layouts::{Checked, in_role, settle},
    node::Node,
    server::{Server, TYPES},
};

/// How much later than the leader a node may get what concerns it: a new leader's probe, and its last frame's sync.
const PROMPT_MS: u64 = 12;
/// The same for everything else.
const BATCHED_MS: u64 = 100 + PROMPT_MS;
/// A read takes two round trips, and waits for that sync.
const READ_MAX: Duration = Duration::from_millis(16);
const PHASE_MS: u64 = 3_000;

/// The registry's events, and when each node got them.
type Arrivals = Arc<Mutex<BTreeMap<Revision, (DistributedEvent, BTreeMap<usize, u64>)>>>;

pub(crate) fn run(seed: u64) -> Outcome {
    let mut cluster = Cluster::with_learners(seed, 4, 16);
    if let Err(problem) = play(&mut cluster) {
        cluster.world.fail(&problem);
    }
    cluster.outcome(Vec::new())
}

fn play(cluster: &mut Cluster) -> Checked {
    settle(cluster)?;
    let (leader, voters) = (in_role(cluster, RaftRole::Leader)[0], in_role(cluster, RaftRole::Follower));
    let mut learners = in_role(cluster, RaftRole::Learner);
    let arrivals = Arrivals::default();
    for node in voters.iter().chain(&learners).chain([&leader]) {
        record_events(&cluster.nodes[*node], &arrivals);
    }
    // Some nodes had applied these before they subscribed.
    (0..BATCHED_MS).for_each(|_| cluster.step());
    let earlier = arrivals.lock().last_key_value().map(|(revision, _)| *revision);
    check_reads_and_bans(&cluster.nodes[learners[0]], &cluster.nodes[leader]);
    check_reservations(&cluster.nodes[learners[1]], &cluster.nodes[learners[2]]);
    pass(cluster);

    let stopped = take_busiest(cluster, &mut learners);
    cluster.nodes[stopped].downs += 1;
    cluster.nodes[stopped].server().ok_or("a learner has ended")?.stop();
    pass(cluster);
    for killed in [take_busiest(cluster, &mut learners), leader] {
        cluster.nodes[killed].downs += 1;
        cluster.nodes[killed].crash(false);
        pass(cluster);
    }
    arrivals.lock().retain(|revision, _| Some(*revision) > earlier);
    learners.iter().chain(&voters).try_for_each(|node| check_delays(cluster, &arrivals, *node))
}

fn pass(cluster: &mut Cluster) {
    (0..PHASE_MS).for_each(|_| cluster.step());
}

/// Removes the node with the most rooms from `nodes`.
fn take_busiest(cluster: &Cluster, nodes: &mut Vec<usize>) -> usize {
    nodes.sort_by_key(|node| cluster.nodes[*node].server().map(|server| server.manager.rooms().len()));
    nodes.pop().expect("there are enough learners")
}

fn record_events(node: &Node, arrivals: &Arrivals) {
    let (server, arrivals) = (Arc::clone(node.server().expect("it runs")), Arc::clone(arrivals));
    node.spawn(async move {
        let mut events = server.adapter.subscribe(EventFilter::All, None).await.expect("it is connected");
        while let Some(item) = events.next().await {
            if let EventItem::Event(event) = item
                && let Some(revision) = event.revision
            {
                let mut arrivals = arrivals.lock();
                let (_, times) = arrivals.entry(revision).or_insert_with(|| ((*event).clone(), BTreeMap::new()));
                times.insert(server.node, server.world.now_ms());
            }
        }
    });
}

/// Alternates between a linearizable read on the learner, and a ban on the leader that the learner must soon know.
fn check_reads_and_bans(learner: &Node, leader: &Node) {
    let [learning, leading] = [learner, leader].map(|node| Arc::clone(node.server().expect("it runs")));
    let (reader, room_id) = (Arc::clone(&learning), RoomId::new("none").expect("a valid id"));
    learner.spawn(async move {
        for _ in 0..16 {
            sleep(Duration::from_millis(170)).await;
            let began = Instant::now();
            reader.adapter.room(&room_id, Consistency::Linearizable).await.expect("there is a quorum");
            if began.elapsed() > READ_MAX {
                reader.world.fail(&format!("a read on a learner took {:?}", began.elapsed()));
            }
        }
    });
    leader.spawn(async move {
        for number in 0..7 {
            sleep(Duration::from_millis(370)).await;
            let player_id = PlayerId::new(format!("cheat{number}")).expect("a valid id");
            leading.manager.ban(&player_id, Duration::from_mins(1)).await.expect("there is a quorum");
            sleep(Duration::from_millis(PROMPT_MS)).await;
            if !matches!(learning.manager.banned_for(&player_id).await, Ok(Some(_))) {
                leading.world.fail("a learner learns of a ban late");
            }
        }
    });
}

/// Two reservations for the same kind of room, one right after the other, must get one room on any two nodes.
fn check_reservations(first: &Node, second: &Node) {
    let reserve = async |server: &Server, number: u32| {
        let player_id = PlayerId::new(format!("friend{number}-{}", server.node)).expect("a valid id");
        let mut request = GroupRequest::new(TYPES[0].parse().expect("a valid type"), vec![player_id]);
        request.metadata = [("table", number)].into_iter().collect();
        server.manager.reserve(request).await.expect("there is a place").room_id
    };
    let [one, other] = [first, second].map(|node| Arc::clone(node.server().expect("it runs")));
    let (sender, mut reserved) = mpsc::unbounded_channel();
    first.spawn(async move {
        for number in 0..10 {
            sleep(Duration::from_millis(230)).await;
            let _ = sender.send((number, reserve(&one, number).await));
        }
    });
    second.spawn(async move {
        while let Some((number, room_id)) = reserved.recv().await {
            if reserve(&other, number).await != room_id {
                other.world.fail("a learner has made a second room beside an open one");
            }
        }
    });
}

fn check_delays(cluster: &Cluster, arrivals: &Arrivals, node: usize) -> Checked {
    let (name, mut moving) = (format!("s{node}"), BTreeSet::new());
    let (killed_ms, end_ms) = (cluster.world.now_ms() - PHASE_MS, cluster.world.now_ms() - BATCHED_MS);
    let mut is_draining = false;
    for (event, times) in arrivals.lock().values() {
        let Some(first_ms) = times.values().copied().min().filter(|at_ms| *at_ms < end_ms) else { continue };
        // Only the next leader can tell what the killed one has committed last.
        if (killed_ms - BATCHED_MS..=killed_ms).contains(&first_ms) {
            continue;
        }
        let concern = match &event.kind {
            EventKind::ServerDraining | EventKind::ServerOffline => {
                is_draining = event.kind == EventKind::ServerDraining;
                Some("a server's end")
            }
            EventKind::RoomMigrated if is_draining => moving.insert(&event.room_id).then_some("a move"),
            EventKind::RoomMigrated => Some("a takeover"),
            EventKind::RoomUpdated if moving.remove(&event.room_id) => Some("the end of a move"),
            _ => event.server_id.as_ref().filter(|owner| owner.as_str() == name).map(|_| "its own room"),
        };
        let late_ms = times.get(&node).map_or(u64::MAX, |at_ms| at_ms.saturating_sub(first_ms));
        if late_ms > if concern.is_some() { PROMPT_MS } else { BATCHED_MS } {
            return Err(format!(
                "{name} got this event {late_ms} ms after the leader, which had it at {first_ms} ms: {event:?}"
            ));
        }
        if let Some(concern) = concern {
            cluster.world.print_once(&format!("a node is told at once of {concern}"));
        } else if late_ms > BATCHED_MS / 2 {
            cluster.world.print_once("a node gets a batch");
        }
    }
    Ok(())
}
