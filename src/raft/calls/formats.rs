//! Raises the format of commands and records once every member reads a newer one.
//!
//! Nodes announce the formats that they read in the first message of each connection. While one member cannot be asked,
//! the format stays. Once it is raised, older programs are refused as peers: they could not read the log.

use std::{sync::Arc, time::Duration};

use tokio::time::{sleep, timeout};
use tracing::{debug, info};

use super::leader::Leader;
use crate::{
    raft::member::RaftNode,
    registry::{Format, Operation, Registry},
    util::task::join_all,
};

/// Time between two checks while a newer format could be used.
const CHECK_EVERY: Duration = Duration::from_millis(200);
/// Time between two checks otherwise.
const REST: Duration = Duration::from_secs(5);
/// How long a member may take to answer.
const ANSWER_MAX: Duration = Duration::from_secs(1);

/// Checks the members while this node leads, and raises the format up to `format_max`; never ends.
pub(in crate::raft) async fn keep_newest(node: RaftNode, leader: Arc<Leader>, format_max: Format) {
    loop {
        let format = node.registry().read(Registry::format);
        node.require_format(format.number());
        if format >= format_max {
            sleep(REST).await;
            continue;
        }
        let common = newest_common(&node).await.map(|common| common.min(format_max));
        if let Some(common) = common.filter(|common| *common > format) {
            match leader.propose_internal(vec![Operation::RaiseFormat(common)]).await {
                Ok(_) => info!(format = common.number(), "every member reads this format: it is used from now on"),
                Err(error) => debug!(%error, "the format could not be raised yet"),
            }
        }
        sleep(CHECK_EVERY).await;
    }
}

/// The newest format that every member reads; none if this node does not lead or a member does not answer.
async fn newest_common(node: &RaftNode) -> Option<Format> {
    if !node.raft().is_leader() {
        return None;
    }
    let asked = node.others().into_iter().map(|member| timeout(ANSWER_MAX, node.format_of(member)));
    let read: Option<Vec<u32>> = join_all(asked).await.into_iter().map(|answer| answer.ok().flatten()).collect();
    Some(Format::up_to(read?.into_iter().min().unwrap_or(Format::NEWEST.number())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_announce_the_newest_format() {
        assert_eq!(Format::NEWEST.number(), crate::quic::FORMAT_MAX);
    }
}
