//! Migration of a room to another server while both run: its decisions and reports.
//!
//! ```text
//!  source                       registry                       target
//!  freeze, save (quorum) ─────► snapshot
//!  offer that version ────────► offered ─────────────────────► claim (epoch compared)
//!  waits, frozen                claimed ◄─────────────────────┘ restore
//!  forwards, redirects ◄─────── live ◄──────────────────────── declare
//! ```
//! Only a claim changes the owner. If the source has waited too long, it claims its own room again,
//! and only one of the two claims succeeds. If a server dies on the way, the others continue from
//! the room's record.
//!
//! | to understand | read |
//! |---|---|
//! | what the source does next, by the room's record | `frozen_room` |
//! | which server gets which room | `spread`, `targets` |
//! | messages that arrived after the freeze | `forward` |
//! | where a room goes if its restore loops | `fallback` |
//! | the source's steps | `actor::ownership::move_out` |
//! | the target's steps | `manager::hosting::migrate`, `actor::ownership::move_in` |

mod fallback;
mod forward;
mod frozen_room;
mod report;
#[cfg(test)]
mod simulation;
mod spread;
mod targets;

pub(crate) use fallback::{Fallback, LeftToOthers, OtherReleases};
pub(crate) use forward::Forwarded;
pub(crate) use frozen_room::{FrozenRoom, NextStep};
pub use report::{DrainReport, DrainedRoom, RoomFate};
pub(crate) use spread::{RoomToMove, spread};
pub(crate) use targets::Targets;
