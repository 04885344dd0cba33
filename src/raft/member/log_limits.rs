//! Decides by sizes when a Raft snapshot is due, and how much of the log is kept.

const MIB: u64 = 1024 * 1024;
/// Log growth between two checkpoints, which a start after a crash must replay.
const CHECKPOINT_EVERY: u64 = 32 * MIB;
/// The log that is kept while no member lags. Every start reads it.
const KEPT: u64 = 16 * MIB;

/// The sizes on a node's disk, in bytes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Sizes {
    /// The setting `log_bytes`.
    pub(super) setting: u64,
    pub(super) snapshot: u64,
    /// Whether the snapshot is stored as an older format needs it.
    pub(super) is_snapshot_outdated: bool,
    pub(super) rooms: u64,
    pub(super) free: u64,
}

impl Sizes {
    /// Whether a snapshot is due once the log has `grown` since the last one. Waiting for at least the snapshot's size
    /// keeps the cost of snapshots proportional to the write volume.
    pub(super) fn is_snapshot_due(self, grown: u64) -> bool {
        grown > self.fit(self.setting.min(CHECKPOINT_EVERY)).max(self.snapshot) || self.is_snapshot_outdated
    }

    /// Returns how much of the log's end is not purged.
    pub(super) fn kept(self, has_lagging_member: bool) -> u64 {
        self.fit(if has_lagging_member { self.setting } else { self.setting.min(KEPT) })
    }

    /// Returns how much of the log is kept at most for a member that is catching up. With less than the state's size,
    /// one transfer of a snapshot could follow another for ever.
    pub(super) fn kept_for_catching_up(self) -> u64 {
        2 * self.fit(self.setting.max(self.rooms + self.snapshot))
    }

    /// Scales a limit down on a disk that is nearly full.
    fn fit(self, bytes: u64) -> u64 {
        bytes.min((self.free / 4).max(MIB))
    }
}

/// Whether a checkpoint is due to free the space of records. `before` is their size at the last one.
pub(super) fn have_records_shrunk(before: u64, now: u64) -> bool {
    before > 2 * now + MIB / 4
}

#[cfg(test)]
mod tests {
    use super::*;

    const LARGE: Sizes =
        Sizes { setting: 128 * MIB, snapshot: 5 * MIB, is_snapshot_outdated: false, rooms: 995 * MIB, free: u64::MAX };

    fn due_after(sizes: Sizes) -> Option<u64> {
        (0..2000).find(|mebibytes| sizes.is_snapshot_due(mebibytes * MIB + 1))
    }

    #[test]
    fn snapshot_is_due_after_the_limit_or_its_own_size() {
        assert_eq!(due_after(LARGE), Some(32));
        assert_eq!(due_after(Sizes { setting: 8 * MIB, ..LARGE }), Some(8));
        assert_eq!(due_after(Sizes { snapshot: 300 * MIB, ..LARGE }), Some(300));
    }

    #[test]
    fn outdated_snapshot_is_replaced_at_once() {
        assert_eq!(due_after(Sizes { is_snapshot_outdated: true, ..LARGE }), Some(0));
    }

    #[test]
    fn more_log_is_kept_for_lagging_members_if_the_disk_has_space() {
        let kept = |sizes: Sizes| [sizes.kept(false), sizes.kept(true), sizes.kept_for_catching_up()].map(|n| n / MIB);
        assert_eq!(kept(LARGE), [16, 128, 2000]);
        assert_eq!(kept(Sizes { free: 40 * MIB, ..LARGE }), [10, 10, 20]);
    }
}
