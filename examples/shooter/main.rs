//! A shooter for fifty players, with bots. The game compensates for a round-trip time of 120 ms.
//!
//! ```text
//! $ cargo run --example shooter
//! Play at http://127.0.0.1:3000/
//! ```
//! This starts three servers, and the page has a button that kills yours. Any flag, a `ROOMRAFT_…` variable or `-- dev`
//! starts a single server, as in the other examples. `src/guide/action.md` explains how the game works.

mod bots;
mod cluster;
mod rules;
#[cfg(test)]
mod tests;
mod views;

use std::collections::BTreeMap;

use roomraft::{
    axum::{Router, response::Html, routing::get},
    game::{History, Sight, Step, rounded},
    prelude::*,
};
use ts_rs::TS;

use self::{
    bots::Bot,
    rules::{Body, Keys, RATE},
    views::Shot,
};

const HEALTH: u8 = 3;
/// How far lag compensation can rewind: a round trip of 300 ms, the longest adaptive delay, and three ticks.
const REWIND_TICKS: u64 = 18;
const SIGHT: f64 = 800.0;
const SIGHT_MARGIN: f64 = 80.0;

/// Player input other than steps.
#[derive(Deserialize, TS)]
enum Input {
    /// Ends the process that runs the room, if this example has started it.
    Crash,
}

#[derive(Default, Serialize, Deserialize)]
struct Shooter {
    fighters: BTreeMap<PlayerId, Fighter>,
    #[serde(skip)]
    history: History<PlayerId, REWIND_TICKS>,
    #[serde(skip)]
    sight: Sight<PlayerId>,
}

#[derive(Serialize, Deserialize)]
struct Fighter {
    name: String,
    body: Body,
    aim: f64,
    health: u8,
    score: u32,
    bot: Option<Bot>,
}

impl Fighter {
    fn new(name: &str, bot: Option<Bot>) -> Self {
        Self { name: name.chars().take(16).collect(), body: Body::anywhere(), aim: 0.0, health: HEALTH, score: 0, bot }
    }
}

impl Room for Shooter {
    type Input = Input;
    const CONFIG: RoomConfig = RoomConfig::new().max_players(50).spectators(20).tick_rate(RATE).patch_rate(RATE);
    const STEPS: bool = true;
    /// A returning player needs no old shots.
    const RELIABLE_MESSAGES: &[&str] = &[];
    const VIEW_FOR_SPECTATORS: bool = true;

    fn on_create(&mut self, _: &mut RoomContext, options: Value) -> Result<(), RoomError> {
        for (_, name) in (0..options["bots"].as_u64().unwrap_or(u64::MAX)).zip(bots::NAMES) {
            let id = PlayerId::new(format!("bot-{name}")).map_err(|error| error.to_string())?;
            self.fighters.insert(id, Fighter::new(name, Some(Bot::default())));
        }
        Ok(())
    }

    fn on_join(&mut self, _: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        self.fighters
            .insert(player.id().clone(), Fighter::new(player.data()["name"].as_str().unwrap_or("Guest"), None));
        Ok(())
    }

    fn on_leave(&mut self, _: &mut RoomContext, player: &Player, _: &str) {
        self.fighters.remove(player.id());
    }

    fn on_step(&mut self, ctx: &mut RoomContext, player: &Player, step: Step) -> Result<(), RoomError> {
        let fighter = self.fighters.get_mut(player.id()).ok_or("you do not play")?;
        // Steps that are replayed after a failover move the player but fire no shots, because the targets have moved.
        if let Some(aim) = fighter.body.step(&step.read()?).filter(|_| !step.is_repeated()) {
            self.shoot(ctx, player.id(), aim, step.seen());
        }
        Ok(())
    }

    fn on_tick(&mut self, ctx: &mut RoomContext, _: f32) {
        for (id, aim) in bots::play(&mut self.fighters) {
            self.shoot(ctx, &id, aim, f64::INFINITY);
        }
        self.look(ctx);
    }

    fn on_restore(&mut self, ctx: &mut RoomContext) -> Result<(), RoomError> {
        self.look(ctx);
        Ok(())
    }

    fn on_input(&mut self, _: &mut RoomContext, _: &Player, Input::Crash: Input) -> Result<(), RoomError> {
        cluster::node_name().ok_or("only the servers that this example starts can be killed")?;
        // Exit without saving or cleanup, like `kill -9`. An exit inside this hook would count against the room.
        tokio::spawn(async { std::process::exit(9) });
        Ok(())
    }

    fn view(&self) -> impl Serialize {
        views::Board::of(self)
    }

    fn view_for(&self, player: &PlayerId) -> impl Serialize {
        views::View::of(self, player)
    }
}

impl Shooter {
    /// Records the current positions and updates visibility.
    fn look(&mut self, ctx: &RoomContext) {
        let all = self.fighters.iter().map(|(id, fighter)| (id, fighter.body.at()));
        self.history.record(ctx.tick(), all.clone().map(|(id, at)| (id.clone(), at)));
        self.sight.update(SIGHT, SIGHT_MARGIN, all.clone(), all);
    }

    /// Tests a shot against the other fighters' positions at tick `seen`.
    fn shoot(&mut self, ctx: &RoomContext, by: &PlayerId, aim: f64, seen: f64) {
        let Some(shooter) = self.fighters.get_mut(by) else { return };
        shooter.aim = aim;
        let Body { x, y, .. } = shooter.body;
        let (length, hit) = rules::trace([x, y], aim, self.history.at(seen).filter(|(id, _)| *id != by));
        let hit = hit.cloned();
        let is_fatal = hit.as_ref().is_some_and(|victim| self.hurt(victim, by));
        let shot = Shot { by: by.clone(), x, y, aim, length, hit, is_fatal };
        for player in ctx.players().iter().filter(|player| self.sight.sees(player.id(), by)).chain(&ctx.watchers()) {
            player.send("shot", &rounded(&shot));
        }
    }

    /// Applies a hit to fighter `id`. Returns whether the fighter died.
    fn hurt(&mut self, id: &PlayerId, by: &PlayerId) -> bool {
        let Some(victim) = self.fighters.get_mut(id) else { return false };
        victim.health -= 1;
        if victim.health > 0 {
            return false;
        }
        victim.body = Body { teleports: victim.body.teleports + 1, ..Body::anywhere() };
        victim.health = HEALTH;
        self.history.forget(id);
        self.fighters.entry(by.clone()).and_modify(|winner| winner.score += 1);
        true
    }
}

pub(crate) fn with_room_and_page(game: Game) -> Game {
    let script = |text: &'static str| get(([("content-type", "text/javascript")], text));
    let page = Router::new()
        .route("/", get(Html(include_str!("page.html"))))
        .route("/page.js", script(include_str!("page.js")))
        .route("/rules.js", script(include_str!("rules.js")))
        .route("/scene.js", script(include_str!("scene.js")))
        .route("/slow_socket.js", script(include_str!("slow_socket.js")));
    game.room::<Shooter>("shooter").routes(move |_| page)
}

fn main() -> Result<(), GameError> {
    if cluster::is_wanted() {
        return cluster::run().map_err(|error| GameError::Failed(error.to_string()));
    }
    cluster::end_with_parent();
    with_room_and_page(Game::from_args()).run()
}
