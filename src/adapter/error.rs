//! Errors of a backend.

use crate::{
    model::{Epoch, InvalidId},
    registry::Rejection,
};

/// Why an adapter's call failed. Each variant says whether state may have changed.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum AdapterError {
    /// The adapter is not connected: call `connect` first. Nothing was changed.
    #[error("the backend is not connected: this server is starting, or has stopped")]
    Disconnected,
    /// The configuration is wrong, or the backend cannot use its data or its membership in the cluster. Nothing was
    /// changed. Retrying does not help until the cause is fixed.
    ///
    /// Also the error of a graceful [stop](crate::room::DistributedRoomManager::stop) that has lost a room's changes.
    #[error("{0}")]
    Startup(String),
    /// No quorum, or the backend does not answer. Nothing was changed by this call.
    #[error("the registry is unavailable ({0}): try again")]
    Unavailable(String),
    /// The answer did not come in time. The outcome is unknown: repeat only a call that is idempotent.
    #[error("no answer in time ({0}): the outcome is unknown, and the call may still take effect")]
    Timeout(String),
    /// The caller is no longer the owner. Nothing was changed.
    #[error("the epoch is over (the current one is {present}): stop acting as the owner")]
    Fenced {
        /// The current epoch; 0 if the server is gone or the room has no owner.
        present: Epoch,
    },
    /// Refused by the registry's rules. Nothing was changed.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// The payload exceeds a size limit. Nothing was changed.
    #[error("{what} has {bytes} bytes, at most {limit} are allowed: raise the limit or send less")]
    TooLarge {
        /// A description of the payload.
        what: String,
        /// The payload's size in bytes.
        bytes: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// The backend holds something that this program cannot read. Nothing was changed.
    #[error("the backend's data is damaged: {0}")]
    Damaged(String),
}

impl AdapterError {
    /// Whether a retry may help.
    pub(crate) fn is_temporary(&self) -> bool {
        matches!(self, Self::Unavailable(_) | Self::Timeout(_))
    }

    /// Whether room registration failed because the server was chosen from an outdated server list.
    pub(crate) fn is_server_unfit(&self) -> bool {
        matches!(
            self,
            Self::Fenced { .. }
                | Self::Rejected(Rejection::ServerFull(_) | Rejection::ServerDraining(_) | Rejection::ServerUnknown(_))
        )
    }
}

impl From<InvalidId> for AdapterError {
    fn from(error: InvalidId) -> Self {
        Self::Rejected(Rejection::Invalid(error.to_string()))
    }
}
