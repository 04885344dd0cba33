//! Decides from what Redis has of a room whether a former owner may store it again. No I/O.

use tokio::time::Instant;

use crate::{
    adapter::{AdapterResult, LostRoom, RawSnapshot, Recovery, RunOrigin},
    model::{Epoch, RoomRegistration},
    redis::scripts::{answer::Answer, records},
};

/// What Redis has under the id of a lost room.
pub(super) struct Remains {
    record: Option<RoomRegistration>,
    /// The record's present or last owner.
    runner: Option<String>,
    /// The epoch of the latest known claim, and the version of the snapshot that it got.
    began: Option<(Epoch, u64)>,
    /// Changes whenever the room does.
    pub(super) revision: String,
    /// `false` proves that the lost room has not ended: see `recovery.lua`.
    pub(super) may_have_ended: bool,
}

impl Remains {
    pub(super) fn read(mut answer: Answer) -> AdapterResult<Self> {
        let fields = answer.fields()?;
        let began = fields.get("began").and_then(|text| text.split_once(':'));
        Ok(Self {
            record: (!fields.is_empty()).then(|| records::room(&fields)).transpose()?,
            runner: fields.get("owner").or_else(|| fields.get("last")).cloned(),
            began: began.and_then(|(epoch, version)| Some((Epoch(epoch.parse().ok()?), version.parse().ok()?))),
            revision: answer.text()?,
            may_have_ended: answer.text()? == "1",
        })
    }

    /// The record, unless it is that of another room with the same id.
    pub(super) fn own_record(&self, lost: &LostRoom) -> Option<&RoomRegistration> {
        self.record.as_ref().filter(|record| record.created_at == lost.created_at)
    }

    /// Whether no regular failover, import or disposal explains these remains.
    pub(super) fn show_loss(&self, lost: &LostRoom) -> bool {
        let Some(record) = self.own_record(lost) else {
            return !self.may_have_ended;
        };
        let is_older = |version| version < lost.snapshot.version;
        record.epoch < lost.epoch
            || record.snapshot_version.is_some_and(is_older)
            || self.began.is_some_and(|(epoch, version)| epoch > lost.epoch && is_older(version))
    }

    /// Decides after a loss of data that happened after `intact_at`. `stored` is the room's snapshot in Redis.
    pub(super) fn decide(&self, lost: &LostRoom, stored: Option<&RawSnapshot>, intact_at: Option<Instant>) -> Recovery {
        let is_ancestor = match &self.record {
            None => !self.may_have_ended && !may_have_had_successor(lost, intact_at),
            Some(record) if record.created_at != lost.created_at => false,
            // Only this run has written since its claim, so these two versions can be compared.
            Some(record) if record.epoch == lost.epoch && self.runner.as_deref() == Some(lost.server_id.as_str()) => {
                if record.snapshot_version >= Some(lost.snapshot.version) {
                    return Recovery::Needless;
                }
                true
            }
            Some(record) => {
                let is_origin = |stored| lost.origin == Some(RunOrigin::of(stored, record.is_locked, &record.metadata));
                record.server_id.is_none() && record.epoch < lost.epoch && stored.is_some_and(is_origin)
            }
        };
        if is_ancestor {
            Recovery::Stored
        } else if stored.is_some_and(|stored| stored.content == lost.snapshot.content) {
            Recovery::Needless
        } else {
            Recovery::Refused
        }
    }
}

/// Whether the run was without a lease while the lost history may have gone on. A renewal proves that nobody took the
/// room over only if it belongs to that history: an older dump also has the registration.
fn may_have_had_successor(lost: &LostRoom, intact_at: Option<Instant>) -> bool {
    let gap = lost.lease_gap.filter(|gap| lost.confirmed_at < Some(gap.start));
    gap.is_some_and(|gap| gap.renewed_at.is_none() || gap.renewed_at > intact_at)
}
