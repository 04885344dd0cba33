//! The release that the current code must stay compatible with. `tests/last_release` builds its binary.

use std::path::PathBuf;

#[derive(Debug, Clone, Copy)]
pub enum Release {
    Last,
}

impl Release {
    pub fn program(self) -> PathBuf {
        match self {
            Self::Last => std::env::var_os("LAST_RELEASE").expect("set LAST_RELEASE=$(tests/last_release)").into(),
        }
    }

    /// The newest data format that this release reads, for `ROOMRAFT_FORMAT_MAX`.
    pub fn format(self) -> &'static str {
        match self {
            Self::Last => "10",
        }
    }
}
