//! Carries players' packets between the gateway that they are connected to and the server that runs their room.
//!
//! So any client plays through any server, behind one address, and its connection outlives the room's server. To the room
//! and the registry such a player is like any other: here is only its [`Connection`](crate::room::Connection), with a
//! number on a stream. Who the player is, what it may send and how fast, its gateway decides; where its room is, the
//! registry; whether it is relayed or redirected, the gateway too.
//!
//! ```text
//! player ─ gateway ─ room_stream ═══ one QUIC stream for a gateway and a room ═══ host ─ room manager, room
//!                     │ backlog: what the room has not handled yet                 │ gateway_queue: what waits to be sent
//! ```
//!
//! - A message to several players of one gateway crosses once. The gateway always reads, so a player that does not is
//!   disconnected alone, by its own queue.
//! - What a player says is numbered from 1. A room that moves tells how far it got, and the gateway sends the rest to the
//!   new owner, in order. After a lost connection nobody knows: nothing is sent twice.
//! - A gateway may send as much as each player's memory at the gateway allows; what waits for a gateway is limited in
//!   bytes, and one that does not read loses its stream.
//!
//! | to understand | read |
//! |---|---|
//! | what crosses | `frame` |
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

pub(crate) use endpoint::RelayHost;
pub use endpoint::{Relay, RelayError, RelayOptions};
#[cfg(all(feature = "internals", feature = "cli"))]
pub(crate) use frame::DECODERS;
pub(crate) use frame::Entry;
