//! What players see of a room's state: all of it at first, then only what has changed.
//!
//! ```text
//! a value of the game ─ serde ─► Tape ─┬─► the whole, as JSON or compact
//!                     the last Tape ───┴─► what has changed, as a JSON merge patch (RFC 7396) or compact
//! ```
//! Anything that serde can write as JSON can be shown. There is no macro and no wrapper: a room writes its state again each
//! time, and two tapes are compared, which takes some nanoseconds for each value.
//!
//! Pure: it knows no rooms and no players. Who gets what, and when, is decided in [`game`](crate::game).
//!
//! The compact form is for clients that ask for it, as that for browsers does; `compact` describes its bytes.

mod changes;
mod compact;
mod json;
mod lossy;
mod rounding;
mod tape;
mod tape_writer;

pub(crate) use json::{NullFields, Patch};
pub(crate) use lossy::SAFE_INTEGER_MAX;
pub use rounding::{hundredths, rounded, tenths};
pub use tape::{Tape, Unwritable};
