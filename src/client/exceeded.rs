//! The limits that close a connection, and how they are reported to the game.

use super::ClientError;
use crate::protocol::ErrorCode;

/// A limit that has ended a connection.
#[derive(Debug, Clone, Copy, thiserror::Error)]
pub(super) enum Exceeded {
    #[error("a message from the server has {bytes} bytes, at most {limit} are read: raise `message_bytes_max`")]
    Incoming { bytes: usize, limit: usize },
    #[error("a message exceeded the server's message size limit: send less, or split it")]
    Outgoing,
    #[error("the server's send queue overflowed and messages were lost: read events faster")]
    SendQueue,
    #[error("the server's limit of malformed packets was exceeded")]
    Malformed,
}

impl Exceeded {
    /// Returns the error with which pending calls must fail, because a retry might exceed the limit again. Returns
    /// `None` if the calls may be retried.
    pub(super) fn final_error(self) -> Option<ClientError> {
        match self {
            Self::Incoming { bytes, limit } => Some(ClientError::TooLarge { bytes, limit }),
            Self::Outgoing => Some(ClientError::Refused { code: ErrorCode::InvalidRequest, message: self.to_string() }),
            Self::SendQueue | Self::Malformed => None,
        }
    }
}
