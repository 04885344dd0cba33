//! Sends a witness's death report to every voter, and replaces a dead leader without an election timeout.
//!
//! Each voter replies with its last log id. If the dead server was the leader, the witness sends a leadership transfer
//! request to the voter with the most up-to-date log. A voter accepts that request only while its vote is still for the
//! dead leader, so a late or duplicate request has no effect.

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

/// Minimum wait for the remaining voters after a majority has replied.
const SLOW_VOTERS_WAIT: Duration = Duration::from_millis(5);

/// Records a death report on this node.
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

/// Reports to the voters that this node saw a server's process die. Must run on the Raft runtime.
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
    let mut asked: FuturesUnordered<_> = survivors.map(|voter| report_to(node, leases, server, *voter)).collect();

    let began = Instant::now();
    let mut receipts = Vec::new();
    let mut deadline = began + REPORT_LIFETIME;
    while let Ok(Some(receipt)) = timeout_at(deadline, asked.next()).await {
        receipts.extend(receipt);
        if receipts.len() * 2 > voters.len() {
            // A majority has replied, which is enough for an election. Wait briefly for the rest, in case a voter in
            // that majority fails.
            deadline = deadline.min(Instant::now() + began.elapsed().max(SLOW_VOTERS_WAIT));
        }
    }
    let elect = async {
        if vote.committed && vote.leader_id.node_id == dead {
            call_election(node, vote, &receipts, voters.len()).await;
        }
    };
    // Finish sending to the slow voters: one of them may be the leader.
    tokio::join!(elect, asked.count());
    if receipts.is_empty() {
        Err(AdapterError::Unavailable("no voter has taken the report".to_owned()))
    } else {
        Ok(())
    }
}

/// Sends the death report to one voter. Returns `None` if the voter does not reply.
async fn report_to(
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

/// Picks the voter with the most up-to-date log, once the death is confirmed and a majority has replied. Ties are
/// broken by node id, so both witnesses pick the same voter.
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
    fn successor_is_the_voter_with_the_newest_log() {
        let receipts = [receipt(9, 1, 90, true), receipt(3, 2, 51, false), receipt(4, 2, 50, false)];
        assert_eq!(successor(&receipts, 5), Some(receipts[1]));
    }

    #[test]
    fn successor_is_chosen_only_if_death_is_confirmed_and_majority_replied() {
        assert_eq!(successor(&[receipt(2, 1, 5, false), receipt(3, 1, 5, false)], 3), None);
        assert_eq!(successor(&[receipt(2, 1, 5, true), receipt(3, 1, 5, true)], 5), None);
    }
}
