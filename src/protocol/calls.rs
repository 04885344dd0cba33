//! The inputs and outputs of the calls, and the contents of messages.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::model::{Metadata, PlayerId, Preferences, RoomId, RoomQuery, RoomRegistration, RoomType, SeatId};

/// The names of calls.
pub(crate) mod call {
    /// Joins a room.
    pub(crate) const JOIN_ROOM: &str = "JoinRoom";
    /// Leaves the room and frees the player's seat.
    pub(crate) const LEAVE_ROOM: &str = "LeaveRoom";
    /// Returns the player to its seat after a lost connection.
    pub(crate) const RECONNECT_ROOM: &str = "ReconnectRoom";
    /// Lists the rooms.
    pub(crate) const LIST_ROOMS: &str = "ListRooms";
    /// Lists the rooms and subscribes to changes of the list.
    pub(crate) const WATCH_ROOMS: &str = "WatchRooms";
    /// Describes one room.
    pub(crate) const GET_ROOM_INFO: &str = "GetRoomInfo";
    /// Enters a matchmaking queue.
    pub(crate) const FIND_MATCH: &str = "FindMatch";
    /// Leaves the matchmaking queue.
    pub(crate) const LEAVE_QUEUE: &str = "LeaveQueue";
    /// Asks whether the server takes players.
    pub(crate) const CHECK_SERVER: &str = "CheckServer";
    /// Logs the player in.
    pub(crate) const AUTHENTICATE: &str = "Authenticate";
}

/// The input of `JoinRoom`: a room type or a room id.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[expect(clippy::struct_excessive_bools, reason = "each is a field of the protocol")]
pub(crate) struct JoinRoomInput {
    /// The type of room to join. Any open room of this type may be chosen.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub room_type: Option<RoomType>,
    /// The id of the room to join. If set, `room_type` is ignored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub room_id: Option<RoomId>,
    /// Whether to join as a spectator.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub watch: bool,
    /// Whether to create a new room that others can join only by id.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub private: bool,
    /// The options for a new room's `on_create`.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub options: Value,
    /// The player's data in the room.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub player_data: Value,
    /// Restricts the join to rooms with matching attributes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub query: Option<JoinQuery>,
    /// The reservation from a redirect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reservation: Option<SeatId>,
    /// Whether the client follows redirects and presents its reservation to the new server. Older clients present no
    /// reservation, so a seat held for one of them goes to the next player from the same network address.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reservations: bool,
    /// Whether the client supports the compact state encoding. If not, the state is sent as JSON.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub compact_state: bool,
    /// Which server the player prefers: `preferredServerId`, `place`, `roundTrips`.
    #[serde(default, flatten)]
    pub preferences: Preferences,
}

/// Restricts which rooms a `JoinRoom` call may choose.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct JoinQuery {
    /// The attributes that the room must have. If the join creates a room, the room gets these attributes.
    pub metadata: Metadata,
}

/// The answer to `JoinRoom` and `ReconnectRoom`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged, rename_all_fields = "camelCase")]
pub(crate) enum JoinRoomOutput {
    /// The player's room is on another server.
    Redirect {
        /// The address of the room's server.
        redirect: String,
        /// The room.
        room_id: RoomId,
        /// The seat held on that server, to pass to `JoinRoom`; `None` if the session token must be used.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reservation: Option<SeatId>,
    },
    /// The player has joined the room.
    Joined {
        /// The room.
        room_id: RoomId,
        /// The player.
        player_id: PlayerId,
        /// The token for `ReconnectRoom`; empty for a spectator.
        session_token: String,
        /// Whether this server relays the player's packets to a room on another server.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        relayed: bool,
        /// Whether the server will send the room's state next, as a `$state` message or in the compact encoding.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        state: bool,
    },
}

/// The answer to `LeaveRoom`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LeaveRoomOutput {
    /// Whether the call has succeeded: always `true`, even if the player was in no room.
    pub success: bool,
}

/// The input of `ReconnectRoom`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ReconnectRoomInput {
    /// The player's session token.
    pub session_token: String,
    /// A redirect address that the client could not reach. If that server still owns the room, the server handling this
    /// call waits briefly for a failover before repeating the redirect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unreachable: Option<String>,
    /// Whether the client follows redirects, as in `JoinRoom`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reservations: bool,
    /// Whether the client supports the compact state encoding, as in `JoinRoom`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub compact_state: bool,
}

impl std::fmt::Debug for ReconnectRoomInput {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ReconnectRoomInput(hidden)")
    }
}

/// The input of `ListRooms`: a room query in which the room type is named `type`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ListRoomsInput {
    /// Lists only rooms of this type.
    #[serde(rename = "type")]
    pub room_type: Option<RoomType>,
    /// Lists only rooms with a free seat if `true`, and only full rooms if `false`.
    pub has_space: Option<bool>,
    /// Lists only unlocked rooms if `true`, and only locked rooms if `false`.
    pub not_locked: Option<bool>,
    /// Lists only rooms that have all these attributes.
    pub metadata: Metadata,
    /// The maximum number of rooms to list.
    pub limit: Option<usize>,
    /// How many rooms to skip.
    pub offset: Option<usize>,
}

impl From<ListRoomsInput> for RoomQuery {
    fn from(input: ListRoomsInput) -> Self {
        let ListRoomsInput { room_type, has_space, not_locked, metadata, limit, offset } = input;
        // Private rooms are never listed.
        let is_private = Some(false);
        Self { room_type, server_id: None, has_space, not_locked, is_private, metadata, limit, offset }
    }
}

/// The input of `GetRoomInfo`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct GetRoomInfoInput {
    /// The room to describe.
    pub room_id: RoomId,
}

/// One room as players see it; the answer to `GetRoomInfo`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct RoomInfo {
    /// The room.
    pub room_id: RoomId,
    /// The room type.
    pub room_type: RoomType,
    /// The number of players, joined or away.
    pub player_count: u32,
    /// The total number of seats.
    pub max_players: u32,
    /// Whether the room is closed to new players.
    pub locked: bool,
    /// The room's attributes.
    pub metadata: Metadata,
    /// The players; only in the response to `GetRoomInfo`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub players: Option<Vec<PlayerInfo>>,
}

impl From<RoomRegistration> for RoomInfo {
    fn from(room: RoomRegistration) -> Self {
        Self {
            room_id: room.room_id,
            room_type: room.room_type.defined(),
            player_count: room.player_count,
            max_players: room.max_players,
            locked: room.is_locked,
            metadata: room.metadata,
            players: None,
        }
    }
}

/// The public information about a player.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PlayerInfo {
    /// The player's id.
    pub id: PlayerId,
}

/// The input of `Authenticate`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AuthenticateInput {
    /// The token from the game's own login.
    pub token: String,
}

impl std::fmt::Debug for AuthenticateInput {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("AuthenticateInput(hidden)")
    }
}

/// The answer to `Authenticate`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct AuthenticateOutput {
    /// Whether the token was accepted.
    pub success: bool,
    /// The player's profile from the game's login.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<Value>,
    /// Why the token was not accepted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// The content of a `RoomMessage`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct RoomMessage {
    /// The message type.
    #[serde(rename = "type")]
    pub message_type: String,
    /// The message data.
    #[serde(default)]
    pub data: Value,
}

/// The content of a `$redirect`: a reservation to join with, or a session token to reconnect with.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RedirectMessage {
    /// The address of the room's server.
    pub address: String,
    /// The type of the room.
    pub room_type: RoomType,
    /// The room.
    pub room_id: RoomId,
    /// The reservation to pass to `JoinRoom`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reservation: Option<SeatId>,
    /// The token to pass to `ReconnectRoom`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session_token: Option<String>,
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn join_output_uses_wire_field_names() {
        let room_id = RoomId::new("arena-1").expect("a name");
        let joined = JoinRoomOutput::Joined {
            room_id: room_id.clone(),
            player_id: PlayerId::new("p").expect("a name"),
            session_token: "t".to_owned(),
            relayed: false,
            state: false,
        };
        assert_eq!(json!(joined), json!({ "roomId": "arena-1", "playerId": "p", "sessionToken": "t" }));
        let redirect = JoinRoomOutput::Redirect { redirect: "h:1".to_owned(), room_id, reservation: Some(SeatId(1)) };
        let text = json!({ "redirect": "h:1", "roomId": "arena-1", "reservation": SeatId(1).to_string() });
        assert_eq!(json!(redirect), text);
        assert_eq!(serde_json::from_value::<JoinRoomOutput>(text).expect("a redirect"), redirect);
    }

    #[test]
    fn inputs_reject_mistyped_or_missing_fields() {
        let wrong = serde_json::from_value::<JoinRoomInput>(json!({ "roomType": 5 })).expect_err("a number");
        assert!(wrong.to_string().contains("string"), "{wrong}");
        assert!(serde_json::from_value::<GetRoomInfoInput>(json!({})).is_err());
        assert!(serde_json::from_value::<ListRoomsInput>(json!({ "type": "a", "limit": -1 })).is_err());
    }
}
