//! Upgrades the format of commands and records once every member supports a newer one.
//!
//! Nodes announce their supported formats in the first message of each connection. The format does not change while any
//! member is unreachable. After an upgrade, older releases are rejected as peers because they cannot read the log.

use std::{sync::Arc, time::Duration};

use tokio::time::{sleep, timeout};
use tracing::{debug, info};

use super::leader::Leader;
use crate::{
    raft::member::RaftNode,
    registry::{Format, Operation, Registry},
    util::task::join_all,
};

/// Interval between upgrade checks while a newer format is available.
const CHECK_EVERY: Duration = Duration::from_millis(200);
/// Interval between upgrade checks once the newest allowed format is in use.
const IDLE_CHECK_EVERY: Duration = Duration::from_secs(5);
/// Timeout for querying a member's format.
const ANSWER_MAX: Duration = Duration::from_secs(1);

/// Polls the members while this node leads, and upgrades the format up to `format_max`. Never returns.
pub(in crate::raft) async fn keep_newest(node: RaftNode, leader: Arc<Leader>, format_max: Format) {
    loop {
        let format = node.registry().read(Registry::format);
        node.require_format(format.number());
        if format >= format_max {
            sleep(IDLE_CHECK_EVERY).await;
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

/// The newest format that all members support. `None` if this node is not the leader or a member does not reply.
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
    fn nodes_announce_the_formats_of_the_registry() {
        assert_eq!(Format::NEWEST.number(), crate::quic::FORMAT_MAX);
        assert_eq!(Format::OLDEST_IN_USE.number(), crate::quic::FORMAT_MIN);
    }
}
