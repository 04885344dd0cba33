//! Why a gateway cannot start.

use std::{io, net::SocketAddr};

/// Why a gateway could not be started. No socket stays open.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum GatewayError {
    /// The gateway cannot listen on the address, or with these options.
    #[error("cannot listen on {address} for players: {source}{}", advice(source))]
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

#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct InvalidOption(String);

impl GatewayError {
    /// Programs match this enum exhaustively, so an option has no variant of its own.
    pub(super) fn invalid_option(address: SocketAddr, problem: String) -> Self {
        Self::Bind { address, source: io::Error::new(io::ErrorKind::InvalidInput, InvalidOption(problem)) }
    }
}

fn advice(source: &io::Error) -> &'static str {
    match source.get_ref() {
        Some(cause) if cause.is::<InvalidOption>() => "",
        _ => ": give --gateway another address, or stop what uses it",
    }
}
