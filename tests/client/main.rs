//! The Rust game client.
#![expect(clippy::expect_used, reason = "tests report failures by panicking")]

mod real_servers;
mod scripted_server;
