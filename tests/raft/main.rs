//! Tests the Raft backend's storage, consensus and adapter, without rooms or players.
#![allow(unreachable_pub, reason = "a test program exports nothing")]

mod adapter;
mod consensus;
mod files;
mod rooms;
mod storage;
mod time;
