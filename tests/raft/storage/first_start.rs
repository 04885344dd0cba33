//! Tests a node's first start. A node must never reuse its id after losing its log. Only the owner of the data
//! directory may read the directory.

use std::{fs, os::unix::fs::PermissionsExt, path::Path};

use roomraft::internals::StorageError;

use super::helpers::{open, run};
use crate::files::{copy, files};

#[tokio::test]
async fn open_fails_if_the_log_is_missing_after_a_crash_in_the_first_run() {
    let (folder, crashed) = (tempfile::tempdir().expect("a folder"), tempfile::tempdir().expect("a folder"));
    let storage = open(folder.path()).await.expect("opened");
    run(&storage, 0, 3).await;
    copy(folder.path(), crashed.path());
    let log = crashed.path().join("log");
    fs::remove_dir_all(&log).expect("removed");
    // Opening must fail, because the node's vote was deleted with the log. If the node started under its old id, it
    // could vote twice in one term.
    for attempt in 1..=3 {
        let error = open(crashed.path()).await.expect_err("the vote is gone");
        assert!(matches!(&error, StorageError::Damaged { path, .. } if *path == log), "attempt {attempt}: {error}");
        assert!(error.to_string().contains("the log is gone"), "attempt {attempt}: {error}");
    }
    // Deleting the whole data directory creates a new node.
    fs::remove_dir_all(crashed.path()).expect("removed");
    let new = open(crashed.path()).await.expect("opened").identity();
    assert_ne!(new.node_id, storage.identity().node_id);
}

#[tokio::test]
async fn interrupted_first_start_can_be_retried() {
    let (folder, crashed) = (tempfile::tempdir().expect("a folder"), tempfile::tempdir().expect("a folder"));
    let first = open(folder.path()).await.expect("opened").identity();
    let log = files(&folder.path().join("log")).into_iter().find(|file| file.extension().is_some());
    let log = log.expect("a log file");
    let log = log.strip_prefix(folder.path()).expect("below");
    let whole = fs::read(folder.path().join(log)).expect("read");
    assert!(!whole.is_empty());
    let steps: [(&Path, &[u8]); 6] = [
        (Path::new("lock"), b""),
        (Path::new("log/LOCK"), b""),
        (log, b""),
        (log, &whole),
        (Path::new("identity.tmp"), b"{"),
        (Path::new("identity.json"), &fs::read(folder.path().join("identity.json")).expect("read")),
    ];
    for reached in 0..=steps.len() {
        let scratch = crashed.path().join(reached.to_string());
        fs::create_dir_all(scratch.join("log")).expect("made");
        for (file, content) in &steps[..reached] {
            fs::write(scratch.join(file), content).expect("written");
        }
        let storage = open(&scratch).await.unwrap_or_else(|error| panic!("after {reached} steps: {error}"));
        let same = storage.identity().node_id == first.node_id;
        assert_eq!(same, reached == steps.len(), "after {reached} steps");
        run(&storage, 0, 3).await;
        storage.close().await.expect("closed");
    }
}

fn mode(path: &Path) -> u32 {
    fs::metadata(path).expect("there").permissions().mode() & 0o777
}

#[tokio::test]
async fn data_directory_is_readable_only_by_its_owner() {
    let parent = tempfile::tempdir().expect("a folder");
    let folder = parent.path().join("data/s1");
    open(&folder).await.expect("opened").close().await.expect("closed");
    assert_eq!(["", "log", "packs", "sled"].map(|name| mode(&folder.join(name))), [0o700; 4]);

    // Simulate the world-readable files of an older version.
    let everything =
        || files(&folder).into_iter().chain(["", "log", "packs", "sled", "snapshots"].map(|name| folder.join(name)));
    for path in everything() {
        let mode = if path.is_dir() { 0o755 } else { 0o644 };
        fs::set_permissions(path, fs::Permissions::from_mode(mode)).expect("changed");
    }
    let storage = open(&folder).await.expect("opened");
    let open_to_others: Vec<_> = everything().filter(|path| path.exists() && mode(path) & 0o077 != 0).collect();
    let in_closed_folders = ["log", "sled"].map(|name| folder.join(name));
    assert!(
        open_to_others
            .iter()
            .all(|path| in_closed_folders.iter().any(|closed| path != closed && path.starts_with(closed))),
        "{open_to_others:?}"
    );
    storage.close().await.expect("closed");
}
