//! The errors of connections between nodes.

use super::hello::Refusal;

/// Why a request did not reach another node, or no answer came back. Whether the other node acted on
/// the request is unknown, unless the variant says otherwise.
#[derive(Debug, Clone, thiserror::Error)]
pub enum QuicError {
    /// No connection could be made. Nothing was sent.
    #[error("cannot reach {address}: {reason}")]
    Unreachable {
        /// The other node's address.
        address: String,
        /// A human-readable cause.
        reason: String,
    },
    /// One of the two nodes rejected the other's hello. The request was not sent.
    #[error("{address} and this node refuse each other: {refusal}")]
    Refused {
        /// The other node's address.
        address: String,
        /// The reason for the rejection.
        refusal: Refusal,
    },
    /// The TLS handshake failed. Nothing was sent.
    #[error(
        "{address} does not accept this node's certificate, or has none that this node accepts ({reason}): check that \
         all nodes have the same cluster secret, or valid certificates of the same authority"
    )]
    Certificate {
        /// The other node's address.
        address: String,
        /// The TLS error message.
        reason: String,
    },
    /// The connection ended while a request was under way.
    #[error("the connection to {address} was lost: {reason}")]
    Lost {
        /// The other node's address.
        address: String,
        /// A human-readable cause.
        reason: String,
    },
    /// The deadline passed.
    #[error("{address} did not answer in time")]
    Deadline {
        /// The other node's address.
        address: String,
    },
    /// A frame was truncated, too large or undecodable.
    #[error("the exchange of frames failed: {0}")]
    Malformed(String),
    /// This node's own socket failed.
    #[error("cannot listen on {address} for other nodes: {reason}: use another --listen address, or stop what uses it")]
    Bind {
        /// This node's address.
        address: String,
        /// A human-readable cause.
        reason: String,
    },
}

impl QuicError {
    /// Whether either node rejected the other's identity, in which case a retry does not help.
    pub fn is_refusal(&self) -> bool {
        matches!(self, Self::Refused { .. } | Self::Certificate { .. })
    }

    pub(super) fn malformed(error: &impl ToString) -> Self {
        Self::Malformed(error.to_string())
    }
}
