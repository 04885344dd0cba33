//! The keys that roomraft itself sets in a server's metadata.

use crate::model::Metadata;

/// The game's release.
pub(crate) const RELEASE: &str = "release";
/// Marks the server's free capacity as reserved for ownerless rooms.
pub(crate) const RESERVED: &str = "$reserved";
/// The server's CPU and memory, as a `ServerLoad`.
pub(crate) const LOAD: &str = "$load";
/// The checksums of its executable and its scripts, as a `GameCode`.
pub(crate) const CODE: &str = "$code";
/// The relay endpoint.
pub(crate) const RELAY: &str = "relay";
/// The endpoint for partner streams.
pub(crate) const PARTNER: &str = "partner";
/// Marks the server's address as public. Servers with a relay state this under [`RELAY`] instead.
pub(crate) const PUBLIC_ADDRESS: &str = "publicAddress";

impl Metadata {
    /// Returns the game release from a server's metadata; 0 if it is not set.
    pub(crate) fn release(&self) -> u64 {
        self.value(RELEASE).and_then(serde_json::Value::as_u64).unwrap_or(0)
    }
}
