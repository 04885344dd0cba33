//! What must hold at every moment, whatever fails, and what must have happened once the faults are over.
//!
//! Pure: each rule is told what happened and when by the true time, and says whether that may be.

pub(crate) mod coins;
pub(crate) mod leases;
pub(crate) mod locks;
pub(crate) mod matches;
pub(crate) mod moments;
pub(crate) mod outputs;
pub(crate) mod prizes;
pub(crate) mod registries;
pub(crate) mod requests;
pub(crate) mod rooms;
pub(crate) mod service;
pub(crate) mod timelines;
pub(crate) mod witnesses;
