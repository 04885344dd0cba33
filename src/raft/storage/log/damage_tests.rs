//! Tests of a log whose files are truncated, damaged or missing.

use std::{
    fs,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use bytes::Bytes;
use codeq::Encode;
use openraft::{
    RaftLogReader,
    storage::{IOFlushed, RaftLogStorage},
    type_config::TypeConfigExt,
    vote::leader_id_adv::LeaderId,
};
use raft_log::{RaftLogAction, api::raft_log_writer::RaftLogWriter};

use super::{
    FILE_BYTES, LogStore,
    codec::{StoredLogId, StoredPayload, StoredVote},
    flush::LogTypes,
    torn_tail::{Record, log_files, prepare},
};
use crate::{
    model::{Epoch, RoomEpoch, RoomId},
    raft::{
        batch::{Batch, Proposal},
        storage::error::StorageError,
        types::{Entry, EntryPayload, LogId, TypeConfig, Vote},
    },
    registry::Operation,
};

const LEADER: LeaderId<u64, u64> = LeaderId { term: 1, node_id: 2 };

/// Builds the test entry for `index`. Entry 0 holds no command, as in a real cluster.
fn entry(index: u64) -> Entry {
    if index == 0 {
        return Entry { log_id: LogId { leader_id: LEADER, index }, payload: EntryPayload::Blank };
    }
    saving(LEADER.term, index, 5 + usize::try_from(index % 40).expect("small"))
}

/// Returns an entry of 1 MiB, written by the leader of `term`.
fn large(term: u64, index: u64) -> Entry {
    saving(term, index, 1024 * 1024)
}

/// Returns an entry that saves a room of `size` bytes.
fn saving(term: u64, index: u64, size: usize) -> Entry {
    let room = RoomEpoch { room_id: RoomId::new("arena-1").expect("an id"), epoch: Epoch(3) };
    let operation = Operation::SaveSnapshot { room, version: index, bytes: Bytes::from(vec![b'x'; size]), ttl_ms: 0 };
    let proposal = Proposal::new(&operation).expect("plain data");
    let batch = Batch::new([&proposal]).expect("plain data").at(1_000 + index);
    Entry { log_id: LogId { leader_id: LeaderId { term, ..LEADER }, index }, payload: EntryPayload::Normal(batch) }
}

async fn append(log: &mut LogStore, entries: Vec<Entry>) {
    let (callback, durable) = TypeConfig::oneshot();
    log.append(entries, IOFlushed::signal(callback)).await.expect("appended");
    durable.await.expect("told").expect("durable");
}

/// Writes a log of entries 0 to `last` and closes it; returns its only file.
async fn write_log(folder: &Path, last: u64) -> PathBuf {
    let mut log = LogStore::open(folder, false, FILE_BYTES).expect("opened");
    log.save_vote(&Vote { leader_id: LEADER, committed: true }).await.expect("saved");
    for index in 0..=last {
        append(&mut log, vec![entry(index)]).await;
    }
    log.close().expect("closed");
    file(folder)
}

/// Returns the log's files, the newest last.
fn files(folder: &Path) -> Vec<PathBuf> {
    log_files(folder).expect("listed")
}

/// Returns the oldest file.
fn file(folder: &Path) -> PathBuf {
    files(folder).swap_remove(0)
}

/// Writes `bytes` as a log file in a temporary directory, opens that log, and returns its entries.
async fn open_copy(name: &Path, bytes: &[u8]) -> Result<Vec<Entry>, StorageError> {
    let folder = tempfile::tempdir().expect("a folder");
    fs::write(folder.path().join(name.file_name().expect("a name")), bytes).expect("written");
    let mut log = LogStore::open(folder.path(), false, FILE_BYTES)?;
    let entries = log.try_get_log_entries(0..1_000).await.expect("read");
    assert!(log.read_vote().await.expect("read").is_some() || entries.is_empty());
    log.close().expect("closed");
    Ok(entries)
}

#[tokio::test]
async fn acknowledged_entries_survive_a_torn_final_write() {
    let folder = tempfile::tempdir().expect("a folder");
    let name = write_log(folder.path(), 10).await;
    let acknowledged = fs::read(&name).expect("read").len();
    {
        let mut log = LogStore::open(folder.path(), false, FILE_BYTES).expect("opened");
        append(&mut log, (11..=14).map(entry).collect()).await;
        log.close().expect("closed");
    }
    let whole = fs::read(&name).expect("read");
    assert!(whole.len() > acknowledged);
    for length in (acknowledged..=whole.len()).step_by(3) {
        let entries = open_copy(&name, &whole[..length]).await.expect("a torn tail is normal");
        let expected: Vec<Entry> = (0..u64::try_from(entries.len()).expect("few")).map(entry).collect();
        assert!(entries.len() >= 11, "cut to {length}: {} entries", entries.len());
        assert_eq!(entries, expected, "cut to {length}");
    }
}

#[tokio::test]
async fn corruption_is_reported_with_the_file_name() {
    let folder = tempfile::tempdir().expect("a folder");
    let name = write_log(folder.path(), 6).await;
    let whole = fs::read(&name).expect("read");
    for position in 0..whole.len() {
        let mut garbled = whole.clone();
        garbled[position] ^= 1 << (position % 8);
        match open_copy(&name, &garbled).await {
            Err(StorageError::Damaged { path, .. }) => {
                assert_eq!(path.file_name(), name.file_name(), "byte {position}");
            }
            other => panic!("byte {position} of {} garbled: {other:?}", whole.len()),
        }
    }
}

#[tokio::test]
async fn corruption_is_detected_even_if_the_checksum_ends_in_zero() {
    let record = |Entry { log_id, payload }| {
        let payload = StoredPayload::new(payload).expect("plain data");
        Record::Action(RaftLogAction::Append(StoredLogId(log_id), payload)).encode_to_vec().expect("plain data")
    };
    let of_term = |term| Entry { log_id: LogId { leader_id: LeaderId { term, ..LEADER }, index: 3 }, ..entry(3) };
    let last = (1..10_000).map(of_term).map(record).find(|record| record.ends_with(&[0])).expect("one in 256");
    let folder = tempfile::tempdir().expect("a folder");
    let name = write_log(folder.path(), 2).await;
    let before = fs::read(&name).expect("read");
    let whole = [&before[..], &last].concat();
    assert_eq!(open_copy(&name, &whole).await.expect("whole").len(), 4);
    // Skip the checksum's last bytes: zeros there are indistinguishable from a torn write.
    for position in before.len()..whole.len() - 4 {
        let mut garbled = whole.clone();
        garbled[position] ^= 1 << (position % 8);
        let opened = open_copy(&name, &garbled).await;
        assert!(matches!(opened, Err(StorageError::Damaged { .. })), "byte {position}: {opened:?}");
    }
}

#[tokio::test]
async fn a_log_without_its_oldest_file_is_refused() {
    let folder = tempfile::tempdir().expect("a folder");
    {
        let mut log = LogStore::open(folder.path(), false, 300).expect("opened");
        for index in 0..=30 {
            append(&mut log, vec![entry(index)]).await;
        }
        log.close().expect("closed");
    }
    let files = files(folder.path());
    assert!(files.len() > 3, "{} files", files.len());
    let copy = tempfile::tempdir().expect("a folder");
    for missing in 0..files.len() - 1 {
        for (position, file) in files.iter().enumerate() {
            let target = copy.path().join(file.file_name().expect("a name"));
            if position == missing {
                let _ = fs::remove_file(target);
            } else {
                fs::copy(file, target).expect("copied");
            }
        }
        let opened = LogStore::open(copy.path(), false, FILE_BYTES);
        assert!(matches!(opened, Err(StorageError::Damaged { .. })), "file {missing} missing: {opened:?}");
    }
}

#[tokio::test]
async fn concurrent_appends_all_complete() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = LogStore::open(folder.path(), false, FILE_BYTES).expect("opened");
    let mut told = Vec::new();
    for index in 0..500 {
        let (callback, durable) = TypeConfig::oneshot();
        log.append(vec![entry(index)], IOFlushed::signal(callback)).await.expect("appended");
        told.push(durable);
    }
    for durable in told {
        durable.await.expect("told").expect("durable");
    }
    assert_eq!(log.try_get_log_entries(0..500).await.expect("read").len(), 500);
    let limited = log.limited_get_log_entries(499, 500).await.expect("read");
    assert_eq!(limited, [entry(499)]);
    log.close().expect("closed");
    let (callback, durable) = TypeConfig::oneshot();
    assert!(log.append(vec![entry(500)], IOFlushed::signal(callback)).await.is_err());
    assert!(durable.await.is_err(), "nobody is told that it is durable");
}

/// A log file for simulating power failures. The last flush wrote 60 entries, starting at the offset `synced`.
struct Cut {
    name: PathBuf,
    whole: Vec<u8>,
    synced: usize,
    _folder: tempfile::TempDir,
}

/// Number of entries written before the last flush.
const ACKNOWLEDGED: usize = 11;

async fn cut() -> Cut {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = LogStore::open(folder.path(), false, FILE_BYTES).expect("opened");
    log.save_vote(&Vote { leader_id: LEADER, committed: true }).await.expect("saved");
    for index in 0..ACKNOWLEDGED as u64 {
        append(&mut log, vec![entry(index)]).await;
    }
    let name = file(folder.path());
    let synced = fs::read(&name).expect("read").len();
    append(&mut log, (ACKNOWLEDGED as u64..ACKNOWLEDGED as u64 + 60).map(entry).collect()).await;
    let whole = fs::read(&name).expect("read");
    assert!(whole.len() > synced + 10 * 512, "{synced} of {}", whole.len());
    Cut { name, whole, synced, _folder: folder }
}

/// Asserts that the log opens, contains all acknowledged entries, and has no corrupt entry.
async fn assert_opens(cut: &Cut, bytes: &[u8], what: &str) {
    let entries = open_copy(&cut.name, bytes).await.unwrap_or_else(|error| panic!("{what}: {error}"));
    assert!(entries.len() >= ACKNOWLEDGED, "{what}: {} entries", entries.len());
    let expected: Vec<Entry> = (0..entries.len() as u64).map(entry).collect();
    assert_eq!(entries, expected, "{what}");
}

#[tokio::test]
async fn log_opens_after_partial_loss_of_last_flush() {
    let cut = cut().await;
    let length = cut.whole.len();
    for from in (cut.synced..length).step_by(61).chain(length - 5..length) {
        let mut zeroed = cut.whole.clone();
        zeroed[from..].fill(0);
        assert_opens(&cut, &zeroed, &format!("zeros from {from} of {length}")).await;
    }
    // Sectors and the new file length can reach the disk in any order.
    for seed in 0..100_u64 {
        let mut random = seed;
        let mut next = |below: usize| {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            usize::try_from(random >> 33).expect("small") % below
        };
        let mut torn = cut.whole.clone();
        for sector in cut.synced / 512..=length / 512 {
            if next(3) == 0 {
                torn[cut.synced.max(sector * 512)..length.min((sector + 1) * 512)].fill(0);
            }
        }
        torn.truncate(cut.synced + next(length - cut.synced) + 1);
        assert_opens(&cut, &torn, &format!("seed {seed}")).await;
    }
}

#[tokio::test]
async fn losing_an_already_synced_sector_is_reported_as_damage() {
    let cut = cut().await;
    for from in (0..cut.synced - 64).step_by(61) {
        let mut damaged = cut.whole.clone();
        damaged[from..cut.synced.min(from + 512)].fill(0);
        let opened = open_copy(&cut.name, &damaged).await;
        assert!(matches!(opened, Err(StorageError::Damaged { .. })), "zeros from {from}: {opened:?}");
    }
}

#[tokio::test]
async fn legacy_log_opens_with_a_torn_tail_but_not_with_earlier_damage() {
    let folder = tempfile::tempdir().expect("a folder");
    let config = raft_log::Config::new(folder.path().to_str().expect("plain text"));
    let mut log = raft_log::RaftLog::<LogTypes>::open(config.into()).expect("opened");
    log.save_vote(StoredVote(Vote { leader_id: LEADER, committed: true })).expect("saved");
    for Entry { log_id, payload } in (0..40).map(entry) {
        let payload = StoredPayload::new(payload).expect("plain data");
        log.append([(StoredLogId(log_id), payload)]).expect("appended");
    }
    drop(log);
    let name = file(folder.path());
    let whole = fs::read(&name).expect("read");
    let mut torn = whole.clone();
    let middle = whole.len() / 2;
    torn[middle..].fill(0);
    let entries = open_copy(&name, &torn).await.expect("a torn tail is normal");
    assert!((10..40).contains(&entries.len()), "{} entries", entries.len());
    let mut damaged = whole.clone();
    damaged[middle..middle + 512].fill(0);
    let opened = open_copy(&name, &damaged).await;
    assert!(matches!(opened, Err(StorageError::Damaged { .. })), "{opened:?}");
    assert_eq!(open_copy(&name, &whole).await.expect("whole").len(), 40);
}

#[tokio::test]
async fn log_opens_after_losing_start_of_newest_file() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = LogStore::open(folder.path(), false, 4_000).expect("opened");
    append(&mut log, (0..5).map(entry).collect()).await;
    append(&mut log, (5..70).map(entry).collect()).await;
    log.close().expect("closed");
    let newest = files(folder.path()).pop().expect("a file");
    let mut bytes = fs::read(&newest).expect("read");
    assert!(files(folder.path()).len() > 1 && bytes.len() > 1_000, "{} bytes in {newest:?}", bytes.len());
    bytes[..512].fill(0);
    fs::write(&newest, &bytes).expect("written");
    let mut log = LogStore::open(folder.path(), true, FILE_BYTES).expect("its first flush never ended");
    let entries = log.try_get_log_entries(0..100).await.expect("read");
    assert!((5..70).contains(&entries.len()), "{} entries", entries.len());
    log.close().expect("closed");

    // Truncating the older file must count as damage: a non-empty newer file proves that the older one was synced.
    fs::write(&newest, [0; 100]).expect("written");
    let older = file(folder.path());
    let bytes = fs::read(&older).expect("read");
    fs::write(&older, &bytes[..bytes.len() - 20]).expect("written");
    for attempt in 1..=2 {
        let opened = LogStore::open(folder.path(), true, FILE_BYTES);
        assert!(matches!(opened, Err(StorageError::Damaged { .. })), "attempt {attempt}: {opened:?}");
    }
}

#[tokio::test]
async fn newest_log_file_is_synced_at_startup() {
    let cut = cut().await;
    let folder = cut.name.parent().expect("a folder");
    let newest = fs::metadata(&cut.name).expect("there").ino();
    let synced = std::cell::RefCell::new(Vec::new());
    let sync = |file: &fs::File| {
        synced.borrow_mut().push(file.metadata()?.ino());
        file.sync_all()
    };
    prepare(folder, sync).expect("whole");
    assert_eq!(*synced.borrow(), [newest]);
    assert_eq!(fs::read(&cut.name).expect("read"), cut.whole);
    let refused = prepare(folder, |_| Err(std::io::ErrorKind::StorageFull.into()));
    assert!(matches!(refused, Err(StorageError::DiskFull { .. })), "{refused:?}");
}

#[tokio::test]
async fn log_stays_readable_after_overwrite_with_lower_term_entries() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = LogStore::open(folder.path(), false, 1_000).expect("opened");
    append(&mut log, (0..=2).map(|index| large(1, index)).collect()).await;
    append(&mut log, (3..=6).map(|index| large(5, index)).collect()).await;
    log.close().expect("closed");

    // Replace entries of term 5 with entries of term 4, as happens after two leaders in a row were partitioned.
    let mut log = LogStore::open(folder.path(), true, FILE_BYTES).expect("opened");
    log.truncate_after(Some(large(1, 2).log_id)).await.expect("truncated");
    append(&mut log, (3..=14).map(|index| large(4, index)).collect()).await;
    let mut expected: Vec<Entry> = (0..=2).map(|index| large(1, index)).collect();
    expected.extend((3..=14).map(|index| large(4, index)));
    assert_eq!(log.try_get_log_entries(0..15).await.expect("read"), expected);
    assert_eq!(log.limited_get_log_entries(2, 15).await.expect("read"), expected[2..3]);
    log.close().expect("closed");

    // The entries stay readable after a restart and after file rotation.
    let mut log = LogStore::open(folder.path(), true, 1_000).expect("opened");
    assert_eq!(log.try_get_log_entries(0..15).await.expect("read"), expected);
    assert!(log.shared.lock().keeps_tail());
    for index in 15..=18 {
        expected.push(large(6, index));
        append(&mut log, vec![large(6, index)]).await;
        assert_eq!(log.try_get_log_entries(0..50).await.expect("read"), expected);
    }
    assert!(!log.shared.lock().keeps_tail(), "raft-log reads them from its older files");
    log.close().expect("closed");
}

#[tokio::test]
async fn log_opens_after_purged_files_reappear() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut log = LogStore::open(folder.path(), false, 300).expect("opened");
    for index in 0..=30 {
        append(&mut log, vec![entry(index)]).await;
    }
    let copy = tempfile::tempdir().expect("a folder");
    let before = files(folder.path());
    for file in &before {
        fs::copy(file, copy.path().join(file.file_name().expect("a name"))).expect("copied");
    }
    log.purge(LogId { leader_id: LEADER, index: 20 }).await.expect("purged");
    append(&mut log, vec![entry(31)]).await;
    log.close().expect("closed");
    let purged: Vec<&PathBuf> = before.iter().filter(|file| !file.exists()).collect();
    assert!(purged.len() > 4, "{} files", purged.len());
    for file in purged.into_iter().step_by(2) {
        fs::copy(copy.path().join(file.file_name().expect("a name")), file).expect("copied");
    }
    // Simulate a crash during log rotation: add two empty files whose offsets lie beyond the end of the written data.
    for name in ["r-09_000_000_000_000_000_000.wal", "r-09_000_000_000_000_000_500.wal"] {
        fs::write(folder.path().join(name), []).expect("written");
    }
    let mut log = LogStore::open(folder.path(), true, FILE_BYTES).expect("nothing is lost");
    let entries = log.try_get_log_entries(21..100).await.expect("read");
    assert_eq!(entries.len(), 11);
    log.close().expect("closed");
}
