//! Saves and restores a [`TestRoom`], to check that a new release of a game can read older saved states.

use std::{fmt::Display, sync::Arc};

use serde_json::{Value, json};

use super::room::START_MS;
use crate::{
    clock::Clock,
    game::{Room, TestRoom, definition::Versions, saved},
    host::SharedValues,
    model::{RoomSnapshot, SavedLogins},
    protocol::lenient,
};

impl<R: Room> TestRoom<R> {
    /// Restores a room as a server would, calling `upgrade` and `on_restore`. `json` is a [`Value`] or JSON text, in
    /// one of these forms:
    ///
    /// - the result of [`saved`](Self::saved);
    /// - a whole snapshot, from the ops route `/admin/state`. The snapshot's players are reconnected, with unknown
    ///   logins;
    /// - only the room's fields, which are assumed to have the current `state_version`.
    ///
    /// # Panics
    /// If the state cannot be restored. The message names the field.
    pub fn from_saved(json: impl Display) -> Self {
        Self::builder().restore(json)
    }

    pub(super) fn restore_with(shared: Arc<SharedValues>, json: impl Display) -> Self {
        let json = lenient::parse(json.to_string().as_bytes());
        let json = json.unwrap_or_else(|error| panic!("the saved state is not JSON: {error}"));
        // Start the clock at the snapshot's timestamp, so that timers keep their remaining time.
        let start_ms = json["timestamp"].as_u64().filter(|_| json["state"]["timers"].is_array()).unwrap_or(START_MS);
        let (state, players) = match serde_json::from_value::<RoomSnapshot>(json.clone()) {
            Ok(snapshot) => (snapshot.state, snapshot.players),
            Err(_) if json.get("stateVersion").is_some() && json.get("readableBy").is_some() => (json, Vec::new()),
            Err(_) => {
                let version = R::CONFIG.state_version;
                (json!({ "stateVersion": version, "readableBy": version, "state": json }), Vec::new())
            }
        };
        let mut room = Self::bare(None, shared, Clock::manual(start_ms));
        // With a release number, the room keeps unknown fields as on a server. `saved` need not show that number.
        room.stage.context.release.own = Some(0);
        room.restore(&state.to_string(), players.into_iter().map(Into::into).collect(), &SavedLogins::default());
        room.stage.context.release.own = None;
        room
    }

    /// The room's state as a server saves it, with its version. Keep it in a file for [`from_saved`](Self::from_saved).
    ///
    /// # Panics
    /// If the state cannot be saved.
    pub fn saved(&self) -> Value {
        let saved = saved::with_pending(&**self, None, Versions::of(&R::CONFIG), self.context());
        saved.unwrap_or_else(|error| panic!("the state cannot be saved: {error}")).value
    }
}
