//! Converts a node's settings to those of openraft.
//!
//! openraft cannot change its timeouts while it runs. So it gets values that suit the slowest network, and this crate's
//! own timers determine the failover time: `heartbeats`, `elections` and `voter`.

use std::time::Duration;

use openraft::{Config, SnapshotPolicy};

use crate::{clock::millis, raft::config::RaftConfig};

/// Lower bound for openraft's heartbeat interval, which is also its heartbeat timeout. Must stay below one second:
/// every node expects a heartbeat each second, and learners receive only openraft's.
const HEARTBEAT_MIN: Duration = Duration::from_millis(750);

/// Builds openraft's configuration.
pub(in crate::raft) fn openraft_settings(config: &RaftConfig) -> Config {
    let timing = &config.timing;
    let heartbeat = timing.heartbeat.max(HEARTBEAT_MIN);
    Config {
        cluster_name: "roomraft".to_owned(),
        heartbeat_interval: millis(heartbeat),
        enable_elect: false,
        // openraft uses this value as the timeout of a vote request.
        election_timeout_min: millis(timing.election_min.max(heartbeat * 4)),
        // openraft uses this value as the leader lease: a leader accepts writes for this long after a quorum responds.
        election_timeout_max: millis(timing.election_max.max(heartbeat * 8)),
        install_snapshot_timeout: millis(timing.install_snapshot),
        // A restarted leader must not stand for election without a pre-vote.
        enable_leader_restore: Some(false),
        // The `snapshot_trigger` module starts Raft snapshots instead, based on the log's size in bytes.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: config.snapshots.entries_kept,
        // Keep this threshold above the number of retained entries. A node that lags more needs a Raft snapshot anyway.
        replication_lag_threshold: config.snapshots.entries_kept.saturating_mul(2).max(10_000),
        purge_batch_size: 1024,
        max_payload_entries: 1024,
        max_append_entries: Some(4096),
        api_batch_linger_ms: Some(0),
        api_channel_size: Some(8192),
        ..Config::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quic::{ClusterSecret, ClusterSecurity};

    #[test]
    fn openraft_accepts_the_default_settings() {
        let secret = ClusterSecret::parse("a secret of a test's own").expect("long enough");
        let server_id = crate::model::ServerId::new("s1").expect("a name");
        let config = RaftConfig::new(server_id, "data".into(), ClusterSecurity::Secret(secret));
        openraft_settings(&config).validate().expect("they are valid");
    }
}
