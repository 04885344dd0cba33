//! The game that the nodes run. This file also builds as an example of another release.

use std::{
    hash::{DefaultHasher, Hash, Hasher},
    time::Duration,
};

use roomraft::prelude::*;

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// Random letters and digits. The key `50000-7` gives 50,000 of them.
pub fn text_for(key: &str) -> String {
    const LETTERS: &[u8; 64] = b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_";
    let bytes = key.split('-').next().and_then(|bytes| bytes.parse().ok()).unwrap_or(0);
    let mut seed = hash(key);
    let mut letter = || {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        char::from(LETTERS[(seed >> 58) as usize])
    };
    (0..bytes).map(|_| letter()).collect()
}

#[derive(Deserialize)]
enum Input {
    Save,
    Change,
}

/// Answers each input with the number of its inputs so far.
#[derive(Default, Serialize, Deserialize)]
struct Guild {
    text: String,
    inputs: u64,
}

impl Room for Guild {
    type Input = Input;
    const SAVING: SaveConfig = SaveConfig::new().copy_rate(0).sleep_after(Duration::from_millis(500));

    fn on_create(&mut self, ctx: &mut RoomContext, _: Value) -> Result<(), RoomError> {
        self.text = text_for(&ctx.key().unwrap_or_default());
        Ok(())
    }

    fn on_input(&mut self, ctx: &mut RoomContext, player: &Player, input: Input) -> Result<(), RoomError> {
        self.inputs += 1;
        player.send("done", &self.inputs);
        match input {
            Input::Save => ctx.save(),
            Input::Change => {}
        }
        Ok(())
    }

    fn view(&self) -> impl Serialize {
        json!({ "bytes": self.text.len() })
    }
}

pub fn main() -> Result<(), GameError> {
    Game::from_args().named::<Guild>("guild").run()
}
