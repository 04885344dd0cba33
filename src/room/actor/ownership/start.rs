//! Decides how a room starts, from its record. `begin` carries that out.

use serde_json::Value;

use super::move_in::FormerOwner;
use crate::{
    adapter::RawSnapshot,
    model::{MigrationStage, RoomFailure, RoomPhase, RoomRegistration, RoomState, SavedLogins},
    util::key_order::KeyOrder,
};

/// How a room starts. `keeps_empty` says that no seat is taken, so that the room may wait for its first player.
#[derive(Debug)]
pub(crate) enum Start {
    Create { options: Value, order: KeyOrder, keeps_empty: bool },
    Restore(Box<Restore>),
}

/// A start from the room's last snapshot.
#[derive(Debug)]
pub(crate) struct Restore {
    pub(super) cause: Cause,
    /// The snapshot and its logins, if they are already loaded.
    pub(super) snapshot: Option<(RawSnapshot, SavedLogins)>,
    pub(crate) former_owner: Option<FormerOwner>,
    /// The attempts to restore the room since it last ran.
    pub(super) failure: Option<RoomFailure>,
    pub(super) keeps_empty: bool,
}

/// Why a room is restored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// It slept.
    Woken,
    /// The server that ran it has saved it and handed it over.
    Moved,
    /// It lost its owner. Another server took it, and handed it over without running it.
    PassedOn,
    /// It lost its owner, and this is the first attempt since.
    TakenOver,
    /// An earlier attempt has failed, or its server died.
    Retried,
    /// It ended on this server, which still owns it.
    Restarted,
}

impl Start {
    /// `has_run` is true if the room already ran under this epoch, which its record may not show yet.
    pub(crate) fn of(record: &RoomRegistration, snapshot: Option<(RawSnapshot, SavedLogins)>, has_run: bool) -> Self {
        let keeps_empty = record.seat_count == 0;
        if record.state == RoomState::Creating {
            let options = serde_json::from_str(&record.options).unwrap_or(Value::Null);
            return Self::Create { options, order: KeyOrder::of(record.options.as_bytes()), keeps_empty };
        }
        let migration = record.migration.as_ref().filter(|migration| migration.stage == MigrationStage::Claimed);
        let former_owner = migration.map(|moved| FormerOwner { from: moved.from.clone(), version: moved.version });
        let cause = match (&former_owner, &record.failure) {
            _ if record.phase() == RoomPhase::Waking && !has_run => Cause::Woken,
            (Some(_), None) => Cause::Moved,
            (Some(_), Some(_)) => Cause::PassedOn,
            (None, Some(failure)) if failure.attempts <= 1 && !failure.has_reason() => Cause::TakenOver,
            (None, Some(_)) => Cause::Retried,
            (None, None) => Cause::Restarted,
        };
        Self::Restore(Box::new(Restore { cause, snapshot, former_owner, failure: record.failure.clone(), keeps_empty }))
    }
}

impl Cause {
    /// Whether the room may have run on after its snapshot.
    pub(super) fn may_have_lost_changes(self) -> bool {
        !matches!(self, Self::Woken | Self::Moved)
    }

    /// Whether to ask the standby for a newer state. After a failed attempt, that state may be what failed.
    pub(super) fn may_use_copy(self) -> bool {
        matches!(self, Self::TakenOver | Self::Restarted)
    }

    /// Moves and wakes follow the capacity, and a room that restarts has just freed its memory.
    pub(super) fn must_check_memory(self) -> bool {
        matches!(self, Self::TakenOver | Self::Retried)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{RoomMigration, ServerId, Sleep};

    fn cause(record: &RoomRegistration, has_run: bool) -> Option<Cause> {
        match Start::of(record, None, has_run) {
            Start::Create { .. } => None,
            Start::Restore(restore) => Some(restore.cause),
        }
    }

    fn claimed(attempts: u32, reason: &str) -> RoomRegistration {
        let failure = RoomFailure { attempts, reason: reason.to_owned(), ..RoomFailure::default() };
        RoomRegistration { failure: Some(failure), ..RoomRegistration::sample("a", 1) }
    }

    fn moved(record: RoomRegistration) -> RoomRegistration {
        let server = ServerId::new("other").unwrap();
        let stage = MigrationStage::Claimed;
        let migration = RoomMigration { from: server.clone(), to: server, stage, version: 1, deadline_ms: 0 };
        RoomRegistration { migration: Some(migration), ..record }
    }

    #[test]
    fn record_says_why_a_room_starts() {
        let live = RoomRegistration::sample("a", 1);
        let waking = RoomRegistration { options: Sleep::new(None, None).note(), ..claimed(1, "") };
        assert_eq!(cause(&RoomRegistration { state: RoomState::Creating, ..live.clone() }, false), None);
        assert_eq!(cause(&live, true), Some(Cause::Restarted));
        assert_eq!(cause(&waking, false), Some(Cause::Woken));
        assert_eq!(cause(&waking, true), Some(Cause::TakenOver));
        assert_eq!(cause(&claimed(1, ""), false), Some(Cause::TakenOver));
        assert_eq!(cause(&claimed(2, ""), false), Some(Cause::Retried));
        assert_eq!(cause(&claimed(1, "no such field"), false), Some(Cause::Retried));
        assert_eq!(cause(&moved(live), false), Some(Cause::Moved));
        assert_eq!(cause(&moved(claimed(1, "")), false), Some(Cause::PassedOn));
    }
}
