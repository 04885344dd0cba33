//! Measures the size of a node's data directory.

use std::{fs, os::unix::fs::MetadataExt, path::Path};

use bench_support::figures::{Figure, count};

/// The unit of `st_blocks`.
const BLOCK_BYTES: f64 = 512.0;
const MEBIBYTE: f64 = 1024.0 * 1024.0;

/// A node's disk usage in bytes.
pub struct Sizes {
    pub log: f64,
    store: f64,
    snapshots: f64,
}

impl Sizes {
    /// Measures a data directory.
    pub fn of(folder: &Path) -> Self {
        let size = |name: &str| allocated(&folder.join(name));
        Self { log: size("log"), store: size("sled"), snapshots: size("snapshots") }
    }

    /// Appends the sizes to `figures`.
    pub fn report(&self, figures: &mut Vec<Figure>, when: &str) {
        let parts = [
            ("log", self.log),
            ("store", self.store),
            ("Raft snapshots", self.snapshots),
            ("all of it", self.log + self.store + self.snapshots),
        ];
        figures
            .extend(parts.map(|(name, bytes)| Figure::alone(format!("disk {when}, {name}"), bytes / MEBIBYTE, "MiB")));
    }
}

/// Allocated bytes of all files under `path`. Ignores files that are deleted during the scan.
fn allocated(path: &Path) -> f64 {
    let Ok(entries) = fs::read_dir(path) else { return 0.0 };
    let size = |entry: fs::DirEntry| match entry.metadata() {
        Ok(found) if found.is_dir() => allocated(&entry.path()),
        Ok(found) => count(usize::try_from(found.blocks()).unwrap_or(usize::MAX)) * BLOCK_BYTES,
        Err(_) => 0.0,
    };
    entries.filter_map(Result::ok).map(size).sum()
}
