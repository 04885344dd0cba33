//! The way from this server to one port of another, and which of those fail.

use std::{collections::BTreeMap, fmt};

use crate::model::{ServerEpoch, ServerId};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Port {
    Raft,
    Relay,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Link {
    pub(super) server: ServerEpoch,
    pub(super) port: Port,
}

/// The links whose dials fail, and whether each is known to be cut: the other server may also be dead.
#[derive(Debug, Default)]
pub(super) struct FailingLinks(BTreeMap<Link, bool>);

impl Link {
    pub(super) fn relay(server: &ServerEpoch) -> Self {
        Self { server: server.clone(), port: Port::Relay }
    }
}

impl FailingLinks {
    /// Returns whether the link is new.
    pub(super) fn add(&mut self, link: &Link) -> bool {
        let is_new = !self.0.contains_key(link);
        self.0.entry(link.clone()).or_default();
        is_new
    }

    /// Returns whether that is a change.
    pub(super) fn mark_as_cut(&mut self, link: &Link) -> bool {
        self.0.insert(link.clone(), true) != Some(true)
    }

    pub(super) fn remove(&mut self, link: &Link) {
        self.0.remove(link);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether dials to any port of this server fail.
    pub(super) fn is_failing(&self, server_id: &ServerId) -> bool {
        self.0.keys().any(|link| link.server.server_id == *server_id)
    }

    pub(super) fn is_cut(&self, link: &Link) -> bool {
        self.0.get(link) == Some(&true)
    }

    /// The links that are known to be cut.
    pub(super) fn cut(&self) -> impl Iterator<Item = &Link> {
        self.0.iter().filter(|(_, is_cut)| **is_cut).map(|(link, _)| link)
    }

    /// The servers whose relay link is known to be cut.
    pub(super) fn cut_relays(&self) -> Vec<ServerEpoch> {
        self.cut().filter(|link| link.port == Port::Relay).map(|link| link.server.clone()).collect()
    }
}

impl fmt::Display for Port {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Raft => "Raft port",
            Self::Relay => "relay port",
        })
    }
}
