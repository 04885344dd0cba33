//! What must hold at every moment, whatever fails.
//!
//! Pure: each rule is told what happened and when by the true time, and says whether that may be.

pub(crate) mod leases;
pub(crate) mod locks;
pub(crate) mod moments;
pub(crate) mod registries;
pub(crate) mod rooms;
pub(crate) mod timelines;
pub(crate) mod witnesses;
