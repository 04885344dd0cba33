//! Which version of the rules and records a cluster uses.
//!
//! Every node applies the same commands and must reach the same state, also while the nodes of a cluster are updated
//! one by one. So new rules begin with a command: the leader raises the format once every member announces that it can
//! read the new one. From then on all nodes use it, from the same place in the log. A node that cannot read the present
//! format is refused, with a message that says so.
//!
//! | format | since then |
//! |---|---|
//! | [`First`](Format::First) | |
//! | [`Second`](Format::Second) | A command touches a limited number of records; what is left follows in further commands. A room that cannot be restored is kept, with the reason. One network address holds a limited number of seats. |
//! | [`Third`](Format::Third) | The members agree on the longest lease of a server that a leader grants. |
//! | [`Fourth`](Format::Fourth) | The players of a lost server keep their seats for at least 15 s, also in rooms without a time to reconnect. |
//! | [`Fifth`](Format::Fifth) | The players of a parked room keep their seats for at least a minute, those of a room that could not be restored for an hour, and for ten minutes once it runs again. Such a room does not expire before it has run again. |
//! | [`Sixth`](Format::Sixth) | A join compares the numbers in metadata by value: `3` matches `3.0`. A seat of a queue's match is held also on the caller's own server. |
//! | [`Seventh`](Format::Seventh) | Rooms can sleep. |

use serde::{Deserialize, Serialize};

/// A version of the rules and records.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Format {
    /// That of the first release.
    #[default]
    First,
    /// Limited work for each command; failed rooms are kept.
    Second,
    /// The longest lease of a server is agreed on.
    Third,
    /// Players can return to the rooms of a lost server.
    Fourth,
    /// Players can return to a room that could not be restored at first.
    Fifth,
    /// Numbers in metadata are compared by value; seats can be held for matches.
    Sixth,
    /// Rooms can sleep.
    Seventh,
}

impl Format {
    /// The newest format that this program reads and writes.
    pub const NEWEST: Self = Self::Seventh;

    /// Its number, as nodes announce it: 1 for the first.
    pub fn number(self) -> u32 {
        match self {
            Self::First => 1,
            Self::Second => 2,
            Self::Third => 3,
            Self::Fourth => 4,
            Self::Fifth => 5,
            Self::Sixth => 6,
            Self::Seventh => 7,
        }
    }

    /// The newest known format up to a number.
    pub fn up_to(number: u32) -> Self {
        match number {
            0 | 1 => Self::First,
            2 => Self::Second,
            3 => Self::Third,
            4 => Self::Fourth,
            5 => Self::Fifth,
            6 => Self::Sixth,
            7.. => Self::Seventh,
        }
    }

    /// How many records one command may touch beyond those that it names.
    pub(super) fn steps_max(self) -> usize {
        if self >= Self::Second { 500 } else { usize::MAX }
    }
}
