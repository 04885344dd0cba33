//! Distinguishes a member that has restarted or moved from a second process with the same node id.
//!
//! The member's known address is probed after the new process has made contact. An answer from another process therefore
//! proves that both ran at the same time, which the lock on a single data directory rules out.

use std::time::Duration;

use openraft::async_runtime::WatchReceiver;

use crate::{
    quic::Hello,
    raft::{
        peers::{
            links::Links,
            messages::{Introduction, JoinRequest, PeerRequest, PeerResponse},
        },
        storage::{RaftHandle, rejection::Cause},
        timing::Timing,
        types::{Member, NodeNumber},
    },
    util::log_limit::log_limited,
};

/// Timeout for a probe on an open connection. If the peer is dead, the connection's idle timeout fires first.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// Base timeout for a probe that must connect first; three round trips are added. Kept short, because a node that has
/// changed its address waits this long at startup.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(250);

pub(super) struct Duplicates {
    pub(super) raft: RaftHandle,
    pub(super) links: Links,
    pub(super) timing: Timing,
}

impl Duplicates {
    /// Looks for another process with the sender's node id, and returns its address. If there is none, records the
    /// sender's address.
    pub(super) async fn other_process(&self, from: &Hello, new: &Introduction) -> Option<String> {
        let node = from.node_id.0;
        let mut probed = None;
        loop {
            // Read the address again: another process with this node id may have changed it during the probe.
            let known = self.address_of(node)?;
            if probed.as_ref() == Some(&known) {
                self.note_address(from, &new.address);
                return None;
            }
            if self.runs_another(node, &known, new).await {
                report(&known, &new.address);
                return Some(known);
            }
            probed = Some(known);
        }
    }

    /// Rejects an address change while the member still responds at its old address. This catches a duplicate process
    /// that was admitted because its [`Introduction`] has timed out.
    pub(super) async fn check_join(&self, from: &Hello, request: &JoinRequest) -> Result<(), String> {
        if let Some(known) = self.address_of(request.node).filter(|known| *known != request.address)
            && self.is_connected(&known)
            && self.status(request.node, &known).await.is_some_and(|member| member.addr != request.address)
        {
            return Err(report(&known, &request.address));
        }
        if request.node == from.node_id.0 {
            self.note_address(from, &request.address);
        }
        Ok(())
    }

    async fn runs_another(&self, node: NodeNumber, known: &str, new: &Introduction) -> bool {
        let timeout = if self.is_connected(known) {
            PROBE_TIMEOUT
        } else if known == new.address {
            return false;
        } else {
            CONNECT_TIMEOUT + self.timing.current().round_trip * 3
        };
        let answer = self.links.ask(known, Some(node), PeerRequest::Process, timeout).await;
        matches!(answer, Ok(PeerResponse::Process(process)) if process != new.process)
    }

    async fn status(&self, node: NodeNumber, address: &str) -> Option<Member> {
        match self.links.ask(address, Some(node), PeerRequest::Status, PROBE_TIMEOUT).await {
            Ok(PeerResponse::Status(presence)) => Some(presence.member),
            _ => None,
        }
    }

    /// Caches a member's new address locally, so that this node can reach the member during an election. Only a leader
    /// can store the address in the membership, and there may be no leader until that member has voted.
    fn note_address(&self, from: &Hello, address: &str) {
        // A certificate proves either the node id or the server id. Require both ids to match the membership, so that a
        // peer can update only its own address.
        if let Some(listed) = self.listed(from.node_id.0).filter(|listed| listed.server_id == from.server_id.as_str()) {
            self.links.found(from.node_id.0, &listed.addr, address.to_owned());
        }
    }

    fn is_connected(&self, address: &str) -> bool {
        self.links.round_trip(address).is_some()
    }

    fn address_of(&self, node: NodeNumber) -> Option<String> {
        Some(self.links.address_of(node, &self.listed(node)?.addr))
    }

    fn listed(&self, node: NodeNumber) -> Option<Member> {
        self.raft.metrics().borrow_watched().membership_config.get_node(&node).cloned()
    }
}

/// Logs that a duplicate process was rejected, and returns the message.
fn report(first: &str, second: &str) -> String {
    let cause = Cause::Copy { first: first.to_owned(), second: second.to_owned() };
    let text = format!("{cause}: the second is refused, start it with an empty --data-dir");
    log_limited!(warn, "{text}");
    text
}
