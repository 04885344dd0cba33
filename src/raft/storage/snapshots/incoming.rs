//! Receives a full snapshot from the leader, straight into the packs.

use std::{io, sync::Arc};

use bytes::Bytes;

use super::format::Parser;
use crate::raft::storage::{
    data_dir::{DataDir, RESERVE_BYTES},
    state::{loader::Loader, shared_registry::SharedRegistry, view::StateView},
};

/// A full snapshot that is being received. Dropping it frees what it has written.
#[derive(Debug)]
pub struct IncomingSnapshot {
    dir: Arc<DataDir>,
    parser: Parser,
    loader: Loader,
    length: u64,
    /// The free space to leave on the disk.
    reserve: u64,
}

impl IncomingSnapshot {
    /// Begins to receive `length` bytes.
    ///
    /// # Errors
    /// `StorageFull` if the disk is too small, which also stops the node: it could never catch up.
    pub async fn new(shared: &SharedRegistry, length: u64) -> io::Result<Self> {
        let dir = Arc::clone(&shared.dir);
        let packs = Arc::clone(&shared.packs);
        let held = shared.state().rooms;
        let loader = Loader::new(Arc::clone(&packs), held);
        let reserve = RESERVE_BYTES.min(length);
        let shared = shared.clone();
        let checked = move |incoming: Self| {
            packs.remove_unused();
            let missing = length.saturating_sub(shared.pack_usage().used());
            incoming.dir.require_free(missing.saturating_add(reserve)).map(|()| incoming)
        };
        Self { dir, parser: Parser::default(), loader, length, reserve }.step(checked).await
    }

    /// Adds the next bytes.
    ///
    /// # Errors
    /// `InvalidData` if they are damaged; `StorageFull` as for [`new`](Self::new); other file system errors.
    pub async fn write_chunk(self, chunk: Bytes) -> io::Result<Self> {
        self.step(move |mut incoming| {
            incoming.dir.require_free(incoming.reserve)?;
            incoming.parser.feed(&chunk, &mut |item| incoming.loader.take_full(item))?;
            Ok(incoming)
        })
        .await
    }

    /// Returns the verified state, which is not durable before it is installed.
    ///
    /// # Errors
    /// If the snapshot is damaged or incomplete.
    pub async fn finish(self) -> io::Result<StateView> {
        self.step(|incoming| incoming.loader.finish(incoming.parser.finish()?.into())).await
    }

    async fn step<T: Send + 'static>(self, work: impl FnOnce(Self) -> io::Result<T> + Send + 'static) -> io::Result<T> {
        let dir = Arc::clone(&self.dir);
        let megabytes = self.length.div_ceil(1_000_000);
        dir.write(move || work(self)).await.inspect_err(|error| {
            if matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded) {
                dir.fail(format!(
                    "the disk of {} is too small for the cluster's {megabytes} MB ({error}): enlarge it. If the directory \
                     holds outdated rooms, emptying it may be enough: the node then joins as a new one",
                    dir.path.display()
                ));
            }
        })
    }
}
