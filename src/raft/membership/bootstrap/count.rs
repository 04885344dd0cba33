//! Counts the distinct nodes in `--peers`, and derives how many are required to bootstrap. Pure.

use std::collections::{BTreeMap, BTreeSet};

use crate::raft::types::NodeNumber;

/// Counts the nodes in `--peers`, including this one. `entries` holds the resolved addresses of each listed peer.
/// `answers` maps each address to the node that responded there.
pub(super) fn listed_nodes<'a>(
    own: NodeNumber,
    entries: impl Iterator<Item = &'a [String]>,
    answers: &BTreeMap<String, NodeNumber>,
) -> usize {
    let mut known = BTreeSet::from([own]);
    let mut unknown = 0;
    for addresses in entries {
        let nodes = answering_nodes(addresses, answers);
        unknown += match nodes.len() {
            0 => 1,
            // If exactly one node responds, assume that the name's other addresses belong to the same host.
            1 => 0,
            answering => {
                // Count IPv4 and IPv6 addresses separately, because a dual-stack node has one of each.
                let (v6, v4): (Vec<_>, _) = addresses.iter().partition(|address| address.starts_with('['));
                nodes_at(&v4, answers).max(nodes_at(&v6, answers)).saturating_sub(answering)
            }
        };
        known.extend(nodes);
    }
    known.len() + unknown
}

pub(super) fn answering_nodes(addresses: &[String], answers: &BTreeMap<String, NodeNumber>) -> BTreeSet<NodeNumber> {
    addresses.iter().filter_map(|address| answers.get(address)).copied().collect()
}

/// Counts the distinct nodes at `addresses`. Each unresponsive address counts as one node.
fn nodes_at(addresses: &[&String], answers: &BTreeMap<String, NodeNumber>) -> usize {
    let nodes: BTreeSet<_> = addresses.iter().filter_map(|address| answers.get(*address)).copied().collect();
    nodes.len() + addresses.iter().filter(|address| !answers.contains_key(address.as_str())).count()
}

/// The number of nodes required to bootstrap when peers are configured. The result is at least two, because DNS may
/// list only this node while the other nodes are starting.
pub(super) fn expected_nodes(configured: Option<usize>, listed: usize) -> usize {
    configured.unwrap_or(listed).max(listed / 2 + 1).max(2)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Calls `listed_nodes` as node 1 with simulated responses: node 2 responds at an address ending in `2`, and so on.
    fn listed(entries: &[&str]) -> usize {
        let entries: Vec<Vec<_>> =
            entries.iter().map(|entry| entry.split_whitespace().map(str::to_owned).collect()).collect();
        let answer = |address: &String| Some((address.clone(), address.chars().last()?.to_digit(10)?.into()));
        listed_nodes(1, entries.iter().map(Vec::as_slice), &entries.iter().flatten().filter_map(answer).collect())
    }

    #[test]
    fn node_with_several_host_names_is_counted_once() {
        assert_eq!(listed(&["a1", "b2", "c3"]), 3);
        assert_eq!(listed(&["b2", "c3", "d3"]), 3);
        assert_eq!(listed(&["a1 x", "b2 y", "c3 [z"]), 3);
    }

    #[test]
    fn unreachable_host_name_is_counted_as_one_node() {
        assert_eq!(listed(&["a1", "x y", ""]), 3);
    }

    #[test]
    fn unreachable_addresses_of_a_shared_host_name_are_counted_as_nodes() {
        assert_eq!(listed(&["a1 b2 x y z"]), 5);
        assert_eq!(listed(&["a1 b2 c3 [x [y [z"]), 3);
        assert_eq!(listed(&["a1 b2 x [a1 [b2 [x"]), 3);
    }

    #[test]
    fn bootstrap_needs_a_majority_and_at_least_two_nodes() {
        assert_eq!([1, 3, 7].map(|listed| expected_nodes(None, listed)), [2, 3, 7]);
        assert_eq!([1, 5, 7].map(|listed| expected_nodes(Some(3), listed)), [3, 3, 4]);
    }
}
