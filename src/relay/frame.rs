//! The frames on a stream between a gateway and a room's server: what they mean, and how they are written.
//!
//! A frame is a length in 4 bytes, then a value of [`codec`](crate::codec). A gateway begins with [`Opening`]. Players have
//! numbers, which their gateway chooses for one stream and never uses twice on it.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{
    codec,
    model::{KeptLogin, PlayerId, RoomId, SeatId},
    quic::FRAME_BYTES_MAX,
    room::{Goal, JoinError, JoinedRoom, Outgoing, Redirect},
};

/// The version of these frames. Servers publish the newest that they read, and a gateway writes the older one of both.
/// Since version 2 there are `ReadsCompact`, `Watch` and [`JoinError::Refused`]; since version 3, `EnterAs`.
pub(super) const VERSION: u32 = 3;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Attribute {
    pub(super) address: String,
    pub(super) version: u32,
    /// Whether its operator has set the address that players are redirected to.
    pub(super) public: bool,
    #[serde(default)]
    pub(super) rejoins: bool,
}

/// The first frame of a stream.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Opening {
    /// The version of all frames after it, in both directions.
    pub(super) version: u32,
}

/// How a player comes into its room.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Entry {
    /// On a seat that is held for it.
    Join {
        room_id: RoomId,
        reservation: Option<SeatId>,
        player_id: PlayerId,
        /// Its data in the room, as JSON text.
        player_data: String,
        address_hash: u64,
    },
    /// Back to its seat.
    Return { session_token: String },
    /// Only to watch.
    Watch { room_id: RoomId, player_id: PlayerId },
}

impl Entry {
    /// What the server of a redirect is asked for.
    pub(crate) fn of(goal: &Goal, redirect: &Redirect) -> Self {
        let request = match goal {
            Goal::Join(join) => &join.request,
            Goal::Reconnect { token, .. } => return Self::Return { session_token: token.clone() },
        };
        let (room_id, player_id) = (redirect.room_id.clone(), request.player_id.clone());
        if request.watches {
            return Self::Watch { room_id, player_id };
        }
        let (player_data, address_hash) = (request.player_data.to_string(), request.address_hash);
        Self::Join { room_id, reservation: redirect.reservation, player_id, player_data, address_hash }
    }
}

/// From a gateway to a room's server.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum ToHost {
    /// A player wants to come in. `call`: the call that is to be answered, as JSON text; none if the player is to notice nothing.
    Enter { player: u32, entry: Entry, call: Option<String> },
    /// A player's message to its room, as JSON text.
    Say { player: u32, number: u64, message: Bytes },
    /// The player gives its seat up.
    Leave { player: u32 },
    /// The player's connection has ended, or it plays elsewhere.
    Gone { player: u32 },
    /// The player's client reads the compact form of a room's state. Sent right after `Enter`.
    ReadsCompact { player: u32 },
    /// `Enter` with the login of the player's connection.
    EnterAs { player: u32, entry: Entry, call: Option<String>, login: KeptLogin },
}

/// From a room's server to a gateway.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum ToGateway {
    /// The player is in the room.
    Entered { player: u32, joined: JoinedRoom },
    /// The player's room is on another server.
    Elsewhere { player: u32, redirect: Redirect },
    /// The player does not get in.
    Refused { player: u32, error: JoinError },
    /// A message of the room for some of the gateway's players.
    Message { players: Vec<u32>, message: Outgoing },
    /// How many of its messages the room has handled, for some players.
    Handled { counts: Vec<(u32, u64)> },
    /// The player is out of its room.
    Left { player: u32 },
    /// The room goes on elsewhere, or waits for another server. Of the player's messages it has handled this many.
    RoomMoved { player: u32, handled: u64 },
    /// Another connection has the player's seat.
    Replaced { player: u32 },
}

/// Adds a frame to a buffer. A value that is too large is left out, and `false` returned.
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

/// What reads frames, for tests that feed it with bytes of any kind.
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
    fn frames_have_their_length_in_front_and_are_read_again() {
        let (text, binary) = (Outgoing::Text("[9]".into()), Outgoing::Binary(vec![0, 255].into()));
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
    fn what_is_too_large_leaves_no_trace() {
        let mut buffer = vec![7];
        let message = vec![0; FRAME_BYTES_MAX].into();
        assert!(!append(&ToHost::Say { player: 1, number: 1, message }, &mut buffer));
        assert_eq!(buffer, [7]);
    }
}
