//! Reads the wall clocks of the other voters.

use std::time::Duration;

use tokio_util::task::AbortOnDropHandle;

use crate::{
    adapter::ClockRequest,
    clock::ClockReading,
    raft::{
        member::RaftNode,
        peers::messages::{ApplicationRequest, ApplicationResponse},
        types::NodeNumber,
    },
    util::task::boxed,
};

const ANSWER_MAX: Duration = Duration::from_secs(2);

pub(in crate::raft) fn ask_voters(node: &RaftNode) -> Vec<ClockRequest<'static>> {
    let request = |voter| {
        let task = AbortOnDropHandle::new(node.runtime().spawn(boxed(ask(node.clone(), voter))));
        boxed(async move { task.await.ok().flatten() })
    };
    node.other_voters().into_iter().map(request).collect()
}

async fn ask(node: RaftNode, voter: NodeNumber) -> Option<ClockReading> {
    match node.ask(voter, ApplicationRequest::WallClock, ANSWER_MAX).await {
        Ok(ApplicationResponse::WallClock(reading)) => reading,
        _ => None,
    }
}
