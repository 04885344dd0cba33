//! Writes a room's views straight from its engine.

use serde::ser::Error;

use super::{
    engine::Argument::{Text, Undefined},
    hook::Hook,
    room::ScriptRoom,
    rules::Rules,
};
use crate::{
    game::direct::DirectWriter,
    model::PlayerId,
    state::{Tape, Unwritable, tape_sink::TapeSink},
};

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
            room.with_engine(hook.into(), |engine, _| engine.write(hook.name(), &[id], name, sink))
                .map_err(Error::custom)
        })
    }
}
