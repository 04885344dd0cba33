//! The way from this server to one port of another.

use std::fmt;

use crate::model::ServerEpoch;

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

impl Link {
    pub(super) fn relay(server: &ServerEpoch) -> Self {
        Self { server: server.clone(), port: Port::Relay }
    }

    pub(super) fn is_cut(&self, failing_links: &std::collections::BTreeMap<Self, bool>) -> bool {
        failing_links.get(self) == Some(&true)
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
