//! The earlier releases that the current code must stay compatible with. `tests/last_release` builds their binaries.

use std::path::PathBuf;

#[derive(Debug, Clone, Copy)]
pub enum Release {
    Last,
    BeforeLast,
    /// The last one that copies every room to its standby as JSON.
    WithoutWords,
    /// Has neither sleep nor fast failover.
    Oldest,
}

impl Release {
    pub fn program(self) -> PathBuf {
        let (variable, command) = match self {
            Self::Last => ("LAST_RELEASE", "tests/last_release"),
            Self::BeforeLast => ("RELEASE_BEFORE_LAST", "tests/last_release before"),
            Self::WithoutWords => ("RELEASE_WITHOUT_WORDS", "tests/last_release without_words"),
            Self::Oldest => ("OLDEST_RELEASE", "tests/last_release oldest"),
        };
        std::env::var_os(variable).unwrap_or_else(|| panic!("set {variable}=$({command})")).into()
    }

    /// The newest data format that this release reads, for `ROOMRAFT_FORMAT_MAX`.
    pub fn format(self) -> &'static str {
        match self {
            Self::Last | Self::BeforeLast | Self::WithoutWords => "9",
            Self::Oldest => "6",
        }
    }
}
