//! The settings that a `sync` room reads from its type.

use std::{collections::BTreeMap, time::Duration};

use crate::model::RoomType;

/// With more players, their spaces and their data might not fit into a snapshot.
pub(crate) const PLAYERS_MAX: u32 = 100;

/// The rules of each `sync` type. A server shares this with its rooms.
pub(crate) type RulesByType = BTreeMap<RoomType, Rules>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Rules {
    /// How long the host may be away.
    pub(crate) host_wait: Duration,
    /// How long a host may be away after its `keepHost`.
    pub(crate) kept_host_wait: Duration,
    pub(crate) only_host_writes_shared: bool,
    /// Whether a room stays when its last player has left.
    pub(crate) outlives_players: bool,
}

impl Default for Rules {
    fn default() -> Self {
        Self {
            host_wait: Duration::from_secs(3),
            kept_host_wait: Duration::from_secs(30),
            only_host_writes_shared: false,
            outlives_players: false,
        }
    }
}
