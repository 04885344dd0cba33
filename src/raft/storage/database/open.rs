//! What is done with a database while sled has it open. The functions block on I/O.

use std::{
    fs::File,
    io,
    panic::{AssertUnwindSafe, catch_unwind},
    path::Path,
    sync::mpsc::Sender,
};

use sled::Db;

use super::pairs::{Pair, Reader, Values};
use crate::{
    platform::allocator,
    raft::storage::{closed_database::Contents, data_dir::DataDir},
    util::open_files::shortage,
};

/// Small, because each pair is read once.
const CACHE_BYTES: u64 = 4 * 1024 * 1024;
/// How many bytes of pairs are written between two flushes. On many file systems the log's sync waits for them.
const STEP_BYTES: usize = 256 * 1024;
/// What sled writes for them at most.
const STEP_SPACE: u64 = 8 * STEP_BYTES as u64;

impl Contents {
    fn add(&mut self, key: &[u8], value: &[u8]) {
        let mut hasher = crc32fast::Hasher::new_with_initial(crc32fast::hash(key));
        hasher.update(value);
        self.checksum = self.checksum.wrapping_add(hasher.finalize());
        self.bytes += (key.len() + value.len()) as u64;
    }
}

/// Opens a database for `work`, and closes it.
pub(super) fn with_database<T>(folder: &Path, work: impl FnOnce(&Db) -> io::Result<T>) -> io::Result<T> {
    let config = sled::Config::new().path(folder).cache_capacity(CACHE_BYTES).flush_every_ms(None);
    // sled may panic on a full or broken disk.
    let done = catch_unwind(AssertUnwindSafe(move || {
        let database = config.open().map_err(sled_error)?;
        let done = work(&database)?;
        database.flush().map_err(sled_error).map(|_| done)
    }));
    let done = done.unwrap_or_else(|_| Err(io::Error::other("sled panicked")))?;
    // sled's own threads use the database a little longer, until they release the lock on its file.
    let file = File::open(folder.join("db"))?;
    file.lock()?;
    // A scan takes up to 40 MB, which glibc would keep for each thread that has made one.
    if file.metadata()?.len() > CACHE_BYTES {
        crossbeam_epoch::pin().flush();
        allocator::trim();
    }
    Ok(done)
}

/// Reads on if nobody receives, since a damaged database is the better explanation.
#[expect(clippy::needless_pass_by_value, reason = "the receiver ends when it is dropped")]
pub(super) fn scan(database: &Db, batches: Sender<Values>) -> io::Result<Contents> {
    let (mut contents, mut reader) = (Contents::default(), Reader::default());
    for pair in stored_pairs(database) {
        let (key, value) = pair?;
        contents.add(&key, &value);
        if let Some(batch) = reader.read(&key, &value) {
            let _ = batches.send(batch);
        }
    }
    let _ = batches.send(reader.values);
    Ok(contents)
}

/// Compares the database with `pairs`, and writes the difference. So nothing needs to track changes. A pair that is out
/// of order only costs a write.
pub(super) fn update(database: &Db, pairs: &mut dyn Iterator<Item = Pair>, dir: &DataDir) -> io::Result<Contents> {
    let (mut writes, mut unflushed) = (0, 0);
    let mut write = |key: &[u8], value: Option<Vec<u8>>| {
        unflushed += key.len() + value.as_ref().map_or(0, Vec::len);
        value.map_or_else(|| database.remove(key), |value| database.insert(key, value)).map_err(sled_error)?;
        writes += 1;
        free_old_pages(writes);
        if unflushed >= STEP_BYTES {
            unflushed = 0;
            database.flush().map_err(sled_error)?;
            dir.require_free(STEP_SPACE)?;
        }
        io::Result::Ok(())
    };
    let mut contents = Contents::default();
    let mut stored = stored_pairs(database);
    let mut next = stored.next().transpose()?;
    for (key, value) in pairs {
        dir.check_open()?;
        contents.add(&key, &value);
        let mut is_stored = false;
        while let Some((old_key, old_value)) = next.take_if(|(old_key, _)| **old_key <= *key) {
            if old_key == key {
                is_stored = old_value == value;
            } else {
                write(&old_key, None)?;
            }
            next = stored.next().transpose()?;
        }
        if !is_stored {
            write(&key, Some(value))?;
        }
    }
    while let Some((old_key, _)) = next {
        write(&old_key, None)?;
        next = stored.next().transpose()?;
    }
    Ok(contents)
}

fn stored_pairs(database: &Db) -> impl Iterator<Item = io::Result<(sled::IVec, sled::IVec)>> {
    database.iter().enumerate().map(|(count, pair)| {
        free_old_pages(count);
        pair.map_err(sled_error)
    })
}

/// sled leaves its obsolete pages to crossbeam-epoch, which is so slow that a large database would use gigabytes.
fn free_old_pages(count: usize) {
    // Each change leaves about four, and one call frees up to 512.
    if count.is_multiple_of(64) {
        crossbeam_epoch::pin().flush();
    }
}

fn sled_error(error: sled::Error) -> io::Error {
    match error {
        // sled has replaced the OS message with debug output, so use the error kind for a readable message.
        sled::Error::Io(error) if error.kind() != io::ErrorKind::Other => {
            shortage(&error.to_string()).unwrap_or_else(|| error.kind().into())
        }
        sled::Error::Io(error) => error,
        other => io::Error::other(other),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use rand::{RngExt, SeedableRng, rngs::StdRng};

    use super::*;

    #[test]
    fn database_holds_the_last_pairs_whatever_their_order() {
        let folder = tempfile::tempdir().expect("a folder");
        let (dir, mut chance) = (DataDir::new(folder.path()), StdRng::seed_from_u64(1));
        for (round, share) in [0.9, 0.5, 0.02, 1.0, 0.0, 0.7].into_iter().enumerate() {
            let mut pair = |key: u16| {
                let value = vec![chance.random_range(0..2); usize::from(key % 7) * 100];
                chance.random_bool(share).then(|| (key.to_be_bytes().to_vec(), value))
            };
            let expected: BTreeMap<_, _> = (0..2000).filter_map(&mut pair).collect();
            let mut pairs: Vec<Pair> = expected.clone().into_iter().collect();
            let split = pairs.len() * (round % 2) / 3;
            pairs.rotate_left(split);
            with_database(folder.path(), |database| update(database, &mut pairs.into_iter(), &dir)).expect("written");
            let read = |database: &Db| {
                stored_pairs(database).map(|pair| pair.map(|(key, value)| (key.to_vec(), value.to_vec()))).collect()
            };
            let found: BTreeMap<_, _> = with_database(folder.path(), read).expect("read");
            assert!(found == expected, "round {round}");
        }
    }
}
