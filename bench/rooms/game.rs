//! The game that the nodes run: a world of things that all move. `peer.mjs` is the same game on Colyseus.

use std::collections::BTreeMap;

use roomraft::{game::Sight, prelude::*};

use crate::table::Table;

const SIDE: f32 = 1000.0;
/// How far a thing moves in a tick.
const STEP: f32 = 5.0;
const SIGHT_RANGE: f64 = 300.0;
const SIGHT_MARGIN: f64 = 20.0;

#[derive(Deserialize)]
enum Input {
    Steer { dx: f32, dy: f32 },
}

#[derive(Deserialize)]
struct Options {
    things: u16,
    views: bool,
}

#[derive(Serialize, Deserialize)]
struct Thing {
    id: u32,
    x: f32,
    y: f32,
    dx: f32,
    dy: f32,
    hp: u16,
    kind: u8,
}

impl Thing {
    /// The number decides all fields, so that each run and the peer have the same world.
    #[expect(clippy::cast_possible_truncation, reason = "the game's numbers are f32")]
    fn new(id: u32) -> Self {
        let n = f64::from(id);
        let [x, y] = [754.877_666, 569.840_291].map(|stride| (n * stride % f64::from(SIDE)) as f32);
        Self { id, x, y, dx: n.cos() as f32, dy: n.sin() as f32, hp: (id * 37 % 100) as u16, kind: (id % 7) as u8 }
    }

    fn advance(&mut self) {
        self.x = wrap(self.x + self.dx * STEP);
        self.y = wrap(self.y + self.dy * STEP);
    }

    fn place(&self) -> [f64; 2] {
        [self.x.into(), self.y.into()]
    }
}

fn wrap(at: f32) -> f32 {
    match at {
        ..0.0 => at + SIDE,
        SIDE.. => at - SIDE,
        _ => at,
    }
}

#[derive(Default, Serialize, Deserialize)]
struct World {
    /// Whether each player sees only the things that are near.
    views: bool,
    last_id: u32,
    players: BTreeMap<PlayerId, Thing>,
    things: BTreeMap<u32, Thing>,
    #[serde(skip)]
    sight: Sight<u32>,
}

impl Room for World {
    type Input = Input;
    const CONFIG: RoomConfig = RoomConfig::new().max_players(8).tick_rate(20);

    fn on_create(&mut self, _: &mut RoomContext, options: Value) -> Result<(), RoomError> {
        let Options { things, views } = serde_json::from_value(options)?;
        (self.views, self.last_id) = (views, things.into());
        self.things = (1..=self.last_id).map(|id| (id, Thing::new(id))).collect();
        Ok(())
    }

    fn on_join(&mut self, _: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        self.last_id += 1;
        self.players.insert(player.id().clone(), Thing::new(self.last_id));
        Ok(())
    }

    fn on_input(
        &mut self,
        _: &mut RoomContext,
        player: &Player,
        Input::Steer { dx, dy }: Input,
    ) -> Result<(), RoomError> {
        let own = self.players.get_mut(player.id()).ok_or("nobody")?;
        (own.dx, own.dy) = (dx, dy);
        Ok(())
    }

    fn on_tick(&mut self, _: &mut RoomContext, _: f32) {
        self.things.values_mut().chain(self.players.values_mut()).for_each(Thing::advance);
        if self.views {
            let players = self.players.iter().map(|(id, own)| (id, own.place()));
            let things = self.things.iter().map(|(id, thing)| (id, thing.place()));
            self.sight.update(SIGHT_RANGE, SIGHT_MARGIN, players, things);
        }
    }

    fn view(&self) -> impl Serialize {
        (&self.players, (!self.views).then_some(&self.things))
    }

    fn view_for(&self, player: &PlayerId) -> impl Serialize {
        let near = self.sight.seen_by(player).filter_map(|id| self.things.get_key_value(id));
        self.views.then(|| near.collect::<BTreeMap<_, _>>())
    }
}

pub fn main() -> Result<(), GameError> {
    Game::from_args().room::<World>("world").room::<Table>("table").run()
}
