//! Damaged rooms are repaired from other nodes, or else reported.

use std::{fs, io, path::Path, time::Duration};

use futures_util::future::OptionFuture;
use roomraft::{
    adapter::EventHub,
    internals::{OutgoingSnapshot, RaftNode, check_backup, do_everything_here},
    registry::Format,
};
use test_support::ports::free_address;

use super::{
    cluster::{Place, eventually, stop_all, until},
    room_cluster::{ROOMS, RoomCluster},
};
use crate::{
    files::{damage_snapshot, database, files, flip_bit, snapshot_file},
    rooms::{damage_room, is_in_packs, room_id},
    time::{DAY, idle, idle_after},
};

async fn cluster(count: usize) -> RoomCluster {
    RoomCluster::new(count, Format::NEWEST, |_| {}).await
}

/// Reads a node's state as a backup does.
async fn backup(node: &RaftNode) -> io::Result<Vec<u8>> {
    let (mut snapshot, mut bytes) =
        (OutgoingSnapshot::new(node.registry(), node.registry().state()).await?, Vec::new());
    while let Some(chunk) = snapshot.next_chunk().await? {
        bytes.extend(chunk);
    }
    Ok(bytes)
}

#[tokio::test]
async fn load_repairs_a_room_durably_from_the_only_intact_copy() {
    let mut cluster = cluster(3).await;
    let checkpoint = snapshot_file(cluster.data_dir(0));
    let before = fs::read(&checkpoint).expect("read");
    for at in 0..2 {
        damage_room(cluster.data_dir(at), 2);
    }
    cluster.assert_saved(0).await;
    assert_eq!(cluster.nodes[0].registry().repaired_rooms(), 1);

    eventually("a new checkpoint", || fs::read(&checkpoint).expect("read") != before).await;
    cluster.crash(0).await;
    cluster.assert_saved(0).await;
    assert_eq!(cluster.nodes[0].registry().repaired_rooms(), 0);
    cluster.stop().await;
}

#[tokio::test]
async fn backup_repairs_a_room() {
    let cluster = cluster(3).await;
    damage_room(cluster.data_dir(0), 2);
    let file = tempfile::NamedTempFile::new().expect("a file");
    fs::write(&file, backup(&cluster.nodes[0]).await.expect("a backup")).expect("written");
    check_backup(file.path()).expect("it is intact");
    assert_eq!(cluster.nodes[0].registry().repaired_rooms(), 1);
    cluster.stop().await;
}

#[tokio::test]
async fn new_node_gets_intact_rooms_from_a_damaged_leader() {
    let mut cluster = cluster(3).await;
    for at in 0..3 {
        eventually("the room is written", || is_in_packs(cluster.data_dir(at), at)).await;
        damage_room(cluster.data_dir(at), at);
    }
    let peers: Vec<_> = cluster.places.iter().map(|place| place.config.listen).collect();
    let (place, index) = (Place::new("s4", free_address(), &peers), cluster.nodes[0].status().last_applied);
    cluster.nodes.push(place.joined().await);
    until("it has caught up", &cluster.nodes[3], |status| status.last_applied >= index).await;
    cluster.assert_saved(3).await;
    let repaired: Vec<_> = cluster.nodes.iter().map(|node| node.registry().repaired_rooms()).collect();
    assert!(repaired.contains(&1) && repaired[3] == 0, "{repaired:?}");
    cluster.stop().await;
}

#[tokio::test]
async fn missing_packs_are_repaired_without_a_read() {
    let mut cluster = cluster(3).await;
    cluster.restart(0, |data_dir| fs::remove_dir_all(data_dir.join("packs")).expect("removed")).await;
    eventually("all rooms are repaired", || cluster.nodes[0].registry().repaired_rooms() == ROOMS as u64).await;
    cluster.assert_saved(0).await;
    cluster.stop().await;
}

#[tokio::test]
async fn single_node_reports_a_damaged_room_until_it_ends() {
    do_everything_here();
    let mut cluster = cluster(1).await;
    damage_room(cluster.data_dir(0), 2);
    let error = cluster.nodes[0].registry().load_snapshot(&room_id(2)).await.expect_err("it is damaged");
    let refused = backup(&cluster.nodes[0]).await.expect_err("a backup would be incomplete");
    for report in [error.to_string(), refused.to_string(), cluster.problems(0)] {
        assert!(report.contains("room arena-2 is damaged"), "{report}");
    }

    // Compaction and checkpoints go on, and keep what is left of the room.
    cluster.apply(|rooms| vec![rooms.save(1, 1_000)]).await;
    for _ in 0..2 {
        idle_after(DAY).await;
    }
    assert!(is_in_packs(cluster.data_dir(0), 2) && !cluster.problems(0).contains("Raft snapshot"));

    cluster.apply(|rooms| vec![rooms.end(2)]).await;
    idle().await;
    cluster.assert_saved(0).await;
    backup(&cluster.nodes[0]).await.expect("a backup");
    cluster.stop().await;
}

#[tokio::test]
async fn single_node_reports_missing_packs_at_its_start() {
    let mut cluster = cluster(1).await;
    cluster.restart(0, |data_dir| fs::remove_dir_all(data_dir.join("packs")).expect("removed")).await;
    assert!(cluster.problems(0).contains("arena-0 (and 7 more) is damaged"), "{}", cluster.problems(0));
    cluster.apply(|rooms| rooms.save_all(1_000)).await;
    eventually("new saves end the problem", || cluster.problems(0).is_empty()).await;
    cluster.assert_saved(0).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_without_its_checkpoint_takes_the_state_of_the_others() {
    let mut cluster = cluster(3).await;
    let former = cluster.nodes[2].proposer().node;
    cluster.restart(2, |dir| fs::remove_file(dir.join("checkpoint")).expect("removed")).await;
    let index = cluster.apply(|rooms| vec![rooms.save(0, 10)]).await;
    assert!(cluster.nodes[2].status().last_applied >= index && cluster.nodes[2].proposer().node != former);
    cluster.assert_saved(2).await;
    assert!(cluster.data_dir(2).join(format!("outdated-{former:016x}/log")).exists());
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_node_that_the_others_need_names_the_file_and_keeps_its_directory() {
    for count in [1, 3] {
        let mut cluster = cluster(count).await;
        stop_all(std::mem::take(&mut cluster.nodes)).await;
        let start = async |place: &Place| RaftNode::start(place.config.clone(), EventHub::default()).await;
        let minority = OptionFuture::from(cluster.places.get(1).map(start)).await.transpose().expect("it is intact");
        let file = database(cluster.data_dir(0)).join("db");
        flip_bit(&file, 100);
        let before = files(cluster.data_dir(0));
        let refusal = start(&cluster.places[0]).await.expect_err("it is damaged").to_string();
        assert!(refusal.starts_with(&format!("{} is damaged", file.display())), "{refusal}");
        assert_eq!(files(cluster.data_dir(0)), before);
        stop_all(Vec::from_iter(minority)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn running_node_replaces_a_deleted_sled_folder() {
    let mut cluster = cluster(1).await;
    let checkpoint = cluster.data_dir(0).join("checkpoint");
    let before = fs::read(&checkpoint).expect("read");
    fs::remove_dir_all(cluster.data_dir(0).join("sled")).expect("removed");
    eventually("a new checkpoint", || fs::read(&checkpoint).expect("read") != before).await;
    cluster.crash(0).await;
    cluster.assert_saved(0).await;
    cluster.stop().await;
}

#[tokio::test]
async fn scrub_finds_damage_that_nobody_reads() {
    do_everything_here();
    let mut cluster = cluster(1).await;
    let damages: [fn(&Path); 2] = [|dir| _ = damage_snapshot(dir), |dir| flip_bit(&database(dir).join("db"), 100)];
    for damage in damages {
        damage(cluster.data_dir(0));
        idle_after(Duration::from_mins(1)).await;
        // This start would be refused if the checkpoint had not been replaced.
        cluster.crash(0).await;
    }

    for (room, after, report) in [(2, Duration::from_mins(1), "arena-2"), (3, Duration::from_hours(6), "1 more")] {
        damage_room(cluster.data_dir(0), room);
        idle_after(after).await;
        assert!(cluster.problems(0).contains(report), "after {after:?}: {}", cluster.problems(0));
    }
    cluster.stop().await;
}
