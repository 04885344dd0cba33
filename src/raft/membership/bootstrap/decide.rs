//! Decides the next bootstrap step of a node that is not yet a member. Pure.

use std::collections::BTreeSet;

use crate::{
    quic::ClusterId,
    raft::{
        peers::messages::{PledgeAnswer, PledgeRequest, Presence, Standing},
        storage::binding::Binding,
        types::{Member, NodeNumber},
    },
};

/// This node's identity and bootstrap setting.
#[derive(Debug, Clone)]
pub(in crate::raft) struct Own {
    pub(in crate::raft) node: NodeNumber,
    pub(in crate::raft) member: Member,
    /// The number of fresh nodes required to bootstrap, including this one.
    pub(in crate::raft) expect: usize,
}

/// The next bootstrap action.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::raft) enum Step {
    /// Save this [`Binding`], then query the peers again.
    Bind(Binding),
    /// Start founding a cluster with a random id, by collecting the peers' pledges (promises to join).
    StartCollecting,
    /// Ask these nodes to promise to join the new cluster. If all agree, change the [`Binding`] to `Founding`.
    Collect { cluster_id: ClusterId, members: Vec<(NodeNumber, Member)> },
    /// Initialise Raft with these members, then change the [`Binding`] to `Member`.
    Initialise { cluster_id: ClusterId, members: Vec<(NodeNumber, Member)> },
    /// Send a join request to each of these addresses in turn, until one succeeds.
    Join { cluster_id: ClusterId, addresses: Vec<String> },
    /// Wait, for this reason.
    Wait(String),
    /// The node is already a member.
    Done,
}

/// Decides the next step. `present` holds the peers' statuses, which must be requested after `binding` was read.
pub(in crate::raft) fn decide(own: &Own, binding: &Binding, present: &[Presence]) -> Step {
    let (lowest, second) = clusters_of(present);
    match binding {
        Binding::Member { .. } => Step::Done,
        Binding::Left { cluster_id } => Step::Wait(format!("this node has left cluster {cluster_id} for good")),
        Binding::Founding { cluster_id, members } => {
            Step::Initialise { cluster_id: *cluster_id, members: members.clone() }
        }
        Binding::Joining { cluster_id } => join(*cluster_id, present),
        Binding::Pledged { cluster_id, founder, .. } => pledged(*cluster_id, *founder, present),
        Binding::Fresh => match (lowest, second) {
            (None, _) => fresh(own, present),
            (Some(cluster_id), None) => Step::Bind(Binding::Joining { cluster_id }),
            (Some(one), Some(other)) => Step::Wait(format!(
                "--peers names nodes of two clusters, {one} and {other}: list only nodes of the one to join"
            )),
        },
        Binding::Collecting { cluster_id } if lowest.is_none() => collecting(own, *cluster_id, present),
        Binding::Collecting { .. } => Step::Bind(Binding::Fresh),
    }
}

/// Returns the two lowest cluster ids that the peers in `present` report.
fn clusters_of(present: &[Presence]) -> (Option<ClusterId>, Option<ClusterId>) {
    let member = |presence: &Presence| match presence.standing {
        Standing::Member(id) => Some(id),
        _ => None,
    };
    let lowest = present.iter().filter_map(member).min();
    (lowest, present.iter().filter_map(member).filter(|id| Some(*id) != lowest).min())
}

fn join(cluster_id: ClusterId, present: &[Presence]) -> Step {
    let of_it = |presence: &&Presence| presence.standing == Standing::Member(cluster_id);
    let addresses: Vec<_> = present.iter().filter(of_it).map(|presence| presence.member.addr.clone()).collect();
    if addresses.is_empty() {
        return Step::Wait(format!("this node is to join cluster {cluster_id}, but no member of it answers"));
    }
    Step::Join { cluster_id, addresses }
}

fn pledged(cluster_id: ClusterId, founder: NodeNumber, present: &[Presence]) -> Step {
    if present.iter().any(|presence| presence.standing == Standing::Member(cluster_id)) {
        return Step::Bind(Binding::Joining { cluster_id });
    }
    match present.iter().find(|presence| presence.node == founder) {
        Some(presence) if !presence.standing.founds(cluster_id) => Step::Bind(Binding::Fresh),
        Some(presence) => Step::Wait(format!("node {} founds cluster {cluster_id}", presence.member)),
        None => Step::Wait(format!(
            "this node is pledged to cluster {cluster_id}, and its founder, node {founder:016x}, does not answer: \
             start that node again; if its disk is gone, empty this node's data directory"
        )),
    }
}

/// The nodes available to form a cluster, including this one, sorted by node id. If several share a server id, only the
/// first is kept.
fn candidates(own: &Own, present: &[Presence]) -> Vec<(NodeNumber, Member)> {
    let free = |presence: &&Presence| {
        let bound = match presence.standing {
            Standing::Fresh | Standing::Collecting(_) => false,
            Standing::Pledged(_, founder) => founder != own.node,
            Standing::Founding(_) | Standing::Joining(_) | Standing::Member(_) | Standing::Left(_) => true,
        };
        !bound && presence.expect == own.expect
    };
    let mut nodes: Vec<_> =
        present.iter().filter(free).map(|presence| (presence.node, presence.member.clone())).collect();
    nodes.push((own.node, own.member.clone()));
    nodes.sort_unstable_by_key(|(node, _)| *node);
    let mut names = BTreeSet::new();
    nodes.retain(|(_, member)| names.insert(member.server_id.clone()));
    nodes
}

fn fresh(own: &Own, present: &[Presence]) -> Step {
    let nodes = candidates(own, present);
    if nodes.len() < own.expect {
        return Step::Wait(explain_waiting(own, nodes.len(), present));
    }
    match &nodes[0] {
        (node, _) if *node == own.node => Step::StartCollecting,
        (_, member) => Step::Wait(format!("node {member} has the lowest number and founds the cluster")),
    }
}

fn collecting(own: &Own, cluster_id: ClusterId, present: &[Presence]) -> Step {
    let mut nodes = candidates(own, present);
    if nodes[0].0 != own.node {
        return Step::Bind(Binding::Fresh);
    }
    if nodes.len() < own.expect {
        return Step::Wait(explain_waiting(own, nodes.len(), present));
    }
    nodes.truncate(own.expect);
    Step::Collect { cluster_id, members: nodes }
}

fn explain_waiting(own: &Own, there: usize, present: &[Presence]) -> String {
    let Own { expect, member, .. } = own;
    if let Some((one, other)) = find_same_name(own, present) {
        return format!("two nodes have the same server id, {one} and {other}: give each its own --server-id");
    }
    match present.iter().find(|presence| presence.expect != *expect) {
        Some(other) => format!(
            "this node ({member}) expects {expect} nodes, node {} expects {}: if this persists, start both with the \
             same --peers and --bootstrap-expect",
            other.member, other.expect
        ),
        None => format!("{there} of {expect} fresh nodes were found"),
    }
}

/// Two nodes with the same server id, if there are any.
fn find_same_name<'a>(own: &'a Own, present: &'a [Presence]) -> Option<(&'a Member, &'a Member)> {
    let others = present.iter().map(|presence| (presence.node, &presence.member));
    let mut known: Vec<(NodeNumber, &Member)> = Vec::new();
    for (node, member) in others.chain([(own.node, &own.member)]) {
        match known.iter().copied().rfind(|(_, earlier)| earlier.server_id == member.server_id) {
            Some((before, alike)) if before != node => return Some((alike, member)),
            _ => known.push((node, member)),
        }
    }
    None
}

/// Decides whether to grant a pledge (a promise to join a peer's new cluster). If a [`Binding`] is returned, the caller
/// must save it to disk before sending the answer.
pub(in crate::raft) fn answer_pledge(
    own: &Own,
    binding: &Binding,
    request: &PledgeRequest,
) -> (Option<Binding>, PledgeAnswer) {
    let PledgeRequest { cluster_id, founder, member, expect } = request;
    let refused = |why: String| (None, PledgeAnswer::Refused(why));
    if *expect != own.expect {
        return refused(format!(
            "node {} expects {} nodes, node {member} expects {expect}: start both with the same --bootstrap-expect",
            own.member, own.expect
        ));
    }
    if member.server_id == own.member.server_id {
        return refused(format!("both nodes have the server id {}: give each its own --server-id", member.server_id));
    }
    let pledged = Binding::Pledged { cluster_id: *cluster_id, founder: *founder, founder_address: member.addr.clone() };
    match binding {
        Binding::Fresh => (Some(pledged), PledgeAnswer::Granted(*cluster_id)),
        // Both nodes are trying to found a cluster. This node yields, because the lower node id wins.
        Binding::Collecting { .. } if own.node > *founder => (Some(pledged), PledgeAnswer::Granted(*cluster_id)),
        Binding::Pledged { cluster_id: given, founder: to, .. } if (given, to) == (cluster_id, founder) => {
            (None, PledgeAnswer::Granted(*cluster_id))
        }
        Binding::Pledged { founder, .. } => refused(format!("it is pledged to node {founder:016x}")),
        Binding::Collecting { .. } => refused("it founds a cluster itself".to_owned()),
        Binding::Left { cluster_id } => refused(format!("it has left cluster {cluster_id} for good")),
        Binding::Founding { cluster_id, .. } | Binding::Joining { cluster_id } | Binding::Member { cluster_id } => {
            refused(format!("it belongs to cluster {cluster_id}"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn own(node: NodeNumber) -> Own {
        Own { node, member: member("own", 1), expect: 3 }
    }

    fn member(name: &str, port: u64) -> Member {
        Member { addr: format!("a:{port}"), server_id: name.to_owned() }
    }

    fn present(node: NodeNumber, name: &str, standing: Standing) -> Presence {
        Presence { node, member: member(name, node), expect: 3, standing, applied: 0, disowns: false }
    }

    #[test]
    fn duplicate_server_ids_block_bootstrap() {
        let seen = [present(2, "twin", Standing::Fresh), present(3, "twin", Standing::Fresh)];
        let Step::Wait(why) = decide(&own(1), &Binding::Fresh, &seen) else { panic!("it does not wait") };
        assert!(why.contains("twin at a:2") && why.contains("twin at a:3") && why.contains("--server-id"), "{why}");
        let seen = [present(2, "other", Standing::Fresh), present(3, "own", Standing::Fresh)];
        let Step::Wait(why) = decide(&own(5), &Binding::Fresh, &seen) else { panic!("it does not wait") };
        assert!(why.contains("own at a:3") && why.contains("own at a:1"), "{why}");
    }

    #[test]
    fn a_node_whose_peers_are_in_two_clusters_joins_neither() {
        let one = Standing::Member(ClusterId(1));
        let other = Standing::Member(ClusterId(2));
        let seen = [present(2, "a", one), present(3, "b", other)];
        assert!(matches!(decide(&own(1), &Binding::Fresh, &seen), Step::Wait(why) if why.contains("two clusters")));
        let joining = Step::Bind(Binding::Joining { cluster_id: ClusterId(1) });
        assert_eq!(decide(&own(1), &Binding::Fresh, &seen[..1]), joining);
    }

    #[test]
    fn node_keeps_its_promise_to_join_until_the_founding_node_gives_up() {
        let pledged = Binding::Pledged { cluster_id: ClusterId(7), founder: 1, founder_address: "a:1".to_owned() };
        let with = |seen: &[Presence]| decide(&own(5), &pledged, seen);
        assert!(matches!(with(&[]), Step::Wait(_)), "silence is no answer");
        assert!(matches!(with(&[present(1, "f", Standing::Collecting(ClusterId(7)))]), Step::Wait(_)));
        assert!(matches!(with(&[present(1, "f", Standing::Founding(ClusterId(7)))]), Step::Wait(_)));
        assert_eq!(with(&[present(1, "f", Standing::Collecting(ClusterId(8)))]), Step::Bind(Binding::Fresh));
        assert_eq!(with(&[present(1, "f", Standing::Fresh)]), Step::Bind(Binding::Fresh));
        assert!(matches!(with(&[present(2, "f", Standing::Fresh)]), Step::Wait(_)), "that is another node");
    }
}
