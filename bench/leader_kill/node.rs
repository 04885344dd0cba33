//! Child process with one Raft node, which writes on command.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use bench_support::raft_node;
use roomraft::{adapter::DistributedAdapter, raft::RaftAdapter};
use serde_json::{Value, json};
use tokio::{
    task::JoinSet,
    time::{interval, timeout},
};

/// Interval between overlapping write attempts.
const EVERY: Duration = Duration::from_millis(10);
/// How long to wait for a successful write before giving up.
const PATIENCE: Duration = Duration::from_secs(30);

/// Handles commands until the parent exits.
pub fn serve(role: &Value) {
    let own = raft_node::name("server", role);
    raft_node::serve(role, async |adapter, _| {
        let began = Instant::now();
        timeout(PATIENCE, until_accepted(&adapter, &own)).await.expect("a write is accepted");
        json!(began.elapsed().as_secs_f64() * 1000.0)
    });
}

/// Sends writes until one succeeds.
async fn until_accepted(adapter: &Arc<RaftAdapter>, own: &str) {
    let (mut writes, mut turns) = (JoinSet::new(), interval(EVERY));
    for number in 0_u64.. {
        let mut begun = false;
        while !begun {
            tokio::select! {
                Some(write) = writes.join_next() => {
                    if matches!(write, Ok(true)) {
                        return;
                    }
                }
                _ = turns.tick() => begun = true,
            }
        }
        let (adapter, key) = (Arc::clone(adapter), format!("{own}-{number}"));
        writes.spawn(async move { adapter.acquire_lock(&key, Duration::from_secs(1)).await.is_ok() });
    }
}
