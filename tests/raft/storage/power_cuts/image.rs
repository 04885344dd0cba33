//! Generates the disk images that a power cut could leave.
//!
//! Synced data always survives. Each unsynced sector independently holds any of its versions since the last sync. A
//! file's length lies between its old and new length, and unwritten ranges read as zeros. Any subset of the unsynced
//! directory updates may survive.

use std::{collections::BTreeMap, fs, path::Path};

use rand::{RngExt, SeedableRng, rngs::StdRng};
use serde::{Deserialize, Serialize};

use super::disk::{CachedFile, CachedFolder, Change, Disk, Node, Number, SECTOR};

/// Determines from a seed which unsynced data a power cut loses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Loss {
    pub(crate) seed: u64,
    /// Files and directories that keep all their data in the power cut.
    pub(crate) spared: Vec<Number>,
}

/// Which sectors of a file were written to the disk.
#[derive(Debug, Clone, Copy)]
enum Written {
    /// Each sector reached the disk with the given probability.
    Any(f64),
    /// Only the sectors before the given offset reached the disk.
    Before(usize),
}

impl Loss {
    /// Creates a `Loss` in which all data survives, as if there were no power cut.
    pub(crate) fn nothing(disk: &Disk) -> Self {
        Self { seed: 0, spared: (0..disk.nodes.len()).collect() }
    }

    /// Writes the surviving data to `folder`. Returns the files and directories that lost data.
    pub(crate) fn leave(&self, disk: &Disk, folder: &Path) -> BTreeMap<Number, String> {
        let mut lost = BTreeMap::new();
        self.leave_folder(disk, 0, folder, "", &mut lost);
        lost
    }

    fn leave_folder(
        &self,
        disk: &Disk,
        number: Number,
        folder: &Path,
        path: &str,
        lost: &mut BTreeMap<Number, String>,
    ) {
        let Node::Folder(cached) = &disk.nodes[number] else { panic!("{number} is a folder") };
        fs::create_dir_all(folder).expect("made");
        let names = self.chance(number).map_or_else(|| cached.present.clone(), |mut chance| names(&mut chance, cached));
        if names != cached.present {
            lost.insert(number, format!("{path}/"));
        }
        for (name, below) in names {
            let (target, path) = (folder.join(&name), format!("{path}/{name}"));
            let Node::File(cached) = &disk.nodes[below] else {
                self.leave_folder(disk, below, &target, &path, lost);
                continue;
            };
            let content = self.chance(below).map(|mut chance| content(&mut chance, cached));
            let content = content.as_ref().unwrap_or(&cached.present);
            if *content != cached.present {
                lost.insert(below, path);
            }
            fs::write(target, content).expect("written");
        }
    }

    /// Minimizes the data loss that causes a failure. Undoes the loss in one file or directory at a time, and leaves
    /// the loss undone if the failure still occurs. Returns the reduced `Loss` and the paths that still lose data.
    pub(crate) async fn smallest(
        mut self,
        disk: &Disk,
        is_harmless: impl AsyncFn(&Self) -> bool,
    ) -> (Self, Vec<String>) {
        let lost = self.leave(disk, tempfile::tempdir().expect("a folder").path());
        let mut needed = Vec::new();
        for (number, path) in lost {
            self.spared.push(number);
            if is_harmless(&self).await {
                self.spared.pop();
                needed.push(path);
            }
        }
        (self, needed)
    }

    /// Returns a separate RNG for each file, so that leaving one file intact does not change what other files lose.
    fn chance(&self, number: Number) -> Option<StdRng> {
        let own = self.seed.wrapping_mul(0x9E37_79B9_7F4A_7C15).wrapping_add(number as u64);
        (!self.spared.contains(&number)).then(|| StdRng::seed_from_u64(own))
    }
}

fn names(chance: &mut StdRng, folder: &CachedFolder) -> BTreeMap<String, Number> {
    let mut names = folder.synced.clone();
    let (first, in_order) = (chance.random_range(0..=folder.unsynced.len()), chance.random_bool(0.5));
    for (at, change) in folder.unsynced.iter().enumerate() {
        if if in_order { at < first } else { chance.random() } {
            change.apply(&mut names);
        }
    }
    names
}

fn content(chance: &mut StdRng, file: &CachedFile) -> Vec<u8> {
    let (mut present, mut on_disk) = (file.synced.clone(), file.synced.clone());
    let longest = file.synced.len().max(file.present.len());
    let written = if chance.random_bool(0.3) {
        Written::Before(chance.random_range(0..=longest))
    } else {
        Written::Any(share(chance))
    };
    for change in &file.unsynced {
        change.apply(&mut present);
        on_disk.resize(on_disk.len().max(present.len()), 0);
        let range = change.range();
        for sector in range.start / SECTOR..range.end.div_ceil(SECTOR) {
            let (from, to) = (sector * SECTOR, present.len().min((sector + 1) * SECTOR));
            let is_written = match written {
                Written::Any(share) => chance.random_bool(share),
                Written::Before(end) => to <= end,
            };
            if is_written {
                on_disk[from..to].copy_from_slice(&present[from..to]);
            }
        }
    }
    let (shorter, longer) = (file.synced.len().min(file.present.len()), longest);
    let length = match chance.random_range(0..4) {
        0 => chance.random_range(shorter..=longer),
        1 => file.synced.len(),
        _ => file.present.len(),
    };
    on_disk.resize(length, 0);
    on_disk
}

/// Picks the probability that a sector survives, biased towards 0 and 1.
fn share(chance: &mut StdRng) -> f64 {
    [0.0, 0.1, 0.5, 0.9, 1.0][chance.random_range(0..5)]
}
