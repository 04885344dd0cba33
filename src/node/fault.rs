//! Errors that end a node.

use super::config::ConfigError;
use crate::server::ServerError;

/// Why a node could not start or continue. Each error prints as one line that names the problem and its fix.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NodeFault {
    /// The configuration is invalid or refers to an unusable resource.
    #[error(transparent)]
    Configuration(#[from] ConfigError),
    /// The game server could not be built or started.
    #[error(transparent)]
    Server(#[from] ServerError),
    /// The backend cannot start or continue.
    #[error("the backend has failed: {0}")]
    Backend(String),
    /// Any other error, as text.
    #[error("{0}")]
    Other(String),
}
