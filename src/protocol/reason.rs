//! Why a request was refused with `NOT_FOUND`.

use serde::{Deserialize, Serialize};

/// The field of a request that asks for the reason of a refusal. A client of an older release may expect exactly four
/// elements in an error packet.
#[cfg(any(feature = "gateway", feature = "client"))]
pub(crate) const WANTS_REASONS: &str = "reasons";

/// What the code `NOT_FOUND` stands for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum RefusalReason {
    /// The room has no free seat, or takes no more spectators.
    Full,
    /// The room is locked.
    Locked,
    /// There is no such room, room type or session.
    Unknown,
}
