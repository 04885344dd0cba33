//! The attribute that a server publishes so that others can choose it as a partner.

use serde::{Deserialize, Serialize};

use crate::{
    model::{Metadata, encoding::server_keys::PARTNER},
    platform::segments,
};

/// Describes a server's endpoint for partner streams.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Attribute {
    /// The QUIC address (`host:port`) that partners connect to.
    pub(crate) address: String,
    /// Identifies the machine that the server runs on.
    pub(super) machine: String,
    /// Whether the server sets a small TCP segment size when it connects as a witness. The watched server uses the size
    /// to detect proxies. `false` on systems other than Linux.
    pub(super) marks_tcp: bool,
}

impl Attribute {
    /// Adds the attribute to `metadata`. `machine` defaults to the host in `address`.
    pub fn publish(address: &str, machine: Option<String>, metadata: &Metadata) -> Metadata {
        let host = || address.rsplit_once(':').map_or(address, |(host, _)| host).to_owned();
        let machine = machine.unwrap_or_else(host);
        let own = Self { address: address.to_owned(), machine, marks_tcp: segments::CAN_LIMIT };
        metadata.with(PARTNER, Some(serde_json::json!(own)))
    }

    /// Reads the attribute from a server's metadata. Returns `None` if the server cannot be a partner.
    pub(crate) fn of(metadata: &Metadata) -> Option<Self> {
        Self::deserialize(metadata.value(PARTNER)?).ok()
    }
}
