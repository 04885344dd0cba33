//! Two releases of the room used by `demo --deploy`, and the subcommand that serves either release.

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
    /// A sequence number, starting at 1. The player resends it until it is acknowledged.
    Count(u64),
}

/// The last sequence number accepted from each player.
type Counts = BTreeMap<PlayerId, u64>;

/// Accepts `number` if it is next in sequence. Replies with the last accepted number and the game's version.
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

/// The room state in release 2, which adds a field. Release 1 can still read this state, so a rollback is possible.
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
