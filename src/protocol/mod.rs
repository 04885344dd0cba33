//! The client protocol: the packets between a game client and a game server.
//!
//! The wire format of the `@esengine/rpc` 1.x packets in their JSON codec, with the room calls of
//! `@esengine/server` 4.x. Pure: it turns text into packets and packets into text. The gateway
//! executes the calls; the client decides about retries. The page for authors of other clients follows.
//!
//! [limits]: crate::guide::limits
//!
#![doc = include_str!("README.md")]

#[cfg(feature = "gateway")]
mod call_id;
mod calls;
mod error_code;
#[cfg(feature = "gateway")]
mod fields;
#[cfg(feature = "gateway")]
mod find_match;
mod json_bytes;
pub(crate) mod lenient;
#[cfg(feature = "gateway")]
mod limits;
#[cfg(feature = "gateway")]
mod names;
mod packet;
mod readable;
mod request;
mod shown_state;

#[cfg(feature = "gateway")]
pub(crate) use call_id::CallId;
pub use calls::{
    AuthenticateInput, AuthenticateOutput, GetRoomInfoInput, JoinQuery, JoinRoomInput, JoinRoomOutput, LeaveRoomOutput,
    ListRoomsInput, ListRoomsOutput, PlayerInfo, ReconnectRoomInput, RedirectMessage, RoomInfo, RoomMessage, call,
};
pub use error_code::{ErrorCode, RefusalReason};
#[cfg(feature = "gateway")]
pub(crate) use fields::{ROOM_KEY, settle_key, settle_names};
#[cfg(feature = "gateway")]
pub(crate) use find_match::FindMatchInput;
pub(crate) use json_bytes::json_bytes;
#[cfg(feature = "gateway")]
pub(crate) use limits::{check_kept, check_message, values};
#[cfg(feature = "client")]
pub(crate) use packet::refusal_reason;
pub use packet::{Packet, PacketError};
#[cfg(feature = "gateway")]
pub(crate) use packet::{call_id, encode_refusal, is_message};
pub(crate) use readable::check_readable;
#[cfg(feature = "gateway")]
pub(crate) use readable::is_reserved;
pub use request::RequestError;
pub(crate) use request::{RequestMessage, read_answer, read_response};
pub(crate) use shown_state::{ShownState, StateUpdate, Taken};

/// The largest message in bytes, either way, unless configured otherwise.
pub const MESSAGE_BYTES_MAX: usize = 1024 * 1024;

/// The field of `JoinRoom` and `ReconnectRoom` that asks for `$addresses`. Their input types cannot get another field.
#[cfg(any(feature = "gateway", feature = "client"))]
pub(crate) const WANTS_ADDRESSES: &str = "addresses";

/// The field of a request that asks for the reason of a refusal. A client of an older release may expect exactly four
/// elements in an error packet.
#[cfg(any(feature = "gateway", feature = "client"))]
pub(crate) const WANTS_REASONS: &str = "reasons";

/// The names of messages.
pub mod message {
    /// A message from a player to its room, or from the room to a player.
    pub const ROOM_MESSAGE: &str = "RoomMessage";
    /// Tells the player that its room is on another server.
    pub const REDIRECT: &str = "$redirect";
    /// A sign of life that promises nothing: each second while the server reads nothing from a player who has sent too much,
    /// and instead of a heartbeat's answer while it is open whether the player's room gets what was read.
    pub const BUSY: &str = "$busy";
    /// Announces the server's message size limit, and that it reads the short packet of a step: `{messageBytes, steps}`.
    #[cfg(any(feature = "gateway", feature = "client"))]
    pub(crate) const LIMITS: &str = "$limits";
    /// Announces the public addresses of a few other servers: `{addresses}`.
    #[cfg(any(feature = "gateway", feature = "client"))]
    pub(crate) const ADDRESSES: &str = "$addresses";
    /// A watched list of rooms, or its changes.
    #[cfg(feature = "gateway")]
    pub(crate) const ROOMS: &str = "$rooms";
    /// Tells a player who is back that its room continues from a copy or snapshot: `{epoch}`.
    pub(crate) const RESTORED: &str = "$restored";
    /// Tells a player that its room stops with everything saved, so that the next `$restored` undoes nothing.
    pub(crate) const SAVED: &str = "$saved";
    /// Tells a player which of its messages its room may or may not have handled, since the room's server was lost:
    /// `{messages: [{type, data}]}`. Nobody sends them again.
    pub const UNCERTAIN: &str = "$uncertain";
    /// Tells a player in a queue how long it has waited: `{waitedMs, expectedMs?, players?, resume?}`.
    pub const WAITING: &str = "$waiting";
    /// Gives a player in a queue its seat: `{roomId, reservation, team}`.
    pub const MATCH: &str = "$match";
    /// Tells a player that it has left the queue without a match: `{code, message, reason}`.
    pub const UNMATCHED: &str = "$unmatched";
    /// Type of the room message with the state that all players see, or with what has changed of it.
    pub const STATE: &str = "$state";
    /// The same for what only this player sees.
    pub const OWN: &str = "$own";
    /// Announces that the next `$state` is followed by the `$own` of the same moment.
    pub(crate) const BOTH: &str = "$both";
    /// The milliseconds that the room's shown timers have left, by name. It replaces the one before.
    pub(crate) const TIMERS: &str = "$timers";
    /// Type of a player's room message with a numbered input: `[number, input?, seen?, repeated?]`.
    pub(crate) const STEP: &str = "$step";
    /// Follows each state of a room with steps: `[tick, rate, applied?, waiting?, heldMs?]`.
    pub(crate) const TICK: &str = "$tick";
    /// Type of the room message to a player that was removed from its room without having asked for it:
    /// `{roomId, reason, canReconnect}`.
    pub const LEFT: &str = "$left";
    /// Type of a player's room message that the room answers: `{client, id, oldest, type, data}`.
    pub(crate) const REQUEST: &str = "$request";
    /// Type of the room message with that answer: `{client, id, data}` or `{client, id, error: {code, message}}`.
    pub(crate) const RESPONSE: &str = "$response";
    /// Type of the room message that tells a player what was wrong with its own message: `{message}`.
    pub const ERROR: &str = "$error";
}
