//! Writes a room's views to tapes.

use super::{Room, definition::DirectWriter, saved::with_field};
use crate::{
    model::PlayerId,
    state::{Tape, Unwritable},
};

pub(super) struct Views<'a, R> {
    pub(super) room: &'a R,
    pub(super) direct: Option<&'a dyn DirectWriter<R>>,
}

impl<R: Room> Views<'_, R> {
    /// A script reaches nothing outside its engine but the clock. A Rust view can read data that it shares with others.
    pub(super) fn change_only_in_hooks(&self) -> bool {
        self.direct.is_some()
    }

    /// Writes the private view of a `player`, or the shared one.
    pub(super) fn write(&self, player: Option<&PlayerId>, tape: &mut Tape) -> Result<(), Unwritable> {
        match (self.direct, player) {
            (Some(direct), _) => direct.write_view(self.room, player, tape),
            (None, Some(player)) => tape.write_view(|| self.room.view_for(player)),
            (None, None) => tape.write_view(|| self.room.view()),
        }
    }

    /// Returns the text of an error of [`write`](Self::write), with the path of the failing field.
    pub(super) fn explain(&self, player: Option<&PlayerId>, error: &Unwritable) -> String {
        match (self.direct, player) {
            (Some(_), _) => error.to_string(),
            (None, Some(player)) => with_field(&self.room.view_for(player), error),
            (None, None) => with_field(&self.room.view(), error),
        }
    }
}
