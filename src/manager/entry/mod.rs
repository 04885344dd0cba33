//! A call to enter a room: its attempts, their rules and limits, and the session that follows.

pub(crate) mod attempt;
pub(crate) mod budget;
pub(crate) mod policy;
pub(crate) mod session;
