//! A hundred boxes in the physics engine rapier, with a web page: click a box to push it.
//!
//! ```text
//! $ cargo run --release -p physics
//! ready server=… gateway=127.0.0.1:3000 ops=127.0.0.1:9400
//! ```
//! Open <http://127.0.0.1:3000/> in two windows. To run a cluster, start the program three times with the variables
//! from `examples/README.md`. If you kill the room's server, the boxes continue on the same paths.

use rapier2d::prelude::{ColliderBuilder, PhysicsWorld, RigidBodyBuilder, RigidBodyHandle, Vector};
use roomraft::{
    axum::{Router, response::Html, routing::get},
    prelude::*,
};

pub(crate) const TICK_RATE: u16 = 30;
/// The uneven ground, the walls and the ceiling, in metres.
const OUTLINE: [[f32; 2]; 9] =
    [[0.0, 2.0], [3.0, 0.6], [5.0, 1.2], [8.0, 0.3], [12.0, 1.0], [16.0, 2.5], [16.0, 10.0], [0.0, 10.0], [0.0, 2.0]];
/// In metres a second.
const PUSH_SPEED: f32 = 12.0;

#[derive(Deserialize)]
pub(crate) enum Input {
    Push { index: usize, direction: [f32; 2] },
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Yard {
    /// JSON cannot hold rapier's 128-bit integers, or its maps with tuples as keys.
    #[serde(with = "roomraft::game::as_bincode")]
    pub(crate) world: PhysicsWorld,
    paddle: RigidBodyHandle,
    boxes: Vec<RigidBodyHandle>,
}

/// What players see: x, y and the angle of each body. The world is far larger, and stays on the servers.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Positions {
    outline: [[f32; 2]; OUTLINE.len()],
    paddle: [f32; 3],
    boxes: Vec<[f32; 3]>,
}

impl Default for Yard {
    fn default() -> Self {
        let mut world = PhysicsWorld::new();
        world.integration_parameters.dt = 1.0 / f32::from(TICK_RATE);
        world.insert(RigidBodyBuilder::fixed(), ColliderBuilder::polyline(OUTLINE.map(Vector::from).into(), None));
        let turning = RigidBodyBuilder::kinematic_velocity_based().translation(Vector::new(8.0, 3.4)).angvel(1.0);
        let (paddle, _) = world.insert(turning, ColliderBuilder::cuboid(1.6, 0.15));
        let add_box = |index: u8| {
            let cell = Vector::new(f32::from(index % 20), f32::from(index / 20));
            let body = RigidBodyBuilder::dynamic().translation(Vector::new(1.35, 4.2) + cell * 0.7);
            world.insert(body, ColliderBuilder::cuboid(0.3, 0.3)).0
        };
        let boxes = (0..100).map(add_box).collect();
        Self { world, paddle, boxes }
    }
}

impl Yard {
    pub(crate) fn positions(&self) -> Positions {
        let position = |handle: &RigidBodyHandle| {
            let body = &self.world.bodies[*handle];
            [body.translation().x, body.translation().y, body.rotation().angle()]
        };
        Positions { outline: OUTLINE, paddle: position(&self.paddle), boxes: self.boxes.iter().map(position).collect() }
    }
}

impl Room for Yard {
    type Input = Input;
    const CONFIG: RoomConfig =
        RoomConfig::new().max_players(8).tick_rate(TICK_RATE as u32).patch_rate(TICK_RATE as u32);

    fn on_input(&mut self, _: &mut RoomContext, _: &Player, input: Input) -> Result<(), RoomError> {
        let Input::Push { index, direction } = input;
        let handle = self.boxes.get(index).ok_or("there is no such box")?;
        let direction = Vector::from(direction).try_normalize().ok_or("a push needs a direction")?;
        // Unlike impulses, repeated pushes do not add up to any speed.
        self.world.bodies[*handle].set_linvel(direction * PUSH_SPEED, true);
        Ok(())
    }

    // Each step has the same length, so the paths do not depend on when the ticks run.
    fn on_tick(&mut self, _: &mut RoomContext, _: f32) {
        self.world.step();
    }

    fn view(&self) -> impl Serialize {
        self.positions()
    }
}

fn main() -> Result<(), GameError> {
    let page = Router::new().route("/", get(Html(include_str!("../page.html"))));
    let script = ([("content-type", "text/javascript; charset=utf-8")], include_str!("../page.js"));
    Game::from_args().room::<Yard>("yard").routes(move |_| page.route("/page.js", get(script))).run()
}
