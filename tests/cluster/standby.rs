//! `kill -9` of a room's server, with default settings: the room goes on from its standby's copy.

use test_support::{
    process::Cluster,
    releases::Release,
    standby::{ARENA, a_kill_loses_no_copied_move, a_kill_spares_a_new_room},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_room_goes_on_from_its_last_move_when_the_leader_is_killed() {
    let mut cluster = Cluster::started(3, &ARENA).await;
    let leader = cluster.leader().await;
    a_kill_loses_no_copied_move(&mut cluster, leader, (leader + 1) % 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_room_outlives_its_server_from_its_first_moment() {
    let mut cluster = Cluster::started(3, &ARENA).await;
    let follower = cluster.follower().await;
    a_kill_spares_a_new_room(&mut cluster, follower, (follower + 1) % 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the program of the last release"]
async fn copies_go_to_and_come_from_nodes_of_the_last_release() {
    for older in [&[1, 2][..], &[0]] {
        let mut cluster = Cluster::new(3, &ARENA);
        for place in older {
            cluster.nodes[*place].program = Some(Release::Last.program());
        }
        cluster.start().await;
        a_kill_loses_no_copied_move(&mut cluster, 0, 2).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the program of the release before the last"]
async fn copies_work_beside_a_node_from_before_the_last_release() {
    let mut cluster = Cluster::new(3, &ARENA);
    // It relays the player, and takes no room over.
    let mut older = cluster.nodes.remove(2).with(&["--enable-failover", "false"]);
    older.program = Some(Release::BeforeLast.program());
    cluster.nodes.push(older);
    cluster.start().await;
    a_kill_loses_no_copied_move(&mut cluster, 0, 2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the program of the last release"]
async fn a_takeover_fetches_its_copy_whichever_side_is_of_the_last_release() {
    // The standby of the first node, by the hashes of their ids, takes no room over.
    let (taker, standby) = (1, 2);
    for older in [taker, standby] {
        let mut cluster = Cluster::new(3, &ARENA);
        let node = cluster.nodes.remove(standby).with(&["--enable-failover", "false"]);
        cluster.nodes.push(node);
        cluster.nodes[older].program = Some(Release::Last.program());
        cluster.start().await;
        a_kill_loses_no_copied_move(&mut cluster, 0, taker).await;
    }
}
