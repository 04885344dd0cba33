//! Decides what the source server of a migration does next, based on the room's record. Pure.

use crate::model::{MigrationStage, RoomEpoch, RoomRegistration, RoomState, ServerId};

/// The state of a migration on the source server.
#[derive(Debug)]
pub(crate) struct FrozenRoom<'a> {
    /// The id of the source server.
    pub(crate) own: &'a ServerId,
    /// The room, and the epoch under which the source offered it.
    pub(crate) offered: &'a RoomEpoch,
    /// The version of the snapshot that has the frozen room's state.
    pub(crate) version: u64,
    /// Whether the migration's deadline has passed.
    pub(crate) late: bool,
}

/// The next action for the source server of a migration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum NextStep {
    /// The migration's outcome is not known yet.
    Wait,
    /// The source server should claim the room back, using this epoch from the room's record.
    Reclaim(RoomEpoch),
    /// Another server has the room.
    Moved,
    /// The source server cannot resume the room. Holds the reason.
    Gone(String),
}

impl FrozenRoom<'_> {
    pub(crate) fn next_step(&self, record: Option<&RoomRegistration>) -> NextStep {
        let Some(record) = record else { return NextStep::Gone("the room was disposed of".to_owned()) };
        let stage = record.migration.as_ref().map(|migration| migration.stage);
        // The frozen state is out of date once another owner has saved a newer one.
        let is_current = record.snapshot_version == Some(self.version);
        let reclaim = || {
            if is_current {
                return NextStep::Reclaim(record.room_epoch());
            }
            NextStep::Gone("another server has saved a newer state of the room".to_owned())
        };
        match &record.server_id {
            Some(owner) if owner == self.own => {
                let waits = record.epoch == self.offered.epoch && stage == Some(MigrationStage::Offered);
                if waits && !self.late { NextStep::Wait } else { reclaim() }
            }
            Some(_) => match (stage, &record.migration) {
                (Some(MigrationStage::Claimed), _) if !self.late => NextStep::Wait,
                (Some(MigrationStage::Returned), Some(back)) if back.to == *self.own => reclaim(),
                _ => NextStep::Moved,
            },
            None if !is_current => reclaim(),
            // Another server may be about to claim the orphaned room.
            None if record.state == RoomState::Orphaned && !self.late => NextStep::Wait,
            None => reclaim(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Epoch, RoomId, RoomMigration};

    const VERSION: u64 = 7;

    fn record(owner: Option<&str>, epoch: u64, stage: Option<MigrationStage>) -> RoomRegistration {
        let server = |name: &str| ServerId::new(name).expect("a valid id");
        let (from, to) = match stage {
            Some(MigrationStage::Returned) => ("target", "source"),
            _ => ("source", "target"),
        };
        let migration =
            |stage| RoomMigration { from: server(from), to: server(to), stage, version: VERSION, deadline_ms: 9 };
        RoomRegistration {
            server_id: owner.map(server),
            state: if owner.is_some() { RoomState::Live } else { RoomState::Parked },
            snapshot_version: Some(VERSION),
            migration: stage.map(migration),
            ..RoomRegistration::sample("arena-1", epoch)
        }
    }

    fn next_step(record: Option<&RoomRegistration>, late: bool) -> NextStep {
        let own = ServerId::new("source").expect("a valid id");
        let offered = RoomEpoch { room_id: RoomId::new("arena-1").expect("a valid id"), epoch: Epoch(3) };
        FrozenRoom { own: &own, offered: &offered, version: VERSION, late }.next_step(record)
    }

    #[test]
    fn source_server_waits_while_the_room_is_offered_or_being_restored() {
        let offered = record(Some("source"), 3, Some(MigrationStage::Offered));
        let claimed = record(Some("target"), 5, Some(MigrationStage::Claimed));
        for record in [&offered, &claimed] {
            assert_eq!(next_step(Some(record), false), NextStep::Wait);
        }
        assert_eq!(next_step(Some(&offered), true), NextStep::Reclaim(offered.room_epoch()));
        assert_eq!(next_step(Some(&claimed), true), NextStep::Moved, "a claim is never taken back by waiting");
    }

    #[test]
    fn source_server_reclaims_an_unclaimed_returned_or_parked_room() {
        let over = record(Some("source"), 3, None);
        let anew = record(Some("source"), 8, None);
        let back = record(Some("target"), 5, Some(MigrationStage::Returned));
        let parked = record(None, 5, None);
        for record in [over, anew, back, parked] {
            assert_eq!(next_step(Some(&record), false), NextStep::Reclaim(record.room_epoch()));
            let further = RoomRegistration { snapshot_version: Some(VERSION + 1), ..record };
            assert!(matches!(next_step(Some(&further), false), NextStep::Gone(_)), "{further:?}");
        }
    }

    #[test]
    fn ownerless_room_is_reclaimed_only_after_the_deadline() {
        let orphan = RoomRegistration { state: RoomState::Orphaned, ..record(None, 5, None) };
        assert_eq!(next_step(Some(&orphan), false), NextStep::Wait);
        assert_eq!(next_step(Some(&orphan), true), NextStep::Reclaim(orphan.room_epoch()));
    }

    #[test]
    fn source_detects_moved_and_removed_rooms() {
        assert_eq!(next_step(Some(&record(Some("target"), 5, None)), false), NextStep::Moved);
        assert_eq!(next_step(Some(&record(Some("third"), 9, Some(MigrationStage::Offered))), false), NextStep::Moved);
        assert!(matches!(next_step(None, false), NextStep::Gone(_)));
    }
}
