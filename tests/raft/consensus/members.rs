//! Membership changes: replacement, promotion and removal.

use std::{fs, time::Duration};

use roomraft::internals::{RaftNode, RaftNodeError};

use super::cluster::{Place, leader_of, places, start_all, stop_all, until, write};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wiped_node_replaces_its_old_membership() {
    let places = places(3);
    let mut nodes = start_all(&places).await;
    write(&nodes.iter().collect::<Vec<_>>()).await;
    let leader = leader_of(&nodes).await;
    let lost = (leader + 1) % 3;
    let before = nodes[lost].status().node_id;
    nodes.remove(lost).stop().await;

    let peers: Vec<_> = places.iter().map(|place| place.config.listen).collect();
    let wiped = Place::new(places[lost].config.server_id.as_str(), places[lost].config.listen, &peers);
    let node = wiped.joined().await;
    assert_ne!(node.status().node_id, before);
    let status = until("three voters, the new node among them", &node, |status| {
        status.members.len() == 3 && status.members.iter().all(|member| member.voter)
    })
    .await;
    assert!(status.members.iter().all(|member| member.node_id != before), "{status:?}");
    nodes.push(node);
    stop_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn learner_is_promoted_to_replace_a_dead_voter() {
    let mut places = places(4);
    for place in &mut places {
        place.config.voters_max = 3;
        place.config.voter_silence_max = Duration::from_secs(2);
    }
    let mut nodes = start_all(&places).await;
    let (learner, dead) = (learner_of(&nodes[0]), follower_of(&nodes).await);
    let dead_id = nodes[dead].status().node_id;
    nodes.remove(dead).stop().await;
    for node in &nodes {
        until("the learner votes, and the dead one does not", node, |status| {
            votes(status, &learner) == Some(true) && votes(status, &dead_id) == Some(false)
        })
        .await;
    }
    let index = write(&nodes.iter().collect::<Vec<_>>()).await;

    // The dead voter returns as a learner, ready to replace the next voter that dies.
    let back = places[dead].joined().await;
    until("it has what was written meanwhile", &back, |status| status.last_applied >= index).await;
    nodes.push(back);
    let next = follower_of(&nodes).await;
    assert_ne!(nodes[next].status().node_id, dead_id, "it follows without a vote");
    nodes.remove(next).stop().await;
    for node in &nodes {
        until("it votes again", node, |status| votes(status, &dead_id) == Some(true)).await;
    }
    write(&nodes.iter().collect::<Vec<_>>()).await;
    stop_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn successive_leaders_can_leave_until_one_node_remains() {
    let places = places(3);
    let mut nodes = start_all(&places).await;
    let mut index = write(&nodes.iter().collect::<Vec<_>>()).await;
    let mut first_gone = None;
    while nodes.len() > 1 {
        let leader = leader_of(&nodes).await;
        let gone = nodes.remove(leader);
        let name = gone.status().leader.expect("it leads");
        gone.leave().await.expect("it may leave");
        assert!(gone.leave().await.is_err(), "it is gone already");
        for node in &nodes {
            until("it is no member", node, |status| status.members.len() == nodes.len()).await;
        }
        gone.stop().await;
        let later = write(&nodes.iter().collect::<Vec<_>>()).await;
        assert!(later > index);
        index = later;
        first_gone.get_or_insert(name);
    }
    let why = nodes[0].leave().await.expect_err("somebody must keep what there is");
    assert!(why.contains("only voter"), "{why}");

    // A node that has left the cluster cannot reuse its data directory. Once the directory is deleted, the node joins
    // as a new member.
    let first_gone = first_gone.expect("one has left");
    let place = places.iter().find(|place| place.config.server_id.as_str() == first_gone).expect("its place");
    let again = RaftNode::start(place.config.clone(), roomraft::adapter::EventHub::default()).await;
    let error = again.expect_err("it has left");
    assert!(matches!(error, RaftNodeError::Left { .. }) && error.to_string().contains("--data-dir"), "{error}");
    fs::remove_dir_all(&place.config.data_dir).expect("removed");
    nodes.push(place.joined().await);
    for node in &nodes {
        until("there are two again", node, |status| status.members.len() == 2).await;
    }
    stop_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leave_is_rejected_if_it_would_break_quorum() {
    let places = places(3);
    let mut nodes = start_all(&places).await;
    nodes.remove(follower_of(&nodes).await).stop().await;
    // Before leaving, the leader transfers leadership. The new leader does not yet know that a node has stopped.
    let leader = leader_of(&nodes).await;
    let why = nodes[leader].leave().await.expect_err("one of two decides nothing");
    assert!(why.contains("no majority"), "{why}");
    write(&nodes.iter().collect::<Vec<_>>()).await;
    stop_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn absent_voters_are_removed_and_can_rejoin() {
    let mut places = places(5);
    for place in &mut places {
        place.config.member_silence_max = Duration::from_secs(2);
    }
    let mut nodes = start_all(&places).await;
    until("all vote", &nodes[0], |status| status.members.iter().all(|member| member.voter)).await;
    let mut away = Vec::new();
    for _ in 0..2 {
        let node = nodes.remove(follower_of(&nodes).await);
        let status = node.status();
        away.push(status.members.into_iter().find(|member| member.node_id == status.node_id).expect("itself"));
        node.stop().await;
    }
    for node in &nodes {
        until("they are forgotten", node, |status| status.members.len() == 3).await;
    }
    let index = write(&nodes.iter().collect::<Vec<_>>()).await;
    for member in &away {
        let place = places.iter().find(|place| place.config.server_id.as_str() == member.server_id);
        nodes.push(place.expect("its place").joined().await);
    }
    for node in &nodes {
        until("all five vote, and have the log", node, |status| {
            let voters = status.members.iter().filter(|member| member.voter).count();
            voters == 5 && status.last_applied >= index
        })
        .await;
    }
    assert!(away.iter().all(|member| votes(&nodes[0].status(), &member.node_id) == Some(true)));
    stop_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_member_rejoins_under_a_leader_that_it_never_knew() {
    let places = places(3);
    let mut nodes = start_all(&places).await;
    nodes.remove(2).stop().await;
    assert_eq!(nodes[0].remove_member("s3").await, Ok(true));
    let place = Place::new("n1", test_support::ports::free_address(), &[places[0].config.listen]);
    nodes.push(place.joined().await);
    until("the new node votes", &nodes[2], |status| votes(status, &status.node_id) == Some(true)).await;
    while let leader @ 0..2 = leader_of(&nodes).await {
        nodes[leader].transfer_leadership(nodes[2].proposer().node).await;
    }
    let index = write(&nodes.iter().collect::<Vec<_>>()).await;

    nodes.push(places[2].joined().await);
    until("it follows again", &nodes[3], |status| status.last_applied >= index && status.members.len() == 4).await;
    stop_all(nodes).await;
}

/// Whether a node is a voter, or `None` if it is not a member.
fn votes(status: &roomraft::raft::RaftStatus, node_id: &str) -> Option<bool> {
    status.members.iter().find(|member| member.node_id == node_id).map(|member| member.voter)
}

fn learner_of(node: &RaftNode) -> String {
    let status = node.status();
    status.members.into_iter().find(|member| !member.voter).expect("one does not vote").node_id
}

/// Returns the index of a voter other than the leader.
async fn follower_of(nodes: &[RaftNode]) -> usize {
    let leader = leader_of(nodes).await;
    let status = nodes[leader].status();
    let follows = |node: &RaftNode| {
        let own = node.status().node_id;
        votes(&status, &own) == Some(true) && own != status.node_id
    };
    nodes.iter().position(follows).expect("a follower")
}
