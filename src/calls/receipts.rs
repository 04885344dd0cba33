//! Tracks which receipts a room must send. A receipt promises that the room will not retry its requests, so the target
//! can drop the request ids before they time out. Pure.
//!
//! A room may retry a request as long as a snapshot or copy lists it as open. The receipt is therefore due once a later
//! snapshot is stored, or the room is removed from the registry. A receipt may be lost.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{answer::Asked, request::Request};
use crate::model::RoomId;

/// Maximum number of targets with a pending receipt.
const TARGETS_MAX: usize = 256;

/// Confirms that a client's requests up to an id will not be sent again.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Receipt {
    pub(crate) client: String,
    pub(crate) last_id: u64,
    /// Whether a retry may still be in flight.
    pub(crate) has_repetitions: bool,
}

impl Receipt {
    /// The receipt for a request with an idempotency key, which another server may still be sending.
    pub(crate) fn of_keyed(client: String) -> Self {
        Self { client, last_id: 1, has_repetitions: true }
    }
}

/// A room's pending receipts.
#[derive(Debug, Default)]
pub(crate) struct Receipts {
    owed: BTreeMap<(RoomId, String), Owed>,
    /// Set when `owed` is too full to record a request whose retries may still be in flight. From then on, every
    /// receipt warns its target that retries may still arrive.
    is_incomplete: bool,
}

#[derive(Debug, Default)]
struct Owed {
    last_id: u64,
    has_repetitions: bool,
    /// Whether the target asked for a receipt.
    is_wanted: bool,
    /// The version of the newest snapshot that may still list a request to this target as unanswered.
    version: u64,
}

impl Receipts {
    pub(crate) fn is_empty(&self) -> bool {
        self.owed.is_empty()
    }

    /// Records a finished request. `version` is the newest snapshot taken before it finished.
    pub(crate) fn closed(&mut self, request: &Request, asked: &Asked, version: u64) {
        let key = (request.target.clone(), request.client.clone());
        if self.owed.len() >= TARGETS_MAX && !self.owed.contains_key(&key) {
            self.is_incomplete |= asked.may_arrive_again;
            return;
        }
        let owed = self.owed.entry(key).or_default();
        owed.last_id = owed.last_id.max(request.id);
        owed.has_repetitions |= asked.may_arrive_again;
        owed.is_wanted |= asked.wants_receipt;
        owed.version = version;
    }

    /// Takes the receipts that are due once snapshot `stored` is durable. `is_waiting` returns whether a request to a
    /// target is still open.
    pub(crate) fn take_due(&mut self, stored: u64, is_waiting: impl Fn(&RoomId) -> bool) -> Vec<(RoomId, Receipt)> {
        let is_incomplete = self.is_incomplete;
        let due = self.owed.extract_if(.., |(target, _), owed| owed.version < stored && !is_waiting(target));
        let receipt = |((target, client), owed): ((RoomId, String), Owed)| {
            let has_repetitions = owed.has_repetitions || is_incomplete;
            owed.is_wanted.then_some((target, Receipt { client, last_id: owed.last_id, has_repetitions }))
        };
        due.filter_map(receipt).collect()
    }
}
