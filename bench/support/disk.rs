//! Measures disk use.

use std::{fs, os::unix::fs::MetadataExt, path::Path};

use super::figures::count;

/// The unit of `st_blocks`.
const BLOCK_BYTES: f64 = 512.0;

/// Allocated bytes of a file, or of all files under a directory. A missing file counts as empty.
pub fn allocated(path: &Path) -> f64 {
    match fs::metadata(path) {
        Ok(found) if found.is_dir() => {
            fs::read_dir(path).into_iter().flatten().flatten().map(|entry| allocated(&entry.path())).sum()
        }
        Ok(found) => count(usize::try_from(found.blocks()).unwrap_or(usize::MAX)) * BLOCK_BYTES,
        Err(_) => 0.0,
    }
}
