//! The game of the drills. It has no bugs, and is one file that also compiles against the last release.

use std::{thread::sleep, time::Duration};

use roomraft::prelude::*;

/// Hooks take time, so that signals arrive while they run. They sleep, which costs no CPU.
const TICK_TIME: Duration = Duration::from_millis(20);
const RESTORE_TIME: Duration = Duration::from_millis(40);
/// Outlasts every fault.
const GRACE: Duration = Duration::from_mins(5);

#[derive(Deserialize)]
enum Input {
    Deposit(String),
    End,
}

/// Saves after each request, and answers with all its coins.
#[derive(Default, Serialize, Deserialize)]
struct Vault<const TICK_RATE: u32, const SLEEPS: bool> {
    coins: Vec<String>,
}

impl<const TICK_RATE: u32, const SLEEPS: bool> Room for Vault<TICK_RATE, SLEEPS> {
    type Input = Input;
    const CONFIG: RoomConfig =
        RoomConfig::new().tick_rate(TICK_RATE).max_players(100).auto_dispose(false).reconnect_grace(GRACE);
    const SAVING: SaveConfig =
        if SLEEPS { SaveConfig::new().sleep_after(Duration::from_millis(500)) } else { SaveConfig::new() };

    fn on_request(&mut self, ctx: &mut RoomContext, _: &Player, input: Input) -> Result<Value, RoomError> {
        match input {
            Input::Deposit(coin) => self.coins.push(coin),
            Input::End => ctx.dispose("finished"),
        }
        ctx.save();
        Ok(json!(self.coins))
    }

    fn on_tick(&mut self, _: &mut RoomContext, _: f32) {
        sleep(TICK_TIME);
    }

    fn on_restore(&mut self, _: &mut RoomContext) -> Result<(), RoomError> {
        sleep(RESTORE_TIME);
        Ok(())
    }

    fn view(&self) -> impl Serialize {
        json!({ "coins": self.coins.len() })
    }
}

fn main() -> Result<(), GameError> {
    Game::from_args()
        .room::<Vault<15, false>>("arena")
        .room::<Vault<0, false>>("table")
        .named::<Vault<0, true>>("guild")
        .run()
}
