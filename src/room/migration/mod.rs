//! Migration of a room to another server while both run: its decisions, errors and reports.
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

use std::time::Duration;

pub(crate) use fallback::{Fallback, LeftToOthers, OtherReleases};
pub(crate) use forward::Forwarded;
pub(crate) use frozen_room::{FrozenRoom, NextStep};
pub use report::{DrainReport, DrainedRoom, RoomFate};
pub(crate) use spread::{RoomToMove, spread};
pub(crate) use targets::Targets;

use super::RoomError;
use crate::{
    adapter::AdapterError,
    model::{RoomId, RoomType, ServerId},
};

/// A room that has moved to another server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoomMoved {
    /// The id of the migrated room.
    pub room_id: RoomId,
    /// The room's type.
    pub room_type: RoomType,
    /// The room's new owner.
    pub to: ServerId,
    /// The number of players in the room.
    pub players: usize,
    /// How long the room was paused: from its last action here until it ran on the other server.
    pub frozen: Duration,
}

/// Why a migration failed. If the room was running on this server, the room keeps running after every error except
/// [`Lost`](Self::Lost).
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum MigrationError {
    /// The room does not run on this server, or it ended first.
    #[error("room {0} does not run on this server")]
    NotHere(RoomId),
    /// This server is not registered, or its lease is over.
    #[error("this server is not registered in its cluster at the moment: try again")]
    NotServing,
    /// The room has no state to save, so no other server could continue it.
    #[error("room {0} has no state to save, so it cannot move to another server")]
    NothingToSave(RoomId),
    /// The room's state could not be saved.
    #[error(transparent)]
    Save(RoomError),
    /// The registry refused the offer: the target is full, draining, gone, or does not serve the type.
    #[error("the offer was refused: {0}")]
    Refused(AdapterError),
    /// The target did not claim the room in time, or could not restore it and gave it back.
    #[error("server {target} did not take the room: {reason}")]
    NotTaken {
        /// The server that the room was offered to.
        target: ServerId,
        /// A human-readable cause.
        reason: String,
    },
    /// The room was not ready in time: a hook is still running, or the registry does not answer.
    #[error("room {0} was not ready to move in time: a hook is still running, or the registry does not answer")]
    TimedOut(RoomId),
    /// Neither this server nor the target owns the room now.
    #[error("the room was lost during the move: {0}")]
    Lost(String),
}
