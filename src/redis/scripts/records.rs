//! Converts records between their text in Redis and the types of [`model`](crate::model).

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::{
    answer::{Answer, Fields, field, optional, parsed},
    arguments::{Arguments, arguments, number, time},
};
use crate::{
    adapter::{AdapterError, AdapterResult},
    model::{
        Epoch, Metadata, MigrationStage, NodeId, PlayerId, RoomFailure, RoomMigration, RoomRegistration, RoomState,
        RoomType, RoomTypeSpec, Seat, SeatGrant, SeatId, SeatState, ServerRegistration, ServerStatus, TokenHash,
    },
    protocol::check_readable,
    registry::{Evidence, Probation, Rejection, RetryBackoff, RoomDetails, details::RoomSettings},
};

fn damaged(what: &str, problem: impl std::fmt::Display) -> AdapterError {
    AdapterError::Damaged(format!("{what} in Redis: {problem}"))
}

/// Parses an enum that serializes as a JSON string.
fn word<T: serde::de::DeserializeOwned>(fields: &Fields, name: &str) -> AdapterResult<T> {
    let text = field(fields, name)?;
    serde_json::from_value(text.into()).map_err(|error| damaged(name, error))
}

/// Encodes each metadata value as a JSON string, because a round trip through Lua would alter numbers and empty lists.
///
/// # Errors
/// `Invalid` if a value could not be parsed back, which would break all room listings.
pub(in crate::redis) fn metadata_texts(metadata: &Metadata) -> AdapterResult<Value> {
    let mut texts = Map::new();
    for (key, value) in metadata.entries() {
        let text = value.to_string();
        check_readable(text.as_bytes())
            .map_err(|problem| Rejection::Invalid(format!("the metadata `{key}` cannot be kept: {problem}")))?;
        texts.insert(key.clone(), text.into());
    }
    Ok(texts.into())
}

pub(in crate::redis) fn json_text(value: &impl serde::Serialize) -> AdapterResult<String> {
    serde_json::to_string(value).map_err(|error| damaged("a value that cannot be written as JSON", error))
}

fn metadata(text: &str) -> AdapterResult<Metadata> {
    let texts: BTreeMap<String, String> = serde_json::from_str(text).map_err(|error| damaged("metadata", error))?;
    let values = texts.into_iter().map(|(key, text)| serde_json::from_str(&text).map(|value| (key, value)));
    let values: Result<Vec<(String, Value)>, _> = values.collect();
    Ok(values.map_err(|error| damaged("metadata", error))?.into_iter().collect())
}

fn migration(fields: &Fields) -> AdapterResult<Option<RoomMigration>> {
    if !fields.contains_key("mig_stage") {
        return Ok(None);
    }
    Ok(Some(RoomMigration {
        from: parsed(fields, "mig_from")?,
        to: parsed(fields, "mig_to")?,
        stage: word::<MigrationStage>(fields, "mig_stage")?,
        version: parsed(fields, "mig_version")?,
        deadline_ms: parsed(fields, "mig_deadline")?,
    }))
}

/// Encodes the fields that a room inherits from its type's settings.
pub(in crate::redis) fn spec(spec: &RoomTypeSpec) -> AdapterResult<Arguments> {
    Ok(arguments!({
        "max": spec.max_players.to_string(),
        "grace": number(time(spec.reconnect_grace_ms)),
        "meta": json_text(&metadata_texts(&spec.metadata)?)?,
    }))
}

fn settings(fields: &Fields) -> AdapterResult<RoomSettings> {
    Ok(RoomSettings {
        has_own_max_players: fields.contains_key("own_max"),
        own_grace_ms: optional(fields, "grace")?.filter(|_| fields.contains_key("own_grace")),
        shrinks_to: optional(fields, "shrinks_to")?,
    })
}

fn failure(fields: &Fields) -> AdapterResult<Option<RoomFailure>> {
    if !fields.contains_key("f_count") {
        return Ok(None);
    }
    let tried = field(fields, "f_tried")?.split(',').filter_map(|epoch| epoch.parse().ok()).map(Epoch).collect();
    let attempts = parsed(fields, "f_count")?;
    let release = parsed(fields, "f_release")?;
    Ok(Some(RoomFailure { attempts, reason: field(fields, "f_reason")?.to_owned(), release, tried }))
}

fn backoff(fields: &Fields) -> AdapterResult<RetryBackoff> {
    let pause_ms = optional(fields, "retry_pause")?.unwrap_or(0);
    Ok(RetryBackoff { pause_ms, retried_at: optional(fields, "retried_at")?.unwrap_or(0) })
}

fn probation(fields: &Fields) -> AdapterResult<Option<Box<Probation>>> {
    let Some(lost_at) = optional(fields, "p_lost")? else { return Ok(None) };
    let run = |text: &str| {
        let (epoch, position) = text.split_once(':')?;
        let all = [Evidence::Unknown, Evidence::Innocent, Evidence::Running, Evidence::Aborted];
        Some((Epoch(epoch.parse().ok()?), *all.get(position.parse::<usize>().ok()?)?))
    };
    let runs = field(fields, "p_runs")?.split(',').filter_map(run).collect();
    let judged = Epoch(parsed(fields, "p_judged")?);
    let pause_ms = parsed(fields, "p_pause")?;
    let release = optional(fields, "p_release")?.unwrap_or(0);
    Ok(Some(Box::new(Probation { lost_at, runs, judged, pause_ms, release })))
}

pub(in crate::redis) fn room(fields: &Fields) -> AdapterResult<RoomRegistration> {
    Ok(RoomRegistration {
        room_id: parsed(fields, "id")?,
        room_type: parsed(fields, "type")?,
        server_id: optional(fields, "owner")?,
        server_address: field(fields, "address")?.to_owned(),
        player_count: parsed(fields, "players")?,
        max_players: parsed(fields, "max")?,
        is_locked: field(fields, "locked")? == "1",
        metadata: metadata(field(fields, "meta")?)?,
        created_at: parsed(fields, "created")?,
        updated_at: parsed(fields, "updated")?,
        epoch: Epoch(parsed(fields, "epoch")?),
        state: word::<RoomState>(fields, "state")?,
        seat_count: parsed(fields, "seats")?,
        snapshot_version: optional(fields, "snap")?,
        options: field(fields, "options")?.to_owned(),
        migration: migration(fields)?,
        failure: failure(fields)?,
    })
}

/// Returns the room's sequence number, which orders rooms by age.
pub(in crate::redis) fn room_number(fields: &Fields) -> AdapterResult<u64> {
    parsed(fields, "number")
}

fn token(hex: &str) -> Option<TokenHash> {
    data_encoding::HEXLOWER_PERMISSIVE.decode(hex.as_bytes()).ok()?.try_into().ok().map(TokenHash)
}

pub(in crate::redis) fn token_text(token: &TokenHash) -> String {
    let digits = |byte: u8| char::from_digit(byte.into(), 16).unwrap_or('0');
    token.0.iter().flat_map(|byte| [digits(byte >> 4), digits(byte & 15)]).collect()
}

/// Parses a seat stored as `state|deadline|origin|token|player`.
pub(in crate::redis) fn seat(seat_id: SeatId, text: &str) -> AdapterResult<Seat> {
    let parts: Vec<&str> = text.splitn(5, '|').collect();
    let [state, deadline, origin, hash, player] = parts[..] else {
        return Err(damaged("a seat", format!("it has {} parts", parts.len())));
    };
    let state = match state {
        "h" => SeatState::Held,
        "j" => SeatState::Joined,
        "a" => SeatState::Away,
        other => return Err(damaged("a seat", format!("its state is {other:?}"))),
    };
    Ok(Seat {
        seat_id,
        player_id: PlayerId::new(player)?,
        token: token(hash),
        state,
        deadline_ms: deadline.parse().map_err(|error| damaged("a seat's deadline", error))?,
        address_hash: origin.parse().map_err(|error| damaged("a seat's origin", error))?,
    })
}

/// Reads a seat grant from a reply.
pub(in crate::redis) fn grant(answer: &mut Answer) -> AdapterResult<SeatGrant> {
    let created = answer.text()? == "1";
    let seat_id: SeatId = answer.number()?;
    let text = answer.text()?;
    Ok(SeatGrant { seat: seat(seat_id, &text)?, room: room(&answer.fields()?)?, created })
}

/// Parses a server record. Room and player counts are left at 0, since they are stored in the shards.
pub(in crate::redis) fn server(server_id: &str, fields: &Fields) -> AdapterResult<ServerRegistration> {
    Ok(ServerRegistration {
        server_id: server_id.parse()?,
        address: field(fields, "address")?.to_owned(),
        port: parsed(fields, "port")?,
        room_count: 0,
        player_count: 0,
        capacity: parsed(fields, "capacity")?,
        status: word::<ServerStatus>(fields, "status")?,
        last_heartbeat: parsed(fields, "seen")?,
        metadata: metadata(field(fields, "metadata")?)?,
        epoch: Epoch(parsed(fields, "epoch")?),
        seat_count: 0,
        room_types: room_types(fields)?,
        node_id: NodeId(parsed(fields, "node")?),
    })
}

/// Returns the game release from a server's metadata as text; `0` if it is not set.
pub(in crate::redis) fn release(fields: &Fields) -> AdapterResult<String> {
    let attributes = metadata(field(fields, "metadata")?)?;
    Ok(number(attributes.release()))
}

/// Parses the supported room types from a server record.
pub(in crate::redis) fn room_types(fields: &Fields) -> AdapterResult<BTreeMap<RoomType, RoomTypeSpec>> {
    serde_json::from_str(field(fields, "types")?).map_err(|error| damaged("a server's room types", error))
}

/// Reads a room's private record from the fields of its hash. Rooms of older releases lack these fields.
pub(in crate::redis) fn details(fields: &Fields) -> AdapterResult<RoomDetails> {
    let last_save: String = optional(fields, "snap_by")?.unwrap_or_default();
    Ok(RoomDetails {
        settings: settings(fields)?,
        backoff: backoff(fields)?,
        probation: probation(fields)?,
        is_unused: fields.get("unused_as_of") == Some(&last_save),
    })
}
