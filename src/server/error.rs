//! The errors of a server.

use crate::{adapter::AdapterError, gateway::GatewayError, model::InvalidId, relay::RelayError};

/// Why a server could not be built, started or stopped.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ServerError {
    /// The players' socket cannot be used.
    #[error(transparent)]
    Gateway(#[from] GatewayError),
    /// The socket for relayed players cannot be used.
    #[error(transparent)]
    Relay(#[from] RelayError),
    /// The ops listener's address cannot be used.
    #[error("--ops: cannot listen on {address} ({source}): stop what uses it, or give another address")]
    Ops {
        /// The address that could not be bound.
        address: std::net::SocketAddr,
        /// The underlying error.
        source: std::io::Error,
    },
    /// The operators' token or the backend key could be guessed.
    #[error("the token of `OpsOptions::{option}` {problem}: give nothing but the value")]
    Token {
        /// The method of [`OpsOptions`](super::OpsOptions) that was given the token.
        option: &'static str,
        /// What is wrong with it.
        problem: &'static str,
    },
    /// The server id is not valid.
    #[error(transparent)]
    InvalidId(#[from] InvalidId),
    /// The backend refused or did not answer.
    #[error(transparent)]
    Adapter(#[from] AdapterError),
    /// The server was stopped; it cannot be started again.
    #[error("this server was stopped: build another one")]
    Stopped,
}
