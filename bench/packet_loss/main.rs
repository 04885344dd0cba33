//! How often is another player frozen when packets are lost, and what delay does smoothness cost?
//!
//! This program is the game server. `run.sh` puts it and `players.mjs` into two network namespaces, which `line.c`
//! connects with delay and loss. It needs Linux, root, `ip`, a C compiler, and Node with `ws` from
//! `npm ci --prefix .config`.
//!
//! Options: `--seconds N`, `--quick`, `--json`. `BENCH_PEER_GAME` names another build of this game, which is then
//! measured instead, with its own client.

use std::{collections::BTreeMap, env, error::Error, process::Command};

use roomraft::{game::Step, prelude::*};

#[derive(Default, Serialize, Deserialize)]
struct Body {
    x: f64,
}

/// Runners move with their inputs, and the train with the ticks.
#[derive(Default, Serialize, Deserialize)]
struct Race {
    runners: BTreeMap<PlayerId, Body>,
    train: Body,
}

impl Room for Race {
    type Input = ();
    const CONFIG: RoomConfig = RoomConfig::new().tick_rate(30).patch_rate(30);
    const STEPS: bool = true;

    fn on_step(&mut self, _: &mut RoomContext, player: &Player, _: Step) -> Result<(), RoomError> {
        self.runners.entry(player.id().clone()).or_default().x += 10.0;
        Ok(())
    }

    fn on_tick(&mut self, _: &mut RoomContext, _: f32) {
        self.train.x += 10.0;
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    if env::args().any(|argument| argument == "--gateway") {
        return Ok(Game::from_args().room::<Race>("race").run()?);
    }
    let game = env::var_os("BENCH_PEER_GAME").unwrap_or(env::current_exe()?.into());
    let mut script = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/bench/packet_loss/run.sh"));
    let status = script.arg(game).args(env::args().skip(1)).env_remove("BENCH_PEER_GAME").status()?;
    if status.success() { Ok(()) } else { Err(format!("run.sh has failed: {status}").into()) }
}
