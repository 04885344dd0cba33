//! The leader's task that collects the members' reports and logs the quota.

use std::{sync::Arc, time::Duration};

use openraft::async_runtime::WatchReceiver;
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, info};

use super::{
    PERIOD,
    meter::SpaceMeter,
    plan::{MemberSpace, QuotaPlan, least_free_bytes, promotable},
};
use crate::{
    raft::{
        batch::{Batch, Proposal},
        calls::leader::Leader,
        member::RaftNode,
        peers::messages::{ApplicationRequest, ApplicationResponse},
        types::NodeNumber,
    },
    registry::{InternalOperation, Operation, StoreQuota},
    util::task::join_all,
};

/// Timeout for a member's report, in addition to two round trips.
const ANSWER_MAX: Duration = Duration::from_millis(500);
/// Interval at which a leader checks whether it can log a quota yet.
const READY_PERIOD: Duration = Duration::from_millis(100);

pub(in crate::raft) struct QuotaKeeper {
    pub(in crate::raft) node: RaftNode,
    pub(in crate::raft) leader: Arc<Leader>,
    pub(in crate::raft) meter: Arc<SpaceMeter>,
}

impl QuotaKeeper {
    /// Revises the quota periodically, and when the leader or the membership changes. Returns when consensus stops.
    pub(in crate::raft) async fn run(self) {
        let mut plan = QuotaPlan::default();
        let mut changes = self.node.raft().server_metrics();
        loop {
            if self.leader.term().is_some() {
                self.revise(&mut plan).await;
            } else {
                plan = QuotaPlan::default();
                // Once elected, this node must promote nobody before it has seen the disks.
                self.node.membership().promote_only(Vec::new());
                if self.node.raft().is_leader() {
                    sleep(READY_PERIOD).await;
                    continue;
                }
            }
            if let Ok(Err(_)) = timeout(PERIOD, changes.changed()).await {
                return;
            }
        }
    }

    async fn revise(&self, plan: &mut QuotaPlan) {
        let voters = self.node.other_voters();
        let asked = self.node.others().into_iter().map(|node| self.ask(node, voters.contains(&node)));
        let mut members = join_all(asked).await;
        members.push(MemberSpace {
            node: *self.node.raft().node_id(),
            is_voter: true,
            report: Some(self.meter.report()),
        });
        let (stored_bytes, logged) = self.node.registry().read(|registry| (registry.stored_bytes(), registry.quota()));
        self.node.membership().promote_only(promotable(&members, stored_bytes));
        let quota = plan.next(&members, logged, stored_bytes, Instant::now());
        if quota != logged {
            match self.log(quota).await {
                Ok(()) => info!(bytes = quota.map(|quota| quota.bytes), stored_bytes, "the store has a new quota"),
                Err(error) => debug!(error, "the store's quota could not be changed"),
            }
        }
        self.announce(&members).await;
    }

    /// Tells the members how much space the fullest voter has, since it must store the saves of them all.
    async fn announce(&self, members: &[MemberSpace]) {
        let bytes = least_free_bytes(members);
        self.meter.set_least_free(bytes);
        let own = *self.node.raft().node_id();
        let told = members.iter().filter(|member| member.node != own && member.disk().is_some());
        let told: Vec<NodeNumber> = told.map(|member| member.node).collect();
        // The next round repeats a message that is lost.
        join_all(told.into_iter().map(|node| self.node.ask(node, ApplicationRequest::LeastFree(bytes), ANSWER_MAX)))
            .await;
    }

    async fn ask(&self, node: NodeNumber, is_voter: bool) -> MemberSpace {
        let limit = ANSWER_MAX + self.node.timing().latencies().round_trip(node).unwrap_or_default() * 2;
        let report = match self.node.ask(node, ApplicationRequest::Space, limit).await {
            Ok(ApplicationResponse::Space(report)) => Some(report),
            _ => None,
        };
        MemberSpace { node, is_voter, report }
    }

    async fn log(&self, quota: Option<StoreQuota>) -> Result<(), String> {
        let proposal = Proposal::new(&Operation::Internal(InternalOperation::SetQuota(quota)));
        let batch = proposal.and_then(|proposal| Batch::new([&proposal])).map_err(|error| error.to_string())?;
        self.leader.propose(batch).await.map(drop).map_err(|refusal| refusal.to_string())
    }
}
