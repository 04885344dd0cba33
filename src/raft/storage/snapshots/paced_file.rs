//! Writes a large file without disturbing the log: it syncs in steps, and stops before the disk is full.

use std::{
    fs::File,
    io::{self, BufWriter, Write},
    path::Path,
};

use crate::{raft::storage::data_dir::DataDir, util::private_files::create_file};

const BUFFER_BYTES: usize = 1024 * 1024;
/// Bytes between two syncs. On many file systems the log's sync waits for them.
const STEP_BYTES: usize = 4 * BUFFER_BYTES;

#[derive(Debug)]
pub(super) struct PacedFile<'a> {
    file: File,
    dir: &'a DataDir,
    unsynced: usize,
}

impl<'a> PacedFile<'a> {
    pub(super) fn create(path: &Path, dir: &'a DataDir) -> io::Result<BufWriter<Self>> {
        Ok(BufWriter::with_capacity(BUFFER_BYTES, Self { file: create_file(path)?, dir, unsynced: 0 }))
    }

    pub(super) fn copy(from: &Path, to: &Path, dir: &'a DataDir) -> io::Result<()> {
        let mut copy = Self::create(to, dir)?;
        io::copy(&mut File::open(from)?, &mut copy)?;
        copy.flush()
    }

    pub(super) fn sync(&mut self) -> io::Result<()> {
        self.unsynced = 0;
        self.file.sync_all()
    }
}

impl Write for PacedFile<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.dir.check_open()?;
        // Less than the usual reserve, because only a snapshot lets the log shrink.
        self.dir.require_free(2 * bytes.len() as u64)?;
        if self.unsynced >= STEP_BYTES {
            self.sync()?;
        }
        self.file.write(bytes).inspect(|written| self.unsynced += written)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
