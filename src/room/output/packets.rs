//! The packets that rooms send to players.

use bytes::Bytes;
use serde::Serialize;
use serde_json::{Value, json};

use crate::{
    model::{RoomId, RoomRegistration},
    protocol::{
        Acknowledgement, CAMEL_CASE, CallId, HANDLED, JoinRoomOutput, RedirectMessage, UNCERTAIN_SENDS,
        message::{LEFT, REDIRECT, RESTORED, ROOM_MESSAGE},
    },
    room::{Connection, JoinedRoom, Outgoing, Problem, effect::Effects},
    state::Patch,
    util::json_text::message_json,
};

/// Size limit of a message to a relayed player: the relay's frame limit minus space for the recipient list.
const RELAYED_BYTES_MAX: usize = 32 * 1024 * 1024 - 16 * 1024;

/// Builds a `RoomMessage` packet for a message from the game's code. Problems are reported to the room.
pub(crate) fn game_message(effects: &Effects, message_type: &str, data: &(impl Serialize + ?Sized)) -> Outgoing {
    let data = message_json(data, effects.quotes_integers()).unwrap_or_else(|error| {
        report(effects, message_type, &format!("is sent with null, since its data cannot be written as JSON: {error}"));
        "null".to_owned()
    });
    written_game_message(effects, message_type, &data)
}

/// Like [`game_message`], for data that is JSON already.
pub(in crate::room) fn written_game_message(effects: &Effects, message_type: &str, data: &str) -> Outgoing {
    let message = written_message(message_type, data, "");
    if let Err(problem) = check_relayable(&message) {
        report(effects, message_type, &problem);
    }
    message
}

fn report(effects: &Effects, message_type: &str, problem: &str) {
    let name = short_name(message_type);
    effects.report(Problem::Message(name.clone()), || format!("message {name:?} {problem}"));
}

/// Builds a binary message. Problems are reported to the room.
pub(crate) fn binary_message(effects: &Effects, data: Bytes) -> Outgoing {
    let message = Outgoing::Binary(data);
    if let Err(problem) = check_relayable(&message) {
        effects.report(Problem::BinaryMessage, || format!("a binary message {problem}"));
    }
    message
}

/// Checks the size limit for relayed messages. The caller prefixes the error text with the message's name.
pub(in crate::room) fn check_relayable(message: &Outgoing) -> Result<(), String> {
    match message.bytes() {
        0..=RELAYED_BYTES_MAX => Ok(()),
        bytes => Err(format!("cannot reach relayed players: it has {bytes} bytes, at most {RELAYED_BYTES_MAX} can")),
    }
}

/// Truncates a message type for use in an error text.
pub(in crate::room) fn short_name(message_type: &str) -> String {
    message_type.chars().take(64).collect()
}

/// Builds a `RoomMessage` packet for a message from the server itself.
pub(crate) fn room_message(message_type: &str, data: &Value) -> Outgoing {
    written_message(message_type, &data.to_string(), "")
}

/// Builds a `RoomMessage` packet that carries the full state, given as JSON text.
pub(crate) fn state_message(message_type: &str, data: &str) -> Outgoing {
    written_message(message_type, data, r#","whole":true"#)
}

/// Builds a `RoomMessage` packet that carries a state patch.
pub(crate) fn patch_message(message_type: &str, patch: &Patch) -> Outgoing {
    match &patch.nulls {
        Some(nulls) => written_message(message_type, &patch.data, &format!(r#","patch":true,"nulls":{nulls}"#)),
        None => written_message(message_type, &patch.data, r#","patch":true"#),
    }
}

pub(in crate::room) fn written_message(message_type: &str, data: &str, fields: &str) -> Outgoing {
    // Concatenate the JSON as text, because building a `Value` would copy the data.
    let message_type = serde_json::to_string(message_type).unwrap_or_default();
    Outgoing::Text(
        [r#"[3,""#, ROOM_MESSAGE, r#"",{"type":"#, &message_type, r#","data":"#, data, fields, "}]"].concat().into(),
    )
}

/// Marks a message of the game that has waited for its player's return.
pub(in crate::room) fn late_message(message: Outgoing) -> Outgoing {
    let Outgoing::Text(text) = &message else { return message };
    let fields = text.strip_prefix(r#"[3,"RoomMessage",{"#).filter(|fields| !fields.starts_with(r#""type":"$"#));
    match fields.and(text.strip_suffix("}]")) {
        Some(open) => Outgoing::Text(format!(r#"{open},"late":true}}]"#).into()),
        None => message,
    }
}

/// Builds the `$left` message. `can_reconnect` means that the session token may still be valid elsewhere.
pub(crate) fn left_message(room_id: &RoomId, reason: &str, can_reconnect: bool) -> Outgoing {
    let data = json!({ "roomId": room_id, "reason": reason, "canReconnect": can_reconnect });
    room_message(LEFT, &data)
}

pub(crate) fn is_left_message(message: &Outgoing) -> bool {
    matches!(message, Outgoing::Text(text) if text.starts_with(r#"[3,"RoomMessage",{"type":"$left""#))
}

pub(crate) fn restored_message(rollback: u64) -> Outgoing {
    Outgoing::message(RESTORED, json!({ "epoch": rollback }))
}

/// Builds the success response to `JoinRoom` or `ReconnectRoom`.
pub(crate) fn joined_response(call: CallId, joined: &JoinedRoom, connection: &Connection) -> Outgoing {
    let JoinedRoom { room_id, player_id, session_token, shows_state: state, is_script } = joined.clone();
    let relayed = !connection.has_own_queue();
    let mut output = json!(JoinRoomOutput::Joined { room_id, player_id, session_token, relayed, state });
    if is_script {
        output[CAMEL_CASE] = true.into();
    }
    if connection.arrival().counts && !joined.is_watching() {
        let Acknowledgement { handled, uncertain } = connection.acknowledgement();
        output[HANDLED] = handled.into();
        if let Some(uncertain) = uncertain {
            output[UNCERTAIN_SENDS] = json!(uncertain);
        }
    }
    Outgoing::Text(call.response(output).encode().into())
}

/// Builds the message that redirects a player to the room's new owner.
pub(crate) fn redirect_message(room: &RoomRegistration, session_token: String) -> Outgoing {
    let redirect = RedirectMessage {
        address: room.server_address.clone(),
        room_type: room.room_type.defined(),
        room_id: room.room_id.clone(),
        reservation: None,
        session_token: Some(session_token),
    };
    Outgoing::message(REDIRECT, json!(redirect))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::Packet;

    #[test]
    fn room_message_decodes_as_a_protocol_packet() {
        let data = json!({ "text": "\"quoted\"\n" });
        let Outgoing::Text(text) = room_message("a \"type\"", &data) else { panic!("not a text") };
        let name = ROOM_MESSAGE.to_owned();
        let expected = Packet::Message { name, data: json!({ "type": "a \"type\"", "data": data }) };
        assert_eq!(Packet::decode(text.as_bytes()), Ok(expected));
    }
}
