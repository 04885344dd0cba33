//! Shortens a new leader's search for the end of a remote follower's log. Does no I/O.
//!
//! Needed before data format 9, in which a follower says where its log ends. If the follower lacks the leader's last
//! entry, openraft bisects the whole log, and commits nothing meanwhile. Each step costs a round trip and a frame of
//! entries. But a follower nearly always has the log up to the leader's last committed entry. One request verifies
//! this, and openraft's probes for earlier entries are then answered locally.

use openraft::raft::AppendEntriesRequest;

use crate::raft::types::{LogId, TypeConfig};

type Request = AppendEntriesRequest<TypeConfig>;

/// How much of the committed log one follower is known to have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum KnownPrefix {
    Unchecked,
    /// The follower lacks the probed entry, so openraft must search for the end of the follower's log.
    Nothing,
    UpTo(LogId),
}

impl KnownPrefix {
    /// Returns a committed entry to look for in the follower's log. If the follower has the entry, `trim` can shorten
    /// `request`. Returns `None` if the lookup would not help.
    pub(super) fn entry_to_check(self, request: &Request) -> Option<LogId> {
        let first = request.entries.first()?.log_id;
        request.leader_commit.filter(|committed| self == Self::Unchecked && first <= *committed)
    }

    /// Removes the entries that the follower already has. Returns true if this emptied the request.
    pub(super) fn trim(self, request: &mut Request) -> bool {
        let Self::UpTo(known) = self else { return false };
        let count = request.entries.partition_point(|entry| entry.log_id <= known);
        let Some(last) = request.entries.drain(..count).next_back() else { return false };
        request.prev_log_id = Some(last.log_id);
        request.entries.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::types::{Entry, EntryPayload, Vote};

    fn id(index: u64) -> LogId {
        LogId::new(Vote::new(1, 1).leader_id, index)
    }

    #[test]
    fn trim_removes_only_entries_that_the_follower_already_has() {
        let trimmed = |known: KnownPrefix| {
            let entries = (5..=8).map(|index| Entry { log_id: id(index), payload: EntryPayload::Blank }).collect();
            let mut request = Request { vote: Vote::new(2, 1), prev_log_id: Some(id(4)), entries, leader_commit: None };
            (known.trim(&mut request), request.prev_log_id, request.entries.len())
        };
        assert_eq!(trimmed(KnownPrefix::Nothing), (false, Some(id(4)), 4));
        assert_eq!(trimmed(KnownPrefix::UpTo(id(3))), (false, Some(id(4)), 4));
        assert_eq!(trimmed(KnownPrefix::UpTo(id(6))), (false, Some(id(6)), 2));
        assert_eq!(trimmed(KnownPrefix::UpTo(id(20))), (true, Some(id(8)), 0));
    }
}
