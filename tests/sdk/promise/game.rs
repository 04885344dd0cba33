//! `game.js` as a `Room`, for the Rust kit.

use std::time::Duration;

use roomraft::prelude::*;

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Table {
    moves: Vec<String>,
    winner: Value,
    padding: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Input {
    Chat(String),
    Move(String),
    Map(usize),
    Grow(usize),
    Hoard,
    End(String),
    Kick(String),
    Lock,
    Moves,
    Players,
    Away,
}

impl Table {
    fn win(&mut self, ctx: &RoomContext, player: &Player) {
        self.winner = name(player);
        ctx.broadcast("result", &json!({ "winner": self.winner }), None);
    }
}

impl Room for Table {
    type Input = Input;
    const SAVING: SaveConfig = SaveConfig::new().snapshot_interval(Duration::from_hours(1));

    fn check_join(&self, _: &RoomContext, player: &Player) -> Result<(), RoomError> {
        if name(player).is_string() { Ok(()) } else { Err("a name is missing".into()) }
    }

    fn on_input(&mut self, ctx: &mut RoomContext, player: &Player, input: Input) -> Result<(), RoomError> {
        self.on_request(ctx, player, input).map(drop)
    }

    fn on_request(&mut self, ctx: &mut RoomContext, player: &Player, input: Input) -> Result<Value, RoomError> {
        let players = ctx.players();
        match input {
            Input::Chat(text) => ctx.broadcast("chat", &text, None),
            Input::Move(text) => self.moves.push(text),
            Input::Map(bytes) => player.send("map", &"x".repeat(bytes)),
            Input::Grow(bytes) => {
                self.padding = "x".repeat(bytes);
                ctx.save();
            }
            Input::Hoard => {
                self.moves.push("hoard".to_owned());
                panic!("the scenario wants this panic");
            }
            Input::End(reason) => {
                self.win(ctx, player);
                ctx.dispose(&reason);
            }
            Input::Kick(reason) => {
                self.win(ctx, player);
                for other in players.iter().filter(|other| other.id() != player.id()) {
                    other.leave(&reason);
                }
            }
            Input::Lock => ctx.lock(),
            Input::Moves => return Ok(json!(self.moves)),
            Input::Players => return Ok(players.iter().map(name).collect()),
            Input::Away => return Ok(players.iter().filter(|other| !other.connected()).map(name).collect()),
        }
        Ok(Value::Null)
    }

    fn view(&self) -> impl Serialize {
        json!({ "moves": self.moves, "winner": self.winner.as_str().unwrap_or_default() })
    }
}

fn name(player: &Player) -> Value {
    player.data()["name"].take()
}
