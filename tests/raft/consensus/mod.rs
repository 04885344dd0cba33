//! Consensus tests that run complete nodes in one process, with real QUIC over loopback, files and fsync.

mod cluster;
mod failures;
mod formation;
mod members;
mod refusals;
mod snapshots;
