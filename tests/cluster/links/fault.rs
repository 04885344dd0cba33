//! The faults of a network of three servers.

use test_support::{network::Network, process::Node};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Fault {
    pub(super) victim: Victim,
    pub(super) others: Others,
    pub(super) ports: Ports,
    pub(super) direction: Direction,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Victim {
    Leader,
    Follower,
    OnRedis,
}

/// From whom the victim is cut. On Raft, the one is a follower.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Others {
    One,
    All,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ports {
    Raft,
    Relay,
    Both,
}

/// Which of the victim's packets are dropped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    Sent,
    Received,
    Both,
}

impl Fault {
    pub(super) fn all(victim: Victim, others: Others) -> Vec<Self> {
        let ports: &[_] =
            if victim == Victim::OnRedis { &[Ports::Relay] } else { &[Ports::Raft, Ports::Relay, Ports::Both] };
        let directions = [Direction::Sent, Direction::Received, Direction::Both];
        ports.iter().flat_map(|&ports| directions.map(|direction| Self { victim, others, ports, direction })).collect()
    }

    /// Whether the victim reaches no other server in any way.
    pub(super) fn isolates(self) -> bool {
        self.others == Others::All && self.ports == Ports::Both
    }

    pub(super) fn cut(self, network: &Network, victim: &Node, other: &Node) {
        for (own, theirs) in self.sockets(victim).into_iter().zip(self.sockets(other)) {
            if self.direction != Direction::Received {
                network.cut(own, theirs);
            }
            if self.direction != Direction::Sent {
                network.cut(theirs, own);
            }
        }
    }

    /// The addresses of a node's sockets that the fault affects.
    pub(super) fn sockets(self, node: &Node) -> Vec<&str> {
        let relay = node.flag("--relay").expect("a relay address");
        match self.ports {
            Ports::Raft => vec![&node.listen],
            Ports::Relay => vec![relay],
            Ports::Both => vec![&node.listen, relay],
        }
    }
}
