//! Safety rules, which must always hold, and liveness rules, which must hold after the faults end.
//!
//! The rules do no I/O. Each receives events with their simulation time and reports violations.

pub(crate) mod aborts;
pub(crate) mod coins;
pub(crate) mod expiries;
pub(crate) mod leases;
pub(crate) mod letters;
pub(crate) mod locks;
pub(crate) mod matches;
pub(crate) mod moments;
pub(crate) mod outputs;
pub(crate) mod prizes;
pub(crate) mod registries;
pub(crate) mod requests;
pub(crate) mod rooms;
pub(crate) mod service;
pub(crate) mod statuses;
pub(crate) mod stops;
pub(crate) mod timelines;
pub(crate) mod witnesses;
pub(crate) mod writes;
