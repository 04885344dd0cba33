//! The faults of a run, drawn from its seed.
//!
//! Each seed allows only some kinds of faults, so that a rare combination is not always disturbed by all others.

use std::fmt;

use rand::{Rng, rngs::StdRng, seq::IndexedRandom};

use crate::{machine::HEALTHY, network::GOOD, node::Node, witnesses};

/// When the first fault may begin: the cluster has formed by then.
const BEGIN_MS: u64 = 3_000;
/// How much time there is for each fault to begin: they overlap often, and seldom all.
const TIME_EACH_MS: u64 = 2_000;
/// The shortest and the longest fault.
const LENGTHS_MS: (f64, f64) = (30.0, 8_000.0);

/// Something that is wrong for a while.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Fault {
    pub(crate) from_ms: u64,
    pub(crate) to_ms: u64,
    pub(crate) kind: Kind,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Kind {
    /// A process is killed, or with `power` its machine.
    Crash { node: usize, power: bool },
    /// A process is asked to end, and starts again.
    Stop { node: usize },
    /// A process does nothing, and then goes on.
    Pause { node: usize },
    /// One node reaches no other, and no other reaches it.
    Isolate { node: usize },
    /// Nothing gets from one node to another; the other direction works.
    OneWay { from: usize, to: usize },
    /// Two nodes do not reach each other; the others reach both.
    Link { between: usize, and: usize },
    /// No node reaches another.
    AllLinks,
    /// Datagrams are lost, doubled and delayed everywhere.
    Noise { lost: f64, doubled: f64, delay_ms: u64 },
    /// A node's server reaches no partner, and none reaches it; consensus works. `copies` draws these.
    NoPartners { node: usize },
    /// A disk takes long.
    SlowDisk { node: usize, sync_ms: u64 },
    /// All disks take long, as parts of one storage do.
    SlowDisks { sync_ms: u64 },
    /// Nothing can be written to a disk.
    FullDisk { node: usize },
    /// The TCP connections of a node's witnesses are reset, and perhaps new ones refused. `witnesses` draws these.
    Reset { node: usize, both_ends: bool, refuses: bool },
}

/// How many kinds there are.
const KINDS: usize = 11;

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} to {} ms: {:?}", self.from_ms, self.to_ms, self.kind)
    }
}

/// The faults of a run in the order in which they begin.
pub(crate) fn draw(dice: &mut StdRng, nodes: usize) -> Vec<Fault> {
    let allowed: Vec<usize> = loop {
        let allowed: Vec<usize> = (0..KINDS).filter(|_| dice.random_bool(0.4)).collect();
        if !allowed.is_empty() {
            break allowed;
        }
    };
    let count = dice.random_range(1..=16);
    let mut faults: Vec<Fault> = (0..count)
        .map(|_| {
            let kind = allowed.choose(dice).copied().unwrap_or_default();
            let from_ms = dice.random_range(BEGIN_MS..BEGIN_MS + count * TIME_EACH_MS);
            // Short ones are as frequent as long ones.
            let length = dice.random_range(LENGTHS_MS.0.ln()..LENGTHS_MS.1.ln()).exp();
            #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it is within LENGTHS_MS")]
            let to_ms = from_ms + length as u64;
            Fault { from_ms, to_ms, kind: one(dice, kind, nodes) }
        })
        .collect();
    faults.sort_by_key(|fault| fault.from_ms);
    faults
}

/// A fault that a scripted run applies to each node in turn.
#[derive(Debug, Clone, Copy, clap::ValueEnum)]
pub(crate) enum Outage {
    Kill,
    Pause,
}

/// One outage for each node. Each outlasts a lease, so every room fails over, wherever it was placed.
pub(crate) fn each_node(outage: Outage, nodes: usize) -> Vec<Fault> {
    let fault = |(node, from_ms)| {
        let kind = match outage {
            Outage::Kill => Kind::Crash { node, power: false },
            Outage::Pause => Kind::Pause { node },
        };
        Fault { from_ms, to_ms: from_ms + 3_000, kind }
    };
    (0..nodes).zip((BEGIN_MS..).step_by(5_000)).map(fault).collect()
}

fn one(dice: &mut StdRng, kind: usize, nodes: usize) -> Kind {
    let node = dice.random_range(0..nodes);
    let other = (node + dice.random_range(1..nodes)) % nodes;
    match kind {
        0 => Kind::Crash { node, power: dice.random_bool(0.5) },
        1 => Kind::Stop { node },
        2 => Kind::Pause { node },
        3 => Kind::Isolate { node },
        4 => Kind::OneWay { from: node, to: other },
        5 => Kind::Link { between: node, and: other },
        6 => Kind::AllLinks,
        7 => Kind::Noise {
            lost: dice.random_range(0.0..0.2),
            doubled: dice.random_range(0.0..0.1),
            delay_ms: dice.random_range(1..60),
        },
        8 => Kind::SlowDisk { node, sync_ms: dice.random_range(20..1_500) },
        9 => Kind::SlowDisks { sync_ms: dice.random_range(20..1_500) },
        _ => Kind::FullDisk { node },
    }
}

impl Kind {
    /// Lets it begin, or end.
    pub(crate) fn switch(&self, begins: bool, nodes: &mut [Node]) {
        let count = |counter: &mut u32| if begins { *counter += 1 } else { *counter -= 1 };
        let slow = |node: &mut Node, sync_ms| {
            node.change_condition(|disk| disk.sync_ms = if begins { sync_ms } else { HEALTHY.sync_ms });
        };
        match *self {
            Self::Crash { node, power } => {
                if begins {
                    nodes[node].crash(power);
                }
                count(&mut nodes[node].downs);
            }
            Self::Stop { node } => {
                if begins && let Some(server) = nodes[node].server() {
                    server.stop();
                }
            }
            Self::Pause { node } => count(&mut nodes[node].pauses),
            Self::NoPartners { node } => nodes[node].network().change_partner_cuts(node, count),
            Self::SlowDisk { node, sync_ms } => slow(&mut nodes[node], sync_ms),
            Self::SlowDisks { sync_ms } => nodes.iter_mut().for_each(|node| slow(node, sync_ms)),
            Self::FullDisk { node } => nodes[node].change_condition(|disk| disk.full = begins),
            Self::Reset { node, both_ends, refuses } => {
                witnesses::switch_reset(&nodes[node], begins, both_ends, refuses);
            }
            _ => self.switch_links(begins, nodes),
        }
    }

    pub(crate) fn is_of_links(&self) -> bool {
        matches!(
            self,
            Self::Isolate { .. } | Self::OneWay { .. } | Self::Link { .. } | Self::AllLinks | Self::Noise { .. }
        )
    }

    fn switch_links(&self, begins: bool, nodes: &[Node]) {
        let all = (0..nodes.len()).flat_map(|from| (0..nodes.len()).map(move |to| (from, to)));
        let network = nodes[0].network();
        for (from, to) in all.filter(|(from, to)| from != to && self.concerns(*from, *to)) {
            network.change(from, to, |link| match *self {
                Self::Noise { lost, doubled, delay_ms } if begins => {
                    (link.lost, link.doubled, link.delay_us) = (lost, doubled, delay_ms * 1_000);
                }
                Self::Noise { .. } => {
                    (link.lost, link.doubled, link.delay_us) = (GOOD.lost, GOOD.doubled, GOOD.delay_us);
                }
                _ if begins => link.cuts += 1,
                _ => link.cuts -= 1,
            });
        }
    }

    fn concerns(&self, from: usize, to: usize) -> bool {
        match *self {
            Self::Isolate { node } => from == node || to == node,
            Self::OneWay { from: one, to: other } => (from, to) == (one, other),
            Self::Link { between, and } => (from, to) == (between, and) || (to, from) == (between, and),
            Self::AllLinks | Self::Noise { .. } => true,
            _ => false,
        }
    }
}
