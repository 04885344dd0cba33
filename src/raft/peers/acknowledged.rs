//! Protects a leader from a follower that has lost entries which it had acknowledged.
//!
//! When a follower reports a conflict for an acknowledged entry, openraft panics in a debug build, and tracks
//! replication incorrectly in a release build. This module reports the follower as unreachable instead, and the
//! follower detects the loss at the next heartbeat. openraft's `allow_log_reversion` is unsafe here: it would keep the
//! follower as a member, although the follower may also have lost its vote.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
};

use futures_util::{Stream, StreamExt, stream::BoxStream};
use openraft::{
    errors::{RPCError, Unreachable},
    raft::{AppendEntriesRequest, AppendError},
};
use parking_lot::Mutex;

use super::append_stream::Item;
use crate::{
    raft::types::{LogId, NodeNumber, TypeConfig, Vote},
    util::log_limit::log_limited,
};

type Request = AppendEntriesRequest<TypeConfig>;

/// The last index that each follower has acknowledged, with the leader's vote at that time. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(super) struct Acknowledged(Arc<Mutex<BTreeMap<NodeNumber, (Vote, u64)>>>);

impl Acknowledged {
    /// Runs `replicate` on `requests`. If the follower reports a conflict for an entry that it has already
    /// acknowledged, the response is replaced with an error.
    pub(super) fn guard(
        &self,
        node: NodeNumber,
        address: String,
        requests: impl Stream<Item = Request> + Send + 'static,
        replicate: impl FnOnce(BoxStream<'static, Request>) -> BoxStream<'static, Item>,
    ) -> BoxStream<'static, Item> {
        let acknowledged = self.clone();
        let vote = Arc::new(OnceLock::new());
        let sent = Arc::clone(&vote);
        let answers = replicate(requests.inspect(move |request| _ = sent.set(request.vote)).boxed());
        let check = move |answer: Item| {
            match (&answer, vote.get()) {
                (Ok(Ok(matching)), Some(vote)) => acknowledged.record(node, *vote, *matching),
                (Ok(Err(AppendError::Conflict { log_id, .. })), Some(vote))
                    if acknowledged.covers(node, *vote, *log_id) =>
                {
                    return Err(lost_entries(&address));
                }
                _ => {}
            }
            answer
        };
        answers.map(check).boxed()
    }

    pub(super) fn record(&self, node: NodeNumber, vote: Vote, matching: Option<LogId>) {
        let Some(LogId { index, .. }) = matching else { return };
        let mut all = self.0.lock();
        if all.get(&node).is_none_or(|known| *known < (vote, index)) {
            all.insert(node, (vote, index));
        }
    }

    fn covers(&self, node: NodeNumber, vote: Vote, entry: LogId) -> bool {
        self.0.lock().get(&node).is_some_and(|(then, index)| *then == vote && entry.index <= *index)
    }
}

fn lost_entries(address: &str) -> RPCError<TypeConfig> {
    let problem = format!("the node at {address} has lost log entries that it had acknowledged");
    log_limited!(warn, "{problem}: unless it rejoins as a new member by itself, restart it with an empty --data-dir");
    RPCError::Unreachable(Unreachable::from_string(problem))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn acknowledged_index_is_tracked_per_follower_and_per_term() {
        let first = Vote::new_committed(1, 1);
        let second = Vote::new_committed(3, 1);
        let id = |index| LogId::new(first.leader_id, index);
        let acknowledged = Acknowledged::default();
        acknowledged.record(2, first, Some(id(7)));
        acknowledged.record(2, first, Some(id(5)));
        assert!(acknowledged.covers(2, first, id(7)));
        assert!(!acknowledged.covers(2, first, id(8)) && !acknowledged.covers(3, first, id(7)));
        assert!(!acknowledged.covers(2, second, id(7)));
        acknowledged.record(2, second, Some(id(4)));
        acknowledged.record(2, first, Some(id(9)));
        assert!(acknowledged.covers(2, second, id(4)) && !acknowledged.covers(2, second, id(5)));
    }
}
