//! The check of a running node's files.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use openraft::storage::RaftLogStorage;
use roomraft::{
    adapter::EventHub,
    internals::{FileCheck, Storage},
};

use super::helpers::{RAISED_AT, append, log_id, open, run, save_snapshot};
use crate::files::database;

fn log_file(dir: &Path) -> PathBuf {
    let mut files = fs::read_dir(dir.join("log")).expect("a log").flatten().map(|file| file.path());
    files.find(|path| path.extension().is_some_and(|extension| extension == "wal")).expect("a file")
}

fn replace_with_copy(path: &Path) -> io::Result<()> {
    fs::copy(path, path.with_extension("copy"))?;
    fs::rename(path.with_extension("copy"), path)
}

fn change_a_room(path: &Path) -> io::Result<()> {
    let mut bytes = fs::read(path)?;
    let at = bytes.windows(6).position(|text| text == b"state-").expect("a saved room");
    bytes[at] ^= 1;
    fs::write(path, bytes)
}

#[tokio::test]
async fn lost_or_changed_files_are_named() {
    type Harm = fn(&Path) -> io::Result<()>;
    let cases: [(Harm, &str); 13] = [
        (|dir| fs::remove_dir_all(dir), "data is gone"),
        (|dir| fs::remove_file(dir.join("lock")), "lock is gone"),
        (|dir| fs::remove_file(dir.join("identity.json")), "identity.json is gone"),
        (|dir| fs::remove_file(dir.join("checkpoint")), "checkpoint is gone"),
        (|dir| fs::remove_file(database(dir).join("db")), "db is gone"),
        (|dir| fs::remove_dir_all(dir.join("packs")), "packs is gone"),
        (|dir| fs::remove_file(log_file(dir)), ".wal is gone"),
        (|dir| fs::write(dir.join("identity.json"), "{"), "identity.json is unusable"),
        (|dir| fs::write(dir.join("binding.json"), "{"), "binding.json is unusable"),
        (|dir| replace_with_copy(&dir.join("lock")), "replaced"),
        (|dir| replace_with_copy(&log_file(dir)), "replaced"),
        (|dir| fs::write(log_file(dir), ""), "shortened"),
        (|dir| change_a_room(&log_file(dir)), "damaged"),
    ];
    for (harm, expected) in cases {
        let folder = tempfile::tempdir().expect("a folder");
        let storage = open(&folder.path().join("data")).await.expect("opened");
        run(&storage, 0, RAISED_AT).await;
        save_snapshot(&storage).await;
        let mut check = FileCheck::new(&storage);
        assert_eq!(check.fault(), None);
        // Ends the background writers, which would race with the deletions. The log stays open.
        let dir = storage.data_dir().to_owned();
        drop(storage);
        harm(&dir).expect("done");
        check.read_log();
        let fault = check.fault();
        assert!(fault.as_ref().is_some_and(|fault| fault.contains(expected)), "{expected}: {fault:?}");
    }
}

#[tokio::test]
async fn own_writes_and_deletions_are_no_fault() {
    let folder = tempfile::tempdir().expect("a folder");
    let storage = Storage::open_with_log_files_of(folder.path(), EventHub::default(), 2_000).await.expect("opened");
    let mut check = FileCheck::new(&storage);
    let (writing, ended) = std::sync::mpsc::channel::<()>();
    let checks = std::thread::spawn(move || {
        while ended.try_recv() == Err(std::sync::mpsc::TryRecvError::Empty) {
            check.read_log();
            assert_eq!(check.fault(), None);
        }
    });
    for first in (0..2 * RAISED_AT).step_by(5) {
        run(&storage, first, first + 4).await;
        append(&storage, first + 5, first + 7).await;
        storage.log().truncate_after(Some(log_id(first + 4))).await.expect("truncated");
        storage.save_cluster_id(&first.to_string()).expect("saved");
        save_snapshot(&storage).await;
        storage.log().purge(log_id(first)).await.expect("purged");
    }
    drop(writing);
    checks.join().expect("no false alarm");
}

#[tokio::test]
async fn half_written_record_is_no_fault() {
    let folder = tempfile::tempdir().expect("a folder");
    let storage = open(folder.path()).await.expect("opened");
    run(&storage, 0, 3).await;
    let file = fs::File::options().write(true).open(log_file(folder.path())).expect("opened");
    for length in (0..file.metadata().expect("a length").len()).rev() {
        file.set_len(length).expect("shortened");
        let mut check = FileCheck::new(&storage);
        assert_eq!(check.fault(), None);
        check.read_log();
        assert_eq!(check.fault(), None, "after {length} bytes");
    }
}
