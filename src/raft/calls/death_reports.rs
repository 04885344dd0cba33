//! Brings a witness's report to every voter, and has a dead leader replaced without the election timeout.
//!
//! Each voter answers with the end of its log. If the dead server led, the witness asks the voter with the longest log to
//! call the election, by the request that a leader sends to hand over. A voter follows it only while its vote is still
//! that very leader's, so a late or repeated request does nothing.

use std::time::Duration;

use futures_util::{StreamExt, stream::FuturesUnordered};
use openraft::{async_runtime::WatchReceiver, raft::TransferLeaderRequest};
use tokio::time::{Instant, timeout_at};
use tracing::info;

use super::leases::Leases;
use crate::{
    adapter::{AdapterError, AdapterResult, REPORT_LIFETIME},
    model::{ServerEpoch, ServerStatus},
    raft::{
        member::RaftNode,
        peers::messages::{ApplicationRequest, ApplicationResponse, ReportReceipt},
        storage::RaftHandle,
        types::{NodeNumber, Vote},
    },
};

/// The shortest wait for the other voters once a majority has answered.
const SLOW_VOTERS_WAIT: Duration = Duration::from_millis(5);

/// Counts a report on this node.
pub(super) async fn receive(
    raft: &RaftHandle,
    leases: &Leases,
    server: &ServerEpoch,
    witness: NodeNumber,
) -> ReportReceipt {
    let is_known = leases.report(server, witness);
    let last = raft.with_raft_state(|state| state.log_ids.last().copied()).await;
    ReportReceipt { is_known, last: last.ok().flatten().map(Into::into) }
}

/// Reports the end of a server's process, as this node has witnessed it. Must run on the Raft runtime.
pub(super) async fn send(node: &RaftNode, leases: &Leases, server: &ServerEpoch) -> AdapterResult<()> {
    let record = node.registry().read(|registry| registry.server(&server.server_id).cloned());
    let present = record.filter(|record| record.epoch == server.epoch && record.status != ServerStatus::Offline);
    let Some(dead) = present.map(|record| record.node_id.0) else { return Ok(()) };
    let (vote, voters) = {
        let metrics = node.raft().metrics();
        let metrics = metrics.borrow_watched();
        (metrics.vote, metrics.membership_config.voter_ids().collect::<Vec<_>>())
    };
    let survivors = voters.iter().filter(|voter| **voter != dead);
    let mut asked: FuturesUnordered<_> = survivors.map(|voter| tell(node, leases, server, *voter)).collect();

    let (began, mut receipts) = (Instant::now(), Vec::new());
    let mut deadline = began + REPORT_LIFETIME;
    while let Ok(Some(receipt)) = timeout_at(deadline, asked.next()).await {
        receipts.extend(receipt);
        if receipts.len() * 2 > voters.len() {
            // A majority elects the best among itself, but a slower voter may be needed if another one fails.
            deadline = deadline.min(Instant::now() + began.elapsed().max(SLOW_VOTERS_WAIT));
        }
    }
    let elect = async {
        if vote.committed && vote.leader_id.node_id == dead {
            call_election(node, vote, &receipts, voters.len()).await;
        }
    };
    // The leader may be among the slow ones.
    tokio::join!(elect, asked.count());
    if receipts.is_empty() {
        Err(AdapterError::Unavailable("no voter has taken the report".to_owned()))
    } else {
        Ok(())
    }
}

/// `None` if the voter does not answer, or runs a release that does not know the request.
async fn tell(
    node: &RaftNode,
    leases: &Leases,
    server: &ServerEpoch,
    voter: NodeNumber,
) -> Option<(NodeNumber, ReportReceipt)> {
    if voter == *node.raft().node_id() {
        return Some((voter, receive(node.raft(), leases, server, voter).await));
    }
    match node.ask(voter, ApplicationRequest::ReportDeath(server.clone()), REPORT_LIFETIME).await {
        Ok(ApplicationResponse::ReportReceipt(receipt)) => Some((voter, receipt)),
        _ => None,
    }
}

async fn call_election(node: &RaftNode, dead: Vote, receipts: &[(NodeNumber, ReportReceipt)], voters: usize) {
    if let Some((voter, receipt)) = successor(receipts, voters) {
        info!("the leader's process has ended: asking node {voter:016x} to call the election");
        node.ask_to_lead(TransferLeaderRequest::new(dead, voter, receipt.last_log_id())).await;
    }
}

/// The voter with the longest log, if the end is known and a majority has answered. Both witnesses choose the same.
fn successor(receipts: &[(NodeNumber, ReportReceipt)], voters: usize) -> Option<(NodeNumber, ReportReceipt)> {
    let is_settled = receipts.len() * 2 > voters && receipts.iter().any(|(_, receipt)| receipt.is_known);
    receipts.iter().copied().max_by_key(|(voter, receipt)| (receipt.last_log_id(), *voter)).filter(|_| is_settled)
}

#[cfg(test)]
mod tests {
    use openraft::vote::leader_id_adv::LeaderId;

    use super::*;
    use crate::raft::types::LogId;

    fn receipt(voter: NodeNumber, term: u64, index: u64, is_known: bool) -> (NodeNumber, ReportReceipt) {
        let last = LogId::new(LeaderId { term, node_id: 1 }, index);
        (voter, ReportReceipt { is_known, last: Some(last.into()) })
    }

    #[test]
    fn the_voter_with_the_newest_log_calls_the_election() {
        let receipts = [receipt(9, 1, 90, true), receipt(3, 2, 51, false), receipt(4, 2, 50, false)];
        assert_eq!(successor(&receipts, 5), Some(receipts[1]));
    }

    #[test]
    fn nobody_calls_an_election_on_one_report_or_without_a_majority() {
        assert_eq!(successor(&[receipt(2, 1, 5, false), receipt(3, 1, 5, false)], 3), None);
        assert_eq!(successor(&[receipt(2, 1, 5, true), receipt(3, 1, 5, true)], 5), None);
    }
}
