//! A game of tag for two to eight: rounds, a queue, private rooms by link, chat, and a lobby with a leaderboard.
//!
//! ```text
//! $ cargo run --example tag
//! ready server=… gateway=127.0.0.1:3000 ops=127.0.0.1:9400
//! ```
//! Open <http://127.0.0.1:3000/> in two windows. As a cluster (see `examples/README.md`), it keeps the leaderboard when
//! all servers stop. `cargo run --example tag -- --help` lists its flags and commands.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use rand::random_range;
use roomraft::{
    axum::{Router, response::Html, routing::get},
    prelude::*,
};

const SIDE: f32 = 1000.0;
const SPEED: f32 = 300.0;
const REACH: f32 = 42.0;
const ROUND: Duration = Duration::from_secs(45);
const BREAK: Duration = Duration::from_secs(5);
/// How long a tagged player is frozen, which prevents an immediate tag back.
const FROZEN_SECONDS: f32 = 1.0;
/// Maximum number of leaderboard entries, which keeps the snapshot within its size limit.
const LEADERBOARD_MAX: usize = 1000;

/// The `playerData` that a client sends when joining. Names are not verified here; a real game would require a login
/// and use the player's id.
#[derive(Deserialize)]
struct Profile {
    name: String,
}

fn name_of(player: &Player) -> Result<String, RoomError> {
    checked(&player.data_as::<Profile>()?.name, "a name", 20)
}

fn checked(text: &str, what: &str, chars_max: usize) -> Result<String, RoomError> {
    let text = text.trim();
    let fits = (1..=chars_max).contains(&text.chars().count());
    fits.then(|| text.to_owned()).ok_or_else(|| format!("{what} has 1 to {chars_max} characters").into())
}

/// The most recent chat lines. They are part of the room state, so players who join or reconnect see them too.
#[derive(Default, Serialize, Deserialize)]
struct Chat(VecDeque<(String, String)>);

impl Chat {
    fn add(&mut self, player: &Player, text: &str) -> Result<(), RoomError> {
        self.0.push_back((name_of(player)?, checked(text, "a message", 200)?));
        self.0.drain(..self.0.len().saturating_sub(20));
        Ok(())
    }
}

/// The lobby and the leaderboard: one room for the whole cluster.
#[derive(Default, Serialize, Deserialize)]
struct Hall {
    /// The leaderboard: each player's name and number of wins, highest first.
    wins: Vec<(String, u32)>,
    chat: Chat,
}

#[derive(Deserialize)]
enum HallInput {
    Chat(String),
}

/// Requests that match rooms send to the [`Hall`]. Players cannot send these requests.
#[derive(Deserialize)]
enum Report {
    Won(String),
}

impl Room for Hall {
    type Input = HallInput;
    const CONFIG: RoomConfig = RoomConfig::new().max_players(1000);

    fn check_join(&self, _: &RoomContext, player: &Player) -> Result<(), RoomError> {
        name_of(player).map(drop)
    }

    fn on_input(&mut self, _: &mut RoomContext, player: &Player, input: HallInput) -> Result<(), RoomError> {
        let HallInput::Chat(text) = input;
        self.chat.add(player, &text)
    }

    fn on_remote_request(&mut self, ctx: &mut RoomContext, request: RoomRequest) -> Result<Value, RoomError> {
        let Report::Won(name) = request.read()?;
        let before = self.wins.iter().position(|(known, _)| *known == name).map(|place| self.wins.remove(place));
        let wins = before.map_or(1, |(_, wins)| wins + 1);
        self.wins.truncate(LEADERBOARD_MAX - 1);
        let place = self.wins.partition_point(|(_, other)| *other >= wins);
        self.wins.insert(place, (name, wins));
        ctx.save();
        Ok(json!(place + 1))
    }

    fn view(&self) -> impl Serialize {
        json!({ "best": self.wins.iter().take(10).collect::<Vec<_>>(), "chat": self.chat })
    }
}

/// A match. The player who was "it" for the shortest time wins the round.
#[derive(Default, Serialize, Deserialize)]
struct Tag {
    runners: BTreeMap<PlayerId, Runner>,
    /// The player who is "it"; `None` between rounds.
    it: Option<PlayerId>,
    round: u32,
    chat: Chat,
}

#[derive(Default, Serialize, Deserialize)]
struct Runner {
    name: String,
    #[serde(serialize_with = "tenths")]
    x: f32,
    #[serde(serialize_with = "tenths")]
    y: f32,
    direction: (f32, f32),
    #[serde(serialize_with = "tenths")]
    frozen: f32,
    #[serde(serialize_with = "tenths")]
    seconds_it: f32,
}

#[derive(Deserialize)]
enum Input {
    Steer { dx: f32, dy: f32 },
    Chat(String),
}

impl Room for Tag {
    type Input = Input;
    const CONFIG: RoomConfig = RoomConfig::new().max_players(8).tick_rate(20);
    /// Shows players the `phase` timer, which counts down to the end of the current round or break.
    const SHOWN_TIMERS: &[&str] = &["phase"];

    fn on_join(&mut self, ctx: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        // Start a new player with the worst score so far, so that joining late gives no advantage.
        let seconds_it = self.runners.values().map(|runner| runner.seconds_it).fold(0.0, f32::max);
        let name = name_of(player)?;
        let (x, y) = (random_range(0.0..SIDE), random_range(0.0..SIDE));
        self.runners.insert(player.id().clone(), Runner { name, x, y, seconds_it, ..Runner::default() });
        if self.runners.len() == 2 {
            ctx.set_timer("phase", BREAK, &());
        }
        Ok(())
    }

    fn on_leave(&mut self, ctx: &mut RoomContext, player: &Player, _: &str) {
        self.runners.remove(player.id());
        if self.runners.len() < 2 {
            self.it = None;
            ctx.cancel_timer("phase");
        } else if self.it.as_ref() == Some(player.id()) {
            self.choose_it();
        }
    }

    fn on_input(&mut self, _: &mut RoomContext, player: &Player, input: Input) -> Result<(), RoomError> {
        match input {
            Input::Steer { dx, dy } => {
                let (dx, dy) = (dx.clamp(-1.0, 1.0), dy.clamp(-1.0, 1.0));
                let length = dx.hypot(dy).max(1.0);
                self.runners.get_mut(player.id()).ok_or("you do not play")?.direction = (dx / length, dy / length);
                Ok(())
            }
            Input::Chat(text) => self.chat.add(player, &text),
        }
    }

    fn on_tick(&mut self, _: &mut RoomContext, dt: f32) {
        self.runners.values_mut().for_each(|runner| runner.advance(dt));
        if let Some(it) = self.it.clone() {
            self.chase(&it, dt);
        }
    }

    fn on_timer(&mut self, ctx: &mut RoomContext, _: &str, _: Value) {
        if self.it.is_some() { self.end_round(ctx) } else { self.begin_round(ctx) }
    }
}

impl Tag {
    fn begin_round(&mut self, ctx: &mut RoomContext) {
        self.runners.values_mut().for_each(|runner| runner.seconds_it = 0.0);
        self.round += 1;
        ctx.set_timer("phase", ROUND, &());
        self.choose_it();
    }

    fn choose_it(&mut self) {
        let chosen = self.runners.keys().nth(random_range(0..self.runners.len().max(1)));
        self.make_it(chosen.cloned());
    }

    fn make_it(&mut self, id: Option<PlayerId>) {
        if let Some(runner) = id.as_ref().and_then(|id| self.runners.get_mut(id)) {
            runner.frozen = FROZEN_SECONDS;
        }
        self.it = id;
    }

    fn chase(&mut self, it: &PlayerId, dt: f32) {
        let Some(chaser) = self.runners.get_mut(it) else { return };
        chaser.seconds_it += dt;
        let (x, y) = (chaser.x, chaser.y);
        let can_tag = chaser.frozen <= 0.0;
        let near = self.runners.iter().find(|(id, runner)| *id != it && (runner.x - x).hypot(runner.y - y) < REACH);
        if let Some((id, _)) = near.filter(|_| can_tag) {
            self.make_it(Some(id.clone()));
        }
    }

    fn end_round(&mut self, ctx: &mut RoomContext) {
        self.it = None;
        ctx.set_timer("phase", BREAK, &());
        let winner = self.runners.values().min_by(|one, other| one.seconds_it.total_cmp(&other.seconds_it));
        let Some(name) = winner.map(|winner| winner.name.clone()) else { return };
        // This room and the leaderboard room (`hall`) both call `save`. The win is therefore counted exactly once, even
        // if a server dies.
        ctx.request("hall", "won", &name.clone(), move |_: &mut Self, ctx, place: Result<u32, RequestError>| {
            ctx.broadcast("won", &json!({ "name": name, "place": place.ok() }), None);
        });
        ctx.save();
    }
}

impl Runner {
    fn advance(&mut self, dt: f32) {
        self.frozen = (self.frozen - dt).max(0.0);
        let step = if self.frozen > 0.0 { 0.0 } else { SPEED * dt };
        self.x = (self.x + self.direction.0 * step).clamp(0.0, SIDE);
        self.y = (self.y + self.direction.1 * step).clamp(0.0, SIDE);
    }
}

pub(crate) fn with_rooms_and_page(game: Game) -> Game {
    let script = ([("content-type", "text/javascript; charset=utf-8")], include_str!("page.js"));
    let page = Router::new().route("/", get(Html(include_str!("page.html")))).route("/page.js", get(script));
    game.room::<Tag>("tag").single::<Hall>("hall").routes(|_| page)
}

fn main() -> Result<(), GameError> {
    let queue = Queue::new("tag").players(2..=8).fill_timeout(Duration::from_secs(20));
    with_rooms_and_page(Game::from_args()).queue("tag", queue).run()
}

#[cfg(test)]
mod tests {
    use roomraft::game::{TestGame, TestRoom};

    use super::*;

    #[test]
    fn tagged_player_cannot_tag_back_immediately() {
        let saved = json!({ "runners": {}, "round": 1, "chat": [] });
        let mut room = TestRoom::<Tag>::from_saved(saved).strict();
        let [ada, ben] = ["ada", "ben"].map(|name| room.try_join(name, json!({ "name": name })).unwrap());
        room.runners.values_mut().for_each(|runner| (runner.x, runner.y) = (500.0, 500.0));
        room.it = Some(ada.clone());
        room.advance(Duration::from_millis(900));
        assert_eq!(room.it, Some(ben));
        room.advance(Duration::from_millis(300));
        assert_eq!(room.it, Some(ada));
    }

    #[tokio::test(start_paused = true)]
    async fn each_win_is_counted_once_when_the_leaderboard_room_fails_over() {
        let mut cluster = TestGame::new().room::<Tag>("tag").single::<Hall>("hall").start(3).await;
        let mut ada = cluster.join_type("ada", "tag", json!({ "name": "Ada" })).await;
        let _ben = cluster.join_room("ben", ada.room_id(), json!({ "name": "Ben" })).await;
        ada.hears("won").await;
        let hall_server = cluster.join_type("guest", "hall", json!({ "name": "Guest" })).await.server();
        cluster.kill(hall_server).await;
        ada.hears("won").await;
        let mut fan = cluster.join_type("fan", "hall", json!({ "name": "Fan" })).await;
        let total =
            |hall: &Value| hall["best"].as_array().into_iter().flatten().filter_map(|row| row[1].as_u64()).sum();
        fan.sees(|hall| matches!(total(hall), 2_u64)).await;
    }
}
