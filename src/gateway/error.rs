//! Why a gateway cannot start.

use std::{io, net::SocketAddr};

/// Why a gateway could not be started. No socket stays open.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum GatewayError {
    /// An option cannot be used.
    #[error("cannot listen for players: {0}")]
    Option(String),
    /// The gateway cannot listen on the address.
    #[error("cannot listen on {address} for players: {source}: give --gateway another address, or stop what uses it")]
    Bind {
        /// The address that could not be bound.
        address: SocketAddr,
        /// The underlying error.
        source: io::Error,
    },
    /// The certificate or its key cannot be used.
    #[error("cannot use {certificate} and {key} for wss://: {source}: check --gateway-tls-cert and --gateway-tls-key")]
    Tls {
        /// The certificate file.
        certificate: String,
        /// The key file.
        key: String,
        /// The underlying error.
        source: io::Error,
    },
}
