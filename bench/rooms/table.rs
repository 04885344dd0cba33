//! A small turn-based game. `table.js` and `peer.mjs` have the same one.

use std::collections::BTreeMap;

use roomraft::prelude::*;

#[derive(Deserialize)]
pub enum Input {
    Play { save: bool },
}

#[derive(Default, Serialize, Deserialize)]
pub struct Table {
    cells: [u32; 9],
    moves: usize,
    scores: BTreeMap<PlayerId, u32>,
}

impl Room for Table {
    type Input = Input;
    const CONFIG: RoomConfig = RoomConfig::new().max_players(4);

    fn on_join(&mut self, _: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        self.scores.insert(player.id().clone(), 0);
        Ok(())
    }

    fn on_input(
        &mut self,
        ctx: &mut RoomContext,
        player: &Player,
        Input::Play { save }: Input,
    ) -> Result<(), RoomError> {
        self.moves += 1;
        self.cells[self.moves % self.cells.len()] += 1;
        *self.scores.get_mut(player.id()).ok_or("nobody")? += 1;
        if save {
            ctx.save();
        }
        Ok(())
    }
}
