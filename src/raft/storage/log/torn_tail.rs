//! Checks the newest log file at startup: truncates a torn write, rejects corruption, and syncs.
//!
//! ```text
//! mark · record · record │ mark · record · recor0000000000│      a power cut: the last flush is cut off
//! mark · record · re#ord │ mark · record · record │             damage: a later flush has begun, refused
//! └──── one flush ───────┘
//! ```
//! A flush writes records and then syncs them, and the next one begins only after that. Its first record is a *mark*
//! (see [`GroupCommit::writer`](super::flush::GroupCommit::writer)). So a mark proves that everything before it in its
//! file was synced, and a file with any content proves it for all older files. Only the last flush has no such proof.
//! Nothing in it was acknowledged, unless its sync had just ended.
//!
//! **Assumed:** any part of an unsynced append may be missing on disk. Missing parts read as zeros or lie beyond the
//! end of the file. Sector writes are atomic.
//!
//! **Cut off:** everything from the first invalid record, if that record has such missing parts and no mark follows. A
//! synced record never has missing parts.
//!
//! **Refused:** any other invalid record, including any in an older file, because acknowledged entries may be gone.
//! Files of older versions have no marks; there a record is cut off only if nothing but zeros follows.
//!
//! After a `kill -9` the last flush may be only in the page cache. The node would count it as durable, so it is synced
//! before anything is read. It is also written again: after a failed sync, the kernel marks pages as clean although
//! they never reached the disk.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

use codeq::Decode;
use raft_log::{RaftLogAction, RaftLogRecord, Types, WALRecord};

use super::{codec::StoredNote, flush::LogTypes, kept_tail::KeptTail};
use crate::raft::storage::{error::StorageError, files::sync_folder};

/// A record of the log.
pub(super) type Record = RaftLogRecord<LogTypes>;

/// The first bytes of a flush mark: the record type and version.
const MARK_START: [u8; 5] = [0, 0, 0, 5, 1];
/// The unit in which a disk writes, in bytes.
const SECTOR: usize = 512;
/// Minimum number of consecutive zero bytes that indicates lost data. Valid records have fewer: an all-zero log id has
/// 24 zero bytes, and a checksum starts with 4.
const LOST_ZEROS_MIN: usize = 32;

/// The result of scanning the log files.
#[derive(Debug, Default)]
pub(in crate::raft) struct Prepared {
    /// Whether there is no log yet.
    pub(in crate::raft) is_empty: bool,
    /// The entries that raft-log may not be able to read.
    pub(in crate::raft) kept: KeptTail,
}

/// Prepares the log in `folder` for raft-log. `sync` makes a file durable. Blocks on I/O.
///
/// # Errors
/// [`StorageError::Damaged`] if acknowledged records are damaged; otherwise file system errors.
pub(in crate::raft) fn prepare(
    folder: &Path,
    sync: impl Fn(&File) -> io::Result<()>,
) -> Result<Prepared, StorageError> {
    let mut files = log_files(folder).map_err(|error| StorageError::io("read", folder, &error))?;
    // The loop visits the files from newest to oldest, and remembers here a file that has content but no valid record.
    // A file receives content only after all older files are synced. So once this variable is set, an incomplete record
    // in an older file counts as damage.
    let mut unfinished: Option<PathBuf> = None;
    while let Some(path) = files.pop() {
        let io = |error| StorageError::io("prepare", &path, &error);
        let bytes = fs::read(&path).map_err(io)?;
        if bytes.is_empty() {
            continue;
        }
        let found = Scan::of(&bytes);
        if let Some(broken) = &found.broken {
            let marked = found.marked || (found.end == 0 && has_marks(files.last()).map_err(io)?);
            if unfinished.is_some() || !is_torn(&bytes, found.end, broken, marked) {
                let detail = format!("the record at byte {}: {}", found.end, broken.error);
                return Err(StorageError::Damaged { path, detail });
            }
            let cut = bytes.len() - found.end;
            tracing::warn!(file = %path.display(), bytes = cut, "cutting off what a crash left unfinished in the log");
        }
        if found.end == 0 {
            unfinished = Some(path);
            continue;
        }
        let file = File::options().write(true).open(&path).map_err(io)?;
        let unproven = &bytes[found.last_mark..found.end];
        let written = file.write_all_at(unproven, found.last_mark as u64);
        written.and_then(|()| file.set_len(found.end as u64)).and_then(|()| sync(&file)).map_err(io)?;
        empty(unfinished.as_deref(), &sync)?;
        sync_folder(folder).map_err(io)?;
        return Ok(Prepared { is_empty: false, kept: found.kept });
    }
    empty(unfinished.as_deref(), &sync)?;
    Ok(Prepared { is_empty: true, kept: KeptTail::default() })
}

/// Returns the newest file's bytes without any torn tail, or `None` if the file is corrupt. Does no I/O.
#[cfg(all(feature = "internals", feature = "cli"))]
pub(in crate::raft) fn remains(bytes: &[u8]) -> Option<&[u8]> {
    let found = Scan::of(bytes);
    let is_damaged = found.broken.is_some_and(|broken| !is_torn(bytes, found.end, &broken, found.marked));
    (!is_damaged).then(|| &bytes[..found.end])
}

/// Empties a log file, so that raft-log removes it. The caller must verify the older log files first, because emptying
/// this file destroys the only proof that the older files were synced.
fn empty(file: Option<&Path>, sync: impl Fn(&File) -> io::Result<()>) -> Result<(), StorageError> {
    let Some(path) = file else { return Ok(()) };
    let emptied = File::options().write(true).truncate(true).open(path).and_then(|file| sync(&file));
    emptied.map_err(|error| StorageError::io("empty", path, &error))
}

/// Returns the log's files, the newest last.
pub(super) fn log_files(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        if chunked_wal::Config::parse_chunk_file_name(name).is_ok() {
            files.push(path);
        }
    }
    // The names are zero-padded numbers, so they sort numerically.
    files.sort();
    Ok(files)
}

fn has_marks(file: Option<&PathBuf>) -> io::Result<bool> {
    Ok(match file {
        Some(file) => Scan::of(&fs::read(file)?).marked,
        None => false,
    })
}

/// The result of scanning a file up to its first invalid record.
#[derive(Debug, Default)]
struct Scan {
    /// End offset of the last valid record.
    end: usize,
    /// Offset of the last mark (the record that starts a flush), or 0 if there is none.
    last_mark: usize,
    /// Whether the file contains marks (records that start a flush). Older releases wrote none.
    marked: bool,
    kept: KeptTail,
    /// The first invalid record, if any.
    broken: Option<Broken>,
}

/// A record that cannot be decoded.
#[derive(Debug)]
struct Broken {
    error: io::Error,
    /// The offset at which decoding failed.
    read_to: usize,
}

impl Scan {
    fn of(bytes: &[u8]) -> Self {
        let mut scan = Self::default();
        while scan.end < bytes.len() {
            let mut rest = &bytes[scan.end..];
            match Record::decode(&mut rest) {
                Ok(record) => {
                    scan.note(record);
                    scan.end = bytes.len() - rest.len();
                }
                Err(error) => {
                    scan.broken = Some(Broken { error, read_to: bytes.len() - rest.len() });
                    break;
                }
            }
        }
        scan
    }

    fn note(&mut self, record: Record) {
        if is_mark(&record) {
            self.marked = true;
            self.last_mark = self.end;
        }
        match record {
            WALRecord::Action(RaftLogAction::TruncateAfter(last)) => {
                self.kept.truncate(LogTypes::next_log_index(last.as_ref()));
            }
            WALRecord::Action(RaftLogAction::PurgeUpto(last)) => self.kept.purge(&last),
            WALRecord::Action(RaftLogAction::Append(log_id, payload)) => self.kept.append([(log_id, payload)]),
            WALRecord::Action(_) | WALRecord::Checkpoint(_) => {}
        }
    }
}

fn is_mark(record: &Record) -> bool {
    matches!(record, WALRecord::Checkpoint(state) if state.user_data == Some(StoredNote))
}

/// Whether the record at `start` is a torn write, as opposed to later corruption.
fn is_torn(bytes: &[u8], start: usize, broken: &Broken, marked: bool) -> bool {
    if broken.error.kind() == io::ErrorKind::UnexpectedEof {
        // The file ends in the middle of the record, so the write was torn. A corrupt length cannot cause this error,
        // because an entry's length has its own checksum.
        return true;
    }
    if !has_lost_bytes(bytes, start, broken.read_to) {
        return false;
    }
    if marked {
        return !has_mark_after(&bytes[start..]);
    }
    let content = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    content < broken.read_to
}

/// Whether the record in `start..read_to` contains zeros that indicate unwritten data.
fn has_lost_bytes(bytes: &[u8], start: usize, read_to: usize) -> bool {
    let mut from = start;
    while from < read_to {
        let zeros = bytes[from..].iter().take_while(|byte| **byte == 0).count();
        // If the first sector of a flush never reached the disk, the record reads as zeros up to the next sector
        // boundary. Every valid record also starts with three zero bytes. So the zeros indicate a loss only if the
        // boundary is more than three bytes away.
        let to_next_sector = SECTOR - start % SECTOR;
        let lost_sector = from == start && zeros >= to_next_sector && to_next_sector > 3;
        let lost_end = zeros > 0 && from + zeros == bytes.len() && !contradicts_checksum(&bytes[start..]);
        if zeros >= LOST_ZEROS_MIN || lost_sector || lost_end {
            return true;
        }
        from += zeros + 1;
    }
    false
}

/// Whether a record is complete but has a wrong checksum, which indicates corruption instead of a torn write. Zeros at
/// the end of the stored checksum are not compared, because those bytes may be unwritten. The zeros alone do not prove
/// a torn write: one valid checksum in 256 also ends in a zero.
fn contradicts_checksum(record: &[u8]) -> bool {
    let Some((content, stored)) = record.split_last_chunk::<8>() else { return false };
    let computed = u64::from(crc32fast::hash(content)).to_be_bytes();
    let written = stored.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    stored[..written] != computed[..written] && Record::decode(&[content, &computed].concat()[..]).is_ok()
}

fn has_mark_after(bytes: &[u8]) -> bool {
    // Player data cannot be mistaken for a flush mark: a mark starts with zero bytes, and player data is stored as text
    // without zero bytes.
    let starts = bytes.windows(MARK_START.len()).enumerate().filter(|(_, window)| *window == MARK_START);
    starts.into_iter().any(|(at, _)| Record::decode(&bytes[at..]).is_ok_and(|record| is_mark(&record)))
}
