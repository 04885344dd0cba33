//! The contract suite: checks that an adapter behaves like the built-in ones. Needs the feature `contract`.
//!
//! ```no_run
//! use std::time::Duration;
//!
//! use roomraft::{
//!     adapter::{MemoryAdapter, MemoryOptions},
//!     contract::{self, Backend},
//! };
//!
//! # async fn test() {
//! contract::run(async || {
//!     let adapter = MemoryAdapter::new(MemoryOptions { server_ttl: Duration::from_secs(2), ..Default::default() });
//!     Backend::new([adapter.sibling(), adapter.sibling()], adapter)
//! })
//! .await;
//! # }
//! ```
//!
//! [`contract_tests!`](crate::contract_tests) makes a test of each case instead. `examples/own_adapter.rs` has a whole adapter.
//!
//! Each case spreads its calls over all adapters, and uses unique names. Later releases may add cases.
//!
//! The cases in `built_in`, such as those of sleep, need the adapter's [`extras`](DistributedAdapter::extras). Without
//! them they print `skipped`.
#![expect(clippy::unwrap_used, clippy::expect_used, reason = "a case fails by a panic")]

mod built_in;
mod cases;
mod cluster;
mod events;
mod failures;
mod groups;
mod lifecycle;
mod locks;
mod offers;
mod ownership;
mod ownership_races;
mod room_queries;
mod rooms;
mod seat_races;
mod seats;
mod servers;
mod snapshots;
mod wait;

use std::{
    any::Any,
    fmt,
    panic::{AssertUnwindSafe, resume_unwind},
    sync::Arc,
    time::Duration,
};

use futures_util::FutureExt;
use tokio::time::timeout;

use self::{
    cases::CASES,
    cluster::{Cluster, Handle},
    wait::DEADLINE,
};
use crate::adapter::DistributedAdapter;

/// After this time a case counts as hung.
const CASE_MAX: Duration = Duration::from_secs(150);

/// The backend that one case runs on.
#[must_use]
pub struct Backend {
    handles: Vec<Handle>,
    spare: Handle,
    shards: usize,
    kept: Vec<Box<dyn Any + Send + Sync>>,
}

impl Backend {
    /// Creates a test backend. `handles` are adapters that share one registry, one per simulated server; the suite
    /// connects and disconnects them. `spare` is another adapter of that registry, which is not connected yet.
    ///
    /// Configure a lease of about 2 s, because cases wait for leases to expire. Keep the default snapshot limits.
    ///
    /// # Panics
    /// If `handles` is empty, `spare` is connected, or the lease is longer than 15 s.
    pub fn new<A: DistributedAdapter>(handles: impl IntoIterator<Item = A>, spare: A) -> Self {
        let handles: Vec<_> = handles.into_iter().map(|handle| Arc::new(handle) as Handle).collect();
        let lease = handles.first().expect("a backend needs at least one handle").lease().length;
        assert!(lease <= DEADLINE / 2, "cases cannot wait for a lease of {lease:?}: set it to about 2 s");
        assert!(!spare.is_connected(), "the spare handle must not be connected yet");
        Self { handles, spare: Arc::new(spare), shards: 1, kept: Vec::new() }
    }

    /// The number of shards of a room type; 1 by default. Finding or creating a room must be atomic only within a shard.
    pub fn shards(self, shards: usize) -> Self {
        Self { shards, ..self }
    }

    /// Keeps a value, such as a temporary folder or a server's process, until the case has ended.
    pub fn keep(mut self, value: impl Any + Send + Sync) -> Self {
        self.kept.push(Box::new(value));
        self
    }
}

impl fmt::Debug for Backend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Backend").field("handles", &self.handles).finish_non_exhaustive()
    }
}

/// Runs every case in turn, each on a new backend from `start`, and prints a line for each.
///
/// # Panics
/// At the end, with the names of all cases that failed.
pub async fn run(mut start: impl AsyncFnMut() -> Backend) {
    let mut failed = Vec::new();
    for (name, _) in CASES {
        match AssertUnwindSafe(try_case(name, start().await)).catch_unwind().await {
            Ok(true) => println!("{name} ... ok"),
            Ok(false) => {}
            Err(_) => {
                println!("{name} ... FAILED");
                failed.push(*name);
            }
        }
    }
    assert!(failed.is_empty(), "{} of {} cases failed:\n{}", failed.len(), CASES.len(), failed.join("\n"));
}

/// Runs one case, by the name that [`run`] prints, such as `locks::a_lock_has_one_holder`.
///
/// # Panics
/// If the case fails, hangs or does not exist.
pub async fn run_case(name: &str, backend: Backend) {
    try_case(name, backend).await;
}

/// Returns `false` if the case is skipped.
async fn try_case(name: &str, backend: Backend) -> bool {
    let Some((_, case)) = CASES.iter().find(|(known, _)| *known == name) else {
        panic!("there is no case {name:?}: names look like {:?}", CASES[0].0);
    };
    let whole = async {
        let cluster = Cluster::connect(backend).await;
        if name.starts_with("built_in::") && cluster.handles()[0].extras().is_none() {
            println!("{name} ... skipped: the adapter has no extras");
            cluster.stop().await;
            return false;
        }
        // Catch a panic so that the adapters are always stopped before the next case starts.
        let outcome = AssertUnwindSafe(case(&cluster)).catch_unwind().await;
        cluster.stop().await;
        outcome.unwrap_or_else(|panic| resume_unwind(panic));
        true
    };
    timeout(CASE_MAX, whole).await.unwrap_or_else(|_| panic!("{name} did not end within {CASE_MAX:?}"))
}
