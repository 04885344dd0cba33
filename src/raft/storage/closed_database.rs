//! What a checkpoint records of its sled database.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

#[derive(Debug, Serialize, Deserialize)]
pub(in crate::raft) struct Database {
    pub(super) name: Name,
    pub(super) files: Vec<Checksum>,
    pub(super) contents: Contents,
}

/// No name is used twice, since the threads of a deleted database may still open files by path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Name(pub(super) [u8; 8]);

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Checksum {
    /// Within the database's directory.
    pub(super) file: PathBuf,
    pub(super) length: u64,
    pub(super) crc32: u32,
}

/// A summary of all keys and values, in any order.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Contents {
    pub(super) bytes: u64,
    pub(super) checksum: u32,
}
