//! Writes a room's views to tapes.

use super::{
    Room,
    definition::{Definition, DirectWriter},
    room::has_view_for,
    saved::with_field,
};
use crate::{
    model::PlayerId,
    state::{Tape, Unwritable},
};

pub(super) struct Views<'a, R> {
    pub(super) room: &'a R,
    direct: Option<&'a dyn DirectWriter<R>>,
    quotes_integers: bool,
}

impl<'a, R: Room> Views<'a, R> {
    pub(super) fn new(room: &'a R, definition: &'a dyn Definition<R>) -> Self {
        Self { room, direct: definition.direct_writer(), quotes_integers: definition.settings().quotes_integers }
    }

    /// A script reaches nothing outside its engine but the clock. A Rust view can read data that it shares with others.
    pub(super) fn change_only_in_hooks(&self) -> bool {
        self.direct.is_some()
    }

    pub(super) fn has_private(&self) -> bool {
        self.direct.map_or_else(has_view_for::<R>, DirectWriter::has_view_for)
    }

    /// Writes the private view of a `player`, or the shared one.
    pub(super) fn write(&self, player: Option<&PlayerId>, tape: &mut Tape) -> Result<(), Unwritable> {
        tape.quotes_integers = self.quotes_integers;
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
