//! Redis statistics over a measurement period.

use bench_support::figures::count;
use test_support::redis::RedisServer;

use crate::Rows;

pub fn reset_counts(redis: &[RedisServer]) {
    for server in redis {
        server.cli(&["config", "resetstat"]);
    }
}

/// Commands and bytes per join since [`reset_counts`], including background traffic.
pub fn counts_per_join(redis: &[RedisServer], joins: usize) -> Rows {
    let each = |name| redis.iter().map(|server| server.statistic(name)).sum::<f64>() / count(joins);
    vec![
        ("Redis commands for a join", each("total_commands_processed"), "commands"),
        ("Redis output for a join", each("total_net_output_bytes") / 1e3, "KB"),
    ]
}
