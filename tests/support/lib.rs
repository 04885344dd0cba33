//! Fixtures for tests and benchmarks: node processes, Redis servers, players and faulty networks.
#![allow(
    clippy::expect_used,
    clippy::unwrap_used,
    clippy::missing_panics_doc,
    clippy::return_self_not_must_use,
    missing_docs,
    missing_debug_implementations,
    reason = "unpublished, and reports failures by panicking"
)]

pub mod balancer;
pub mod command;
pub mod crowd;
pub mod guest;
pub mod hosts;
pub mod lan;
pub mod line;
pub mod log;
pub mod managers;
pub mod manual;
pub mod motion;
pub mod network;
pub mod ordered_map;
pub mod player;
pub mod ports;
pub mod process;
pub mod queues;
mod read_socket;
pub mod redis;
pub mod releases;
pub mod shop;
pub mod signals;
pub mod snapshots;
pub mod soak;
pub mod standby;
pub mod steady_player;
pub mod tls;
pub mod tokens;
pub mod wait;
pub mod web_backend;
pub mod witnesses;
