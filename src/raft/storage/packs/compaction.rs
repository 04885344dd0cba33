//! Decides which packs to rewrite, and when a checkpoint is due to release the emptied ones.
//!
//! Dead bytes in packs that are in use stay below a fifth of the live bytes. An emptied pack is *obsolete*: it stays on
//! disk while the checkpoint refers to it.

/// What a file costs beyond its length. Counting it as waste makes compaction merge tiny packs.
const FILE_OVERHEAD: u64 = 4096;
/// Less waste than this is not worth a rewrite or a checkpoint.
const WASTE_MIN: u64 = 1024 * 1024;

#[derive(Debug, Clone, Copy)]
pub(super) struct PackUsage {
    pub(super) number: u64,
    pub(super) length: u64,
    pub(super) used: u64,
    pub(super) is_sealed: bool,
    pub(super) is_old: bool,
}

impl PackUsage {
    fn waste(&self) -> u64 {
        self.length.saturating_sub(self.used) + FILE_OVERHEAD
    }
}

/// The usage of all packs at one moment.
#[derive(Debug)]
pub(in crate::raft) struct Usage {
    pub(super) packs: Vec<PackUsage>,
    /// Free space on the disk.
    pub(super) free: u64,
    /// The size of the checkpoint, which is the cost of releasing obsolete packs.
    pub(super) checkpoint: u64,
}

impl Usage {
    /// Returns the bytes that the state or any view of it refers to.
    pub(in crate::raft) fn used(&self) -> u64 {
        self.packs.iter().map(|pack| pack.used).sum()
    }

    pub(in crate::raft) fn obsolete(&self) -> u64 {
        self.packs.iter().filter(|pack| pack.is_sealed && pack.used == 0).map(|pack| pack.length).sum()
    }

    pub(in crate::raft) fn needs_checkpoint(&self) -> bool {
        self.obsolete() > self.obsolete_max()
    }

    fn obsolete_max(&self) -> u64 {
        (self.used() / 16).max(self.checkpoint).min(self.free / 4).max(WASTE_MIN)
    }

    fn candidates(&self) -> impl Iterator<Item = &PackUsage> {
        // Rewriting frees nothing until the next checkpoint, so it must not run far ahead of that.
        let may_rewrite = self.obsolete() <= self.obsolete_max() * 3;
        self.packs.iter().filter(move |pack| may_rewrite && pack.is_sealed && pack.used > 0)
    }

    /// Returns the emptiest pack, if the packs waste too much.
    pub(super) fn wasteful(&self) -> Option<u64> {
        let used = self.used();
        let allowed = (self.free / 2).clamp(used / 20, used / 5) + WASTE_MIN;
        if self.candidates().map(PackUsage::waste).sum::<u64>() <= allowed {
            return None;
        }
        let emptiest = self.candidates().min_by_key(|pack| pack.used * 1000 / pack.waste());
        emptiest.filter(|pack| pack.used < self.free / 2).map(|pack| pack.number)
    }

    /// Returns an old pack that has dead bytes.
    pub(super) fn overdue(&self) -> Option<u64> {
        let is_overdue = |pack: &&PackUsage| pack.is_old && pack.used < pack.length.min(self.free / 2);
        self.candidates().find(is_overdue).map(|pack| pack.number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: u64 = 1024 * 1024;

    /// Sealed packs of 10 MB, of which these megabytes are used.
    fn usage(used: &[u64]) -> Usage {
        let pack = |(number, used): (u64, &u64)| PackUsage {
            number,
            length: 10 * MB,
            used: used * MB,
            is_sealed: true,
            is_old: false,
        };
        Usage { packs: (0..).zip(used).map(pack).collect(), free: 1000 * MB, checkpoint: 0 }
    }

    #[test]
    fn emptiest_pack_is_rewritten_once_waste_exceeds_a_fifth() {
        assert_eq!(usage(&[10, 7, 9]).wasteful(), None);
        assert_eq!(usage(&[10, 5, 8]).wasteful(), Some(1));
    }

    #[test]
    fn less_waste_is_allowed_on_a_full_disk_but_no_rewrite_fills_it() {
        let with_free = |free| Usage { free: free * MB, ..usage(&[9; 40]) }.wasteful();
        assert_eq!([1000, 40, 10].map(with_free), [None, Some(0), None]);
    }

    #[test]
    fn compaction_waits_for_a_checkpoint_when_many_packs_are_obsolete() {
        let usage = usage(&[0, 5, 5]);
        assert!(usage.needs_checkpoint());
        assert_eq!(usage.wasteful(), None);
    }

    #[test]
    fn old_pack_is_rewritten_only_if_it_has_dead_bytes() {
        let mut usage = usage(&[10, 9, 9]);
        usage.packs[0].is_old = true;
        assert_eq!(usage.overdue(), None);
        usage.packs[2].is_old = true;
        assert_eq!(usage.overdue(), Some(2));
    }
}
