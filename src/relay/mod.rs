//! Carries players' packets between the gateway that they are connected to and the server that runs their room.
//!
//! With the relay, any client can play through any server behind one address, and its connection survives the failure
//! of the room's server. Rooms and the registry treat a relayed player like any other; the relay only maps its
//! [`Connection`](crate::room::Connection) to a number on a stream. The gateway authenticates the player, enforces its
//! limits, and chooses between relay and redirect. The registry locates the room.
//!
//! ```text
//! player ─ gateway ─ room_stream ═══ one QUIC stream for a gateway and a room ═══ host ─ room manager, room
//!                     │ backlog: what the room has not handled yet                 │ gateway_queue: what waits to be sent
//! ```
//!
//! - A message for several players of one gateway is sent once. The gateway never stops reading, so a slow player
//!   overflows only its own send queue.
//! - A player's messages are numbered from 1. A moving room reports the last one that it handled, and the gateway
//!   resends the rest to the new owner, in order. After a lost connection delivery is unknown, and nothing is resent.
//! - Traffic to a room is bounded by each player's memory budget at the gateway. The queue to a gateway has a size
//!   limit, and an overflow closes the stream.
//!
//! | to understand | read |
//! |---|---|
//! | the wire format | `frame` |
//! | the gateway's side | `room_stream`, `session`, `backlog`, `timing` |
//! | the room's side | `host`, `gateway_queue` |

mod backlog;
mod endpoint;
mod frame;
mod gateway_queue;
mod host;
mod room_stream;
mod session;
mod timing;

pub(crate) use endpoint::Relay;
pub(crate) use endpoint::RelayHost;
pub use endpoint::{RelayError, RelayOptions};
#[cfg(all(feature = "internals", feature = "cli"))]
pub(crate) use frame::DECODERS;
pub(crate) use frame::Entry;
