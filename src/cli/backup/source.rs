//! Where a backup is read from: a node, a file, a pipe or standard input.

use std::{
    fs::File,
    io::{self, Read, Write},
    path::Path,
};

use bytes::Bytes;

use super::STANDARD_STREAM;
use crate::{
    cli::{Failure, query::ChangeRequest},
    model::{RoomId, RoomRegistration},
    raft::{RecoveryError, VerifiedBackup, backup_room, verify_backup},
};

/// A backup that can be read once.
pub(in crate::cli) struct Source {
    name: String,
    reader: Box<dyn Read>,
}

impl Source {
    pub(in crate::cli) fn download(request: &ChangeRequest, is_partial: bool) -> Result<Self, Failure> {
        let reader = Box::new(request.download(if is_partial { "/admin/partial-backup" } else { "/admin/backup" })?);
        Ok(Self { name: format!("the backup from {}", request.query.ops), reader })
    }

    pub(in crate::cli) fn open(path: &Path) -> Result<Self, Failure> {
        if path == STANDARD_STREAM {
            return Ok(Self { name: "standard input".to_owned(), reader: Box::new(io::stdin()) });
        }
        let name = path.display().to_string();
        let file = File::open(path).map_err(|error| unusable(&name, error))?;
        Ok(Self { name, reader: Box::new(file) })
    }

    /// Copies the backup to a temporary file, for commands that read it twice.
    pub(in crate::cli) fn spool<F: Write>(self, create: fn() -> io::Result<F>) -> Result<F, Failure> {
        let cannot_write = |error| {
            Failure::Fault(format!(
                "cannot write a temporary file ({error}): set TMPDIR, or give --input a regular file"
            ))
        };
        let mut file = create().map_err(cannot_write)?;
        self.copy(&mut file, cannot_write)?;
        Ok(file)
    }

    /// Verifies the backup, and returns the first of these rooms that it has, with its encoded snapshot.
    pub(in crate::cli) fn room(self, room_ids: &[RoomId]) -> Result<Option<(RoomRegistration, Bytes)>, Failure> {
        backup_room(self.reader, room_ids).map_err(|error| unusable(&self.name, error))
    }

    pub(super) fn check(self) -> Result<VerifiedBackup, Failure> {
        verify_backup(self.reader).map_err(|error| unusable(&self.name, error))
    }

    /// Copies and verifies the backup in one pass, since a pipe cannot be read back.
    pub(super) fn copy(
        self,
        writer: impl Write,
        cannot_write: impl FnOnce(io::Error) -> Failure,
    ) -> Result<VerifiedBackup, Failure> {
        let mut tee = Tee { reader: self.reader, writer, write_error: None };
        verify_backup(&mut tee)
            .map_err(|error| tee.write_error.map_or_else(|| unusable(&self.name, error), cannot_write))
    }
}

fn unusable(name: &str, source: io::Error) -> Failure {
    Failure::Fault(RecoveryError::Backup { path: name.into(), source }.to_string())
}

/// A reader that copies all bytes it reads to `writer`.
struct Tee<W> {
    reader: Box<dyn Read>,
    writer: W,
    /// The error from `writer`, if any. Kept apart from read errors, so that a full disk is not reported as a damaged
    /// backup.
    write_error: Option<io::Error>,
}

impl<W: Write> Read for Tee<W> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.reader.read(buffer)?;
        self.writer.write_all(&buffer[..count]).map_err(|error| self.write_error.insert(error).kind())?;
        Ok(count)
    }
}
