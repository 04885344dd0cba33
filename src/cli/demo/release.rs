//! The room of `demo --deploy` in two releases of a game, and the node process that runs one of them.

use std::collections::BTreeMap;

use clap::Args;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::{
    cli::Failure,
    game::Room,
    model::PlayerId,
    node::{Game, config::NodeArguments},
    room::{Player, RoomConfig, RoomContext, RoomError},
};

/// The name of the rooms' type.
pub(super) const ROOM_TYPE: &str = "tally";

/// A node with one release of the demo's room.
#[derive(Debug, Args)]
pub(crate) struct ReleaseNode {
    /// 1 or 2.
    #[arg(long)]
    release: u32,
    #[command(flatten)]
    node: NodeArguments,
}

pub(crate) fn run(arguments: ReleaseNode) -> Result<(), Failure> {
    let game = Game::new(arguments.node);
    let game = if arguments.release == 2 { game.room::<Second>(ROOM_TYPE) } else { game.room::<First>(ROOM_TYPE) };
    game.run().map_err(Failure::from)
}

#[derive(Deserialize)]
enum Input {
    /// A player says the numbers from 1 on, each until it is answered.
    Count(u64),
}

/// The last number of each player.
type Counts = BTreeMap<PlayerId, u64>;

/// Answers a number, with the release that does so. One that is not the next one is answered with the last one.
fn count(counts: &mut Counts, player: &Player, number: u64, release: u32) {
    let last = counts.entry(player.id().clone()).or_default();
    if number == *last + 1 {
        *last = number;
    }
    player.send("counted", &json!([last, release]));
}

const CONFIG: RoomConfig = RoomConfig::new().max_players(4);

#[derive(Default, Serialize, Deserialize)]
struct First {
    counts: Counts,
}

impl Room for First {
    type Input = Input;
    const CONFIG: RoomConfig = CONFIG;

    fn on_input(&mut self, _: &mut RoomContext, player: &Player, Input::Count(number): Input) -> Result<(), RoomError> {
        count(&mut self.counts, player, number, 1);
        Ok(())
    }
}

/// With one more field. The first release can read it, so that this one can be taken back.
#[derive(Default, Serialize, Deserialize)]
struct Second {
    counts: Counts,
    #[serde(default)]
    total: u64,
}

impl Room for Second {
    type Input = Input;
    const CONFIG: RoomConfig = CONFIG.state_version(2).readable_by(1);

    fn on_input(&mut self, _: &mut RoomContext, player: &Player, Input::Count(number): Input) -> Result<(), RoomError> {
        self.total += 1;
        count(&mut self.counts, player, number, 2);
        Ok(())
    }
}
