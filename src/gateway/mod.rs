//! The WebSocket server for players. It speaks the [client protocol](crate::protocol).
//!
//! A [`Gateway`] accepts connections and turns their packets into calls of the room manager. It
//! limits what players can use: the size, depth and rate of messages, the length of a player's send
//! queue, the number of connections in all and from one address, the time for a handshake. It
//! decides nothing about rooms, and it keeps no data after a connection has ended. Players whose room
//! is on another server are [relayed](crate::relay), or redirected: [`RedirectPolicy`] says who.
//!
//! It also serves the client for browsers at `/roomraft.js`.
//!
//! ```text
//! accept: limits, client address, origin ─► login ─► connection: one task for each player
//!                                                      ├─ socket: reads packets ─ messages ─► the player's room
//!                                                      └─ calls: joins, lists, queues, the return to a room that has moved
//! ```
//!
//! What players say goes straight to their room, and what rooms say straight to the players' sockets. Only what must wait
//! for something goes through the connection's task.

mod accept;
mod calls;
mod config;
mod connection;
#[cfg(feature = "internals")]
pub(crate) mod decoders;
mod listener;
mod login;
mod other_servers;
mod room_lists;
mod sdk_files;
mod shared;
mod socket;

pub use accept::address::AddressRange;
pub use accept::web_origin::WebOrigin;
pub use config::{DuplicateJoinPolicy, GatewayConfig, GatewayTls, RedirectPolicy};
pub use listener::{BoundGateway, Gateway, GatewayError};
pub use login::signed_tokens::{InvalidKey, SignedTokens};
pub use login::{AuthError, AuthRequest, Authenticator, NoLogin, User};
pub(crate) use other_servers::publish_as_public;
#[cfg(feature = "cli")]
pub(crate) use sdk_files::CLIENT as BROWSER_CLIENT;
pub use shared::{ConnectionInfo, Hooks};
