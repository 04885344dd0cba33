//! Finds a server that answers a call, and keeps one connection to it. No I/O: see [`net`](super::net).

mod dialer;
mod heartbeat;
pub(super) mod link;
pub(super) mod search;
