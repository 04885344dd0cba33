//! Tests the Raft backend's storage, consensus and adapter, without rooms or players.
#![allow(unreachable_pub, reason = "a test program exports nothing")]
#![expect(clippy::unwrap_used, clippy::expect_used, reason = "tests report failures by panicking")]

mod adapter;
mod consensus;
mod files;
mod rooms;
mod storage;
mod time;
