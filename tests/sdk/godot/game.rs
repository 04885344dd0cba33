//! The rooms that `scripts/game.gd` and the manual's runner play in.

use std::collections::BTreeMap;

use roomraft::{game::Step, prelude::*};
use test_support::{process::ARGUMENTS, shop::Shop};

/// Has a state of as many bytes as its options say.
#[derive(Default, Serialize, Deserialize)]
struct Map {
    bytes: u64,
}

impl Room for Map {
    type Input = ();

    fn on_create(&mut self, _: &mut RoomContext, options: Value) -> Result<(), RoomError> {
        self.bytes = options.as_u64().ok_or("the options are no integer")?;
        Ok(())
    }

    fn view(&self) -> impl Serialize {
        json!({ "tiles": "x".repeat(self.bytes.try_into().expect("a size")) })
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Town {
    visitors: u32,
}

impl Room for Town {
    type Input = ();
    const CONFIG: RoomConfig = RoomConfig::new().spectators(1);

    fn view(&self) -> impl Serialize {
        self
    }

    fn view_for(&self, player: &PlayerId) -> impl Serialize {
        player.clone()
    }
}

#[derive(Deserialize)]
struct Keys {
    dx: i8,
}

/// As in `src/guide/action.md`.
#[derive(Default, Serialize, Deserialize)]
struct Race {
    runners: BTreeMap<PlayerId, Runner>,
}

#[derive(Default, Serialize, Deserialize)]
struct Runner {
    x: f64,
}

impl Room for Race {
    type Input = ();
    const CONFIG: RoomConfig = RoomConfig::new().tick_rate(30).patch_rate(30);
    const STEPS: bool = true;

    fn on_step(&mut self, _: &mut RoomContext, player: &Player, step: Step) -> Result<(), RoomError> {
        let keys: Keys = step.read()?;
        self.runners.entry(player.id().clone()).or_default().x += 10.0 * f64::from(keys.dx.signum());
        Ok(())
    }
}

#[test]
#[ignore = "a child process of other tests"]
fn serve() {
    if std::env::var_os(ARGUMENTS).is_some() {
        let game = Game::from_env().expect("valid settings").room::<Shop>("shop").room::<Map>("map");
        game.room::<Race>("race").named::<Town>("town").run().expect("the game serves");
    }
}
