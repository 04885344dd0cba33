//! What tests with real processes and real players share.
#![allow(dead_code, reason = "each test binary uses its own part of this module")]
#![allow(
    clippy::expect_used,
    missing_docs,
    missing_debug_implementations,
    unreachable_pub,
    reason = "a test fails by a panic"
)]

pub mod balancer;
pub mod command;
pub mod crowd;
#[cfg(feature = "redis")]
pub mod managers;
pub mod network;
pub mod player;
pub mod ports;
pub mod process;
pub mod queues;
#[cfg(feature = "redis")]
pub mod redis;
pub mod releases;
pub mod shop;
pub mod signals;
pub mod snapshots;
pub mod standby;
pub mod tls;
pub mod wait;
pub mod witnesses;
