//! The Raft backend: consensus on the registry's commands, with log and state on disk.
//!
//! openraft implements consensus. This module provides storage, transport and the state machine. The public API exposes
//! no openraft types.
//!
//! | to understand | read |
//! |---|---|
//! | the adapter for the Raft backend | `adapter` |
//! | how a call gets to the leader, and what the leader does with it: propose, read, renew a lease | `calls` |
//! | one running member: its thread, its tasks, its status | `member` |
//! | how a leader keeps and confirms its leadership | `heartbeats` |
//! | how timeouts adapt to the network's latency | `timing` |
//! | who belongs to the cluster: forming it, joining, voters and learners, leaving | `membership` |
//! | how members talk: connections, messages, replication | `peers` |
//! | how a large cluster replicates in batches | `learners` |
//! | what is on disk: log, state, snapshots | `storage` |
//! | how much the cluster may store | `quota` |
//! | backups, and how a lost cluster comes back | `recovery` |
//! | what an entry of the log holds | `batch` |
//! | the parts that are replaced in cluster simulations | `machine` |
//!
#![cfg_attr(any(doc, doctest), doc = concat!(include_str!("../guide/links.txt"), include_str!("README.md")))]

mod adapter;
mod batch;
mod calls;
mod config;
#[cfg(all(feature = "internals", feature = "cli"))]
pub(crate) mod decoders;
mod heartbeats;
mod learners;
mod machine;
mod member;
mod membership;
mod peers;
mod quota;
mod recovery;
mod storage;
mod timing;
mod types;

pub use crate::model::member::{MemberStatus, RaftRole};
pub use adapter::{RaftAdapter, RaftOptions};
pub use config::{RaftConfig, RaftConfigError, RaftTiming, SnapshotLimits};
pub use member::status::RaftStatus;
#[cfg(feature = "gateway")]
pub(crate) use membership::no_quorum_without;
#[cfg(feature = "cli")]
pub(crate) use recovery::{
    Contents, RecoveryError,
    alone::RecoveryReport,
    backup::{VerifiedBackup, verify_backup},
    found::restore,
    origin::Origin,
    reader::{backup_room, send_backup_snapshots, verify_open_backup},
};
#[cfg(feature = "cli")]
pub(crate) use timing::FixedTimeouts;

/// What the storage and consensus tests use.
pub(crate) mod internals {
    pub use super::{
        batch::{Batch, Proposal},
        machine::Machine,
        member::{RaftNode, parts::RaftNodeError},
        recovery::{backup::check_backup, found::restore_backup},
        storage::{
            RaftHandle, Storage,
            error::StorageError,
            file_check::FileCheck,
            log::LogStore,
            snapshots::{Snapshot, incoming::IncomingSnapshot, outgoing::OutgoingSnapshot},
            state::{StateMachine, view::StateView},
        },
        types::{Entry, EntryPayload, LogId, SnapshotMeta, TypeConfig, Vote},
    };
}
