//! Whole nodes in one process: real QUIC over loopback, real files, real fsync.

mod cluster;
mod failures;
mod formation;
mod members;
mod refusals;
mod snapshots;
