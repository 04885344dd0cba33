//! Who a player has logged in as.

use std::{collections::BTreeMap, sync::Arc};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{PlayerId, SeatId};

use crate::util::gather::Gather;

/// The most bytes of logins in one snapshot or copy: a large lobby is written often, and claims can be long.
const SAVED_BYTES_MAX: usize = 256 * 1024;
/// The JSON of one saved login has at most this many bytes besides its id and profile.
const ENTRY_BYTES: usize = 72;

/// What a room knows of a player's [login](crate::guide::logins).
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum Login {
    /// The player has logged in. With its user's profile: for a JWT, the claims.
    User(Value),
    /// It has joined without a login.
    Anonymous,
    /// It may have logged in or not, as after a gateway or snapshot of an older release.
    Unknown,
}

/// A login as it is kept and sent between servers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum KeptLogin {
    #[default]
    Unknown,
    Anonymous,
    /// `profile` is JSON text, which takes little memory and adds no depth to a snapshot.
    User {
        id: PlayerId,
        profile: Arc<str>,
    },
}

impl KeptLogin {
    pub(crate) fn user(id: &PlayerId, profile: &Value) -> Self {
        Self::User { id: id.clone(), profile: profile.to_string().into() }
    }

    /// What a connection's login says about a player: with a session token, it may hold the seat of another user.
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

    /// An upper bound of its size in saved JSON.
    fn saved_bytes(&self) -> usize {
        let Self::User { id, profile } = self else { return ENTRY_BYTES };
        // Neither text has control characters, so nothing else is escaped.
        let escaped = |text: &str| text.len() + text.matches(['"', '\\']).count();
        ENTRY_BYTES + escaped(id.as_str()) + escaped(profile)
    }
}

/// The logins that are saved with a room, by seat. The others are unknown after a restore.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct SavedLogins(BTreeMap<SeatId, KeptLogin>);

impl SavedLogins {
    pub(crate) fn new(logins: impl IntoIterator<Item = (SeatId, KeptLogin)>) -> Self {
        Self(logins.into_iter().gather()).within(SAVED_BYTES_MAX)
    }

    /// Those that fit into so many bytes of JSON.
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
