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
//! accept ─ address_limit: how many from one address ─ proxy_header, address: who it is ─ web_origin ─ auth
//!   └─► connection: one task for each player ◄─ calls ─ reader: another one ─ packets: what to do with a packet
//!         ├─► calls ─► joining ─► route, seat            └─ messages ─► the player's room ─► socket
//!         └─► returning: the room has moved or lost its server
//! ```
//!
//! What players say goes straight to their room, and what rooms say straight to the players' sockets. Only what must wait
//! for something goes through the connection's task.

mod accept;
mod address;
mod address_limit;
mod auth;
mod byte_rate;
mod call_budget;
mod calls;
mod certificate;
mod close_reason;
mod config;
mod connection;
mod connection_state;
#[cfg(feature = "internals")]
pub(crate) mod decoders;
mod handshake;
mod joining;
mod listener;
mod listing;
mod login_key;
mod other_servers;
mod packet_rate;
mod packets;
mod proxy_header;
mod queueing;
mod reader;
mod returning;
mod room_info;
mod room_lists;
mod room_quota;
mod route;
mod seat;
mod shared;
mod signed_tokens;
mod socket;
mod token_header;
mod transfer;
mod web;
mod web_origin;

pub use address::AddressRange;
pub use auth::{AuthError, AuthRequest, Authenticator, NoLogin, User};
pub use config::{DuplicateJoinPolicy, GatewayConfig, GatewayTls, RedirectPolicy};
pub use listener::{BoundGateway, Gateway, GatewayError};
pub(crate) use other_servers::publish_as_public;
pub use shared::{ConnectionInfo, Hooks};
pub use signed_tokens::{InvalidKey, SignedTokens};
#[cfg(feature = "cli")]
pub(crate) use web::CLIENT as BROWSER_CLIENT;
pub use web_origin::WebOrigin;
