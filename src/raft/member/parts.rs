//! State shared between the Raft thread and the node's handle, and the node's error type.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
};

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::service::PeerHandler;
use crate::{
    quic::{ClusterId, EndpointError},
    raft::{
        config::RaftConfigError,
        heartbeats::Heartbeats,
        learners::Learners,
        membership::departure::Departure,
        peers::links::Links,
        storage::{RaftHandle, error::StorageError, log::LogStore, state::shared_registry::SharedRegistry},
        timing::Timing,
        types::NodeNumber,
    },
    registry::ProposerId,
};

/// An error that prevents a node from starting or continuing.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RaftNodeError {
    /// An invalid setting.
    #[error(transparent)]
    Config(#[from] RaftConfigError),
    /// A data directory that cannot be used.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// A socket or certificates that cannot be used.
    #[error(transparent)]
    Endpoint(#[from] EndpointError),
    /// The file that records which cluster this node belongs to cannot be read or written.
    #[error("{path}: {source}: acknowledged data is not touched; repair the file system and start again")]
    Binding {
        /// The directory that contains the node's cluster record.
        path: std::path::PathBuf,
        /// The underlying I/O error.
        source: std::io::Error,
    },
    /// The node has permanently left its cluster.
    #[error(
        "this node has left cluster {cluster_id} for good, and its data directory {path} cannot be used any more: \
         delete it, or give another --data-dir, and start again to join as a new node"
    )]
    Left {
        /// The cluster.
        cluster_id: ClusterId,
        /// The data directory.
        path: std::path::PathBuf,
    },
    /// The data directory was copied from another running node.
    #[error("{0}")]
    Copied(String),
    /// Consensus does not start, or has stopped.
    #[error("consensus has stopped: {0}")]
    Raft(String),
    /// The thread or its runtime could not be created.
    #[error("cannot start the consensus thread: {0}")]
    Thread(std::io::Error),
}

/// State that the Raft thread shares with the handle.
#[derive(Clone)]
pub(in crate::raft) struct Parts {
    pub(in crate::raft) raft: RaftHandle,
    pub(in crate::raft) registry: SharedRegistry,
    pub(in crate::raft) proposer: ProposerId,
    pub(in crate::raft) links: Links,
    pub(in crate::raft) departure: Departure,
    /// The handler of other members' requests, once there is one.
    pub(in crate::raft) handler: Arc<OnceLock<Arc<dyn PeerHandler>>>,
    pub(in crate::raft) answered: Arc<Mutex<BTreeMap<NodeNumber, u64>>>,
    pub(in crate::raft) timing: Timing,
    pub(in crate::raft) heartbeats: Heartbeats,
    pub(in crate::raft) learners: Learners,
    pub(in crate::raft) log: LogStore,
    pub(in crate::raft) runtime: tokio::runtime::Handle,
}

/// The signals between the Raft thread and the handle.
pub(in crate::raft) struct Signals {
    pub(in crate::raft) joined: watch::Sender<Option<ClusterId>>,
    pub(in crate::raft) fatal: watch::Sender<Option<String>>,
    pub(in crate::raft) stopping: CancellationToken,
}
