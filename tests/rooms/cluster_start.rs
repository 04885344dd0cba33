//! How the rooms are spread when the four members of a group start, in virtual time.

use std::{sync::atomic::Ordering, time::Duration};

use roomraft::{
    adapter::RegistryBackend,
    registry::Operation,
    room::{DistributedRoomManager, JoinedRoom},
};
use serde_json::Value;
use tokio::time::sleep;

use crate::fixtures::{
    cluster::{Guest, eventually, joined, probe_type, say},
    virtual_cluster::VirtualCluster,
};

const SECOND: Duration = Duration::from_secs(1);
/// Long enough for what happens at once.
const MOMENT: Duration = Duration::from_millis(50);

/// Returns a group without servers, and a seat in each of its 24 rooms. Only the last two rooms are open.
async fn stopped_cluster(has_crashed: bool) -> (VirtualCluster, Vec<JoinedRoom>) {
    let cluster = VirtualCluster::new(4, SECOND).await;
    let (former, mut seats) = (cluster.start(3).await, Vec::new());
    for number in 0..24 {
        let room = former.create(&probe_type(), Value::Null).await.expect("capacity");
        let mut guest = Guest::new(&format!("p{number}"));
        seats.push(joined(guest.join_room(&former, room.id(), None).await));
        say(&former, &guest, if number < 22 { "lock" } else { "unlock" }, Value::Null).await;
        say(&former, &guest, "save", Value::Null).await;
        guest.next_of("saved").await;
    }
    sleep(MOMENT).await;
    if has_crashed {
        crash(&cluster, 3, &former).await;
    } else {
        former.stop(true).await.expect("a stop");
    }
    // The registry's own sharing ends after a second.
    sleep(SECOND * 2).await;
    cluster.form_group();
    (cluster, seats)
}

async fn crash(cluster: &VirtualCluster, node: usize, manager: &DistributedRoomManager) {
    let (handle, server) = (&cluster.handles[node], manager.server_epoch().expect("registered"));
    handle.propose(Operation::ExpireServer { server, reason: "a crash".to_owned() }).await.expect("in memory");
    handle.silent.store(true, Ordering::SeqCst);
    handle.unavailable.store(true, Ordering::SeqCst);
}

async fn room_counts(servers: &[DistributedRoomManager]) -> Vec<usize> {
    sleep(MOMENT).await;
    servers.iter().map(|server| server.rooms().len()).collect()
}

#[tokio::test(start_paused = true)]
async fn each_member_gets_its_share() {
    for gap in [Duration::ZERO, SECOND / 2, SECOND * 3 / 2] {
        let ((cluster, _), mut servers) = (stopped_cluster(false).await, Vec::new());
        for node in 0..4 {
            servers.push(cluster.start(node).await);
            sleep(gap).await;
        }
        assert_eq!(room_counts(&servers).await, [6; 4]);
    }
}

#[tokio::test(start_paused = true)]
async fn rooms_wait_five_seconds_for_absent_members() {
    let (cluster, _) = stopped_cluster(true).await;
    let servers = [cluster.start(0).await, cluster.start(1).await];
    sleep(SECOND * 4).await;
    assert_eq!(room_counts(&servers).await, [6, 6]);
    sleep(SECOND).await;
    assert_eq!(room_counts(&servers).await, [12, 12]);
}

#[tokio::test(start_paused = true)]
async fn share_of_a_server_that_claims_nothing_goes_to_the_others() {
    let (cluster, _) = stopped_cluster(true).await;
    let servers = [cluster.start(0).await, cluster.start_with(1, |options| options.enable_failover = false).await];
    sleep(SECOND * 7).await;
    assert_eq!(room_counts(&servers).await, [24, 0]);
}

#[tokio::test(start_paused = true)]
async fn member_without_capacity_gets_no_share() {
    let (cluster, _) = stopped_cluster(false).await;
    let servers = [cluster.start_with(0, |options| options.capacity = 0).await, cluster.start(1).await];
    assert_eq!(room_counts(&servers).await, [0, 8]);
}

#[tokio::test(start_paused = true)]
async fn requested_rooms_do_not_wait() {
    for has_crashed in [false, true] {
        let (cluster, seats) = stopped_cluster(has_crashed).await;
        let servers = [cluster.start(0).await];
        assert_eq!(room_counts(&servers).await, [6]);
        let [server] = &servers;
        let mut waiting = seats[..22].iter().filter(|seat| server.room(&seat.room_id).is_none());
        joined(Guest::new("back").reconnect(server, &waiting.next().expect("a room").session_token).await);
        assert_eq!(Guest::new("ann").enter(server).await.room_id, seats[22].room_id);
        joined(Guest::new("bob").join_room(server, &seats[23].room_id, None).await);
        server
            .send_to_remote_room(&waiting.next().expect("a room").room_id, "hello", Value::Null, None)
            .await
            .expect("sent");
        eventually("the message", async || cluster.script.count("remote hello null nobody") == 1).await;
        assert_eq!(room_counts(&servers).await, [10]);
    }
}

#[tokio::test(start_paused = true)]
async fn failover_is_not_delayed_by_a_start() {
    // The first server has just started too, or has run for long.
    for gap in [Duration::ZERO, SECOND * 10] {
        let (cluster, _) = stopped_cluster(false).await;
        let first = cluster.start(0).await;
        sleep(gap).await;
        let servers = [cluster.start(1).await];
        sleep(MOMENT).await;
        crash(&cluster, 0, &first).await;
        assert_eq!(room_counts(&servers).await, [24]);
    }
}
