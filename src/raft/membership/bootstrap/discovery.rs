//! Resolves `--peers` to addresses, and tracks the number of nodes required to bootstrap.

use std::{
    collections::BTreeMap,
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use super::{
    count::{answering_nodes, expected_nodes, listed_nodes},
    decide::Own,
};
use crate::{
    quic::Name,
    raft::{config::RaftConfig, types::NodeNumber},
    util::task::join_all,
};

/// How long the results of lookups are reused.
const CACHE_FOR: Duration = Duration::from_millis(500);
/// How long a caller waits for a DNS lookup. A slower lookup continues, and a later caller gets its result.
const LOOKUP_MAX: Duration = Duration::from_millis(100);
/// The address of the machine's own host name in `/etc/hosts` on Debian and Ubuntu.
const OWN_HOST: Ipv4Addr = Ipv4Addr::new(127, 0, 1, 1);

/// Resolves the configured peers, and tracks how many nodes are required to bootstrap.
pub(in crate::raft) struct Discovery {
    names: Vec<(String, Name)>,
    local: SocketAddr,
    bootstrap_expect: Option<usize>,
    own: Mutex<Own>,
    cache: Mutex<Option<(Instant, Arc<[Entry]>)>>,
}

/// One entry of `--peers`.
pub(super) struct Entry {
    pub(super) name: String,
    /// The addresses to dial; empty while the name does not resolve.
    pub(super) addresses: Vec<String>,
}

impl Discovery {
    /// Sets up discovery of the peers in `config`. `local` is the address of this node's socket.
    pub(in crate::raft) fn new(config: &RaftConfig, own: Own, local: SocketAddr) -> Self {
        let names = config.other_peers(&own.member.addr).into_iter().map(|peer| (peer, Name::default())).collect();
        Self { names, local, bootstrap_expect: config.bootstrap_expect, own: Mutex::new(own), cache: Mutex::default() }
    }

    /// This node's identity, with the current number of expected nodes.
    pub(in crate::raft) fn own(&self) -> Own {
        self.own.lock().clone()
    }

    /// Returns the addresses of the configured peers. A host name that does not resolve is returned as it is, so that
    /// the attempt to connect logs the DNS error.
    pub(in crate::raft) async fn addresses(&self) -> Vec<String> {
        let addresses = |Entry { name, addresses }: &Entry| {
            if addresses.is_empty() { vec![name.clone()] } else { addresses.clone() }
        };
        self.entries().await.iter().flat_map(addresses).collect()
    }

    pub(super) async fn entries(&self) -> Arc<[Entry]> {
        let cached = self.cache.lock().clone().filter(|(at, _)| at.elapsed() < CACHE_FOR);
        if let Some((_, entries)) = cached {
            return entries;
        }
        let entries = join_all(self.names.iter().map(|(text, name)| self.resolve(text, name))).await.into();
        *self.cache.lock() = Some((Instant::now(), Arc::clone(&entries)));
        entries
    }

    /// Updates the number of expected nodes, given which node answered at which address.
    pub(super) fn count(&self, entries: &[Entry], answers: &BTreeMap<String, NodeNumber>) {
        if !entries.is_empty() {
            let mut own = self.own.lock();
            let listed = listed_nodes(own.node, entries.iter().map(|entry| &entry.addresses[..]), answers);
            own.expect = expected_nodes(self.bootstrap_expect, listed);
        }
    }

    /// Whether this may be the first node of a cluster on other machines, back with a new disk.
    pub(super) fn may_have_lost_cluster(&self) -> bool {
        self.names.is_empty() && !self.local.ip().is_loopback() && self.bootstrap_expect != Some(1)
    }

    /// Returns why a cluster that this node founds now could be a second one.
    pub(super) fn doubt(&self, entries: &[Entry], answers: &BTreeMap<String, NodeNumber>) -> Option<String> {
        // DNS may give each group of nodes another part of the answer.
        let shared = entries.iter().find(|entry| answering_nodes(&entry.addresses, answers).len() > 1);
        let name = &shared.filter(|_| self.bootstrap_expect.is_none())?.name;
        Some(format!(
            "{name} in --peers leads to several nodes: to form a new cluster, set --bootstrap-expect to more than half of \
             all that you start"
        ))
    }

    async fn resolve(&self, text: &str, name: &Name) -> Entry {
        let addresses = match timeout(LOOKUP_MAX, name.addresses(text, self.local)).await {
            Ok(Ok(found)) if is_own_host_name(&found, self.local) => vec![text.to_owned(), self.local.to_string()],
            // Dial by name, to share the connection with a member that advertises this name.
            Ok(Ok(found)) if found.len() == 1 => vec![text.to_owned()],
            Ok(Ok(found)) => found.iter().map(ToString::to_string).collect(),
            Ok(Err(_)) | Err(_) => Vec::new(),
        };
        Entry { name: text.to_owned(), addresses }
    }
}

/// Whether `found` is Debian's loopback alias for this machine. The alias refers to this node even though the node
/// listens on another address, `local`.
fn is_own_host_name(found: &[SocketAddr], local: SocketAddr) -> bool {
    found == [SocketAddr::from((OWN_HOST, local.port()))] && !local.ip().is_loopback() && !local.ip().is_unspecified()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debian_loopback_alias_counts_as_this_node() {
        let found = [SocketAddr::from((OWN_HOST, 7400))];
        let is_own = |local: &str| is_own_host_name(&found, local.parse().expect("an address"));
        assert_eq!(["10.0.0.1:7400", "10.0.0.1:7401", "127.0.1.2:7400"].map(is_own), [true, false, false]);
    }
}
