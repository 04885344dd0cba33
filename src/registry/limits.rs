//! Limits on what a registry accepts, and their checks.

use serde_json::Value;

use super::Rejection;
use crate::{
    bounds::HOLD_MS_MAX,
    model::{Metadata, NewRoom, NewServer, RoomType, RoomTypeSpec, ServerUpdate},
    protocol::json_bytes,
};
use std::collections::BTreeMap;

/// Maximum size of a room's `options`, in bytes of JSON.
pub const OPTIONS_BYTES_MAX: usize = 16 * 1024;
/// Maximum size of a server's or room's metadata, in bytes of JSON.
pub const METADATA_BYTES_MAX: usize = 16 * 1024;
/// Maximum length of a lock key, in bytes.
pub const LOCK_KEY_BYTES_MAX: usize = 512;
/// Maximum seats per room.
pub const MAX_PLAYERS_MAX: u32 = 100_000;
/// Maximum candidate servers per seat request.
pub const CANDIDATES_MAX: usize = 8;
/// Maximum seat releases per command.
pub const RELEASES_MAX: usize = 4096;
/// Maximum number of orphaned rooms that one command can claim. The caller repeats the command to get more.
pub(crate) const CLAIMED_ROOMS_MAX: usize = 256;
/// The largest snapshot that any configuration allows, in bytes.
pub const SNAPSHOT_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Maximum room types per server. Each type that a game defines counts twice: once for public and
/// once for private rooms.
pub(crate) const ROOM_TYPES_MAX: usize = 256;
const ADDRESS_BYTES_MAX: usize = 512;
const REASON_BYTES_MAX: usize = 1024;

type Check = Result<(), Rejection>;

fn invalid(problem: String) -> Check {
    Err(Rejection::Invalid(problem))
}

fn at_most(what: &str, bytes: usize, limit: usize) -> Check {
    if bytes > limit {
        return invalid(format!("{what} has {bytes} bytes, at most {limit} are allowed: send less"));
    }
    Ok(())
}

pub(crate) fn server(server: &NewServer) -> Check {
    if server.address.is_empty() {
        return invalid("the server's address is empty: give the host that players connect to".to_owned());
    }
    at_most("the server's address", server.address.len(), ADDRESS_BYTES_MAX)?;
    metadata("the server's metadata", &server.metadata)?;
    room_types(&server.room_types)
}

pub(crate) fn server_update(update: &ServerUpdate) -> Check {
    if let Some(attributes) = &update.metadata {
        metadata("the server's metadata", attributes)?;
    }
    update.room_types.as_ref().map_or(Ok(()), room_types)
}

fn room_types(types: &BTreeMap<RoomType, RoomTypeSpec>) -> Check {
    if types.len() > ROOM_TYPES_MAX {
        let count = types.len();
        return invalid(format!("{count} room types, at most {ROOM_TYPES_MAX} are allowed: define fewer per server"));
    }
    types.iter().try_for_each(|(room_type, spec)| {
        max_players(spec.max_players)?;
        metadata(&format!("the metadata of room type {room_type}"), &spec.metadata)
    })
}

pub(crate) fn room(room: &NewRoom) -> Check {
    max_players(room.spec.max_players)?;
    metadata("the room's metadata", &room.spec.metadata)?;
    options(&room.options)
}

pub(crate) fn options(text: &str) -> Check {
    at_most("the room's options", text.len(), OPTIONS_BYTES_MAX)
}

pub(crate) fn max_players(count: u32) -> Check {
    if count == 0 || count > MAX_PLAYERS_MAX {
        return invalid(format!("max_players is {count}: choose 1 to {MAX_PLAYERS_MAX}"));
    }
    Ok(())
}

pub(crate) fn metadata(what: &str, metadata: &Metadata) -> Check {
    if metadata.is_empty() {
        return Ok(());
    }
    match json_bytes(metadata) {
        Ok(bytes) => at_most(what, bytes, METADATA_BYTES_MAX),
        Err(error) => invalid(format!("{what} cannot be written as JSON ({error}): send plain values")),
    }
}

pub(crate) fn lock_key(key: &str) -> Check {
    if key.is_empty() {
        return invalid("the lock key is empty: give it a name".to_owned());
    }
    at_most("the lock key", key.len(), LOCK_KEY_BYTES_MAX)
}

pub(crate) fn lock_ttl(ttl_ms: u64) -> Check {
    if ttl_ms == 0 {
        return invalid("the lock's time is 0: give it at least 1 ms".to_owned());
    }
    Ok(())
}

pub(crate) fn hold(hold_ms: u64) -> Check {
    if hold_ms == 0 || hold_ms > HOLD_MS_MAX {
        return invalid(format!("hold_ms is {hold_ms}: choose 1 to {HOLD_MS_MAX}"));
    }
    Ok(())
}

pub(crate) fn offer(ttl_ms: u64) -> Check {
    if ttl_ms == 0 || ttl_ms > HOLD_MS_MAX {
        return invalid(format!("ttl_ms of an offer is {ttl_ms}: choose 1 to {HOLD_MS_MAX}"));
    }
    Ok(())
}

pub(crate) fn candidates(count: usize) -> Check {
    if count > CANDIDATES_MAX {
        return invalid(format!("{count} candidate servers, at most {CANDIDATES_MAX} are allowed: send the best"));
    }
    Ok(())
}

pub(crate) fn releases(count: usize) -> Check {
    if count > RELEASES_MAX {
        return invalid(format!("{count} releases, at most {RELEASES_MAX} are allowed: send them in parts"));
    }
    Ok(())
}

pub(crate) fn claimed_types(count: usize) -> Check {
    if count > ROOM_TYPES_MAX {
        return invalid(format!("{count} room types in a claim, at most {ROOM_TYPES_MAX} are allowed: claim in parts"));
    }
    Ok(())
}

pub(crate) fn snapshot(bytes: usize) -> Check {
    at_most("the snapshot", bytes, SNAPSHOT_BYTES_MAX)
}

/// Truncates an overlong reason instead of rejecting it, since it is only informational.
pub(crate) fn reason(text: &str) -> String {
    text[..text.floor_char_boundary(REASON_BYTES_MAX)].to_owned()
}

pub(super) fn metadata_bytes(metadata: &Metadata) -> u64 {
    metadata.entries().iter().map(entry_bytes).sum()
}

pub(super) fn entry_bytes((key, value): (&String, &Value)) -> u64 {
    key.len() as u64 + 3 + value_bytes(value)
}

/// Approximates the length of a value's JSON. The exact length differs between versions of `serde_json`.
pub(super) fn value_bytes(value: &Value) -> u64 {
    3 + match value {
        Value::Null | Value::Bool(_) | Value::Number(_) => 5,
        Value::String(text) => text.len() as u64,
        Value::Array(items) => items.iter().map(value_bytes).sum::<u64>(),
        Value::Object(entries) => entries.iter().map(entry_bytes).sum::<u64>(),
    }
}
