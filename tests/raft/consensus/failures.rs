//! Node failures and restarts.

use roomraft::internals::{LogId, Snapshot, SnapshotMeta, StateView, Vote};
use test_support::ports::free_address;

use super::cluster::{DEADLINE, Place, leader_of, places, start_all, stop_all, until, write};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_leader_is_elected_when_the_leader_stops() {
    let places = places(3);
    let mut nodes = start_all(&places).await;
    let before = write(&nodes.iter().collect::<Vec<_>>()).await;
    let leader = leader_of(&nodes).await;
    let name = nodes[leader].status().leader;
    nodes.remove(leader).stop().await;
    let index = write(&nodes.iter().collect::<Vec<_>>()).await;
    assert!(index > before);
    for node in &nodes {
        until("both follow a new leader", node, |status| status.leader.is_some() && status.leader != name).await;
    }
    // The old leader rejoins as a follower.
    nodes.push(places[leader].joined().await);
    until("it has what was written meanwhile", &nodes[2], |status| status.last_applied >= index).await;
    stop_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_resume_after_quorum_is_restored() {
    let places = places(3);
    let mut nodes = start_all(&places).await;
    let index = write(&nodes.iter().collect::<Vec<_>>()).await;
    let rest = nodes.split_off(1);
    stop_all(rest).await;
    until("it knows that it has no quorum", &nodes[0], |status| !status.quorum).await;
    nodes.push(places[1].joined().await);
    let later = write(&nodes.iter().collect::<Vec<_>>()).await;
    assert!(later > index);
    stop_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn consensus_panic_is_reported_as_fatal() {
    let place = Place::new("alone", free_address(), &[]);
    let node = place.joined().await;
    let leader_id = |term| openraft::vote::leader_id_adv::LeaderId { term, node_id: u64::MAX };
    // openraft panics on a snapshot whose term is higher than the leader's.
    let meta = SnapshotMeta {
        last_log_id: Some(LogId { leader_id: leader_id(u64::MAX), index: u64::MAX }),
        ..SnapshotMeta::default()
    };
    let snapshot = Snapshot { meta, snapshot: StateView::default() };
    let vote = Vote { leader_id: leader_id(1_000), committed: true };
    assert!(node.raft().install_full_snapshot(vote, snapshot).await.is_err());
    let reason = tokio::time::timeout(DEADLINE, node.fatal()).await.expect("in time");
    assert!(reason.contains("consensus"), "{reason}");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_is_reelected_after_a_failed_transfer() {
    let place = Place::new("alone", free_address(), &[]);
    let node = place.joined().await;
    write(&[&node]).await;
    let term = node.status().term;
    node.transfer_leadership(7).await;
    until("an election", &node, |status| status.term > term).await;
    write(&[&node]).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_resume_after_a_transfer_to_a_stopped_voter() {
    let places = places(3);
    let mut nodes = start_all(&places).await;
    let leader = nodes.remove(leader_of(&nodes).await);
    let (successor, other) = (nodes.remove(0), nodes.remove(0));
    let stopped = *successor.raft().node_id();
    successor.stop().await;
    leader.transfer_leadership(stopped).await;
    write(&[&leader, &other]).await;
    stop_all(vec![leader, other]).await;
}
