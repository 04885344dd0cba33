//! After `kill -9` of its owner, a room resumes from the standby's copy. Uses default settings.

use test_support::{
    process::Cluster,
    releases::Release,
    standby::{ARENA, a_kill_loses_no_copied_move, a_kill_spares_a_new_room},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn room_keeps_its_latest_state_change_after_a_leader_crash() {
    let mut cluster = Cluster::started(3, &ARENA).await;
    let leader = cluster.leader().await;
    a_kill_loses_no_copied_move(&mut cluster, leader, (leader + 1) % 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn newly_created_room_survives_an_owner_crash() {
    let mut cluster = Cluster::started(3, &ARENA).await;
    let follower = cluster.follower().await;
    a_kill_spares_a_new_room(&mut cluster, follower, (follower + 1) % 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the program of the last release"]
async fn standby_copies_are_compatible_with_the_last_release() {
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
#[ignore = "needs the program of the last release"]
async fn fetching_a_standby_copy_is_compatible_with_last_release() {
    // The hash of the server ids makes node 2 the standby of node 0. Disable failover on node 2, so that node 1 takes
    // over the room and must fetch the copy from node 2.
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
