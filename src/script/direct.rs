//! Writes a room's views and copies straight from its engine.

use std::collections::BTreeSet;

use serde::{Serialize, ser::Error};

use super::{
    built_ins::SavedClock,
    engine::{
        Argument::{Text, Undefined},
        Engine,
    },
    entry::Entry,
    hook::Hook,
    room::{SavedRoom, ScriptRoom},
    rules::Rules,
};
use crate::{
    game::{
        definition::{DirectWriter, ScriptNotes, Versions},
        saved,
    },
    model::PlayerId,
    room::{RoomContext, RoomError},
    state::{Tape, Unwritable, tape_sink::TapeSink},
    util::words::{self, quoting::Quoted},
};

/// Has the JSON of a [`SavedRoom`].
#[derive(Serialize)]
struct CopiedRoom<'a> {
    fields: &'a BTreeSet<String>,
    players: &'a [PlayerId],
    json: Quoted,
    #[serde(skip_serializing_if = "Option::is_none")]
    clock: Option<SavedClock>,
}

impl DirectWriter<ScriptRoom> for Rules {
    fn write_view(&self, room: &ScriptRoom, player: Option<&PlayerId>, tape: &mut Tape) -> Result<(), Unwritable> {
        let (hook, id) = match player {
            None => (Hook::View, Undefined),
            Some(id) if self.has(Hook::ViewFor) => (Hook::ViewFor, Text(id.as_str())),
            Some(_) => return tape.write(&()),
        };
        let name = if self.has(hook) { hook.name() } else { "state" };
        tape.replace(|tape| {
            let sink = &mut TapeSink::new(tape, self.decimals);
            // A second play has no tape, and compares the view by itself.
            let mut sink = Some(sink);
            let write = |engine: &Engine| match sink.take() {
                Some(sink) => engine.write(hook.name(), &[id], name, sink),
                None => engine.run(hook.name(), &[id]),
            };
            room.with_engine(hook.into(), |engine, _| room.play(engine, hook.into(), write)).map_err(Error::custom)
        })
    }

    fn has_view_for(&self) -> bool {
        self.has(Hook::ViewFor)
    }

    fn written(&self, room: &ScriptRoom) -> Result<(ScriptRoom, Option<ScriptNotes>), RoomError> {
        room.written()
    }

    fn write_words(
        &self,
        room: &ScriptRoom,
        versions: Versions,
        ctx: &RoomContext,
        words: &mut words::Writer,
    ) -> Option<()> {
        let mut notes = None;
        let json = words.quote(|sink| {
            let written = room.with_engine(Entry::Saving, |engine, _| engine.write_state(&self.program.names, sink));
            notes = written.ok()?.notes.finish(&self.class_fields);
            Some(())
        })?;
        let SavedRoom { fields, players, json: _, clock: _ } = &room.saved;
        saved::write_words(
            &CopiedRoom { fields, players, json, clock: room.clock() },
            notes.as_ref(),
            versions,
            ctx,
            words,
        )
    }
}
