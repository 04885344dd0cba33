//! Cluster bootstrap, growth and restart.

use test_support::ports::free_address;

use super::cluster::{Place, joined, leader_of, places, start_all, stop_all, until, write};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn single_node_forms_a_cluster() {
    let place = Place::new("alone", free_address(), &[]);
    let node = place.joined().await;
    let index = write(&[&node]).await;
    let status = until("it has applied what it wrote", &node, |status| status.last_applied >= index).await;
    assert_eq!((status.leader.as_deref(), status.quorum, status.members.len()), (Some("alone"), true, 1));
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_fresh_nodes_form_one_cluster_in_any_order() {
    for order in [[0, 1, 2], [2, 0, 1], [1, 2, 0]] {
        let places = places(3);
        let mut nodes = Vec::new();
        for at in order {
            nodes.push(places[at].start().await);
        }
        let mut clusters = Vec::new();
        for node in &nodes {
            clusters.push(joined(node).await);
        }
        clusters.dedup();
        assert_eq!(clusters.len(), 1, "{clusters:?}");
        for node in &nodes {
            let status = until("three voters", node, |status| status.members.len() == 3).await;
            assert!(status.members.iter().all(|member| member.voter), "{status:?}");
        }
        write(&nodes.iter().collect::<Vec<_>>()).await;
        stop_all(nodes).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bootstrap_waits_for_the_third_node() {
    let places = places(3);
    let first = places[0].start().await;
    let second = places[1].start().await;
    let alone = tokio::time::timeout(std::time::Duration::from_millis(700), first.joined()).await;
    assert!(alone.is_err(), "two of three founded a cluster");
    let third = places[2].start().await;
    for node in [&first, &second, &third] {
        joined(node).await;
    }
    stop_all(vec![first, second, third]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_nodes_join_a_running_cluster() {
    let places = places(3);
    let mut nodes = start_all(&places).await;
    let index = write(&nodes.iter().collect::<Vec<_>>()).await;
    let peers: Vec<_> = places.iter().map(|place| place.config.listen).collect();

    let fourth = Place::new("s4", free_address(), &peers);
    let node = fourth.joined().await;
    assert_eq!(joined(&node).await, joined(&nodes[0]).await);
    let status = until("it has the log", &node, |status| status.last_applied >= index).await;
    assert_eq!(status.members.iter().filter(|member| member.voter).count(), 3, "four voters are worse than three");
    nodes.push(node);

    // One member's address is enough to join.
    let fifth = Place::new("s5", free_address(), &peers[1..2]);
    nodes.push(fifth.joined().await);
    for node in &nodes {
        until("five voters", node, |status| status.members.iter().filter(|member| member.voter).count() == 5).await;
    }
    stop_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_restart_keeps_the_cluster_and_its_log() {
    let places = places(3);
    let nodes = start_all(&places).await;
    let cluster = joined(&nodes[0]).await;
    let index = write(&nodes.iter().collect::<Vec<_>>()).await;
    stop_all(nodes).await;

    let nodes = start_all(&places).await;
    for node in &nodes {
        assert_eq!(joined(node).await, cluster);
        until("nothing acknowledged is lost", node, |status| status.last_applied >= index).await;
    }
    write(&nodes.iter().collect::<Vec<_>>()).await;
    stop_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_recovers_after_all_addresses_change() {
    let mut places = places(3);
    let nodes = start_all(&places).await;
    let cluster = joined(&nodes[0]).await;
    stop_all(nodes).await;

    let moved: Vec<_> = places.iter().map(|_| free_address()).collect();
    for (place, address) in places.iter_mut().zip(&moved) {
        place.config.listen = *address;
        place.config.peers = moved.iter().map(ToString::to_string).collect();
    }
    let nodes = start_all(&places).await;
    assert_eq!(joined(&nodes[0]).await, cluster);
    for node in &nodes {
        until("the membership has the new addresses", node, |status| {
            status.members.iter().all(|member| moved.iter().any(|address| address.to_string() == member.addr))
        })
        .await;
    }
    stop_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn single_node_updates_its_changed_address() {
    let mut place = Place::new("s1", free_address(), &[]);
    place.joined().await.stop().await;
    let moved = free_address();
    place.config.listen = moved;
    let node = place.start().await;
    until("its new address", &node, |status| status.members.iter().map(|member| &member.addr).eq([&moved.to_string()]))
        .await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_is_elected_after_a_majority_changes_address() {
    let mut places = places(3);
    let mut nodes = start_all(&places).await;
    let leader = leader_of(&nodes).await;
    // Stop the leader last, so that the others still record it as their leader.
    let (lost, _) = (nodes.remove(leader), places.remove(leader));
    stop_all(nodes).await;
    lost.stop().await;

    let moved: Vec<_> = places.iter().map(|_| free_address()).collect();
    for (place, address) in places.iter_mut().zip(&moved) {
        place.config.listen = *address;
        place.config.peers = moved.iter().map(ToString::to_string).collect();
    }
    let mut nodes = Vec::new();
    for place in &places {
        nodes.push(place.start().await);
    }
    write(&nodes.iter().collect::<Vec<_>>()).await;
    stop_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn election_succeeds_after_a_lagging_voter_changes_address() {
    let mut places = places(3);
    let mut nodes = start_all(&places).await;
    nodes.remove(1).stop().await;
    let index = write(&nodes.iter().collect::<Vec<_>>()).await;
    until("it has what the stopped one lacks", &nodes[0], |status| status.last_applied >= index).await;
    nodes.remove(1).stop().await;

    places[1].config.listen = free_address();
    nodes.push(places[1].start().await);
    write(&nodes.iter().collect::<Vec<_>>()).await;
    stop_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn interrupted_bootstrap_forms_only_one_cluster() {
    let places = places(3);
    for round in 0..4_u64 {
        // Each round lets the bootstrap run longer before stopping the nodes. The last round may complete it.
        let mut nodes = Vec::new();
        for place in &places {
            nodes.push(place.start().await);
        }
        let enough = std::time::Duration::from_millis(60 * round);
        let _ = tokio::time::timeout(enough, nodes[0].joined()).await;
        stop_all(nodes).await;
    }
    let nodes = start_all(&places).await;
    let cluster = joined(&nodes[0]).await;
    for node in &nodes {
        assert_eq!(joined(node).await, cluster);
    }
    write(&nodes.iter().collect::<Vec<_>>()).await;
    stop_all(nodes).await;
}
