//! Runs the `roomraft` binary and checks its exit codes, output and responses.
#![expect(clippy::expect_used, reason = "a test fails by a panic")]

mod application;
mod backlog;
mod backup;
mod carry_over;
mod conditions;
mod configuration;
mod demo;
mod dev;
mod embedding;
mod expiry;
mod extreme_options;
mod former_paths;
mod garbage;
mod health;
mod key_urls;
mod loadtest;
mod logins;
mod logs;
mod memory_node;
mod move_to_redis;
mod operators;
mod outcomes;
mod own_sockets;
mod pem_files;
mod raft_node;
mod reserve_body;
mod room_files;
mod script_requests;
mod secrets;
mod served_folder;
mod signals;
mod sleep;
mod variables;
mod web_backend;
mod webhook;
