//! A node frees disk space by itself, and says so if a Raft snapshot does not fit.

use std::{fs, io, time::Duration};

use roomraft::{
    internals::{IncomingSnapshot, do_everything_here},
    registry::{Format, Operation},
};
use tokio::time::timeout;

use super::{
    cluster::{DEADLINE, eventually, has_snapshot},
    room_cluster::RoomCluster,
};
use crate::{
    files::{MB, size},
    rooms::is_in_packs,
    time::{DAY, idle, idle_after},
};

#[tokio::test]
async fn failed_snapshot_is_reported_and_made_later() {
    do_everything_here();
    let mut cluster = RoomCluster::new(1, Format::NEWEST, |config| config.snapshots.log_bytes = 64 * 1024).await;
    let obstacle = cluster.data_dir(0).join("checkpoint.tmp");
    fs::create_dir(&obstacle).expect("created");
    cluster.apply(|rooms| rooms.save_all(20_000)).await;
    idle().await;
    assert!(cluster.problems(0).contains("no Raft snapshot can be written"), "{}", cluster.problems(0));

    let index = cluster.apply(|rooms| rooms.save_all(100)).await;
    fs::remove_dir(&obstacle).expect("removed");
    idle().await;
    has_snapshot(&cluster.nodes[0], index).await;
    cluster.assert_saved(0).await;
    cluster.stop().await;
}

#[tokio::test]
async fn snapshot_larger_than_the_disk_stops_the_receiver() {
    let cluster = RoomCluster::new(1, Format::NEWEST, |_| {}).await;
    let refused = IncomingSnapshot::new(cluster.nodes[0].registry(), 1 << 60).await.expect_err("it cannot fit");
    assert_eq!(refused.kind(), io::ErrorKind::StorageFull);
    let reason = timeout(DEADLINE, cluster.nodes[0].fatal()).await.expect("the node stops");
    let expected = format!("the disk of {} is too small", cluster.data_dir(0).display());
    assert!(reason.contains(&expected) && reason.contains("MB must be free"), "{reason}");
    cluster.stop().await;
}

#[tokio::test]
async fn log_and_packs_stay_bounded_over_frequent_restarts() {
    do_everything_here();
    let mut cluster = RoomCluster::new(1, Format::NEWEST, |config| config.snapshots.log_bytes = 8 * MB).await;
    // No single process writes enough to reach the limit.
    for round in 0..7 {
        cluster.apply(|rooms| rooms.save_all(900_000)).await;
        cluster.restart(0, |_| {}).await;
        idle().await;
        // Purged files are deleted after the next write.
        cluster.apply(|_| vec![Operation::Tick]).await;
        eventually("the log is purged", || size(&cluster.data_dir(0).join("log")) < 32 * MB).await;
        let packs = size(&cluster.data_dir(0).join("packs"));
        assert!(packs < 9 * MB, "{packs} bytes in round {round}");
    }
    cluster.assert_saved(0).await;
    cluster.stop().await;
}

#[tokio::test]
async fn node_frees_the_space_of_records_by_itself() {
    do_everything_here();
    let mut cluster = RoomCluster::new(1, Format::NEWEST, |_| {}).await;
    let lock = |number| Operation::AcquireLock { key: format!("{number:0100}"), ttl_ms: 1000 };
    for round in 0..20 {
        cluster.apply(|_| (round * 1000..(round + 1) * 1000).map(lock).collect()).await;
    }
    cluster.restart(0, |_| {}).await;
    let sled = cluster.data_dir(0).join("sled");
    assert!(size(&sled) > 8 * MB, "{} bytes", size(&sled));
    let release = |key: &String| {
        let token = cluster.nodes[0].registry().read(|registry| registry.lock(key).expect("held").token);
        Operation::ReleaseLock { key: key.clone(), token }
    };
    let releases: Vec<_> = (0..20_000).map(|number| release(&format!("{number:0100}"))).collect();
    for chunk in releases.chunks(1000) {
        cluster.apply(|_| chunk.to_vec()).await;
    }
    idle().await;
    assert!(size(&sled) < 5 * MB, "{} bytes", size(&sled));
    cluster.stop().await;
}

#[tokio::test]
async fn idle_node_removes_an_ended_room_from_its_packs() {
    do_everything_here();
    let mut cluster = RoomCluster::new(1, Format::NEWEST, |_| {}).await;
    cluster.apply(|rooms| vec![rooms.end(2)]).await;
    assert!(is_in_packs(cluster.data_dir(0), 2));
    idle_after(DAY).await;
    idle_after(Duration::from_hours(1)).await;
    assert!(!is_in_packs(cluster.data_dir(0), 2));
    cluster.assert_saved(0).await;
    cluster.stop().await;
}
