//! The formats in which servers exchange copies.

use super::{MARK, QUOTING_MARK};

/// A server that reads one format also reads those before it.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum CopyFormat {
    #[default]
    Json,
    Words,
    /// Words with a quoted value, which is how a script's state is recorded.
    QuotingWords,
}

impl CopyFormat {
    pub(crate) fn of(copy: &[u8]) -> Self {
        match copy.first_chunk() {
            Some(&MARK) => Self::Words,
            Some(&QUOTING_MARK) => Self::QuotingWords,
            _ => Self::Json,
        }
    }
}
