//! Encodes a room's state for players: the full state first, then patches.
//!
//! ```text
//! a value of the game ─ serde ─► Tape ─┬─► the full state, as JSON or compact
//!                     the last Tape ───┴─► the changes, as a JSON merge patch (RFC 7396) or compact
//! ```
//! Any value that serde can write as JSON works, without a macro or a wrapper. The room serializes its state for each
//! update, and the new tape is compared with the previous one. That takes a few nanoseconds per value.
//!
//! This module is pure, and independent of rooms and players. [`game`](crate::game) decides which updates each player
//! receives, and when.
//!
//! Clients opt in to the compact encoding, as the browser client does. `compact` writes the format with the codes of `motion`, and
//! `compact_reader` applies it to the `Tree` that the Rust client holds.

mod changes;
mod compact;
mod compact_reader;
mod counterparts;
mod json;
mod lossy;
mod motion;
mod order;
mod pattern;
mod rounding;
mod shifts;
mod tape;
#[allow(dead_code, reason = "only for scripts, which some builds lack")]
pub(crate) mod tape_sink;
mod tape_writer;
mod tree;
mod tree_reader;

pub(crate) use compact::compact_tick;
pub(crate) use compact_reader::{Compact, SeenMotion, read_tick};
pub(crate) use json::{NullFields, Patch};
pub use motion::Motion;
pub use rounding::{hundredths, rounded, tenths};
pub use tape::Tape;
pub(crate) use tape::Unwritable;
pub(crate) use tree::Tree;
pub(crate) use tree_reader::{Inexact, TreeReader};
