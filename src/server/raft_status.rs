//! A Raft node's status, as operators see it.

use crate::{
    model::ServerId,
    ops::ClusterStatus,
    raft::{RaftAdapter, RaftRole, RaftStatus},
};

pub(super) fn in_quorum(raft: &RaftAdapter, holds_lease: bool) -> Result<(), String> {
    let status =
        raft.status().ok_or_else(|| raft.opening_problem().unwrap_or("this node has not started yet".to_owned()))?;
    if status.cluster_id.is_none() {
        return Err("this node waits for its cluster to form".to_owned());
    }
    let advice = status.majority_advice().map_or_default(|advice| format!(": {advice}"));
    if without_stale_leader(cluster_status(status), holds_lease).quorum {
        return Ok(());
    }
    Err(format!("this node has not heard from a quorum lately{advice}"))
}

pub(super) fn cluster_status(status: RaftStatus) -> ClusterStatus {
    ClusterStatus {
        cluster_id: status.cluster_id,
        node_id: Some(status.node_id),
        role: Some(status.role),
        term: status.term,
        leader: status.leader.and_then(|name| ServerId::new(name).ok()),
        quorum: status.quorum,
        last_applied: status.last_applied,
        members: status.members,
        busy: status.busy,
    }
}

/// Clears the leader if there is no quorum. Raft itself remembers the old leader until a new one is elected.
pub(super) fn without_stale_leader(status: ClusterStatus, holds_lease: bool) -> ClusterStatus {
    let voters = || status.members.iter().filter(|member| member.voter);
    let reaches_majority = 2 * voters().filter(|voter| voter.reachable).count() > voters().count();
    let leads = status.role == Some(RaftRole::Leader);
    // Contact with the leader does not prove a quorum, because both nodes may be in a minority partition. A valid lease
    // does, because the leader needs a majority to renew it.
    if status.quorum && (leads || reaches_majority || holds_lease) {
        return status;
    }
    let role = if leads { Some(RaftRole::Follower) } else { status.role };
    ClusterStatus { role, leader: None, quorum: false, ..status }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::MemberStatus;

    /// Returns the status that one of five voters reports, as `(role, knows_leader, has_quorum)`.
    fn reported(role: RaftRole, quorum: bool, reachable: usize, holds_lease: bool) -> (RaftRole, bool, bool) {
        let member = |number: usize| MemberStatus {
            node_id: number.to_string(),
            server_id: String::new(),
            addr: String::new(),
            voter: true,
            reachable: number < reachable,
            lag: None,
        };
        let leader = ServerId::new("s1").ok();
        let members = (0..5).map(member).collect();
        let status = ClusterStatus { role: Some(role), leader, quorum, members, ..ClusterStatus::default() };
        let status = without_stale_leader(status, holds_lease);
        (status.role.unwrap(), status.leader.is_some(), status.quorum)
    }

    #[test]
    fn no_leader_is_reported_without_a_majority() {
        let leaderless = (RaftRole::Follower, false, false);
        assert_eq!(reported(RaftRole::Leader, false, 2, true), leaderless);
        assert_eq!(reported(RaftRole::Follower, false, 1, true), leaderless);
        assert_eq!(reported(RaftRole::Follower, true, 2, false), leaderless, "cut off together with the leader");
    }

    #[test]
    fn view_shows_a_leader_while_it_has_a_majority() {
        assert_eq!(reported(RaftRole::Leader, true, 1, false), (RaftRole::Leader, true, true), "before the first poll");
        assert_eq!(reported(RaftRole::Follower, true, 3, false), (RaftRole::Follower, true, true));
        assert_eq!(
            reported(RaftRole::Follower, true, 2, true),
            (RaftRole::Follower, true, true),
            "it reaches only the leader"
        );
    }
}
