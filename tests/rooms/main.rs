//! Rooms and their manager on the memory backend: several managers on one backend are a cluster.
#![expect(clippy::expect_used, reason = "a helper of a test that cannot go on fails it")]

mod author_limits;
mod calls;
mod carrying;
mod churn;
mod clusters;
mod crowds;
mod disposal;
mod draining;
mod event_order;
mod faults;
mod first_day;
mod flaky;
mod heartbeats;
mod joining;
mod lab;
mod lost_leases;
mod manager;
mod migration;
mod outages;
mod probe;
mod redirects;
mod refusals;
mod relay;
mod request_load;
mod requests;
mod restarts;
mod sandbox;
mod saved_output;
mod sessions;
#[path = "../support/shop.rs"]
#[expect(dead_code, unreachable_pub, reason = "other test binaries use the rest")]
mod shop;
mod snapshots;
mod standby;
mod steps;
mod support;
mod survivors;
mod ticks;
mod timers;
mod typed;
mod values;
