//! The first messages on a connection: each node sends its identity, cluster id and supported versions.

use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use parking_lot::RwLock;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::model::{NodeId, ServerId};

/// Timeout for the QUIC handshake and for the exchange of [`Hello`] messages.
pub(super) const HANDSHAKE_MAX: Duration = Duration::from_secs(2);
/// Maximum size of a [`Hello`] message, in bytes.
pub(super) const HELLO_BYTES_MAX: usize = 4096;

/// The newest format of commands and records that this program reads. The registry defines the formats.
pub(crate) const FORMAT_MAX: u32 = 11;
/// The format that every peer must read, whatever its cluster has used so far.
pub(crate) const FORMAT_MIN: u32 = 10;

/// The random number that identifies a cluster.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ClusterId(pub u128);

impl ClusterId {
    /// Generates a new cluster id.
    pub fn random() -> Self {
        Self(rand::random())
    }
}

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl fmt::Debug for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The message with which a node identifies itself on a new connection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// The sender's cluster; `None` if it has not joined one yet.
    pub cluster_id: Option<ClusterId>,
    /// The sender's node id.
    pub node_id: NodeId,
    /// The sender's server id.
    pub server_id: ServerId,
    /// The format that the sender's cluster uses, which the receiver must support.
    pub version_min: u32,
    /// The newest format that the sender reads.
    pub version_max: u32,
}

/// Why a node refuses another one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// The nodes belong to different clusters.
    #[error(
        "node {server_id} belongs to cluster {theirs}, the other node to cluster {ours}: check --peers, or give a new \
         node an empty --data-dir"
    )]
    ForeignCluster {
        /// The cluster of the node that refuses.
        ours: ClusterId,
        /// The cluster of the node that is refused.
        theirs: ClusterId,
        /// The node that is refused.
        server_id: ServerId,
    },
    /// One node cannot read the format that the other's cluster uses.
    #[error(
        "node {server_id} reads the formats {their_min} to {their_max}, and its cluster uses another one: upgrade the \
         older node"
    )]
    Version {
        /// The node that is refused.
        server_id: ServerId,
        /// The refused node's minimum format version.
        their_min: u32,
        /// The refused node's maximum format version.
        their_max: u32,
    },
    /// The certificate belongs to another node.
    #[error("node {server_id} showed a certificate that does not name it: give every node its own certificate")]
    Impostor {
        /// The node that is refused.
        server_id: ServerId,
    },
}

/// This node's identity. The cluster id may be set later. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Identity {
    node_id: NodeId,
    server_id: ServerId,
    cluster: Arc<RwLock<Option<ClusterId>>>,
    /// The data format that the cluster uses. Peers that cannot read it are refused.
    format: Arc<AtomicU32>,
    /// The latest refusal of an authenticated node of another cluster.
    foreign_refusal: Arc<RwLock<Option<(Instant, Refusal)>>>,
}

impl Identity {
    /// Creates an identity. `cluster_id` is `None` for a node that has not joined a cluster.
    pub fn new(node_id: NodeId, server_id: ServerId, cluster_id: Option<ClusterId>) -> Self {
        let format = Arc::new(AtomicU32::new(FORMAT_MIN));
        Self { node_id, server_id, cluster: Arc::new(RwLock::new(cluster_id)), format, foreign_refusal: Arc::default() }
    }

    /// Returns the node id.
    pub fn node_id(&self) -> NodeId {
        self.node_id
    }

    /// Returns the server id.
    pub fn server_id(&self) -> &ServerId {
        &self.server_id
    }

    /// Returns the cluster id, if the node has joined a cluster.
    pub fn cluster_id(&self) -> Option<ClusterId> {
        *self.cluster.read()
    }

    /// Records that the node has joined this cluster.
    pub fn joined(&self, cluster_id: ClusterId) {
        *self.cluster.write() = Some(cluster_id);
    }

    /// Refuses nodes that do not read this format, from now on.
    pub fn require_format(&self, number: u32) {
        self.format.fetch_max(number, Ordering::Relaxed);
    }

    /// Builds this node's hello message.
    pub fn hello(&self) -> Hello {
        Hello {
            cluster_id: self.cluster_id(),
            node_id: self.node_id,
            server_id: self.server_id.clone(),
            version_min: self.format.load(Ordering::Relaxed),
            version_max: FORMAT_MAX,
        }
    }

    /// Validates another node's [`Hello`]. `certificate_names` are the DNS names in that node's certificate.
    ///
    /// # Errors
    /// [`Refusal`] if the node belongs to another cluster, has no version in common, or its certificate does not name
    /// it.
    pub fn check(&self, other: &Hello, certificate_names: &[String]) -> Result<(), Refusal> {
        let server_id = other.server_id.clone();
        if other.version_min > FORMAT_MAX || other.version_max < self.format.load(Ordering::Relaxed) {
            let their_min = other.version_min;
            let their_max = other.version_max;
            return Err(Refusal::Version { server_id, their_min, their_max });
        }
        let expected = [node_name(other.node_id), server_id.to_string()];
        if !certificate_names.iter().any(|name| expected.contains(name)) {
            return Err(Refusal::Impostor { server_id });
        }
        match (self.cluster_id(), other.cluster_id) {
            (Some(ours), Some(theirs)) if ours != theirs => {
                let refusal = Refusal::ForeignCluster { ours, theirs, server_id };
                *self.foreign_refusal.write() = Some((Instant::now(), refusal.clone()));
                Err(refusal)
            }
            _ => Ok(()),
        }
    }

    /// Returns the latest refusal of a node of another cluster, until it is a minute old.
    pub(crate) fn recent_foreign_refusal(&self) -> Option<Refusal> {
        let (refused_at, refusal) = self.foreign_refusal.read().clone()?;
        (refused_at.elapsed() < Duration::from_mins(1)).then_some(refusal)
    }
}

/// Returns the DNS name that identifies a node in its certificate.
pub(super) fn node_name(node_id: NodeId) -> String {
    format!("node-{:016x}", node_id.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn identity(cluster_id: Option<u128>) -> Identity {
        let server_id = ServerId::new("s1").expect("a name");
        Identity::new(NodeId(7), server_id, cluster_id.map(ClusterId))
    }

    fn check(own: Option<u128>, other: Option<u128>) -> Result<(), Refusal> {
        identity(own).check(&identity(other).hello(), &[node_name(NodeId(7))])
    }

    #[test]
    fn cluster_ids_must_match_unless_one_is_unset() {
        assert_eq!(check(Some(1), Some(1)), Ok(()));
        assert_eq!(check(None, Some(1)), Ok(()));
        assert_eq!(check(Some(1), None), Ok(()));
        let refusal = check(Some(1), Some(2)).expect_err("another cluster");
        let words = refusal.to_string();
        assert!(words.contains(&ClusterId(1).to_string()) && words.contains(&ClusterId(2).to_string()), "{words}");
    }

    #[tokio::test(start_paused = true)]
    async fn foreign_node_is_remembered_for_a_minute_after_its_last_refusal() {
        let own = identity(Some(1));
        for _ in 0..2 {
            let refusal = own.check(&identity(Some(2)).hello(), &[node_name(NodeId(7))]).expect_err("another cluster");
            tokio::time::advance(Duration::from_secs(59)).await;
            assert_eq!(own.recent_foreign_refusal(), Some(refusal));
        }
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(own.recent_foreign_refusal(), None);
    }

    #[test]
    fn impostor_is_not_remembered_as_a_foreign_node() {
        let own = identity(Some(1));
        own.check(&identity(Some(2)).hello(), &[node_name(NodeId(8))]).expect_err("another node's certificate");
        assert_eq!(own.recent_foreign_refusal(), None);
    }

    #[test]
    fn hello_is_refused_if_certificate_belongs_to_another_node() {
        let hello = identity(None).hello();
        assert!(matches!(identity(None).check(&hello, &[node_name(NodeId(8))]), Err(Refusal::Impostor { .. })));
        assert_eq!(identity(None).check(&hello, &["roomraft".to_owned(), "s1".to_owned()]), Ok(()));
    }

    #[test]
    fn hello_is_refused_without_a_common_format_version() {
        let own = identity(None).hello();
        let newer = Hello { version_min: own.version_max + 1, version_max: own.version_max + 3, ..own };
        assert!(matches!(identity(None).check(&newer, &[node_name(NodeId(7))]), Err(Refusal::Version { .. })));
    }
}
