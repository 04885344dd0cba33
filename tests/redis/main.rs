//! Tests of the Redis backend with real `roomraft node` and `redis-server` processes that are killed, paused and wiped.
//!
//! Each test is ignored, since it needs redis-server; `tests/run` installs it and runs them.
#![allow(unreachable_pub, reason = "a test program exports nothing")]
#![allow(clippy::expect_used, clippy::unwrap_used, reason = "a test fails by a panic")]

mod checks;
mod cluster_changes;
mod databases;
mod eviction;
mod first_start;
mod founding;
mod growth;
mod handles;
mod idle_rooms;
mod last_saves;
mod library_calls;
mod lists;
mod monitor;
mod nodes;
mod paused_names;
mod proxies;
mod recovery;
mod redis_attributes;
mod redis_batches;
mod redis_data_loss;
mod redis_failover;
mod redis_fast_failover;
mod redis_faults;
mod redis_fleet;
mod redis_grace;
mod redis_identity;
mod redis_joining;
mod redis_older_dump;
mod redis_queues;
mod redis_relaying;
mod redis_servers;
mod redis_setups;
mod redis_shards;
mod redis_snapshots;
mod redis_stalls;
mod redis_standby;
mod redis_traffic;
mod redis_update;
mod rules;
