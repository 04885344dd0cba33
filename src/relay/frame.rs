//! The frames between a gateway and a room's server, and their encoding.
//!
//! A frame is a 4-byte length followed by a value encoded with [`codec`](crate::codec). The gateway sends [`Opening`]
//! first. It assigns each player a number that is never reused on that stream.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{
    codec,
    connection::arrival::{Arrival, Attempt},
    manager::entry::attempt::Goal,
    model::{KeptLogin, PlayerId, RoomId, SeatId},
    quic::FRAME_BYTES_MAX,
    room::{DisconnectCause, JoinError, JoinedRoom, Outgoing, Redirect},
};

/// The newest frame version that this server supports. Each server publishes its version, and a stream uses the lower
/// version of its two ends.
pub(super) const VERSION: u32 = 8;
/// The version of 0.2.0.
pub(super) const VERSION_MIN: u32 = 7;
/// The first version with [`ToHost::Attempt`], [`ToHost::ReadsMotion`], [`ToGateway::Acknowledged`] and
/// [`ToGateway::Returned`].
pub(super) const ACKNOWLEDGES_FROM: u32 = 8;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Attribute {
    pub(super) address: String,
    pub(super) version: u32,
    /// Whether the server has a public address configured for redirects.
    pub(super) public: bool,
}

/// The first frame of a stream.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Opening {
    /// The version of all following frames, in both directions.
    pub(super) version: u32,
}

/// How a player enters a room.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Entry {
    /// Join, using the reserved seat if there is one.
    Join {
        room_id: RoomId,
        reservation: Option<SeatId>,
        player_id: PlayerId,
        /// The player's data, as JSON text.
        player_data: String,
        address_hash: u64,
    },
    /// Reconnect to an existing seat.
    Return { session_token: String },
    /// Enter as a spectator. Its `playerData` is in the [`Arrival`].
    Watch { room_id: RoomId, player_id: PlayerId },
}

impl Entry {
    /// Builds the request for the server that `redirect` points to.
    pub(crate) fn of(goal: &Goal, redirect: &Redirect) -> Self {
        let request = match goal {
            Goal::Join(join) => &join.request,
            Goal::Reconnect { token, .. } => return Self::Return { session_token: token.clone() },
        };
        let room_id = redirect.room_id.clone();
        let player_id = request.player_id.clone();
        if request.watches {
            return Self::Watch { room_id, player_id };
        }
        let player_data = request.player_data.to_string();
        let address_hash = request.address_hash;
        Self::Join { room_id, reservation: redirect.reservation, player_id, player_data, address_hash }
    }
}

/// A frame from a gateway to a room's server.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum ToHost {
    /// No longer sent. It keeps the positions of the others.
    Enter { player: u32, entry: Entry, call: Option<String> },
    /// A player's message to its room, as JSON text.
    Say { player: u32, number: u64, message: Bytes },
    /// The player leaves the room.
    Leave { player: u32 },
    /// The player has disconnected or switched to another session.
    Gone { player: u32 },
    /// The player's client reads the compact form of a room's state. Follows its request to enter.
    ReadsCompact { player: u32 },
    /// No longer sent.
    EnterAs { player: u32, entry: Entry, call: Option<String>, login: KeptLogin },
    /// Why the player's connection has closed. Sent right before `Gone`.
    Disconnected { player: u32, cause: DisconnectCause },
    /// The player's client has asked for patches with shifted lists. Follows its request to enter.
    ReadsListShifts { player: u32 },
    /// The player has answered a `Ping`.
    Pong { player: u32 },
    /// The player has read `$left`. Sent right before `Gone`.
    HasReadAll { player: u32 },
    /// A player asks to enter a room. `call` is the id of the client's request, as JSON text; it is `None` if the
    /// gateway is reconnecting the player automatically.
    Arrive { player: u32, entry: Entry, call: Option<String>, login: KeptLogin, arrival: Arrival },
    /// Like `Say`, with the number that the client has given the message.
    Send { player: u32, number: u64, message: Bytes, send: u64 },
    /// Completes the `arrival` of the next frame.
    Attempt { attempt: Option<Attempt>, left: Vec<SeatId> },
    /// The player's client has asked for patches that predict numbers. Follows its request to enter.
    ReadsMotion { player: u32 },
}

/// A frame from a room's server to a gateway.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum ToGateway {
    /// The player is in the room.
    Entered { player: u32, joined: JoinedRoom },
    /// The player's room is on another server.
    Elsewhere { player: u32, redirect: Redirect },
    /// The player was rejected.
    Refused { player: u32, error: JoinError },
    /// A message from the room to some of the gateway's players.
    Message { players: Vec<u32>, message: Outgoing },
    /// Pairs of a player and the number of its last handled message, which the gateway need not keep. In version 7,
    /// that also acknowledges its sends.
    Handled { counts: Vec<(u32, u64)> },
    /// The player has left or was removed.
    Left { player: u32 },
    /// The room has moved or is waiting for a new owner. `handled` is the number of the player's last handled message.
    RoomMoved { player: u32, handled: u64 },
    /// Another connection has the player's seat.
    Replaced { player: u32 },
    /// The room wants to know whether the player still answers.
    Ping { player: u32 },
    /// In version 7: the number of the seat's last handled send. Precedes `Entered`, if the room knows it.
    HandledSends { player: u32, send: u64 },
    /// From version 8 on: what each player's client is told of its sends. The first precedes `Entered`.
    Acknowledged { players: Vec<(u32, crate::protocol::Acknowledgement)> },
    /// From version 8 on: the player had its seat before this call. Precedes `Entered`.
    Returned { player: u32 },
}

/// Appends a frame to `buffer`. If the frame is too large, returns `false` and leaves the buffer unchanged.
pub(super) fn append(frame: &impl Serialize, buffer: &mut Vec<u8>) -> bool {
    let start = buffer.len();
    buffer.extend_from_slice(&[0; 4]);
    let written = codec::encode_into(frame, buffer);
    let length = buffer.len() - start - 4;
    match u32::try_from(length) {
        Ok(prefix) if written.is_ok() && length <= FRAME_BYTES_MAX => {
            buffer[start..start + 4].copy_from_slice(&prefix.to_be_bytes());
            true
        }
        _ => {
            buffer.truncate(start);
            false
        }
    }
}

/// Frame decoders, for fuzz tests.
#[cfg(all(feature = "internals", feature = "cli"))]
pub(crate) const DECODERS: &[(&str, codec::Decoder)] = &[
    ("relay-opening", |bytes| codec::encode(&codec::decode::<Opening>(bytes).ok()?).ok()),
    ("relay-call", codec::json_decoder::<crate::protocol::CallId>),
    ("relay-message", codec::json_decoder::<crate::protocol::RoomMessage>),
    ("relay-attribute", codec::json_decoder::<Attribute>),
    ("relay-to-host", |bytes| codec::encode(&codec::decode::<ToHost>(bytes).ok()?).ok()),
    ("relay-to-gateway", |bytes| codec::encode(&codec::decode::<ToGateway>(bytes).ok()?).ok()),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn length_prefixed_frames_round_trip() {
        let text = Outgoing::Text("[9]".into());
        let binary = Outgoing::Binary(vec![0, 255].into());
        let frames = [text, binary].map(|message| ToGateway::Message { players: vec![1, 70_000], message });
        let mut buffer = Vec::new();
        assert!(frames.iter().all(|frame| append(frame, &mut buffer)));
        let mut rest = &buffer[..];
        for frame in frames {
            let (length, after) = rest.split_first_chunk().expect("a length");
            let (body, after) = after.split_at(usize::try_from(u32::from_be_bytes(*length)).expect("small"));
            assert_eq!(codec::decode::<ToGateway>(body).expect("a frame"), frame);
            rest = after;
        }
        assert!(rest.is_empty());
    }

    #[test]
    fn oversized_frame_leaves_the_buffer_unchanged() {
        let mut buffer = vec![7];
        let message = vec![0; FRAME_BYTES_MAX].into();
        assert!(!append(&ToHost::Say { player: 1, number: 1, message }, &mut buffer));
        assert_eq!(buffer, [7]);
    }
}
