//! Sets up the memory backend for the contract suite.

use std::time::Duration;

use roomraft::{
    adapter::{MemoryAdapter, MemoryOptions},
    clock::Clock,
    contract::{self, Backend},
};

/// Creates three adapters that share one registry. Leases are short, so that tests can wait for them to expire.
pub async fn start() -> Backend {
    backend(MemoryOptions::default())
}

fn backend(options: MemoryOptions) -> Backend {
    let spare = MemoryAdapter::new(MemoryOptions { server_ttl: Duration::from_secs(2), ..options });
    Backend::new([spare.sibling(), spare.sibling(), spare.sibling()], spare)
}

#[tokio::test(start_paused = true)]
#[should_panic(expected = "failed:\nsnapshots::a_snapshot_above_the_limit_is_refused")]
async fn suite_reports_the_failed_case_by_name() {
    let mut options = MemoryOptions { clock: Clock::runtime(), ..MemoryOptions::default() };
    options.snapshots.bytes_max = usize::MAX;
    contract::run(async || backend(options.clone())).await;
}

#[tokio::test(start_paused = true)]
#[should_panic(expected = "from before it connected did not come true")]
async fn suite_fails_a_late_handle_that_starts_empty() {
    let backend = Backend::new([MemoryAdapter::default()], MemoryAdapter::default());
    contract::run_case("lifecycle::a_late_handle_reads_earlier_writes", backend).await;
}
