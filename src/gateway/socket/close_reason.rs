//! Close reasons and their WebSocket close codes.

use tokio_tungstenite::tungstenite::{self, error::ProtocolError, protocol::frame::coding::CloseCode};

use crate::room::DisconnectCause;

/// Why a connection ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::gateway) enum CloseReason {
    /// The network failed.
    Gone,
    /// The player closed the connection.
    Left,
    /// The server closed the connection, for example because another connection took over the seat.
    Closed,
    /// The server is shutting down. The player can connect to another one.
    Stopping,
    /// The player read too slowly, and its send queue was full or kept growing.
    Slow,
    Silent,
    Oversize,
    Malformed,
    /// A frame violates RFC 6455.
    InvalidFrame,
    InvalidUtf8,
    /// No server has taken over the player's room.
    RoomLost,
}

impl CloseReason {
    pub(super) fn of_read_error(error: &tungstenite::Error) -> Self {
        match error {
            tungstenite::Error::Capacity(_) => Self::Oversize,
            tungstenite::Error::Utf8(_) => Self::InvalidUtf8,
            tungstenite::Error::Protocol(violation) if *violation != ProtocolError::ResetWithoutClosingHandshake => {
                Self::InvalidFrame
            }
            _ => Self::Gone,
        }
    }

    /// The cause that the player's room sees.
    pub(in crate::gateway) fn cause(self) -> DisconnectCause {
        match self {
            Self::Gone => DisconnectCause::Broken,
            Self::Left => DisconnectCause::Closed,
            Self::Stopping => DisconnectCause::GatewayStopped,
            Self::Slow => DisconnectCause::Slow,
            Self::Silent => DisconnectCause::Silent,
            Self::Oversize => DisconnectCause::Oversize,
            Self::Malformed | Self::InvalidFrame | Self::InvalidUtf8 => DisconnectCause::Malformed,
            Self::Closed | Self::RoomLost => DisconnectCause::Unknown,
        }
    }

    /// Returns the WebSocket close code and reason text. The text also labels the dropped-connections metric.
    pub(in crate::gateway) fn code_and_text(self) -> Option<(CloseCode, &'static str)> {
        match self {
            Self::Gone | Self::Left => None,
            Self::Closed => Some((CloseCode::Normal, "closed")),
            Self::Stopping => Some((CloseCode::Restart, "stopping")),
            Self::Slow => Some((CloseCode::Policy, "slow")),
            Self::Silent => Some((CloseCode::Policy, "silent")),
            Self::Oversize => Some((CloseCode::Size, "oversize")),
            Self::Malformed => Some((CloseCode::Policy, "malformed")),
            Self::InvalidFrame => Some((CloseCode::Protocol, "invalid frame")),
            Self::InvalidUtf8 => Some((CloseCode::Invalid, "invalid UTF-8")),
            Self::RoomLost => Some((CloseCode::Again, "room lost")),
        }
    }
}
