//! A game with named rooms that sleep, which the binary lacks. `record` builds this file against a release.

use std::time::Duration;

use roomraft::prelude::*;

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Diary {
    visits: u32,
}

impl Room for Diary {
    type Input = ();
    const SAVING: SaveConfig = SaveConfig::new().sleep_after(Duration::ZERO);

    fn on_join(&mut self, _: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        self.visits += 1;
        player.send("visits", &self.visits);
        Ok(())
    }
}

#[cfg(not(test))]
fn main() -> Result<(), GameError> {
    Game::from_args().named::<Diary>("diary").run()
}
