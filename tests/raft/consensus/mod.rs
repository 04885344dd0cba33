//! Consensus tests that run complete nodes in one process, with real QUIC over loopback, files and fsync.

mod cluster;
mod disk_space;
mod failures;
mod formation;
mod members;
mod old_data;
mod refusals;
mod repair;
mod room_cluster;
mod snapshots;
