//! The interface of a room whose state is no Rust value.

use crate::{
    model::PlayerId,
    state::{Tape, Unwritable},
};

/// Writes a script's room without serde.
pub(crate) trait DirectWriter<R> {
    /// Replaces `view_for` of a `player`, or `view`.
    fn write_view(&self, room: &R, player: Option<&PlayerId>, tape: &mut Tape) -> Result<(), Unwritable>;
}
