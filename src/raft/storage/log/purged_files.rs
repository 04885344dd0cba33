//! Deletes purged log files that have reappeared after a power failure.
//!
//! A purge deletes the oldest files and then syncs the directory. Some file systems persist deletions in any order, so
//! of files 1, 2 and 3 only file 2 may be gone. raft-log treats such a gap as corruption. The gap is harmless if the
//! later files record that everything before them was purged.

use std::{fs, io, path::Path};

use codeq::Decode;
use raft_log::{RaftLogAction, WALRecord};

use super::{
    codec::StoredLogId,
    torn_tail::{Record, log_files},
};
use crate::raft::storage::files::sync_folder;

/// Deletes log files that an interrupted purge left behind. Looks for a gap in the sequence of files. If the files
/// after the gap record that all earlier entries were purged, deletes the files before the gap. Blocks on I/O.
///
/// A gap can also precede the last file, which may be created before its predecessor is fully written.
/// [`torn_tail`](super::torn_tail) handles that case. If there is any other gap, nothing is deleted.
pub(in crate::raft) fn remove_purged(folder: &Path) -> io::Result<()> {
    let mut files = log_files(folder)?;
    // Skip empty files at the end: raft-log creates a file before it writes to it.
    while let Some(file) = files.last()
        && fs::metadata(file)?.len() == 0
    {
        files.pop();
    }
    for behind_gap in (1..files.len()).rev().filter(|place| !follows(&files[place - 1], &files[*place])) {
        if all_before_is_purged(&files[behind_gap..])? {
            for file in &files[..behind_gap] {
                tracing::warn!(file = %file.display(), "removing a part of the log that was purged before a power cut");
                fs::remove_file(file)?;
            }
            return sync_folder(folder);
        }
        if behind_gap + 1 < files.len() {
            break;
        }
    }
    Ok(())
}

/// Whether the second file begins where the first one ends.
fn follows(file: &Path, next: &Path) -> bool {
    let end = first_byte(file).map(|first| first + fs::metadata(file).map_or(0, |file| file.len()));
    end == first_byte(next)
}

/// Returns the file's byte offset in the whole log, parsed from its name.
fn first_byte(file: &Path) -> Option<u64> {
    chunked_wal::Config::parse_chunk_file_name(file.file_name()?.to_str()?).ok()
}

/// Whether these consecutive files record that all earlier entries were purged.
fn all_before_is_purged(files: &[impl AsRef<Path>]) -> io::Result<bool> {
    let mut before: Option<Option<StoredLogId>> = None;
    let mut purged: Option<StoredLogId> = None;
    for file in files {
        let bytes = fs::read(file)?;
        let mut rest = &bytes[..];
        while let Ok(record) = Record::decode(&mut rest) {
            match record {
                WALRecord::Checkpoint(state) => {
                    purged = purged.max(state.purged().cloned());
                    // Each file starts with a checkpoint of the log state.
                    before.get_or_insert_with(|| state.last().cloned());
                }
                WALRecord::Action(RaftLogAction::PurgeUpto(last)) => purged = purged.max(Some(last)),
                WALRecord::Action(_) => {}
            }
        }
    }
    Ok(before.is_some_and(|before| before <= purged))
}
