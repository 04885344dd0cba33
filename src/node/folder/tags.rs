//! Names the content of files, for `ETag`. Blocks.
//!
//! Size and time would not do: two builds of a page often have the same size, and images give all files the same time.
//! A checksum is also the same on all nodes.

use std::{
    collections::HashMap,
    fs::{File, Metadata},
    io::{self, BufRead, BufReader},
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use parking_lot::Mutex;

use crate::platform::files;

/// Beyond this many files, all checksums are forgotten. Each release has new names.
const KNOWN_MAX: usize = 20_000;
/// File systems count time in steps of up to this, so a file that is newer may change again unnoticed.
const TIME_STEP_MAX: Duration = Duration::from_secs(2);

/// The size of a file, and the time of its last change.
type Stamp = (u64, SystemTime);

#[derive(Default)]
pub(super) struct Tags(Mutex<HashMap<PathBuf, (Stamp, u32)>>);

impl Tags {
    pub(super) fn of(&self, path: &Path, metadata: &Metadata) -> io::Result<String> {
        let stamp = (metadata.len(), files::changed_at(metadata)?);
        let known = self.0.lock().get(path).filter(|(known, _)| *known == stamp).map(|(_, checksum)| *checksum);
        let checksum = known.map_or_else(|| self.read(path, stamp), Ok)?;
        Ok(format!("{:x}-{checksum:08x}", stamp.0))
    }

    fn read(&self, path: &Path, stamp: Stamp) -> io::Result<u32> {
        let is_settled = stamp.1.elapsed().unwrap_or_else(|ahead| ahead.duration()) > TIME_STEP_MAX;
        let mut file = BufReader::with_capacity(64 * 1024, File::open(path)?);
        let mut hasher = crc32fast::Hasher::new();
        while let bytes @ [_, ..] = file.fill_buf()? {
            hasher.update(bytes);
            let length = bytes.len();
            file.consume(length);
        }
        let checksum = hasher.finalize();
        let mut known = self.0.lock();
        if known.len() >= KNOWN_MAX {
            known.clear();
        }
        if is_settled {
            known.insert(path.to_owned(), (stamp, checksum));
        }
        Ok(checksum)
    }
}

#[cfg(all(test, unix))]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn known_checksum_is_used_until_the_file_changes_even_with_its_size_and_time() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let tags = Tags::default();
        let write = |text| {
            fs::write(&file, text).and_then(|()| file.as_file().set_modified(SystemTime::UNIX_EPOCH)).unwrap();
            (3, files::changed_at(&file.path().metadata().unwrap()).unwrap())
        };
        let stamp = write("one");
        let tag = || tags.of(file.path(), &file.path().metadata().unwrap()).unwrap();
        tags.0.lock().insert(file.path().to_owned(), (stamp, 7));
        assert_eq!(tag(), "3-00000007");
        // Until the file system's clock has moved.
        while write("two") == stamp {}
        assert_eq!(tag(), format!("3-{:08x}", crc32fast::hash(b"two")));
    }
}
