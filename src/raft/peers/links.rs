//! Connections to other nodes: opens streams and sends requests.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use parking_lot::{Mutex, RwLock};
use quinn::{RecvStream, SendStream};
use tokio::time::{Instant, timeout};

use super::{
    gate::Gate,
    messages::{Answer, PeerRequest, PeerResponse, StreamHead, StreamKind, StreamRefusal},
};
use crate::{
    codec::{self, CodecError},
    health::Health,
    quic::{Endpoint, Peer, QuicError, Refusal, write_message},
    raft::{
        storage::binding::RecordFile,
        types::{Member, NodeNumber},
    },
    util::gather::Gather,
};

/// How long a connection stays open after an application request.
const IDLE_MAX: Duration = Duration::from_mins(1);
/// How long a failed dial counts. Longer than the next dial and the pause before it.
const FAILURE_KEPT: Duration = Duration::from_secs(4);

/// The connections that this node has made, by address. Cheap to clone.
#[derive(Debug, Clone)]
pub(in crate::raft) struct Links {
    shared: Arc<LinkTable>,
}

#[derive(Debug)]
struct LinkTable {
    /// The QUIC endpoint. Set to `None` when the node stops, so that remaining clones do not keep the port in use.
    endpoint: RwLock<Option<Endpoint>>,
    record: Arc<RecordFile>,
    gate: Gate,
    health: Health,
    peers: Mutex<BTreeMap<String, Peer>>,
    /// Time of the last application request to each address.
    used: Mutex<BTreeMap<String, Instant>>,
    places: Mutex<Places>,
    log_required: AtomicU64,
    /// Each transfer of a Raft snapshot holds a clone.
    transfers: Arc<()>,
}

#[derive(Debug, Default)]
struct Places {
    /// The addresses in the membership.
    listed: BTreeMap<NodeNumber, String>,
    /// Nodes found at a new address, as (address in the membership at the time of discovery, new address).
    found: BTreeMap<NodeNumber, (String, String)>,
}

impl Places {
    fn address_of<'a>(&'a self, node: NodeNumber, otherwise: &'a str) -> &'a str {
        let listed = self.listed.get(&node).map_or(otherwise, String::as_str);
        let found = self.found.get(&node).filter(|(then, _)| then == listed);
        found.map_or(listed, |(_, address)| address)
    }

    /// Whether `address` belongs to one or more members, but not to `node`.
    fn is_for_others(&self, address: &str, node: NodeNumber) -> bool {
        let sought: Vec<_> = self.listed.keys().filter(|member| self.address_of(**member, "") == address).collect();
        !sought.is_empty() && !sought.contains(&&node)
    }
}

/// Why a request to another node failed.
#[derive(Debug, Clone, thiserror::Error)]
pub(in crate::raft) enum LinkError {
    #[error(transparent)]
    Quic(#[from] QuicError),
    #[error("{address}: {refusal}")]
    Refused { address: String, refusal: StreamRefusal },
    #[error("{address} sent an invalid answer: {reason}")]
    Malformed { address: String, reason: String },
}

impl LinkError {
    /// Whether the connection failed because either node rejected the other's identity.
    pub(in crate::raft) fn is_refusal(&self) -> bool {
        matches!(self, Self::Quic(error) if error.is_refusal())
    }

    /// Whether the request definitely had no effect.
    pub(in crate::raft) fn is_unsent(&self) -> bool {
        match self {
            Self::Quic(error) => error.is_refusal() || matches!(error, QuicError::Unreachable { .. }),
            Self::Refused { .. } => true,
            Self::Malformed { .. } => false,
        }
    }
}

impl Links {
    pub(in crate::raft) fn new(endpoint: Endpoint, record: Arc<RecordFile>) -> Self {
        Self {
            shared: Arc::new(LinkTable {
                endpoint: RwLock::new(Some(endpoint)),
                gate: Gate::new(&record.binding()),
                record,
                health: Health::default(),
                peers: Mutex::default(),
                used: Mutex::default(),
                places: Mutex::default(),
                log_required: AtomicU64::default(),
                transfers: Arc::default(),
            }),
        }
    }

    /// The problems with other nodes.
    pub(in crate::raft) fn health(&self) -> &Health {
        &self.shared.health
    }

    pub(in crate::raft) fn gate(&self) -> &Gate {
        &self.shared.gate
    }

    /// Returns a node's address. Prefers a discovered address, unless the membership's address has changed since. Falls
    /// back to the membership's address, then to `otherwise`.
    pub(in crate::raft) fn address_of(&self, node: NodeNumber, otherwise: &str) -> String {
        self.shared.places.lock().address_of(node, otherwise).to_owned()
    }

    /// Updates the cached membership addresses.
    pub(in crate::raft) fn list(&self, members: &BTreeMap<NodeNumber, Member>) {
        let mut places = self.shared.places.lock();
        places.listed = members.iter().map(|(node, member)| (*node, member.addr.clone())).gather();
        // Forget a node's discovered address once the node's address in the membership changes. Otherwise the stale
        // address would be used again if the membership later changed back.
        let Places { listed, found } = &mut *places;
        found.retain(|node, (then, _)| listed.get(node) == Some(then));
    }

    /// Records that `node` was found at `address`. `listed` is the node's address according to the membership.
    pub(in crate::raft) fn found(&self, node: NodeNumber, listed: &str, address: String) {
        self.shared.places.lock().found.insert(node, (listed.to_owned(), address));
    }

    /// Drops the connection to `address` if the wrong node responded there, so that the next request resolves the host
    /// name again.
    pub(in crate::raft) fn answered(&self, address: &str, node: NodeNumber) {
        if self.shared.places.lock().is_for_others(address, node) {
            self.shared.peers.lock().remove(address);
        }
    }

    /// Closes the connections to all addresses that are neither `wanted` nor in use.
    pub(in crate::raft) fn keep(&self, wanted: impl Fn(&str) -> bool) {
        let mut used = self.shared.used.lock();
        used.retain(|_, at| at.elapsed() < IDLE_MAX);
        self.shared.peers.lock().retain(|address, _| wanted(address) || used.contains_key(address));
    }

    /// Returns the round-trip time to an address; `None` without a connection.
    pub(in crate::raft) fn round_trip(&self, address: &str) -> Option<Duration> {
        self.shared.peers.lock().get(address)?.round_trip()
    }

    /// Whether `node` has said that it stops, and has not been reached since.
    pub(in crate::raft) fn has_stopped(&self, node: NodeNumber) -> bool {
        let address = self.address_of(node, "");
        self.shared.peers.lock().get(&address).is_some_and(Peer::has_stopped)
    }

    /// Returns a node's address if the last dial to it has failed, and is recent.
    pub(in crate::raft) fn unreached_address(&self, node: NodeNumber) -> Option<String> {
        let address = self.address_of(node, "");
        let has_failed = self.shared.peers.lock().get(&address)?.has_failed_within(FAILURE_KEPT);
        has_failed.then_some(address)
    }

    /// Returns the newest command format that the node at `address` supports, or `None` if it is unreachable.
    pub(in crate::raft) async fn format_of(&self, address: &str) -> Option<u32> {
        let peer = self.peer(address).ok()?;
        Some(peer.hello().await.ok()?.version_max)
    }

    /// Rejects peers that do not support this command format.
    pub(in crate::raft) fn require_format(&self, number: u32) {
        if let Some(endpoint) = &*self.shared.endpoint.read() {
            endpoint.identity().require_format(number);
        }
    }

    pub(in crate::raft) fn recent_foreign_refusal(&self) -> Option<Refusal> {
        self.shared.endpoint.read().as_ref()?.identity().recent_foreign_refusal()
    }

    /// Aborts log replication to any follower that is behind `index`.
    pub(in crate::raft) fn require_log(&self, index: u64) {
        self.shared.log_required.store(index, Ordering::Relaxed);
    }

    /// Returns the log index below which replication to a lagging follower is aborted.
    pub(in crate::raft) fn log_required(&self) -> u64 {
        self.shared.log_required.load(Ordering::Relaxed)
    }

    /// Records that a Raft snapshot is being sent, until the result is dropped.
    pub(super) fn begin_snapshot(&self) -> Arc<()> {
        Arc::clone(&self.shared.transfers)
    }

    pub(in crate::raft) fn sends_snapshot(&self) -> bool {
        Arc::strong_count(&self.shared.transfers) > 1
    }

    /// Sends a request and waits for its answer.
    pub(in crate::raft) async fn ask(
        &self,
        address: &str,
        target: Option<NodeNumber>,
        request: PeerRequest,
        deadline: Duration,
    ) -> Result<PeerResponse, LinkError> {
        let malformed =
            |error: CodecError| LinkError::Malformed { address: address.to_owned(), reason: error.to_string() };
        let deadline = if request.bypasses_gate() { deadline } else { self.pass_gate(address, deadline).await? };
        if matches!(request, PeerRequest::Application(_)) {
            self.shared.used.lock().insert(address.to_owned(), Instant::now());
        }
        let head = codec::encode(&self.head(target, StreamKind::Request(request))).map_err(malformed)?;
        let answer = self.peer(address)?.request(head, deadline).await?;
        let answer: Answer<PeerResponse> = codec::decode(&answer).map_err(malformed)?;
        answer.map_err(|refusal| LinkError::Refused { address: address.to_owned(), refusal })
    }

    /// Opens a stream and sends its [`StreamHead`].
    pub(in crate::raft) async fn open(
        &self,
        address: &str,
        target: NodeNumber,
        kind: StreamKind,
        deadline: Duration,
    ) -> Result<(SendStream, RecvStream), LinkError> {
        let deadline = self.pass_gate(address, deadline).await?;
        let opened = timeout(deadline, async {
            let (mut send, receive) = self.peer(address)?.stream().await?;
            write_message(&mut send, &self.head(Some(target), kind)).await?;
            Ok((send, receive))
        });
        opened.await.unwrap_or_else(|_| Err(QuicError::Deadline { address: address.to_owned() }.into()))
    }

    /// Waits until this node may act as a member, and returns what is left of `deadline`.
    async fn pass_gate(&self, address: &str, deadline: Duration) -> Result<Duration, QuicError> {
        let began = Instant::now();
        if timeout(deadline, self.gate().opens()).await == Ok(true) {
            return Ok(deadline.saturating_sub(began.elapsed()));
        }
        let reason = "no other member has accepted this node since its start".to_owned();
        Err(QuicError::Unreachable { address: address.to_owned(), reason })
    }

    fn head(&self, target: Option<NodeNumber>, kind: StreamKind) -> StreamHead {
        StreamHead { cluster_id: self.shared.record.binding().cluster_id(), target, kind }
    }

    /// Releases the socket and every connection. Nothing can be sent afterwards.
    pub(in crate::raft) fn close(&self) {
        *self.shared.endpoint.write() = None;
        self.shared.peers.lock().clear();
    }

    fn peer(&self, address: &str) -> Result<Peer, QuicError> {
        let endpoint = self.shared.endpoint.read();
        let Some(endpoint) = &*endpoint else {
            let address = address.to_owned();
            let reason = "this node has stopped".to_owned();
            return Err(QuicError::Unreachable { address, reason });
        };
        let mut peers = self.shared.peers.lock();
        let peer = peers.entry(address.to_owned());
        Ok(peer.or_insert_with(|| Peer::new(endpoint.clone(), address)).clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_responding_at_the_address_of_another_member_is_detected() {
        let listed = [(1, "s1:7400"), (2, "s2:7400"), (3, "s3:7400")];
        let listed = listed.map(|(node, address)| (node, address.to_owned())).into();
        let found = [(3, ("s3:7400".to_owned(), "s1:7400".to_owned()))].into();
        let places = Places { listed, found };
        assert!(places.is_for_others("s1:7400", 2));
        assert!(!places.is_for_others("s1:7400", 1) && !places.is_for_others("s1:7400", 3));
        // No member is expected at a former address, or at an alias.
        assert!(!places.is_for_others("s3:7400", 2) && !places.is_for_others("localhost:7400", 2));
    }
}
