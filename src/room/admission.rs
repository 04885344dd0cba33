//! The input and the result of a room type's admission check.

use std::{error::Error, fmt, sync::Arc, time::Duration};

use futures_util::future::BoxFuture;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{
    Player, RoomContext,
    core::{RoomCore, Way},
};
use crate::model::{KeptLogin, Login, Metadata, PlayerId, RoomId, SeatId};

/// Shorter than the 10 s for which clients wait for a join.
pub(crate) const ADMISSION_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of checks that run at once on a server.
pub(crate) const ADMISSIONS_MAX: usize = 1_024;

pub(crate) type AdmissionCheck = BoxFuture<'static, Result<Value, AdmissionError>>;

/// A player or spectator who wants to enter a room: see [`Room::admit`](crate::game::Room::admit).
#[derive(Clone)]
pub struct Applicant {
    /// Neither connected nor in the room.
    player: Player,
    room: Arc<RoomCore>,
    way: Way,
}

/// Why an [`Applicant`] is not admitted. `?` converts any other error to [`unavailable`](Self::unavailable).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AdmissionError {
    text: String,
    pub(crate) is_refusal: bool,
}

impl Applicant {
    /// The player's id: that of its login or its reserved seat, or a random one.
    pub fn id(&self) -> &PlayerId {
        self.player.id()
    }

    /// The player's [login](crate::guide::logins).
    pub fn login(&self) -> Login {
        self.player.login()
    }

    /// Deserializes the player's login profile, like [`Player::login_as`].
    ///
    /// # Errors
    /// A refusal, if the login is anonymous or unknown, or does not fit `T`.
    pub fn login_as<T: DeserializeOwned>(&self) -> Result<T, AdmissionError> {
        self.player.login_as().map_err(AdmissionError::refused)
    }

    /// The `playerData`, which the client chooses. Null for a spectator or a reserved seat.
    pub fn data(&self) -> Value {
        // The relay does not carry a spectator's data, and the result must not depend on the gateway.
        if self.is_spectator() { Value::Null } else { self.player.data() }
    }

    /// The player's team, if a [queue](crate::guide::matchmaking) assigned the seat.
    pub fn team(&self) -> Option<usize> {
        self.player.team()
    }

    /// Whether the applicant only wants to watch.
    pub fn is_spectator(&self) -> bool {
        self.way == Way::Watch
    }

    /// The room's id.
    pub fn room_id(&self) -> &RoomId {
        &self.room.room_id
    }

    /// The key of a [named room](crate::guide::lasting_rooms#named-rooms); `None` for any other room.
    pub fn room_key(&self) -> Option<String> {
        self.room.key()
    }

    /// The room's metadata.
    pub fn room_metadata(&self) -> Metadata {
        self.room.metadata()
    }

    /// Returns the shared value of this type, like [`RoomContext::shared`].
    ///
    /// # Panics
    /// If no value of this type is shared.
    pub fn shared<T: Send + Sync + 'static>(&self) -> Arc<T> {
        self.room.shared.required()
    }
}

impl AdmissionError {
    /// Refuses the player, who gets `INVALID_REQUEST` with this text.
    pub fn refused(reason: impl fmt::Display) -> Self {
        Self { text: reason.to_string(), is_refusal: true }
    }

    /// Reports that the check has failed. The player gets `UNAVAILABLE`, and only the log gets the text.
    pub fn unavailable(problem: impl fmt::Display) -> Self {
        Self { text: problem.to_string(), is_refusal: false }
    }

    pub(crate) fn timed_out() -> Self {
        Self::unavailable(format!("`admit` took longer than {ADMISSION_TIMEOUT:?}"))
    }
}

impl RoomContext {
    pub(crate) fn applicant(
        &self,
        id: PlayerId,
        seat_id: SeatId,
        data: Value,
        login: KeptLogin,
        way: Way,
    ) -> Applicant {
        let player = self.core.new_player(id, seat_id, data);
        player.set_login(login.of_player(player.id()));
        Applicant { player, room: Arc::clone(&self.core), way }
    }
}

impl<E: Error> From<E> for AdmissionError {
    fn from(error: E) -> Self {
        Self::unavailable(error)
    }
}

impl fmt::Display for AdmissionError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl fmt::Debug for Applicant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Applicant").field("id", self.id()).field("room_id", self.room_id()).finish_non_exhaustive()
    }
}
