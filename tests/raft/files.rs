//! Helpers that inspect, copy and damage data directories. They skip files that a running node deletes meanwhile.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

use test_support::wait::until;

pub(crate) const MB: u64 = 1024 * 1024;

/// Copies a data directory as a crash would leave it.
pub(crate) fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("made");
    for path in entries(from) {
        let target = to.join(path.file_name().expect("a name"));
        if path.is_dir() {
            copy(&path, &target);
        } else {
            unless_gone(fs::copy(&path, &target));
        }
    }
}

/// Lists the files in `folder` recursively, in the order of their paths.
pub(crate) fn files(folder: &Path) -> Vec<PathBuf> {
    entries(folder).into_iter().flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

/// Returns the total size of the files in `folder`, in bytes.
pub(crate) fn size(folder: &Path) -> u64 {
    files(folder).iter().filter_map(|file| unless_gone(fs::metadata(file))).map(|file| file.len()).sum()
}

/// Returns the files in `folder` that contain `text`, each with the offset of the first match.
pub(crate) fn find(folder: &Path, text: &str) -> Vec<(PathBuf, u64)> {
    let search = |file: PathBuf| {
        let offset = unless_gone(fs::read(&file))?.windows(text.len()).position(|part| part == text.as_bytes())?;
        Some((file, offset as u64))
    };
    files(folder).into_iter().filter_map(search).collect()
}

/// Flips one bit in place.
pub(crate) fn flip_bit(file: &Path, offset: u64) {
    let (file, mut byte) = (File::options().read(true).write(true).open(file).expect("opened"), [0]);
    file.read_exact_at(&mut byte, offset).expect("read");
    file.write_all_at(&[byte[0] ^ 1], offset).expect("written");
}

/// Returns the checkpoint, or else the full Raft snapshot.
pub(crate) fn snapshot_file(data_dir: &Path) -> PathBuf {
    let checkpoint = data_dir.join("checkpoint");
    if checkpoint.exists() { checkpoint } else { files(&data_dir.join("snapshots")).pop().expect("a Raft snapshot") }
}

/// Returns the directory of the database that the checkpoint names.
pub(crate) fn database(data_dir: &Path) -> PathBuf {
    let checkpoint = fs::read(data_dir.join("checkpoint")).expect("a checkpoint");
    let names = checkpoint.array_windows().map(|name| format!("sled/{:016x}", u64::from_be_bytes(*name)));
    names.map(|name| data_dir.join(name)).find(|path| path.exists()).expect("a database")
}

/// Keeps `stop` from making a checkpoint, so that the next start finds what a crash would leave.
pub(crate) async fn without_last_checkpoint<T>(data_dir: &Path, stop: impl Future<Output = T>) -> T {
    let obstacle = data_dir.join("checkpoint.tmp");
    until("no checkpoint is under way", async || fs::create_dir(&obstacle)).await;
    let stopped = stop.await;
    fs::remove_dir(obstacle).expect("removed");
    stopped
}

/// Flips a bit in the middle of the Raft snapshot, and returns its path. A second call undoes the first.
pub(crate) fn damage_snapshot(data_dir: &Path) -> PathBuf {
    let file = snapshot_file(data_dir);
    flip_bit(&file, fs::metadata(&file).expect("its size").len() / 2);
    file
}

/// Replaces the checkpoint by the full Raft snapshot of log entry `index`, as releases before 0.1.2 kept it.
pub(crate) fn use_full_snapshot(data_dir: &Path, index: u64, bytes: &[u8]) {
    fs::remove_file(data_dir.join("checkpoint")).expect("removed");
    fs::write(data_dir.join(format!("snapshots/{index:020}.snapshot")), bytes).expect("written");
}

/// Gives a data directory without a checkpoint the layout of release 0.1.1: no packs, and a numbered database.
pub(crate) fn use_layout_without_packs(data_dir: &Path) {
    fs::remove_dir_all(data_dir.join("packs")).expect("removed");
    fs::create_dir(data_dir.join("sled/1")).expect("made");
    fs::write(data_dir.join("sled/1/db"), "records").expect("written");
}

fn entries(folder: &Path) -> Vec<PathBuf> {
    let entries = unless_gone(fs::read_dir(folder)).into_iter().flatten();
    let mut paths: Vec<_> = entries.filter_map(unless_gone).map(|entry| entry.path()).collect();
    paths.sort();
    paths
}

fn unless_gone<T>(found: io::Result<T>) -> Option<T> {
    match found {
        Ok(found) => Some(found),
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => panic!("cannot be read: {error}"),
    }
}
