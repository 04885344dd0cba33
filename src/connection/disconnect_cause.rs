//! Why a player has lost its connection.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Why a player is not connected: see [`Player::disconnect_cause`](crate::room::Player::disconnect_cause).
// Relay frames encode the variants by position, so a new one needs a new frame version.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum DisconnectCause {
    /// The client closed the connection, for example with its tab.
    Closed,
    /// The connection ended without a close frame: the network, a proxy or the client's process has failed.
    Broken,
    /// The client did not answer the gateway's pings.
    Silent,
    /// The client read too slowly, and its send queue was full or kept growing.
    Slow,
    /// The client sent a message above the size limit.
    Oversize,
    /// The client sent an invalid frame, or too many malformed packets.
    Malformed,
    /// The player's gateway is shutting down.
    GatewayStopped,
    /// The room's server has lost its stream to the gateway of a relayed player.
    GatewayLost,
    /// The player has not reconnected since the room was restored.
    RoomRestored,
    /// Your own code has closed the connection.
    Unknown,
}

impl fmt::Display for DisconnectCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}
