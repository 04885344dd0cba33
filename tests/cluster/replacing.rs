//! Replacing machines, and removing members that are gone.

use nix::sys::signal::Signal;
use serde_json::{Value, json};
use test_support::{
    command::{Ended, ended, roomraft, run},
    player::Player,
    process::{Cluster, Node},
    snapshots::until_saved,
    wait::until,
};

/// No voter is replaced only for its silence.
const PATIENT: [&str; 2] = ["--voter-silence-max-ms", "3600000"];

async fn add(cluster: &mut Cluster, name: &str) {
    let mut node = cluster.another(name);
    node.start();
    node.ready().await;
    cluster.nodes.push(node);
}

async fn stop(node: &mut Node) {
    node.signal(Signal::SIGTERM);
    assert_eq!(node.exit().await.code(), Some(0));
}

fn order(node: &Node, command: &[&str]) -> Ended {
    let secret = node.data_dir.with_file_name("secret");
    ended(roomraft().args(command).args(["--ops", &node.ops, "--secret-file"]).arg(secret).output().expect("it starts"))
}

fn assert_removal(node: &Node, member: &str, code: i32, text: &str) {
    let told = order(node, &["remove-member", member]);
    let output = format!("{}{}", told.stdout, told.stderr);
    assert!(told.code == Some(code) && output.contains(text), "{:?}: {output}", told.code);
}

/// Waits until there are `count` voters, and none of them is among the `gone`.
async fn until_voters(node: &Node, count: usize, gone: &[Node]) {
    until("the voters", async || {
        let status = node.status().await?;
        let members = status["members"].as_array().into_iter().flatten();
        let voters: Vec<&Value> = members.filter(|member| member["voter"] == true).collect();
        let has_vote = |node: &Node| voters.iter().any(|voter| voter["server_id"] == node.server_id);
        if voters.len() == count && !gone.iter().any(has_vote) { Ok(()) } else { Err(format!("{voters:?}")) }
    })
    .await;
}

async fn until_checked(node: &Node, code: i32, text: &str) {
    until("the health check", async || {
        let told = run(&["status", "--check", "--ops", &node.ops]);
        if told.code == Some(code) && told.stderr.contains(text) { Ok(()) } else { Err(told.stderr) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn machines_replaced_in_turn_keep_the_majority() {
    let mut cluster = Cluster::started(3, &PATIENT).await;
    for old in 0..3 {
        add(&mut cluster, &format!("n{old}")).await;
        until_voters(&cluster.nodes[3], 3, &cluster.nodes[..old]).await;
        stop(&mut cluster.nodes[old]).await;
    }
    for (old, new) in cluster.nodes.iter().zip(&cluster.nodes[3..]) {
        assert_removal(new, &old.server_id, 0, "is removed");
    }
    until_voters(cluster.any(), 3, &cluster.nodes[..3]).await;
    until_checked(cluster.any(), 0, "").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_machine_takes_a_stopped_vote_where_voters_cannot_grow() {
    let mut cluster = Cluster::started(3, &[&PATIENT[..], &["--voters-max", "3"]].concat()).await;
    for old in 0..2 {
        stop(&mut cluster.nodes[old]).await;
        add(&mut cluster, &format!("n{old}")).await;
        until_voters(&cluster.nodes[3], 3, &cluster.nodes[..=old]).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn voter_that_restarts_during_growth_votes_again() {
    let mut cluster = Cluster::started(3, &PATIENT).await;
    stop(&mut cluster.nodes[0]).await;
    add(&mut cluster, "n1").await;
    add(&mut cluster, "n2").await;
    until_voters(cluster.any(), 3, &cluster.nodes[..1]).await;
    cluster.start().await;
    until_voters(&cluster.nodes[1], 5, &[]).await;
}

/// Stops the first of three voters, and lets a new node take its vote.
async fn with_stand_in() -> Cluster {
    let mut cluster = Cluster::started(3, &[&PATIENT[..], &["--voters-max", "3"]].concat()).await;
    for node in &cluster.nodes {
        until("contact with all members", async || {
            let members = node.status().await?["members"].to_string();
            if members.contains(r#""reachable":false"#) { Err(members) } else { Ok(()) }
        })
        .await;
    }
    stop(&mut cluster.nodes[0]).await;
    add(&mut cluster, "n1").await;
    until_voters(cluster.any(), 3, &cluster.nodes[..1]).await;
    cluster
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn voter_that_restarts_during_a_join_gets_its_vote_back() {
    let mut cluster = with_stand_in().await;
    cluster.start().await;
    until_voters(cluster.any(), 3, &cluster.nodes[3..]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stand_in_that_leads_hands_over_and_gives_the_vote_back() {
    let mut cluster = with_stand_in().await;
    // A pause keeps a node's memory, which a restart would not.
    while let leader @ 1..3 = cluster.leader().await {
        cluster.nodes[leader].signal(Signal::SIGSTOP);
        until("another leader", async || {
            let name = cluster.nodes[3].status().await?["leader"].take();
            if name.is_null() || name == cluster.nodes[leader].server_id { Err(name.to_string()) } else { Ok(()) }
        })
        .await;
        cluster.nodes[leader].signal(Signal::SIGCONT);
    }
    cluster.start().await;
    until_voters(cluster.any(), 3, &cluster.nodes[3..]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stops_move_no_vote_and_the_nodes_say_what_to_do() {
    let mut cluster = Cluster::started(3, &PATIENT).await;
    add(&mut cluster, "n1").await;
    for (place, takes_majority) in [(0, false), (1, true)] {
        stop(&mut cluster.nodes[place]).await;
        assert_eq!(cluster.nodes[place].log().contains("roomraft leave"), takes_majority);
    }
    assert_removal(&cluster.nodes[2], "s1", 1, "needs a majority of the voters: s3 does not reach s1 at");
    for node in &cluster.nodes[2..] {
        until_checked(node, 1, "it waits for s1 or s2").await;
        until("the awaited voters in the log and the status", async || {
            let (log, problems) = (node.log(), node.status().await?["problems"].to_string());
            let is_named = log.contains("reaches no majority of the voters, and waits for s")
                && problems.contains("does not reach s1 at");
            if is_named { Ok(()) } else { Err(format!("{problems}\n{log}")) }
        })
        .await;
    }

    // The two that stopped first are a majority by themselves.
    for node in &mut cluster.nodes[2..] {
        stop(node).await;
    }
    cluster.nodes.truncate(2);
    cluster.start().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_silent_member_is_removed_and_it_rejoins_after_a_partition() {
    let (mut cluster, network) = Cluster::on_a_network(3, &[]).await;
    cluster.start().await;
    let (asked, cut) = (&cluster.nodes[0], &cluster.nodes[2]);
    assert_removal(asked, "s1", 1, "roomraft leave");
    assert_removal(asked, "s3", 1, "roomraft leave");
    assert_removal(asked, "s9", 0, "was not a member");

    network.cut_off(&cut.listen);
    assert_removal(cut, "s1", 1, "needs a majority");
    let status = cut.status().await.expect("a status");
    assert_removal(asked, status["node_id"].as_str().expect("an id"), 0, "tolerate no failure");
    until_voters(asked, 2, &cluster.nodes[2..]).await;
    network.heal();
    until_voters(asked, 3, &[]).await;
    cut.ready().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rooms_of_a_removed_member_fail_over_and_it_can_return() {
    let arguments = ["--room", "world=relay,auto_dispose=false", "--redirect", "never", "--lease-ms", "6000"];
    let mut cluster = Cluster::started(3, &arguments).await;
    let player = Player::connect(&cluster.nodes[2].gateway).await.expect("a connection");
    let (_player, place) = player.join_with(json!({ "roomType": "world", "private": true })).await.expect("a room");
    assert_eq!(cluster.nodes[2].runs(&place.room_id).await, Ok(true));
    until_saved(&cluster, &place.room_id, 1, |_| true).await;

    cluster.nodes[2].kill();
    assert_removal(cluster.any(), "s3", 0, "is removed");
    until("the room on another server", async || {
        let runs = cluster.nodes[0].runs(&place.room_id).await? || cluster.nodes[1].runs(&place.room_id).await?;
        runs.then_some(()).ok_or(String::new())
    })
    .await;
    cluster.start().await;
    until_voters(cluster.any(), 3, &[]).await;
    assert_eq!(cluster.nodes[2].runs(&place.room_id).await, Ok(false));
}
