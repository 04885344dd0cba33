//! Records which rooms a join has created, until somebody uses them. Their owners remove those that stay unused.

use super::{
    Format, Registry, Reply,
    effects::{Effects, Outcome},
    records::RoomNumber,
};
use crate::model::{NewRoom, RoomEpoch, ServerEpoch};

impl Registry {
    pub(super) fn register_unused_room(
        &mut self,
        effects: &mut Effects,
        server: &ServerEpoch,
        room: &NewRoom,
    ) -> Outcome {
        let reply = self.register_room(effects, server, room)?;
        let number = effects.index;
        self.set_unused(effects, number, true);
        Ok(reply)
    }

    pub(super) fn set_room_used(&mut self, effects: &mut Effects, room: &RoomEpoch) -> Outcome {
        let number = self.owned_room(room)?;
        self.set_unused(effects, number, false);
        Ok(Reply::Done)
    }

    pub(super) fn set_unused(&mut self, effects: &mut Effects, number: RoomNumber, is_unused: bool) {
        if self.format >= Format::Eighth {
            self.change_room(effects, number, |room| room.details.is_unused = is_unused);
        }
    }
}
