//! Chooses the calls that a snapshot leaves out if it has no space for them.
//!
//! A call leaves its room only after a save, so calls that made the snapshot too large would stay for ever. New calls
//! are refused. Accepted ones lose their space only if the state grows: they are then *unlisted*. Such a call still enters
//! the backlog, and its room still waits for the answer. Only a restore misses it.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{PendingCall, PendingCalls};

/// Stands in a snapshot for the calls whose outcome a restored room would miss.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Unlisted {
    pub(crate) count: usize,
    /// Makes snapshots with different unlisted calls differ, since an unchanged snapshot is not written.
    checksum: u32,
}

impl Unlisted {
    /// Adds `count` requests that have no id.
    pub(crate) fn with_more(unlisted: Option<Self>, count: usize) -> Option<Self> {
        let Self { count: before, checksum } = unlisted.unwrap_or(Self { count: 0, checksum: 0 });
        (before + count > 0).then_some(Self { count: before + count, checksum })
    }
}

/// What a restored room misses if a call is not listed. Calls are left out in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Risk {
    /// The backlog has the call, and no hook gets its outcome.
    Nothing,
    /// The news that the call is refused, until the next snapshot.
    Refusal,
    /// The call itself, but only until the backlog has it.
    Write,
    /// The call's outcome, for as long as the service takes.
    Answer,
}

impl Risk {
    fn of(pending: &PendingCall) -> Self {
        match (pending.wants_no_answer, pending.is_stored()) {
            _ if pending.may_be_refused() => Self::Refusal,
            (true, true) => Self::Nothing,
            (true, false) => Self::Write,
            (false, _) => Self::Answer,
        }
    }
}

/// What a snapshot does with a room's calls.
pub(crate) struct Shortened {
    pub(crate) listed: PendingCalls,
    pub(crate) unlisted: Option<Unlisted>,
    pub(crate) refused: Vec<Arc<PendingCall>>,
}

impl PendingCalls {
    /// Returns a list whose JSON is shorter by `bytes`, as far as `risk_max` allows. Prefers to keep older calls.
    pub(crate) fn shortened(&self, mut bytes: usize, risk_max: Risk) -> Shortened {
        let mut order: Vec<_> = self.0.iter().map(|pending| Risk::of(pending)).enumerate().rev().collect();
        order.sort_by_key(|(_, risk)| *risk);
        let mut listed: Vec<_> = self.0.iter().map(Some).collect();
        let mut count = 0;
        let mut ids = crc32fast::Hasher::new();
        let mut refused = Vec::new();
        for (index, risk) in order {
            if bytes == 0 || risk > risk_max {
                break;
            }
            let pending = &self.0[index];
            listed[index] = None;
            bytes = bytes.saturating_sub(serde_json::to_vec(pending).map_or(0, |text| text.len()));
            if risk == Risk::Refusal {
                refused.push(Arc::clone(pending));
            }
            if risk > Risk::Nothing {
                count += 1;
                ids.update(pending.call.id.as_bytes());
            }
        }
        let unlisted = (count > 0).then(|| Unlisted { count, checksum: ids.finalize() });
        Shortened { listed: Self(listed.into_iter().flatten().map(Arc::clone).collect()), unlisted, refused }
    }
}
