//! An arena for twenty players, with a web page: steer and collect coins.
//!
//! ```text
//! $ cargo run --example arena
//! ready server=… gateway=127.0.0.1:3000 ops=127.0.0.1:9400
//! ```
//! Open <http://127.0.0.1:3000/> in two windows. To run a cluster, start the program three times with the variables
//! from `examples/README.md`. The game continues if you kill one server.

use std::collections::BTreeMap;

use rand::random_range;
use roomraft::{
    axum::{Router, response::Html, routing::get},
    prelude::*,
};

const SIDE: f32 = 1000.0;
const SPEED: f32 = 300.0;

/// Player input, such as `{"type": "steer", "data": {"dx": 1, "dy": 0}}`.
#[derive(Deserialize)]
enum Input {
    Steer { dx: f32, dy: f32 },
}

/// The room's state. The whole struct is saved and sent to the players.
#[derive(Default, Serialize, Deserialize)]
struct Arena {
    fighters: BTreeMap<PlayerId, Fighter>,
    coins: Vec<Place>,
}

#[derive(Default, Serialize, Deserialize)]
struct Fighter {
    at: Place,
    dx: f32,
    dy: f32,
    score: u32,
}

#[derive(Default, Serialize, Deserialize)]
struct Place {
    #[serde(serialize_with = "tenths")]
    x: f32,
    #[serde(serialize_with = "tenths")]
    y: f32,
}

impl Place {
    fn anywhere() -> Self {
        Self { x: random_range(0.0..SIDE), y: random_range(0.0..SIDE) }
    }
}

impl Room for Arena {
    type Input = Input;
    const CONFIG: RoomConfig = RoomConfig::new().max_players(20).spectators(50).tick_rate(20);

    fn on_create(&mut self, _: &mut RoomContext, _: Value) -> Result<(), RoomError> {
        self.coins.resize_with(20, Place::anywhere);
        Ok(())
    }

    fn on_join(&mut self, _: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        self.fighters.insert(player.id().clone(), Fighter { at: Place::anywhere(), ..Fighter::default() });
        Ok(())
    }

    fn on_leave(&mut self, _: &mut RoomContext, player: &Player, _: &str) {
        self.fighters.remove(player.id());
    }

    fn on_input(&mut self, _: &mut RoomContext, player: &Player, input: Input) -> Result<(), RoomError> {
        let Input::Steer { dx, dy } = input;
        let fighter = self.fighters.get_mut(player.id()).ok_or("you are not in the arena")?;
        let length = dx.hypot(dy).max(1.0);
        (fighter.dx, fighter.dy) = (dx / length, dy / length);
        Ok(())
    }

    fn on_tick(&mut self, _: &mut RoomContext, dt: f32) {
        for Fighter { at, dx, dy, score } in self.fighters.values_mut() {
            at.x = (at.x + *dx * SPEED * dt).clamp(0.0, SIDE);
            at.y = (at.y + *dy * SPEED * dt).clamp(0.0, SIDE);
            for coin in self.coins.iter_mut().filter(|coin| (coin.x - at.x).hypot(coin.y - at.y) < 30.0) {
                *coin = Place::anywhere();
                // A server crash may lose the last coins. Call `ctx.save()` after changes that must survive, such as
                // purchases.
                *score += 1;
            }
        }
    }
}

pub(crate) fn with_room_and_page(game: Game) -> Game {
    let page = || Router::new().route("/", get(Html(include_str!("arena.html"))));
    game.room::<Arena>("arena").routes(move |_| page())
}

fn main() -> Result<(), GameError> {
    with_room_and_page(Game::from_args()).run()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use roomraft::game::TestRoom;

    use super::*;

    #[test]
    fn collecting_a_coin_increases_the_score() {
        let mut room = TestRoom::<Arena>::new().strict();
        let ada = room.join("ada");
        room.fighters.entry(ada.clone()).or_default().at = Place { x: 100.0, y: 500.0 };
        room.coins = vec![Place { x: 250.0, y: 500.0 }];
        room.say(&ada, Input::Steer { dx: 1.0, dy: 0.0 });
        room.advance(Duration::from_millis(500));
        assert_eq!(room.fighters[&ada].score, 1);
        assert_eq!(room.sees(&ada)["fighters"]["ada"]["at"]["x"], 250.0);
    }
}
