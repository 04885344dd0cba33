//! Versioning of the registry's rules and records.
//!
//! All nodes must reach the same state from the same commands, even during a rolling update. New rules are therefore
//! enabled by a command: the leader raises the format once every member supports it, and all nodes switch at the same
//! log index. A node that does not support the current format is rejected with an explanatory error.
//!
//! Servers work with format 10 or later, and raise an older registry before they use it. The rules of the older formats
//! remain because nodes replay old logs.
//!
//! | format | since then |
//! |---|---|
//! | [`First`](Format::First) | |
//! | [`Second`](Format::Second) | A command touches a limited number of records; what is left follows in further commands. A room that cannot be restored is kept, with the reason. One network address holds a limited number of seats. |
//! | [`Third`](Format::Third) | The members agree on the longest lease of a server that a leader grants. |
//! | [`Fourth`](Format::Fourth) | The players of a lost server keep their seats for at least 15 s, even in rooms without a reconnect grace period. |
//! | [`Fifth`](Format::Fifth) | The players of a parked room keep their seats for at least a minute, those of a room that could not be restored for an hour, and for ten minutes once it runs again. Such a room does not expire before it has run again. |
//! | [`Sixth`](Format::Sixth) | A join compares the numbers in metadata by value: `3` matches `3.0`. A seat reserved by matchmaking is held even on the calling server. |
//! | [`Seventh`](Format::Seventh) | Rooms can sleep. |
//! | [`Eighth`](Format::Eighth) | Rooms have a private record, and the log may contain internal operations. The rooms of a lost server go on probation, and failed rooms are retried. Rooms take the settings and the expiry of the running game. A seat's grace period starts when its room runs again. The store has a quota, and a backlog of requests to services. |
//! | [`Ninth`](Format::Ninth) | Only reported deaths count against a room on probation. A graceful stop uses up no restore attempt, and every parked room is retried. A sleeping room does not expire while its timer is due. |
//! | [`Tenth`](Format::Tenth) | The registry keeps the last packets of players who have missed their room's end or their kick. A parked room expires only if its server has asked for that. |
//! | [`Eleventh`](Format::Eleventh) | New endings displace old ones, and each room's have a limit. A seat's token can be replaced. Rooms mark the seats of their players once all are away, and are then not offered. |

use serde::{Deserialize, Serialize};

/// A version of the rules and records.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Format {
    /// The format of the first release.
    #[default]
    First,
    /// Limits the work per command, and keeps rooms that could not be restored.
    Second,
    /// The registry stores the maximum server lease.
    Third,
    /// Players can return to the rooms of a lost server.
    Fourth,
    /// Players can return to a room that could not be restored at first.
    Fifth,
    /// Numbers in metadata are compared by value, and matchmaking can hold seats.
    Sixth,
    /// Rooms can sleep.
    Seventh,
    /// Rooms have a private record. The registry keeps requests to services, and idempotency keys.
    Eighth,
    /// Only reported deaths count against a room, and a graceful stop uses up no restore attempt.
    Ninth,
    /// The registry keeps the last packets of players who have missed the end of their seat.
    Tenth,
    /// New endings displace old ones, and a seat's token can be replaced.
    Eleventh,
}

impl Format {
    /// The newest format that this program reads and writes.
    pub const NEWEST: Self = Self::Eleventh;

    /// The oldest format that servers work with: that of the last release. Older data is read, and then raised to it.
    pub(crate) const OLDEST_IN_USE: Self = Self::Tenth;

    /// Returns the number that nodes announce for this format, starting at 1.
    pub fn number(self) -> u32 {
        self as u32 + 1
    }

    /// Returns the newest known format whose number is at most `number`.
    pub fn up_to(number: u32) -> Self {
        match number {
            0 | 1 => Self::First,
            2 => Self::Second,
            3 => Self::Third,
            4 => Self::Fourth,
            5 => Self::Fifth,
            6 => Self::Sixth,
            7 => Self::Seventh,
            8 => Self::Eighth,
            9 => Self::Ninth,
            10 => Self::Tenth,
            11.. => Self::Eleventh,
        }
    }

    /// Returns how many records a command may process before deferring work to later commands.
    pub(super) fn steps_max(self) -> usize {
        if self >= Self::Second { 500 } else { usize::MAX }
    }
}
