//! Runs the game's code, and handles its errors.
//!
//! | file | job |
//! |---|---|
//! | `hook` | runs one hook, while this server owns the room |
//! | `guard` | turns panics and timeouts into errors |
//! | `permits` | limits a script's slow hooks |
//! | `senders` | charges a sender for a panic |
//! | `running_work` | the futures of `wait_for` |

pub(super) mod guard;
pub(super) mod hook;
pub(super) mod permits;
pub(super) mod running_work;
mod senders;
