//! Starts a room on this server, and hands it to another.
//!
//! | file | job |
//! |---|---|
//! | `start` | decides how the room starts |
//! | `begin` | creates or restores the room |
//! | `lease` | pauses it without a lease, and waits for stop requests |
//! | `move_out` | the source's side of a move |
//! | `offer` | its calls to the registry |
//! | `move_in` | the target's side of a move |
//! | `pass_on` | gives a room that has not started to a newer release |

mod begin;
pub(super) mod lease;
pub(super) mod move_in;
pub(super) mod move_out;
mod offer;
mod pass_on;
pub(super) mod start;
