//! The type of the Raft log on systems where raft-log does not compile.
//!
//! The type is uninhabited. It keeps the crate's API the same on all systems, so that a game needs no `cfg`.

use std::{convert::Infallible, io, path::Path, sync::Arc, time::Duration};

use openraft::{
    RaftLogReader,
    storage::{IOFlushed, LogState, RaftLogStorage},
};

use super::error::StorageError;
use crate::raft::{
    machine::Machine,
    types::{Entry, LogId, TypeConfig, Vote},
};

pub(in crate::raft) const FILE_BYTES: usize = 0;

/// A log that cannot be opened.
#[derive(Debug, Clone)]
pub struct LogStore(Infallible);

impl LogStore {
    pub(in crate::raft) fn open(folder: &Path, _must_exist: bool, _file_bytes: usize) -> Result<Self, StorageError> {
        Err(StorageError::io("open", folder, &io::ErrorKind::Unsupported.into()))
    }

    pub(in crate::raft) fn run_on(&self, _: Option<Arc<dyn Machine>>) {
        match self.0 {}
    }

    pub(in crate::raft) fn is_pristine(&self) -> bool {
        match self.0 {}
    }

    pub(in crate::raft) fn last(&self) -> Option<LogId> {
        match self.0 {}
    }

    pub(in crate::raft) fn last_purged(&self) -> Option<LogId> {
        match self.0 {}
    }

    pub(in crate::raft) fn bytes_written(&self) -> u64 {
        match self.0 {}
    }

    pub(in crate::raft) fn file_ends(&self) -> Vec<(u64, u64)> {
        match self.0 {}
    }

    pub(in crate::raft) fn file_names(&self) -> Vec<String> {
        match self.0 {}
    }

    pub(in crate::raft) fn flush_time(&self) -> Duration {
        match self.0 {}
    }

    pub(in crate::raft) fn running_flush(&self) -> Option<tokio::time::Instant> {
        match self.0 {}
    }

    pub(in crate::raft) fn failure(&self) -> Option<String> {
        match self.0 {}
    }

    pub(in crate::raft) fn close(&self) -> io::Result<()> {
        match self.0 {}
    }
}

pub(super) fn has_damage(_: &[u8]) -> bool {
    false
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<R>(&mut self, _: R) -> io::Result<Vec<Entry>> {
        match self.0 {}
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        match self.0 {}
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        match self.0 {}
    }

    async fn get_log_reader(&mut self) -> Self {
        match self.0 {}
    }

    async fn save_vote(&mut self, _: &Vote) -> io::Result<()> {
        match self.0 {}
    }

    async fn append<I>(&mut self, _: I, _: IOFlushed<TypeConfig>) -> io::Result<()> {
        match self.0 {}
    }

    async fn truncate_after(&mut self, _: Option<LogId>) -> io::Result<()> {
        match self.0 {}
    }

    async fn purge(&mut self, _: LogId) -> io::Result<()> {
        match self.0 {}
    }
}
