//! Disk usage depends on the live data, not on the number of past writes.

use std::{fs::File, path::Path, time::SystemTime};

use roomraft::{model::Metadata, registry::Format};

use super::{
    helpers::{incoming, install, outgoing, read_all},
    stored_rooms::{StoredRooms, assert_snapshot_holds},
};
use crate::{
    files::{MB, files},
    rooms::is_in_packs,
    time::{DAY, idle},
};

#[tokio::test]
async fn sled_frees_the_space_of_ended_rooms() {
    let metadata = Metadata::from_iter([("notes", "x".repeat(5_800))]);
    let mut stored = StoredRooms::new(Format::NEWEST, 6_000, metadata).await;
    stored.apply(|rooms| vec![rooms.save(5_999, 100)]).await;
    stored.checkpoint().await;
    assert!(stored.size("sled") > 33 * MB, "{} bytes", stored.size("sled"));

    // Keep the last rooms, so that sled cannot simply truncate its file.
    stored.apply(|rooms| (0..5_990).map(|room| rooms.end(room)).collect()).await;
    stored.checkpoint().await;
    assert!(stored.size("sled") < 2 * MB, "{} bytes", stored.size("sled"));
    stored.restarted(|_| {}).await.assert_saved().await;
}

#[tokio::test]
async fn slow_backup_keeps_one_old_version_of_each_room() {
    let mut stored = StoredRooms::saved(20, 200_000).await;
    let (backup, rooms) = (outgoing(&stored.storage).await, stored.rooms.clone());
    for _ in 0..4 {
        stored.apply(|rooms| rooms.save_all(200_000)).await;
        assert_eq!(stored.settle().await / rooms.bytes(), 2);
    }
    assert_snapshot_holds(&read_all(backup).await, &rooms).await;
    idle().await;
    assert_eq!(stored.size("packs") / rooms.bytes(), 1);
}

#[tokio::test]
async fn install_writes_only_the_rooms_that_differ() {
    let (mut leader, follower) = (StoredRooms::saved(20, 10_000).await, StoredRooms::saved(20, 10_000).await);
    leader.apply(|rooms| vec![rooms.save(3, 10_000)]).await;
    install(&follower.storage, &read_all(outgoing(&leader.storage).await).await).await;
    let packs = files(&follower.storage.data_dir().join("packs"));
    let rooms_in_packs: Vec<_> = packs.iter().map(|pack| pack.metadata().expect("its size").len() / 10_000).collect();
    assert_eq!(rooms_in_packs, [20, 1]);
}

#[tokio::test]
async fn aborted_transfer_leaves_no_rooms() {
    let (leader, follower) = (StoredRooms::saved(20, 10_000).await, StoredRooms::saved(1, 100).await);
    let (snapshot, before) = (read_all(outgoing(&leader.storage).await).await, follower.size("packs"));
    let half = incoming(&follower.storage, &snapshot[..snapshot.len() / 2]).await;
    assert!(follower.size("packs") > before);
    half.finish().await.expect_err("it is incomplete");
    assert_eq!(follower.settle().await, before);
    follower.assert_saved().await;
}

#[tokio::test]
async fn ended_room_leaves_a_pack_that_is_a_day_old() {
    let mut stored = StoredRooms::saved(3, 1_000).await;
    stored.apply(|rooms| vec![rooms.end(1)]).await;
    for (age, is_kept) in [(DAY / 2, true), (DAY, false)] {
        let backdate = |data_dir: &Path| {
            for pack in files(&data_dir.join("packs")) {
                File::open(pack).and_then(|pack| pack.set_modified(SystemTime::now() - age)).expect("changed");
            }
        };
        stored = stored.restarted(backdate).await;
        stored.settle().await;
        assert_eq!(is_in_packs(stored.storage.data_dir(), 1), is_kept, "after {age:?}");
    }
    stored.crashed(|_| {}).await.assert_saved().await;
}
