//! Checks an operator's file against the running game, and stores it as a room.

use serde::Serialize;
use serde_json::Value;

use crate::{
    adapter::{AdapterError, AdapterResult, Consistency, Freshness, RawSnapshot},
    manager::{DistributedRoomManager, room_types::Factory},
    model::{Names, RoomFile, RoomId, RoomSnapshot, RoomType, RoomTypeSpec},
    registry::{Rejection, RoomImport},
    room::config::check_metadata,
    util::{crash_point::crash_point, threads::blocking},
};

/// How far an imported snapshot's version is above the stored one. The owner goes on saving until the import is stored,
/// and neither its snapshots nor its standby's copy may have the same version.
const VERSION_GAP: u64 = 1_000_000;
/// How many unknown fields or servers an error names.
const NAMED_MAX: usize = 20;

/// An operator's choices for an import.
#[derive(Debug)]
pub(crate) struct ImportOptions {
    /// Another id or key than the file's, as it was typed.
    pub(crate) room: Option<String>,
    /// Another type than the file's.
    pub(crate) room_type: Option<RoomType>,
    pub(crate) may_replace: bool,
    pub(crate) allows_unknown_fields: bool,
}

/// The result of an import that is stored.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Imported {
    pub(crate) room_id: RoomId,
    pub(crate) replaced: bool,
    unknown_fields: Vec<String>,
    /// Why the room does not run yet.
    not_running: Option<String>,
}

impl DistributedRoomManager {
    /// Stores a file as a room, and starts that room here if possible. After a rejection nothing has changed.
    pub(crate) async fn import_room(&self, mut file: RoomFile, options: &ImportOptions) -> AdapterResult<Imported> {
        let local = &self.parts.local;
        let (room_id, room_type) = self.destination(&file, options).await?;
        room_id.check_names().map_err(|_| invalid("the room of a queue cannot be imported".to_owned()))?;
        let Some(definition) = local.types.definition(&room_type) else {
            return Err(self.not_defined(&room_id, &room_type.defined()).await);
        };
        let is_copy = file.id_under(&file.room_type).ok().as_ref() != Some(&room_id);
        let unmarked = blocking(move || file.remove_class_marks().map(|()| file)).await;
        let file = unmarked.unwrap_or_else(|error| Err(error.to_string())).map_err(invalid)?;
        let RoomFile { is_locked, metadata, was_joined, players, saved, .. } = file;
        let metadata = if is_copy { metadata.with_match_label(None) } else { metadata };
        check_metadata(&metadata).map_err(|problem| invalid(format!("metadata: {problem}")))?;
        let spec = RoomTypeSpec { metadata, ..definition.config.spec() };
        let (state, unknown_fields) = prepare(definition.factory, saved.value, is_copy, options).await?;

        let present = local.adapter.room(&room_id, Consistency::Linearizable).await?;
        if let Some(other) = present.as_ref().filter(|present| present.room_type != room_type) {
            let other = &other.room_type;
            let fix = "choose another id with --as, or dispose of that room first";
            return Err(invalid(format!("room {room_id} exists with the type {other}: {fix}")));
        }
        let version = present.as_ref().and_then(|room| room.snapshot_version).unwrap_or(0).saturating_add(VERSION_GAP);
        let unregistered = || AdapterError::Unavailable("this server is not registered".to_owned());
        let import = RoomImport {
            server: local.registration().ok_or_else(unregistered)?,
            room_id: room_id.clone(),
            room_type: room_type.clone(),
            spec,
            is_locked,
            may_replace: options.may_replace,
        };
        let timestamp = local.options.clock.wall_ms();
        let snapshot = RoomSnapshot { room_id, room_type, state, players, was_joined, version, timestamp };
        local.adapter.import_room(import, &RawSnapshot::in_order(&snapshot, &saved.order)?).await?;
        crash_point("import::stored").await;
        let not_running = self.start_imported(&snapshot.room_id).await.unwrap_or_else(|error| Some(error.to_string()));
        Ok(Imported { room_id: snapshot.room_id, replaced: present.is_some(), unknown_fields, not_running })
    }

    /// Returns the id and the registered type that the room gets.
    async fn destination(&self, file: &RoomFile, options: &ImportOptions) -> AdapterResult<(RoomId, RoomType)> {
        let name = options.room_type.as_ref().unwrap_or(&file.room_type).defined();
        let (room_id, others) = match &options.room {
            Some(typed) => RoomId::meanings(typed)?,
            None => (file.id_under(&name)?, Vec::new()),
        };
        let with_type = |room_id: &RoomId| Some((room_id.clone(), self.parts.local.types.type_by_name(room_id)?));
        match (with_type(&room_id).or_else(|| others.iter().find_map(with_type)), file.ordinary_type(&name)) {
            (Some((room_id, found)), _) if options.room_type.is_some() && found.defined() != name => {
                Err(invalid(format!("room {room_id} cannot have the type {name}: leave out --type")))
            }
            (Some(fixed), _) => Ok(fixed),
            (None, Some(room_type)) => Ok((room_id, room_type)),
            (None, None) if options.room.is_some() => Err(invalid(format!(
                "this server defines no single or named room {room_id}: write --as TYPE:KEY, or ask another server"
            ))),
            (None, None) => Err(self.not_defined(&room_id, &name).await),
        }
    }

    /// Explains that only a server with the room's type can check its state.
    async fn not_defined(&self, room_id: &RoomId, name: &RoomType) -> AdapterError {
        let servers = self.adapter().server_list(Freshness::Cached).await.unwrap_or_default();
        let others = servers.iter().filter(|server| server.server_id != self.options().server_id);
        let serving = others.filter(|server| server.room_types.keys().any(|served| served.defined() == *name));
        let names: Vec<_> = serving.map(|server| server.server_id.as_str()).take(NAMED_MAX).collect();
        let elsewhere = if names.is_empty() { String::new() } else { format!(", or ask one of {}", names.join(", ")) };
        let fix = "choose one with --type or --as";
        invalid(format!("this server has no type `{name}` for room {room_id}: {fix}{elsewhere}"))
    }

    /// Starts the room unless another server has claimed it. Returns the reason if it does not run.
    async fn start_imported(&self, room_id: &RoomId) -> AdapterResult<Option<String>> {
        let read = || self.adapter().room(room_id, Consistency::Linearizable);
        let parked = read().await?.filter(|room| room.server_id.is_none() && room.failure.is_none());
        if let Some((server, parked)) = self.server_epoch().zip(parked) {
            match self.parts.hosting.claim(&server, parked.room_epoch()).await {
                Err(AdapterError::Rejected(Rejection::RoomOwned(_))) => {}
                claimed => drop(claimed?),
            }
        }
        if let Some(room) = self.room(room_id) {
            // The room's record has the reason of a failure.
            let _ = room.begun().await;
        }
        let record = read().await?.ok_or_else(|| Rejection::RoomUnknown(room_id.clone()))?;
        Ok(record.failure.map(|failure| failure.reason).filter(|reason| !reason.is_empty()))
    }
}

/// Lets the game read the state. Returns the state to store, and the fields that the game does not know.
async fn prepare(
    factory: Factory,
    mut saved: Value,
    is_copy: bool,
    options: &ImportOptions,
) -> AdapterResult<(Value, Vec<String>)> {
    let read = blocking(move || factory().prepare_import(&mut saved, is_copy).map(|it| (saved, it)));
    let read = read.await.unwrap_or_else(|panic| Err(panic.to_string()));
    let (saved, unknown) = read.map_err(|problem| invalid(format!("the game cannot read this room: {problem}")))?;
    if unknown.is_empty() || options.allows_unknown_fields {
        return Ok((saved, unknown));
    }
    let named = unknown[..unknown.len().min(NAMED_MAX)].join(", ");
    let more = if unknown.len() > NAMED_MAX { " and more" } else { "" };
    Err(invalid(format!("the game would ignore {named}{more}: correct the file, or use --allow-unknown-fields")))
}

fn invalid(problem: String) -> AdapterError {
    Rejection::Invalid(problem).into()
}
