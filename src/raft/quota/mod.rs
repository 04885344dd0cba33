//! Chooses the store's quota. The registry enforces it, and never asks a disk.
//!
//! ```text
//! each member: meter ─ SpaceReport ─▶ leader: keeper ─ plan ─┬─ SetQuota, in the log
//!                                                            ├─ the least free space, to each member's pacer
//!                                                            └─ the learners that may become voters
//! ```

pub(in crate::raft) mod keeper;
pub(in crate::raft) mod meter;
mod pacer;
mod plan;
pub(in crate::raft) mod report;

use std::time::Duration;

/// Interval between measurements, and between the leader's requests for them.
const PERIOD: Duration = Duration::from_secs(2);
