//! Decides when a room's task ends, and carries that out.
//!
//! | file | job |
//! |---|---|
//! | `pending_end` | which of several reasons counts |
//! | `empty_room` | the policy and timers of a room without players |
//! | `sleeping` | puts such a room to sleep |
//! | `unused` | removes a room that nobody has used |
//! | `ending` | the steps for each reason |
//! | `disposal` | the last hooks, and the removal from the registry |
//! | `after_panic` | restarts or parks the room |
//! | `ended_room` | the closures that run after the end |

mod after_panic;
pub(super) mod disposal;
pub(super) mod empty_room;
pub(super) mod ended_room;
mod ending;
pub(super) mod pending_end;
mod sleeping;
pub(super) mod unused;
