//! A script's setting `profile`: asks a player's named room before each search and join.

use std::sync::Arc;

use serde::Deserialize;
use serde_json::{Value, json};

use super::config::{BuiltIn, RoomSpec};
use crate::{
    game::definition::Admit,
    manager::WeakManager,
    matchmaking::{Entrant, Queue},
    model::{MATCH_LABEL, Metadata, PlayerId, RoomId, RoomType},
    room::{ADMISSION_TIMEOUT, AdmissionCheck, AdmissionError, Applicant, RequestError},
    script::Hook,
    server::Server,
    util::log_limit::log_limited,
};

/// Scripts cannot send a type that begins with `$`.
const REQUEST: &str = "$profile";

/// Reads the profiles for one room type.
#[derive(Debug)]
pub(super) struct Profiles {
    manager: WeakManager,
    room_type: RoomType,
    profile_type: RoomType,
}

/// What a queue takes from a profile.
#[derive(Deserialize)]
struct Rating {
    #[serde(default)]
    skill: f64,
    attributes: Option<Metadata>,
}

/// Says why no player could get a profile of this type. `spec` is its `--room`, unless the game defines it in Rust.
pub(super) fn check(server: &Server, profile_type: &RoomType, spec: Option<&RoomSpec>) -> Result<(), String> {
    let answers =
        |spec: &RoomSpec| matches!(&spec.kind, BuiltIn::Script(own) if own.script.outline().has(Hook::OnRemoteRequest));
    if !server.requires_login() {
        Err("the setting profile needs logins: add --guests, --jwt-key or --jwt-secret-file".to_owned())
    } else if !server.manager().defines_named(profile_type) {
        Err(format!("the setting profile needs a room type {profile_type:?} with named: true"))
    } else if !spec.is_none_or(answers) {
        Err(format!("the room type {profile_type:?} needs an onRemoteRequest that answers {REQUEST:?}"))
    } else {
        Ok(())
    }
}

impl Profiles {
    /// Returns `None` for a type without the setting.
    pub(super) fn of(server: &Server, room_type: &RoomType, spec: &RoomSpec) -> Option<Arc<Self>> {
        let profile_type = spec.profile()?.clone();
        Some(Arc::new(Self { manager: server.manager().downgrade(), room_type: room_type.clone(), profile_type }))
    }

    /// Makes the queue take its ratings from the profiles, and the only way into its matches.
    pub(super) fn guard(self: Arc<Self>, queue: Queue) -> Queue {
        queue.exclusive().rate(move |entrant| Box::pin(Arc::clone(&self).rate(entrant)))
    }

    async fn rate(self: Arc<Self>, mut entrant: Entrant) -> Result<Entrant, AdmissionError> {
        let profile = self.read(&entrant.player_id, &entrant.attributes).await?;
        let Rating { skill, attributes } = serde_path_to_error::deserialize(profile)
            .map_err(|error| self.unusable(&entrant.player_id, &error.to_string()))?;
        entrant.skill = skill;
        entrant.attributes = attributes.unwrap_or(entrant.attributes);
        Ok(entrant)
    }

    async fn read(&self, player_id: &PlayerId, attributes: &Metadata) -> Result<Value, AdmissionError> {
        let room_id = RoomId::named(self.profile_type.as_str(), player_id.as_str())
            .map_err(|error| AdmissionError::refused(format!("your id cannot be the key of a profile: a {error}")))?;
        let data = json!({ "roomType": self.room_type, "attributes": attributes });
        let manager = self.manager.upgrade().map_err(AdmissionError::unavailable)?;
        // Creating the room here would get past `checkCreate` and `--rooms-per-address`.
        match manager.request_existing::<Value>(&room_id, REQUEST, &data, ADMISSION_TIMEOUT).await {
            Ok(Some(profile)) if profile.is_object() => Ok(profile),
            Ok(Some(_)) => Err(self.unusable(player_id, "it is not an object")),
            Ok(None) => Err(AdmissionError::refused(format!(
                "you have no profile: first join the named room {:?} with the key {player_id:?}",
                self.profile_type
            ))),
            Err(RequestError::Refused(reason)) => Err(AdmissionError::refused(reason)),
            Err(RequestError::BadAnswer(problem)) => Err(self.unusable(player_id, &problem)),
            Err(outage) => Err(outage.into()),
        }
    }

    /// The problem may quote what the player must not see.
    fn unusable(&self, player: &PlayerId, problem: &str) -> AdmissionError {
        log_limited!(error, room_type = %self.profile_type, %player, problem, "the answer to {REQUEST} cannot be used");
        AdmissionError::refused("your profile cannot be read: see the server's log")
    }
}

impl Admit for Profiles {
    fn check(self: Arc<Self>, applicant: Applicant) -> Option<AdmissionCheck> {
        if applicant.is_spectator() {
            return None;
        }
        let attributes = applicant.room_metadata().with(MATCH_LABEL, None);
        Some(Box::pin(async move { self.read(applicant.id(), &attributes).await }))
    }
}
