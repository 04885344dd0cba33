//! Normalizes and checks the field names of call inputs.

use serde_json::{Value, json};

use super::{call, lenient::is_empty};
use crate::model::RoomId;

/// The `JoinRoom` field that holds the key of a named room. Used together with `roomType`.
pub(crate) const ROOM_KEY: &str = "roomKey";
/// The `JoinRoom` field that holds the type of a room to create. It takes the place of `roomType`, so a server that
/// does not know it refuses the call, and does not choose an open room.
pub(crate) const CREATE: &str = "create";

/// The input fields of each call. Must match the types in [`calls`](super::calls).
const KNOWN: [(&str, &[&str]); 8] = [
    (
        call::JOIN_ROOM,
        &[
            "roomType",
            "roomId",
            "watch",
            "private",
            "options",
            "playerData",
            "query",
            "reservation",
            "reservations",
            "compactState",
            "preferredServerId",
            "place",
            "roundTrips",
        ],
    ),
    (call::LEAVE_ROOM, &[]),
    (call::RECONNECT_ROOM, &["sessionToken", "reservations", "compactState", "unreachable"]),
    (call::LIST_ROOMS, &["type", "hasSpace", "notLocked", "metadata", "limit", "offset"]),
    (call::WATCH_ROOMS, &["type", "hasSpace", "notLocked", "metadata"]),
    (call::GET_ROOM_INFO, &["roomId"]),
    (call::FIND_MATCH, &["queue", "skill", "region", "roundTrips", "attributes", "party", "resume", "formerRooms"]),
    (call::AUTHENTICATE, &["token"]),
];
/// Limits on the number of unknown fields reported, and on the length of each name.
const NAMED_MAX: usize = 8;
const NAME_CHARS_MAX: usize = 64;

/// Renames field aliases to their canonical names, and returns the names of unknown fields. `JoinRoom` and the list
/// calls accept both `type` and `roomType`. `JoinRoom` also accepts `metadata` outside of `query`.
pub(crate) fn normalize_names(call_name: &str, input: &mut Value) -> Vec<String> {
    let Some(fields) = input.as_object_mut() else { return Vec::new() };
    // Some serializers write every field. Drop empty ones, so that they do not shadow an alias that has a value.
    let is_unset =
        |value: &Value| is_empty(value) || value.as_object().is_some_and(|inner| inner.values().all(is_empty));
    fields.retain(|name, value| match name.as_str() {
        "type" | "roomType" | "metadata" => !is_empty(value),
        "query" => !is_unset(value),
        _ => true,
    });
    // Trim the room id: a pasted id may end in a line break, which no valid id contains.
    if let Some(Value::String(room_id)) = fields.get_mut("roomId") {
        *room_id = room_id.trim_matches(['\t', '\r', '\n']).to_owned();
    }
    let is_list = matches!(call_name, call::LIST_ROOMS | call::WATCH_ROOMS);
    let (other, own) = if is_list { ("roomType", "type") } else { ("type", "roomType") };
    if (is_list || call_name == call::JOIN_ROOM)
        && !fields.contains_key(own)
        && let Some(room_type) = fields.remove(other)
    {
        fields.insert(own.to_owned(), room_type);
    }
    if call_name == call::JOIN_ROOM
        && !fields.contains_key("query")
        && let Some(metadata) = fields.remove("metadata")
    {
        fields.insert("query".to_owned(), json!({ "metadata": metadata }));
    }
    let known = KNOWN.iter().find(|(name, _)| *name == call_name).map_or(&[][..], |(_, fields)| fields);
    let unknown = fields.keys().filter(|name| !known.contains(&name.as_str()));
    unknown.take(NAMED_MAX).map(|name| name.chars().take(NAME_CHARS_MAX).collect()).collect()
}

/// Moves the type of a room to create to `roomType`. Returns whether there was one.
pub(crate) fn resolve_create(input: &mut Value) -> bool {
    let Some(fields) = input.as_object_mut() else { return false };
    let Some(room_type) = fields.remove(CREATE).filter(|room_type| !is_empty(room_type)) else { return false };
    fields.insert("roomType".to_owned(), room_type);
    true
}

/// Replaces a join's room type and key with the id of the named room, so that clients need not know the id format.
pub(crate) fn resolve_room_key(key: Option<Value>, input: &mut Value) -> Result<(), String> {
    let Some((key, fields)) = key.filter(|key| !key.is_null()).zip(input.as_object_mut()) else { return Ok(()) };
    let room_type = fields.remove("roomType").unwrap_or_default();
    // Keep an existing `roomId`: after a redirect, clients send it along with the key.
    if fields.get("roomId").is_none_or(is_empty) {
        let (room_type, key) =
            room_type.as_str().zip(key.as_str()).ok_or("a roomKey is a text, and needs a roomType")?;
        let room_id = RoomId::named(room_type, key).map_err(|error| error.to_string())?;
        fields.insert("roomId".to_owned(), json!(room_id));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, time::Duration};

    use serde::Serialize;

    use super::*;
    use crate::{
        model::{Metadata, Place, Preferences, RoomId, SeatId},
        protocol::{AuthenticateInput, GetRoomInfoInput, JoinQuery, JoinRoomInput, ListRoomsInput, ReconnectRoomInput},
    };

    /// Asserts that `KNOWN` lists exactly the fields of a fully populated input.
    fn check(call_name: &str, full: &impl Serialize) {
        let full = json!(full);
        let written: BTreeSet<&str> = full.as_object().unwrap().keys().map(String::as_str).collect();
        let (_, known) = KNOWN.iter().find(|(name, _)| *name == call_name).unwrap();
        assert_eq!(written, known.iter().copied().collect(), "{call_name}");
    }

    #[test]
    fn lists_of_known_fields_agree_with_the_input_structs() {
        let preferences = Preferences {
            preferred_server_id: Some("s1".parse().unwrap()),
            place: Place { region: Some("eu".to_owned()), ..Place::default() },
            round_trips: [("s1".to_owned(), Duration::from_millis(5))].into_iter().collect(),
        };
        let room_type = "arena".try_into().unwrap();
        let room_id = RoomId::new("arena-1").unwrap();
        let join = JoinRoomInput {
            room_type: Some(room_type),
            room_id: Some(room_id.clone()),
            watch: true,
            private: true,
            options: json!(1),
            player_data: json!(1),
            query: Some(JoinQuery::default()),
            reservation: Some(SeatId(1)),
            reservations: true,
            compact_state: true,
            preferences,
        };
        check(call::JOIN_ROOM, &join);
        let list = ListRoomsInput {
            room_type: None,
            has_space: None,
            not_locked: None,
            metadata: Metadata::default(),
            limit: None,
            offset: None,
        };
        check(call::LIST_ROOMS, &list);
        let text = || "x".to_owned();
        let reservations = true;
        let compact_state = true;
        let reconnect =
            ReconnectRoomInput { session_token: text(), unreachable: Some(text()), reservations, compact_state };
        check(call::RECONNECT_ROOM, &reconnect);
        check(call::GET_ROOM_INFO, &GetRoomInfoInput { room_id });
        check(call::AUTHENTICATE, &AuthenticateInput { token: text() });
    }

    #[test]
    fn accepts_aliases_and_reports_unknown_fields() {
        let settled = |call_name: &str, mut input: Value| {
            let unknown = normalize_names(call_name, &mut input);
            (input, unknown)
        };
        let none = Vec::<String>::new;
        let join = settled(call::JOIN_ROOM, json!({ "type": "a", "metadata": { "map": "b" } }));
        assert_eq!(join, (json!({ "roomType": "a", "query": { "metadata": { "map": "b" } } }), none()));
        assert_eq!(settled(call::LIST_ROOMS, json!({ "roomType": "a" })), (json!({ "type": "a" }), none()));
        let both = json!({ "roomType": "a", "type": "b" });
        assert_eq!(settled(call::JOIN_ROOM, both.clone()), (both, vec!["type".to_owned()]));
        assert_eq!(settled(call::LEAVE_ROOM, json!({ "now": 1 })).1, ["now"]);
        assert_eq!(settled(call::JOIN_ROOM, json!(7)), (json!(7), none()));
    }

    #[test]
    fn list_of_unknown_fields_has_a_size_limit() {
        let mut input = Value::Object((0..1000).map(|n| (format!("{n:0>999}"), json!(1))).collect());
        let unknown = normalize_names(call::JOIN_ROOM, &mut input);
        assert_eq!(unknown.iter().map(String::len).sum::<usize>(), NAMED_MAX * NAME_CHARS_MAX);
    }
}
