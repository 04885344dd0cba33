//! What a server says in its record so that others can choose it as a partner.

use serde::{Deserialize, Serialize};

use crate::{model::Metadata, platform::segments};

/// The attribute's name. Servers of older releases have none, so they get no stream that they cannot read.
const NAME: &str = "partner";
/// The version of the streams between partners.
const VERSION: u32 = 1;

/// Where a server takes the streams of partners.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Attribute {
    /// `host:port`, for QUIC.
    pub(crate) address: String,
    /// The newest version that it reads.
    version: u32,
    /// The same for all servers on one machine.
    pub(super) machine: String,
    /// Whether its connections as a witness have the mark that reveals a proxy. Those of older releases do not.
    #[serde(default)]
    pub(super) marks_tcp: bool,
}

impl Attribute {
    /// Adds the attribute to a server's others. Without a name for the `machine`, the host in `address` stands for it.
    pub fn publish(address: &str, machine: Option<String>, metadata: &Metadata) -> Metadata {
        let host = || address.rsplit_once(':').map_or(address, |(host, _)| host).to_owned();
        let machine = machine.unwrap_or_else(host);
        let own = Self { address: address.to_owned(), version: VERSION, machine, marks_tcp: segments::CAN_LIMIT };
        metadata.with(NAME, Some(serde_json::json!(own)))
    }

    /// `None` if the server cannot be a partner.
    pub(crate) fn of(metadata: &Metadata) -> Option<Self> {
        Self::deserialize(metadata.value(NAME)?).ok()
    }
}
