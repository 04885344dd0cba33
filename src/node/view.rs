//! Reports this node's cluster status and readiness to the ops listener.

use std::{sync::Arc, time::Duration};

use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::backend::NodeBackend;
use crate::{
    health::ProblemKind,
    model::ServerId,
    ops::{ClusterStatus, MemberStatus, NodeView, Role},
    raft::{self, RaftAdapter, RaftRole, RaftStatus},
    room::DistributedRoomManager,
    server::Server,
    util::boxed::boxed,
};

/// The time in which the backend must answer to count as reachable.
const ANSWER_TIME: Duration = Duration::from_secs(1);

/// Implements [`NodeView`] for this process.
pub(super) struct ProcessView {
    pub(super) backend: NodeBackend,
    pub(super) server: Arc<Server>,
    pub(super) stopping: CancellationToken,
}

impl NodeView for ProcessView {
    fn configuration_warning(&self) -> Option<String> {
        let NodeBackend::Raft(raft) = &self.backend else { return None };
        raft.timing_warning()
    }

    fn relayed_players(&self) -> usize {
        self.server.relayed_players()
    }

    boxed!(
        ProcessView,
        async fn cluster(&self) -> ClusterStatus {
            let manager = self.server.manager();
            let node_id = match &self.backend {
                NodeBackend::Raft(raft) => {
                    let status = raft.status().map_or_else(ClusterStatus::default, cluster_status);
                    return without_stale_leader(status, manager.is_serving());
                }
                NodeBackend::Redis(_, identity) => Some(identity.node_id.to_string()),
                NodeBackend::Memory(_) => None,
            };
            let adapter = self.backend.adapter();
            let answer = timeout(ANSWER_TIME, adapter.server(&manager.options().server_id)).await;
            ClusterStatus { node_id, quorum: matches!(answer, Ok(Ok(_))), ..ClusterStatus::default() }
        },
        async fn readiness(&self) -> Result<(), String> {
            if self.stopping.is_cancelled() {
                return Err("this node is stopping".to_owned());
            }
            if let NodeBackend::Raft(raft) = &self.backend {
                in_quorum(raft)?;
            }
            serving(self.server.manager())?;
            // Other problems leave the node ready: it still serves the players of its other rooms.
            let mut problems = self.server.manager().own_health().problems().into_iter();
            problems
                .find(|problem| problem.kind == ProblemKind::NoLoginKeys)
                .map_or(Ok(()), |problem| Err(problem.message))
        }
    );
}

fn in_quorum(raft: &RaftAdapter) -> Result<(), String> {
    match raft.status() {
        None => Err("this node has not started yet".to_owned()),
        Some(status) if status.cluster_id.is_none() => Err("this node waits for its cluster to form".to_owned()),
        Some(status) if !status.quorum => Err("this node has not heard from a quorum lately".to_owned()),
        Some(_) => Ok(()),
    }
}

fn cluster_status(status: RaftStatus) -> ClusterStatus {
    let server = |name: String| ServerId::new(name).ok();
    let member = |member: raft::MemberStatus| MemberStatus {
        node_id: member.node_id,
        server_id: server(member.server_id),
        addr: member.addr,
        voter: member.voter,
        reachable: member.reachable,
        lag: member.lag,
    };
    ClusterStatus {
        cluster_id: status.cluster_id,
        node_id: Some(status.node_id),
        role: match status.role {
            RaftRole::Leader => Role::Leader,
            RaftRole::Follower => Role::Follower,
            RaftRole::Learner => Role::Learner,
            RaftRole::Candidate => Role::Candidate,
        },
        term: status.term,
        leader: status.leader.and_then(server),
        quorum: status.quorum,
        last_applied: status.last_applied,
        members: status.members.into_iter().map(member).collect(),
        busy: status.busy,
    }
}

/// Clears the leader if there is no quorum. Raft itself remembers the old leader until a new one is elected.
fn without_stale_leader(status: ClusterStatus, holds_lease: bool) -> ClusterStatus {
    let voters = || status.members.iter().filter(|member| member.voter);
    let reaches_majority = 2 * voters().filter(|voter| voter.reachable).count() > voters().count();
    let leads = status.role == Role::Leader;
    // Contact with the leader does not prove a quorum, because both nodes may be in a minority partition. A valid lease
    // does, because the leader needs a majority to renew it.
    if status.quorum && (leads || reaches_majority || holds_lease) {
        return status;
    }
    let role = if leads { Role::Follower } else { status.role };
    ClusterStatus { role, leader: None, quorum: false, ..status }
}

/// Checks that this server is registered and holds its lease.
fn serving(manager: &DistributedRoomManager) -> Result<(), String> {
    if manager.is_serving() {
        Ok(())
    } else if manager.server_epoch().is_none() {
        Err("this server is not registered".to_owned())
    } else {
        Err("this server's lease has ended, or it is stopping".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the status that one of five voters reports, as `(role, knows_leader, has_quorum)`.
    fn reported(role: Role, quorum: bool, reachable: usize, holds_lease: bool) -> (Role, bool, bool) {
        let member = |number: usize| MemberStatus {
            node_id: number.to_string(),
            server_id: None,
            addr: String::new(),
            voter: true,
            reachable: number < reachable,
            lag: None,
        };
        let (leader, members) = (ServerId::new("s1").ok(), (0..5).map(member).collect());
        let status = ClusterStatus { role, leader, quorum, members, ..ClusterStatus::default() };
        let status = without_stale_leader(status, holds_lease);
        (status.role, status.leader.is_some(), status.quorum)
    }

    #[test]
    fn no_leader_is_reported_without_a_majority() {
        let leaderless = (Role::Follower, false, false);
        assert_eq!(reported(Role::Leader, false, 2, true), leaderless);
        assert_eq!(reported(Role::Follower, false, 1, true), leaderless);
        assert_eq!(reported(Role::Follower, true, 2, false), leaderless, "cut off together with the leader");
    }

    #[test]
    fn view_shows_a_leader_while_it_has_a_majority() {
        assert_eq!(reported(Role::Leader, true, 1, false), (Role::Leader, true, true), "before the first poll");
        assert_eq!(reported(Role::Follower, true, 3, false), (Role::Follower, true, true));
        assert_eq!(reported(Role::Follower, true, 2, true), (Role::Follower, true, true), "it reaches only the leader");
    }
}
