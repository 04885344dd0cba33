//! A restart restores the state machine byte for byte, or is refused and deletes nothing.

use std::{fs, path::Path};

use openraft::{RaftLogReader, storage::RaftLogStorage};
use roomraft::{
    adapter::EventHub,
    internals::{Storage, StorageError},
    registry::Record,
};
use tempfile::TempDir;

use super::helpers::{
    RAISED_AT, append, check_rooms, image, install, log_id, open, outgoing, read_all, run, save_snapshot, start,
};
use crate::files::{
    copy, damage_snapshot, database, files, find, flip_bit, snapshot_file, use_full_snapshot, use_layout_without_packs,
    without_last_checkpoint,
};

/// Log indexes for Raft snapshots: in an old format, just before the format is raised, and after that.
const SNAPSHOTS: [u64; 3] = [20, RAISED_AT - 2, RAISED_AT + 20];

async fn assert_holds(storage: &Storage, expected: &[Record]) {
    assert_eq!(image(storage), expected);
    assert_eq!(check_rooms(storage).await.pop(), None);
}

/// A crashed node's data directory with a Raft snapshot, later entries, and a purged log. Before the format is raised,
/// the snapshot is a full one, as in old data.
struct Stopped {
    folder: TempDir,
    image: Vec<Record>,
    last: u64,
}

impl Stopped {
    async fn new(snapshot: u64) -> Self {
        let (folder, last) = (tempfile::tempdir().expect("a folder"), snapshot + 10);
        let storage = open(folder.path()).await.expect("opened");
        run(&storage, 0, snapshot).await;
        save_snapshot(&storage).await;
        let full = read_all(outgoing(&storage).await).await;
        storage.log().purge(log_id(snapshot - 5)).await.expect("purged");
        run(&storage, snapshot + 1, last).await;
        let image = image(&storage);
        without_last_checkpoint(folder.path(), storage.close()).await.expect("closed");
        if snapshot < RAISED_AT {
            use_full_snapshot(folder.path(), snapshot, &full);
        }
        Self { folder, image, last }
    }

    fn path(&self) -> &Path {
        self.folder.path()
    }

    async fn assert_comes_back(&self, applied_at_open: u64) {
        let storage = open(self.path()).await.expect("opened");
        assert_eq!(storage.registry().last_applied(), Some(log_id(applied_at_open)));
        start(&storage).await;
        assert_eq!(storage.registry().last_applied(), Some(log_id(self.last)));
        assert_holds(&storage, &self.image).await;
        storage.close().await.expect("closed");
    }

    /// Asserts that a start names the damaged path, and changes no file but the count of starts.
    async fn assert_refused(&self, damaged: &Path) {
        let kept =
            files(self.path()).into_iter().filter(|file| !file.ends_with("identity.json") && !file.ends_with("LOCK"));
        let kept: Vec<_> = kept.map(|file| (fs::read(&file).ok(), file)).collect();
        let error = open(self.path()).await.expect_err("it is damaged");
        assert!(matches!(&error, StorageError::Damaged { path, .. } if path.starts_with(damaged)), "{error}");
        for (bytes, file) in kept {
            assert!(fs::read(&file).ok() == bytes, "{} has changed", file.display());
        }
    }
}

#[tokio::test]
async fn start_replays_the_log_after_a_crash_and_nothing_after_a_stop() {
    for snapshot in SNAPSHOTS {
        let stopped = Stopped::new(snapshot).await;
        stopped.assert_comes_back(snapshot).await;
        stopped.assert_comes_back(stopped.last).await;
    }
}

#[tokio::test]
async fn records_are_in_sled_alone() {
    let stopped = Stopped::new(RAISED_AT + 20).await;
    stopped.assert_comes_back(RAISED_AT + 20).await;
    let storage = open(stopped.path()).await.expect("opened");
    storage.log().purge(log_id(stopped.last)).await.expect("purged");
    storage.close().await.expect("closed");
    assert_eq!(find(&stopped.path().join("packs"), "lock-1"), []);
    assert!(!fs::read(stopped.path().join("checkpoint")).expect("read").windows(6).any(|text| text == b"lock-1"));
    let sealed = database(stopped.path());
    assert_ne!(find(&sealed, "lock-1"), []);
    fs::remove_dir_all(stopped.path().join("sled")).expect("removed");
    stopped.assert_refused(&sealed).await;
}

#[tokio::test]
async fn records_move_to_sled_with_the_format() {
    let stopped = Stopped::new(20).await;
    stopped.assert_comes_back(20).await;
    assert!(files(&stopped.path().join("sled")).is_empty(), "0.2.0 would not find them there");
    let raised = Stopped::new(RAISED_AT - 2).await;
    raised.assert_comes_back(RAISED_AT - 2).await;
    assert_ne!(find(&database(raised.path()), "lock-1"), []);
}

#[tokio::test]
async fn unfinished_snapshots_are_deleted_before_any_write() {
    let stopped = Stopped::new(20).await;
    let unfinished = ["snapshots/half.tmp", "checkpoint.tmp"].map(|name| stopped.path().join(name));
    for file in &unfinished {
        fs::write(file, b"half").expect("written");
    }
    // Block the first file write, to simulate a full disk.
    let obstacle = stopped.path().join("identity.tmp");
    fs::create_dir(&obstacle).expect("created");
    open(stopped.path()).await.expect_err("no identity");
    assert!(!unfinished.iter().any(|file| file.exists()));
    fs::remove_dir(&obstacle).expect("removed");
    stopped.assert_comes_back(20).await;
}

#[tokio::test]
async fn any_damaged_or_missing_file_of_the_database_is_named() {
    let stopped = Stopped::new(RAISED_AT).await;
    let stored = files(&database(stopped.path()));
    assert!(stored.len() >= 2, "{stored:?}");
    for file in stored {
        let intact = fs::read(&file).expect("read");
        for offset in [0, intact.len() / 2, intact.len() - 1] {
            flip_bit(&file, offset as u64);
            stopped.assert_refused(&file).await;
            fs::write(&file, &intact[..offset]).expect("written");
            stopped.assert_refused(&file).await;
            fs::write(&file, &intact).expect("written");
        }
        fs::remove_file(&file).expect("removed");
        stopped.assert_refused(&file).await;
        fs::write(&file, intact).expect("written");
    }
    stopped.assert_comes_back(RAISED_AT).await;
}

#[tokio::test]
async fn next_checkpoint_survives_damage_to_either_database_or_both() {
    for (damages_current, damages_spare) in [(true, false), (false, true), (true, true)] {
        let stopped = Stopped::new(RAISED_AT).await;
        let storage = open(stopped.path()).await.expect("opened");
        let current = database(stopped.path());
        for file in files(&stopped.path().join("sled")).into_iter().filter(|file| file.ends_with("db")) {
            if if file.starts_with(&current) { damages_current } else { damages_spare } {
                flip_bit(&file, 100);
            }
        }
        start(&storage).await;
        // The second one would update the database that was current.
        save_snapshot(&storage).await;
        save_snapshot(&storage).await;
        storage.close().await.expect("closed");
        stopped.assert_comes_back(stopped.last).await;
    }
}

#[tokio::test]
async fn start_without_an_intact_snapshot_is_refused_and_deletes_nothing() {
    for snapshot in SNAPSHOTS {
        let stopped = Stopped::new(snapshot).await;
        let file = snapshot_file(stopped.path());
        let intact = fs::read(&file).expect("read");
        stopped.assert_refused(&damage_snapshot(stopped.path())).await;
        fs::remove_file(&file).expect("removed");
        stopped.assert_refused(&stopped.path().join("checkpoint")).await;
        fs::write(&file, intact).expect("written");
        stopped.assert_comes_back(snapshot).await;
    }
}

#[tokio::test]
async fn start_with_a_damaged_log_is_refused_and_deletes_nothing() {
    let stopped = Stopped::new(RAISED_AT).await;
    let log = stopped.path().join("log");
    flip_bit(&files(&log).pop().expect("a log file"), 1_000);
    stopped.assert_refused(&log).await;
}

#[tokio::test]
async fn migration_deletes_the_old_store_only_if_the_snapshot_is_intact() {
    let stopped = Stopped::new(20).await;
    use_layout_without_packs(stopped.path());
    stopped.assert_refused(&damage_snapshot(stopped.path())).await;
    damage_snapshot(stopped.path());
    stopped.assert_comes_back(20).await;
    assert!(!stopped.path().join("sled/1").exists());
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
    save_snapshot(&storage).await;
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
    for snapshot in SNAPSHOTS {
        let (leader, follower) = (tempfile::tempdir().expect("a folder"), tempfile::tempdir().expect("a folder"));
        let source = open(leader.path()).await.expect("opened");
        run(&source, 0, snapshot).await;

        let hub = EventHub::default();
        let target = Storage::open(follower.path(), hub.clone()).await.expect("opened");
        run(&target, 0, 4).await;
        let mut events = hub.subscribe(roomraft::adapter::EventFilter::All, None);
        install(&target, &read_all(outgoing(&source).await).await).await;
        assert_eq!(events.next().await, Some(roomraft::adapter::EventItem::Lagged));
        assert_holds(&target, &image(&source)).await;
        target.log().purge(log_id(snapshot)).await.expect("purged");
        run(&target, snapshot + 1, snapshot + 3).await;
        run(&source, snapshot + 1, snapshot + 3).await;
        let expected = image(&source);
        assert_eq!(image(&target), expected);

        // The state survives a crash, and then a stop.
        without_last_checkpoint(follower.path(), target.close()).await.expect("closed");
        for _ in 0..2 {
            let target = open(follower.path()).await.expect("opened");
            start(&target).await;
            assert_holds(&target, &expected).await;
            target.close().await.expect("closed");
        }
    }
}

#[tokio::test]
async fn entries_applied_during_a_snapshot_build_are_not_in_the_snapshot() {
    for snapshot in SNAPSHOTS {
        let folder = tempfile::tempdir().expect("a folder");
        let storage = open(folder.path()).await.expect("opened");
        run(&storage, 0, snapshot).await;
        let (expected, view) = (image(&storage), storage.registry().state());
        run(&storage, snapshot + 1, snapshot + 60).await;
        storage.registry().save(view).await.expect("written");
        without_last_checkpoint(folder.path(), storage.close()).await.expect("closed");
        assert_holds(&open(folder.path()).await.expect("opened"), &expected).await;
    }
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
    for snapshot in SNAPSHOTS {
        let (leader, follower) = (tempfile::tempdir().expect("a folder"), tempfile::tempdir().expect("a folder"));
        let source = open(leader.path()).await.expect("opened");
        run(&source, 0, snapshot).await;
        let target = open(follower.path()).await.expect("opened");
        run(&target, 0, 4).await;
        // The follower has uncommitted entries, which are truncated before the snapshot arrives.
        append(&target, 5, snapshot + 5).await;
        target.log().truncate_after(Some(log_id(4))).await.expect("truncated");
        install(&target, &read_all(outgoing(&source).await).await).await;

        // Simulate a crash before the log is purged, by copying the data directory while it is open.
        let crashed = tempfile::tempdir().expect("a folder");
        copy(follower.path(), crashed.path());
        let again = open(crashed.path()).await.expect("opened");
        start(&again).await;
        assert_holds(&again, &image(&source)).await;
        let state = again.log().get_log_state().await.expect("read");
        assert_eq!(state.last_log_id, Some(log_id(snapshot)), "nothing is left of what was truncated");
        run(&again, snapshot + 1, snapshot + 3).await;
        run(&source, snapshot + 1, snapshot + 3).await;
        assert_eq!(image(&again), image(&source));
    }
}
