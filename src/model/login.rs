//! A player's login, and how it is saved with a room.

use std::{collections::BTreeMap, sync::Arc};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{PlayerId, SeatId};

use crate::util::gather::Gather;

/// Size limit of all logins in one snapshot or standby copy, in bytes. Needed because a large lobby is saved often and
/// JWT claims can be long.
const SAVED_BYTES_MAX: usize = 256 * 1024;
/// Upper bound of the JSON size of one saved login in bytes, excluding the id and profile.
const ENTRY_BYTES: usize = 72;

/// A player's [login](crate::guide::logins) status, as the room sees it.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum Login {
    /// The player is logged in. Holds the user's profile; for a JWT, the claims.
    User(Value),
    /// The player joined without logging in.
    Anonymous,
    /// The status is unknown, for example because the snapshot is from an older release.
    Unknown,
}

/// The form of a login that is stored and sent between servers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum KeptLogin {
    #[default]
    Unknown,
    Anonymous,
    /// A logged-in player. `profile` is kept as JSON text, which takes little memory and adds no nesting to a snapshot.
    User {
        id: PlayerId,
        profile: Arc<str>,
    },
}

impl KeptLogin {
    pub(crate) fn user(id: &PlayerId, profile: &Value) -> Self {
        Self::User { id: id.clone(), profile: profile.to_string().into() }
    }

    /// Returns this login, or `Unknown` if it belongs to a different player. The players differ when a connection uses
    /// another user's session token.
    pub(crate) fn of_player(self, player_id: &PlayerId) -> Self {
        if matches!(&self, Self::User { id, .. } if id != player_id) { Self::Unknown } else { self }
    }

    pub(crate) fn read(&self) -> Login {
        match self {
            Self::Unknown => Login::Unknown,
            Self::Anonymous => Login::Anonymous,
            Self::User { profile, .. } => serde_json::from_str(profile).map_or(Login::Unknown, Login::User),
        }
    }

    /// An upper bound of the login's size in saved JSON.
    fn saved_bytes(&self) -> usize {
        let Self::User { id, profile } = self else { return ENTRY_BYTES };
        // Neither string has control characters, so only quotes and backslashes are escaped.
        let escaped = |text: &str| text.len() + text.matches(['"', '\\']).count();
        ENTRY_BYTES + escaped(id.as_str()) + escaped(profile)
    }
}

/// The logins that are saved with a room, by seat. Seats without an entry have an unknown login after a restore.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct SavedLogins(BTreeMap<SeatId, KeptLogin>);

impl SavedLogins {
    pub(crate) fn new(logins: impl IntoIterator<Item = (SeatId, KeptLogin)>) -> Self {
        Self(logins.into_iter().gather()).within(SAVED_BYTES_MAX)
    }

    /// Keeps only the logins that fit into `bytes` bytes of JSON.
    pub(crate) fn within(mut self, mut bytes: usize) -> Self {
        self.0.retain(|_, login| {
            let rest = bytes.checked_sub(login.saved_bytes()).filter(|_| *login != KeptLogin::Unknown);
            bytes = rest.unwrap_or(bytes);
            rest.is_some()
        });
        self
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn on_seat(&self, seat_id: SeatId) -> KeptLogin {
        self.0.get(&seat_id).cloned().unwrap_or_default()
    }
}
