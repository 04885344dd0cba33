//! Tests of rooms and the room manager. Managers that share a memory backend form a cluster.
#![expect(clippy::expect_used, reason = "a helper of a test that cannot go on fails it")]

mod author_limits;
mod calls;
mod carrying;
mod churn;
mod crowds;
mod disposal;
mod draining;
mod event_order;
mod faults;
mod first_day;
mod fixtures;
mod health;
mod heartbeats;
mod joining;
mod lost_leases;
mod manager;
mod migration;
mod outages;
mod redirects;
mod refusals;
mod relay;
mod request_load;
mod requests;
mod restarts;
mod saved_output;
mod sessions;
mod snapshots;
mod standby;
mod steps;
mod survivors;
mod test_kit;
mod ticks;
mod timers;
mod typed;
mod values;
