//! The calls that the games' services have not finished. `backlog.lua` has the same rules.
//!
//! A call belongs to no room and no server. A claim only postpones it, so a dead server's calls become due again.
//! Requests are never refused here: a room checks the limit before it accepts one.

use std::{collections::BTreeMap, ops::Bound, sync::Arc};

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use super::{
    BacklogSummary, CallChange, CallPlaces, CallUpdate, Registry, Reply, ServiceCall, StoredCall,
    effects::{Effects, Outcome},
    records::Room,
};
use crate::model::{Epoch, RoomEpoch, RoomId};

/// How long a claim keeps other servers from a call, unless it is renewed.
pub(crate) const CALL_CLAIM_MS: u64 = 5_000;
/// How long a call is kept after it has failed for good.
pub(crate) const FAILED_CALL_KEPT_MS: u64 = 30 * 24 * 3_600_000;
/// Size limit of one service's backlog.
pub(crate) const BACKLOG_BYTES_MAX: u64 = 256 * 1024 * 1024;
/// How many calls are listed at a time.
pub(crate) const CALL_PAGE: u32 = 100;
/// How many calls a claim examines for early retries. Those that run are among the first.
pub(crate) const EARLY_SCAN_MAX: usize = 256;
/// Under a quota, the limit is this fraction of it, but at least [`BACKLOG_BYTES_MIN`].
const QUOTA_DIVISOR: u64 = 16;
const BACKLOG_BYTES_MIN: u64 = 1024 * 1024;

/// Ids of calls, ordered by a number.
type Index = OrdSet<(u64, Arc<str>)>;

#[derive(Debug, Clone, Default)]
pub(super) struct Backlog {
    pub(super) calls: OrdMap<Arc<str>, Arc<CallRecord>>,
    /// The service that is told of each room's end. Stored in the header.
    pub(super) end_service: Option<RoomId>,
    services: OrdMap<RoomId, CallsOfService>,
    by_claim: Index,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct CallRecord {
    pub(super) stored: StoredCall,
    /// When the call can be claimed, or when a failed one is deleted.
    pub(super) due_ms: u64,
    /// The index of the command that claimed the call, until its next update.
    claim: Option<u64>,
}

#[derive(Debug, Clone, Default)]
struct CallsOfService {
    waiting: Index,
    /// The waiting calls without attempts.
    untried: Index,
    failed: Index,
    bytes: u64,
}

impl CallsOfService {
    fn index_of(&mut self, stored: &StoredCall) -> &mut Index {
        if stored.has_failed { &mut self.failed } else { &mut self.waiting }
    }
}

fn due(index: &Index, now_ms: u64) -> impl Iterator<Item = &Arc<str>> {
    index.iter().take_while(move |(due_ms, _)| *due_ms <= now_ms).map(|(_, id)| id)
}

impl Backlog {
    pub(super) fn bytes(&self) -> u64 {
        self.services.values().map(|service| service.bytes).sum()
    }

    /// Adds new calls. A known call only gets the new `reply_to`, and another attempt if it has failed.
    pub(super) fn add(&mut self, calls: &[StoredCall], now_ms: u64) {
        for new in calls {
            let due_ms = now_ms.saturating_add(if new.has_failed { FAILED_CALL_KEPT_MS } else { 0 });
            let mut record =
                self.take(&new.call.id).unwrap_or_else(|| CallRecord { stored: new.clone(), due_ms, claim: None });
            if record.stored.has_failed {
                record.stored.has_failed = new.has_failed;
                record.due_ms = due_ms;
            }
            record.stored.reply_to.clone_from(&new.reply_to);
            self.put(record);
        }
    }

    /// The reply is the argument for [`Registry::claimed_calls`].
    pub(super) fn claim(&mut self, effects: &Effects, service: &RoomId, places: CallPlaces) -> Reply {
        let CallsOfService { waiting, untried, failed, .. } = self.services.get(service).cloned().unwrap_or_default();
        for id in due(&failed, effects.now_ms).take(places.all as usize) {
            self.take(id);
        }
        let mut free = places.all;
        free -= self.claim_from(effects, due(&waiting, effects.now_ms), free.min(places.oldest));
        free -= self.claim_from(effects, due(&untried, effects.now_ms), free);
        free = free.min(places.retries);
        free -= self.claim_from(effects, due(&waiting, effects.now_ms), free);
        if let Some(calls) = self.services.get(service)
            && let limit @ 1.. = free.min(places.early)
        {
            let pauses = |id: &&Arc<str>| self.calls.get(*id).is_some_and(|record| record.stored.unfinished == 0);
            let pausing: Vec<_> =
                calls.waiting.iter().take(EARLY_SCAN_MAX).map(|(_, id)| id).filter(pauses).cloned().collect();
            self.claim_from(effects, pausing.iter(), limit);
        }
        Reply::Epoch(Epoch(effects.index))
    }

    /// Skips the calls that this command has claimed already. Returns the number of the others.
    fn claim_from<'a>(&mut self, effects: &Effects, ids: impl Iterator<Item = &'a Arc<str>>, limit: u32) -> u32 {
        let mut claimed = 0;
        for id in ids {
            if claimed == limit {
                break;
            }
            let is_free = self.calls.get(id).is_some_and(|record| record.claim != Some(effects.index));
            let Some(CallRecord { mut stored, .. }) = is_free.then(|| self.take(id)).flatten() else { continue };
            stored.attempts = stored.attempts.saturating_add(1);
            stored.unfinished = stored.unfinished.saturating_add(1);
            let due_ms = effects.now_ms.saturating_add(CALL_CLAIM_MS);
            self.put(CallRecord { stored, due_ms, claim: Some(effects.index) });
            claimed += 1;
        }
        claimed
    }

    pub(super) fn update(&mut self, service: &RoomId, updates: &[CallUpdate], now_ms: u64) {
        for CallUpdate { id, attempts, change } in updates {
            let applies = self.calls.get(id).is_some_and(|record| {
                // A renewal that was given up can still arrive after the attempt's outcome.
                let is_late = matches!(change, CallChange::Renew(_)) && record.stored.unfinished == 0;
                record.stored.call.service == *service
                    && !is_late
                    && (record.stored.attempts == *attempts || *change == CallChange::Remove)
            });
            let Some(record) = applies.then(|| self.take(id)).flatten() else { continue };
            let mut stored = record.stored;
            let pause_ms = match change {
                CallChange::Remove => continue,
                CallChange::Postpone(pause_ms, _) | CallChange::Renew(pause_ms) => *pause_ms,
                CallChange::Fail(_) => FAILED_CALL_KEPT_MS,
            };
            if let CallChange::Postpone(_, error) | CallChange::Fail(error) = change {
                stored.error.clone_from(error);
                stored.unfinished = 0;
                stored.has_failed = matches!(change, CallChange::Fail(_));
            }
            self.put(CallRecord { stored, due_ms: now_ms.saturating_add(pause_ms), claim: None });
        }
    }

    pub(super) fn shift_times(&mut self, moved: impl Fn(u64) -> u64) {
        for id in self.calls.clone().keys() {
            let Some(record) = self.take(id) else { continue };
            self.put(CallRecord { due_ms: moved(record.due_ms), ..record });
        }
    }

    /// Inserts a call that is not present.
    pub(super) fn put(&mut self, record: CallRecord) {
        let id = Arc::clone(&record.stored.call.id);
        let service = self.services.entry(record.stored.call.service.clone()).or_default();
        service.bytes += record.stored.call.bytes();
        service.index_of(&record.stored).insert((record.due_ms, Arc::clone(&id)));
        if record.stored.attempts == 0 && !record.stored.has_failed {
            service.untried.insert((record.due_ms, Arc::clone(&id)));
        }
        if let Some(claim) = record.claim {
            self.by_claim.insert((claim, Arc::clone(&id)));
        }
        self.calls.insert(id, Arc::new(record));
    }

    fn take(&mut self, id: &Arc<str>) -> Option<CallRecord> {
        let record = Arc::unwrap_or_clone(self.calls.remove(id)?);
        let service = self.services.get_mut(&record.stored.call.service)?;
        service.bytes -= record.stored.call.bytes();
        service.index_of(&record.stored).remove(&(record.due_ms, Arc::clone(id)));
        service.untried.remove(&(record.due_ms, Arc::clone(id)));
        if service.bytes == 0 {
            self.services.remove(&record.stored.call.service);
        }
        if let Some(claim) = record.claim {
            self.by_claim.remove(&(claim, Arc::clone(id)));
        }
        Some(record)
    }

    fn stored(&self, id: &Arc<str>) -> Option<StoredCall> {
        self.calls.get(id).map(|record| record.stored.clone())
    }
}

impl Registry {
    /// Removes a room and adds its last calls. If the room is gone, an earlier attempt or a later owner has done both.
    pub(super) fn end_room(
        &mut self,
        effects: &mut Effects,
        room: &RoomEpoch,
        reason: &str,
        calls: &[StoredCall],
    ) -> Outcome {
        if self.owned_room(room).is_ok() {
            self.backlog.add(calls, effects.now_ms);
        }
        self.unregister_room(effects, room, reason)
    }

    /// Adds the call that reports a room's end, unless the backlog is full.
    pub(super) fn report_end(&mut self, room: &Room, reason: &str, now_ms: u64) {
        if let Some(service) = &self.backlog.end_service
            && room.lived
            && !room.details.is_unused
            && !self.backlog.services.get(service).is_some_and(|calls| self.is_backlog_full(calls))
            && let Some(call) = ServiceCall::of_end(service.clone(), &room.registration, reason, now_ms)
        {
            self.backlog.add(&[StoredCall::new(call, None)], now_ms);
        }
    }

    fn is_backlog_full(&self, calls: &CallsOfService) -> bool {
        calls.bytes >= self.table_bytes_max()
    }

    /// The size limit of one service's backlog, that of all idempotency keys, and that of all endings.
    pub(super) fn table_bytes_max(&self) -> u64 {
        let share = self.quota.map_or(u64::MAX, |quota| quota.bytes / QUOTA_DIVISOR);
        share.clamp(BACKLOG_BYTES_MIN, BACKLOG_BYTES_MAX)
    }

    pub(crate) fn end_service(&self) -> Option<&RoomId> {
        self.backlog.end_service.as_ref()
    }

    pub(crate) fn claimed_calls(&self, claim: Epoch) -> Vec<StoredCall> {
        let from = self.backlog.by_claim.range((claim.0, Arc::<str>::from(""))..);
        from.take_while(|(index, _)| *index == claim.0).filter_map(|(_, id)| self.backlog.stored(id)).collect()
    }

    pub(crate) fn backlogs(&self, now_ms: u64) -> BTreeMap<RoomId, BacklogSummary> {
        let mut summaries = BTreeMap::new();
        for (service, calls) in &self.backlog.services {
            let summary = BacklogSummary {
                waiting: calls.waiting.len() as u64,
                failed: calls.failed.len() as u64,
                bytes: calls.bytes,
                is_full: self.is_backlog_full(calls),
                is_due: due(&calls.waiting, now_ms).chain(due(&calls.failed, now_ms)).next().is_some(),
                overdue_ms: calls.waiting.get_min().map_or(0, |(due_ms, _)| now_ms.saturating_sub(*due_ms)),
                postponed_ms: calls.waiting.get_max().map_or(0, |(due_ms, _)| due_ms.saturating_sub(now_ms)),
            };
            summaries.insert(service.clone(), summary);
        }
        summaries
    }

    /// Iterates over a service's waiting or failed calls, in the order in which they are due.
    pub(crate) fn calls_of(&self, service: &RoomId, failed: bool) -> impl Iterator<Item = StoredCall> {
        let index = self.backlog.services.get(service).map(|calls| if failed { &calls.failed } else { &calls.waiting });
        index.into_iter().flatten().filter_map(|(_, id)| self.backlog.stored(id))
    }

    /// Like [`calls_of`](Self::calls_of), but for the ids after `id`, in their order, which claims do not change.
    pub(crate) fn calls_after(&self, service: &RoomId, failed: bool, id: &str) -> impl Iterator<Item = StoredCall> {
        let later = self.backlog.calls.range((Bound::Excluded(Arc::<str>::from(id)), Bound::Unbounded));
        let stored = later.map(|(_, record)| &record.stored);
        stored.filter(move |stored| stored.call.service == *service && stored.has_failed == failed).cloned()
    }

    pub(crate) fn all_calls(&self) -> Vec<StoredCall> {
        self.backlog.calls.values().map(|record| record.stored.clone()).collect()
    }
}
