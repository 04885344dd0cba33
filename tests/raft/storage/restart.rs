//! A restart restores the state machine byte for byte, even if its store is missing or corrupt.

use std::{fs, path::Path};

use openraft::{
    RaftLogReader, RaftSnapshotBuilder,
    storage::{RaftLogStorage, RaftStateMachine},
};
use roomraft::{
    adapter::EventHub,
    model::RoomId,
    raft::internals::{IncomingSnapshot, Storage, StorageError},
};

use super::helpers::{append, copy, files, image, log_id, open, room_bytes, run, start};

async fn assert_room_bytes(storage: &Storage, index: u64) {
    let room_id = RoomId::new("arena-own").expect("an id");
    let (meta, bytes) = storage.registry().load_snapshot(&room_id).await.expect("readable").expect("there");
    assert_eq!((meta.version, bytes), (index, room_bytes(index)));
}

/// Prepares a cleanly closed data directory: Raft snapshot at 20, log purged up to 15, applied up to 30.
async fn stopped(folder: &Path) -> Vec<roomraft::registry::Record> {
    let storage = open(folder).await.expect("opened");
    run(&storage, 0, 20).await;
    storage.state_machine().get_snapshot_builder().await.build_snapshot().await.expect("built");
    storage.log().purge(log_id(15)).await.expect("purged");
    run(&storage, 21, 30).await;
    assert_room_bytes(&storage, 30).await;
    let image = image(&storage);
    storage.close().await.expect("closed");
    image
}

async fn assert_comes_back(folder: &Path, expected: &[roomraft::registry::Record], applied_at_open: Option<u64>) {
    let storage = open(folder).await.expect("opened");
    assert_eq!(storage.registry().last_applied().map(|log_id| log_id.index), applied_at_open);
    start(&storage).await;
    assert_eq!(storage.registry().last_applied(), Some(log_id(30)));
    assert_eq!(image(&storage), expected);
    assert_room_bytes(&storage, 30).await;
    storage.close().await.expect("closed");
}

#[tokio::test]
async fn store_is_reused_after_a_clean_shutdown() {
    let folder = tempfile::tempdir().expect("a folder");
    let expected = stopped(folder.path()).await;
    assert_comes_back(folder.path(), &expected, Some(30)).await;
    assert_comes_back(folder.path(), &expected, Some(30)).await;
}

#[tokio::test]
async fn store_is_rebuilt_if_missing_or_not_closed_cleanly() {
    let folder = tempfile::tempdir().expect("a folder");
    let expected = stopped(folder.path()).await;
    fs::remove_file(folder.path().join("sled.clean")).expect("removed");
    assert_comes_back(folder.path(), &expected, Some(20)).await;
    fs::remove_dir_all(folder.path().join("sled")).expect("removed");
    assert_comes_back(folder.path(), &expected, Some(20)).await;
    fs::write(folder.path().join("sled.clean"), b"not what it should be").expect("written");
    assert_comes_back(folder.path(), &expected, Some(20)).await;
}

#[tokio::test]
async fn files_left_by_a_crash_are_deleted_before_any_write() {
    let folder = tempfile::tempdir().expect("a folder");
    let expected = stopped(folder.path()).await;
    fs::remove_file(folder.path().join("sled.clean")).expect("removed");
    let half_written = folder.path().join("snapshots/half.tmp");
    fs::write(&half_written, b"half").expect("written");
    // Block the first file write, to simulate a full disk.
    let obstacle = folder.path().join("identity.tmp");
    fs::create_dir(&obstacle).expect("created");
    open(folder.path()).await.expect_err("no identity");
    assert!(!half_written.exists() && files(&folder.path().join("sled")).is_empty());
    fs::remove_dir(&obstacle).expect("removed");
    assert_comes_back(folder.path(), &expected, Some(20)).await;
}

#[tokio::test]
async fn corrupt_store_is_rebuilt() {
    let folder = tempfile::tempdir().expect("a folder");
    let expected = stopped(folder.path()).await;
    let mut rebuilt = 0;
    for file in files(&folder.path().join("sled")) {
        let bytes = fs::read(&file).expect("read");
        for part in 0..6 {
            let scratch = tempfile::tempdir().expect("a folder");
            copy(folder.path(), scratch.path());
            let target = scratch.path().join(file.strip_prefix(folder.path()).expect("below"));
            let mut garbled = bytes.clone();
            let (from, to) = (bytes.len() * part / 6, bytes.len() * (part + 1) / 6);
            for byte in &mut garbled[from..to] {
                *byte = byte.wrapping_add(0x55);
            }
            fs::write(&target, &garbled).expect("written");
            let storage = open(scratch.path()).await.expect("a garbled store is no error");
            rebuilt += usize::from(storage.registry().last_applied() == Some(log_id(20)));
            start(&storage).await;
            assert_eq!(image(&storage), expected, "{} part {part}", file.display());
            assert_room_bytes(&storage, 30).await;
        }
    }
    assert!(rebuilt > 0, "the damage was never noticed");
}

#[tokio::test]
async fn open_fails_if_the_snapshot_is_corrupt_and_the_log_is_purged() {
    let folder = tempfile::tempdir().expect("a folder");
    stopped(folder.path()).await;
    fs::remove_file(folder.path().join("sled.clean")).expect("removed");
    let snapshot = files(&folder.path().join("snapshots")).pop().expect("a snapshot");
    let mut bytes = fs::read(&snapshot).expect("read");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&snapshot, bytes).expect("written");
    let error = open(folder.path()).await.expect_err("nothing to start from");
    assert!(matches!(&error, StorageError::Damaged { path, .. } if path.ends_with("snapshots")), "{error}");
}

#[tokio::test]
async fn interrupted_purge_is_completed_on_open() {
    let folder = tempfile::tempdir().expect("a folder");
    let open = async || Storage::open_with_log_files_of(folder.path(), EventHub::default(), 1_000).await;
    let logs = || {
        let mut logs = files(&folder.path().join("log"));
        logs.retain(|file| file.extension().is_some());
        logs.sort();
        logs
    };
    let storage = open().await.expect("opened");
    for index in 0..=30 {
        run(&storage, index, index).await;
    }
    let before = logs();
    let oldest = fs::read(&before[0]).expect("read");
    storage.state_machine().get_snapshot_builder().await.build_snapshot().await.expect("built");
    storage.log().purge(log_id(20)).await.expect("purged");
    storage.close().await.expect("closed");
    let removed = before.iter().filter(|file| !file.exists()).count();
    assert!(removed > 2 && removed + 3 < before.len(), "{removed} of {} files are gone", before.len());

    // Put back only the oldest purged file, so that the sequence of log files has a gap.
    fs::write(&before[0], &oldest).expect("written");
    let storage = open().await.expect("nothing is missing");
    assert_eq!(storage.log().try_get_log_entries(..).await.expect("read").len(), 10);
    storage.close().await.expect("closed");
    assert!(!before[0].exists());

    // Put the purged file back again. Also add an empty log file, as if a crash had interrupted log rotation.
    fs::write(&before[0], &oldest).expect("written");
    let last = logs().pop().expect("a file");
    let digits: String =
        last.to_string_lossy().rsplit('-').next().expect("a number").chars().filter(char::is_ascii_digit).collect();
    let end = digits.parse::<u64>().expect("a number") + fs::metadata(&last).expect("its size").len() + 100;
    let digits = format!("{end:020}");
    let groups =
        [&digits[..2], &digits[2..5], &digits[5..8], &digits[8..11], &digits[11..14], &digits[14..17], &digits[17..]];
    fs::write(last.with_file_name(format!("r-{}.wal", groups.join("_"))), []).expect("made");
    let storage = open().await.expect("nothing is missing");
    assert_eq!(storage.log().try_get_log_entries(..).await.expect("read").len(), 10);
    storage.close().await.expect("closed");
    assert!(!before[0].exists());

    // If an unpurged file is missing, opening fails and deletes nothing.
    fs::write(&before[0], &oldest).expect("written");
    fs::remove_file(&logs()[3]).expect("removed");
    let refused = open().await;
    assert!(matches!(refused, Err(StorageError::Damaged { .. })), "{refused:?}");
    assert!(before[0].exists());
}

#[tokio::test]
async fn installed_snapshot_replaces_state_durably() {
    let (leader, follower) = (tempfile::tempdir().expect("a folder"), tempfile::tempdir().expect("a folder"));
    let source = open(leader.path()).await.expect("opened");
    run(&source, 0, 30).await;
    let snapshot = source.state_machine().get_snapshot_builder().await.build_snapshot().await.expect("built");

    let hub = EventHub::default();
    let target = Storage::open(follower.path(), hub.clone()).await.expect("opened");
    run(&target, 0, 4).await;
    let mut events = hub.subscribe(roomraft::adapter::EventFilter::All, None);
    let mut incoming: IncomingSnapshot = target.snapshots().receive(snapshot.snapshot.length()).expect("made");
    while incoming.received() < snapshot.snapshot.length() {
        incoming.write_chunk(&snapshot.snapshot.read_chunk(incoming.received()).expect("read")).expect("taken");
    }
    let received = incoming.finish().expect("whole");
    target.state_machine().install_snapshot(&snapshot.meta, received).await.expect("installed");
    assert_eq!(events.next().await, Some(roomraft::adapter::EventItem::Lagged));
    assert_eq!(image(&target), image(&source));
    assert_room_bytes(&target, 30).await;
    target.log().purge(log_id(30)).await.expect("purged");
    run(&target, 31, 33).await;
    run(&source, 31, 33).await;
    let expected = image(&source);
    assert_eq!(image(&target), expected);

    // The state survives both a clean shutdown and a crash.
    target.close().await.expect("closed");
    for crashed in [false, true] {
        if crashed {
            fs::remove_file(follower.path().join("sled.clean")).expect("removed");
        }
        let target = open(follower.path()).await.expect("opened");
        start(&target).await;
        assert_eq!(image(&target), expected);
        assert_room_bytes(&target, 33).await;
        target.close().await.expect("closed");
    }
}

#[tokio::test]
async fn entries_applied_during_a_snapshot_build_are_not_in_the_snapshot() {
    let folder = tempfile::tempdir().expect("a folder");
    let storage = open(folder.path()).await.expect("opened");
    run(&storage, 0, 30).await;
    let expected = image(&storage);
    let mut builder = storage.state_machine().get_snapshot_builder().await;
    for index in 31..=90 {
        run(&storage, index, index).await;
    }
    let snapshot = builder.build_snapshot().await.expect("built");
    assert_eq!(snapshot.meta.last_log_id, Some(log_id(30)));

    let other = tempfile::tempdir().expect("a folder");
    let target = open(other.path()).await.expect("opened");
    let copy = target.snapshots().receive(snapshot.snapshot.length()).and_then(|mut incoming| {
        while incoming.received() < snapshot.snapshot.length() {
            incoming.write_chunk(&snapshot.snapshot.read_chunk(incoming.received())?)?;
        }
        incoming.finish()
    });
    target.state_machine().install_snapshot(&snapshot.meta, copy.expect("copied")).await.expect("installed");
    assert_eq!(image(&target), expected);
    assert_room_bytes(&target, 30).await;
    drop(builder);
    assert_room_bytes(&storage, 90).await;
}

#[tokio::test]
async fn data_directory_is_locked_while_open_and_keeps_the_node_identity() {
    let folder = tempfile::tempdir().expect("a folder");
    let storage = open(folder.path()).await.expect("opened");
    let first = storage.identity();
    assert!(matches!(open(folder.path()).await, Err(StorageError::InUse { .. })));
    storage.save_cluster_id("c-1").expect("saved");
    run(&storage, 0, 3).await;
    storage.close().await.expect("closed");
    let storage = open(folder.path()).await.expect("opened");
    let second = storage.identity();
    assert_eq!((second.node_id, second.incarnation), (first.node_id, first.incarnation + 1));
    assert_eq!(second.cluster_id.as_deref(), Some("c-1"));
    assert_eq!(storage.log().try_get_log_entries(0..=3).await.expect("read").len(), 4);
    storage.close().await.expect("closed");

    fs::remove_dir_all(folder.path().join("log")).expect("removed");
    let error = open(folder.path()).await.expect_err("the vote is gone");
    assert!(error.to_string().contains("the log is gone"), "{error}");
}

#[tokio::test]
async fn installed_snapshot_survives_immediate_crash() {
    let (leader, follower) = (tempfile::tempdir().expect("a folder"), tempfile::tempdir().expect("a folder"));
    let source = open(leader.path()).await.expect("opened");
    run(&source, 0, 30).await;
    let snapshot = source.state_machine().get_snapshot_builder().await.build_snapshot().await.expect("built");
    let target = open(follower.path()).await.expect("opened");
    run(&target, 0, 4).await;
    // The follower has uncommitted entries, which are truncated before the snapshot arrives.
    append(&target, 5, 35).await;
    target.log().truncate_after(Some(log_id(4))).await.expect("truncated");
    let mut incoming = target.snapshots().receive(snapshot.snapshot.length()).expect("made");
    while incoming.received() < snapshot.snapshot.length() {
        incoming.write_chunk(&snapshot.snapshot.read_chunk(incoming.received()).expect("read")).expect("taken");
    }
    let received = incoming.finish().expect("whole");
    target.state_machine().install_snapshot(&snapshot.meta, received).await.expect("installed");

    // Simulate a crash before the log is purged, by copying the data directory while it is open.
    let crashed = tempfile::tempdir().expect("a folder");
    copy(follower.path(), crashed.path());
    let again = open(crashed.path()).await.expect("opened");
    start(&again).await;
    assert_eq!(image(&again), image(&source));
    assert_room_bytes(&again, 30).await;
    let state = again.log().get_log_state().await.expect("read");
    assert_eq!(state.last_log_id, Some(log_id(30)), "nothing is left of what was truncated");
    run(&again, 31, 33).await;
    run(&source, 31, 33).await;
    assert_eq!(image(&again), image(&source));
}
