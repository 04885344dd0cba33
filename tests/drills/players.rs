//! Players on the real client, who tell the ledger what they see.
//!
//! Their clients wait for as long as a fault lasts. Once the backend works, each must be served within [`PATIENCE`].

use std::{sync::Arc, time::Duration};

use futures_util::{StreamExt, stream};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roomraft::{
    client::{Client, ClientConfig, Event, JoinOptions},
    model::{RoomId, RoomType},
};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{Instant, sleep},
};

use crate::{
    ledger::Coins,
    world::{PATIENCE, World},
};

const LONGER_THAN_ANY_FAULT: Duration = Duration::from_mins(10);
const GUILDS: usize = 24;
/// Rooms that run without players. They are restored last.
pub const EMPTY_TABLES: usize = 24;
/// How many players have each habit. The first one is in the busy room.
const HABITS: [(Habit, usize); 4] =
    [(Habit::Stays("arena"), 1), (Habit::Stays("table"), 5), (Habit::EndsMatches, 3), (Habit::VisitsGuilds, 3)];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Habit {
    Stays(&'static str),
    EndsMatches,
    VisitsGuilds,
}

/// A room's name in reports, and how to join it.
type Target = (String, JoinOptions);

#[derive(Default)]
struct Progress {
    room: String,
    /// When the last answered request was sent.
    served: Option<Instant>,
}

/// They play until this is dropped.
pub struct Players {
    world: Arc<World>,
    progress: Vec<watch::Receiver<Progress>>,
    _tasks: JoinSet<()>,
}

impl Players {
    pub async fn start(world: &Arc<World>, seed: u64) -> Self {
        let (mut random, mut tasks) = (StdRng::seed_from_u64(seed), JoinSet::new());
        let tables = (0..EMPTY_TABLES).map(|_| new_room("table", &mut random));
        visit(world, (0..GUILDS).map(guild).chain(tables), false).await;
        let habits = HABITS.into_iter().flat_map(|(habit, count)| std::iter::repeat_n(habit, count));
        let progress = habits.map(|habit| {
            let (progress, receiver) = watch::channel(Progress::default());
            let random = StdRng::from_rng(&mut random);
            tasks.spawn(Player { world: Arc::clone(world), habit, random, progress }.play());
            receiver
        });
        Self { world: Arc::clone(world), progress: progress.collect(), _tasks: tasks }
    }

    /// Waits until each player has got the answer to a new request.
    pub async fn all_served(&self) {
        served(&self.world, &self.progress).await;
    }

    /// The same for the player in the busy room. Returns that room's id.
    pub async fn busy_room_served(&self) -> String {
        served(&self.world, &self.progress[..1]).await;
        self.progress[0].borrow().room.clone()
    }
}

/// Deposits a coin in each room that must exist, which shows what it has kept, and checks its purchases. The
/// backend must work.
pub async fn audit(world: &Arc<World>) {
    let rooms = world.ledger.lock().open_rooms();
    visit(world, rooms.iter().map(|room| by_id(RoomId::new(room).unwrap())), true).await;
}

async fn visit(world: &Arc<World>, rooms: impl IntoIterator<Item = Target>, audits: bool) {
    let visits = stream::iter(rooms).enumerate().for_each_concurrent(8, |(gateway, (room, options))| async move {
        let visit = async {
            let seat = Seat::take(world, gateway, options).await?;
            seat.deposit().await?;
            if audits {
                seat.check_purchases().await?;
            }
            seat.leave().await;
            Ok::<_, String>(())
        };
        let outcome = world.within_patience(visit).await.unwrap_or_else(|| panic!("{room} does not answer"));
        if let Err(problem) = outcome {
            world.violation(format!("a visitor of {room} gave up: {problem}"));
        }
    });
    visits.await;
}

async fn served(world: &World, players: &[watch::Receiver<Progress>]) {
    let now = Instant::now();
    let is_served = |progress: &Progress| progress.served > Some(now);
    let answers = async {
        for mut player in players.iter().cloned() {
            player.wait_for(is_served).await.unwrap();
        }
    };
    if world.within_patience(answers).await.is_none() {
        let waiting = players.iter().map(watch::Receiver::borrow).filter(|progress| !is_served(progress));
        let rooms: Vec<String> = waiting.map(|progress| progress.room.clone()).collect();
        panic!("the backend works, but players got no answer for {PATIENCE:?} from {rooms:?}");
    }
}

fn by_id(room: RoomId) -> Target {
    (room.to_string(), JoinOptions::room_id(room))
}

fn guild(number: usize) -> Target {
    by_id(RoomId::named("guild", &format!("g{number}")).unwrap())
}

pub fn new_room(room_type: &str, random: &mut impl RngExt) -> Target {
    let unshared = [("match", random.random::<u32>())].into_iter().collect();
    (format!("a new {room_type}"), JoinOptions::room_type(RoomType::new(room_type).unwrap()).metadata(unshared))
}

struct Player {
    world: Arc<World>,
    habit: Habit,
    random: StdRng,
    progress: watch::Sender<Progress>,
}

impl Player {
    async fn play(mut self) {
        loop {
            let options = self.choose_room();
            let era = self.world.ledger.lock().era();
            let seat = Seat::take(&self.world, self.random.random_range(0..self.world.gateways.len()), options).await;
            // A seat from a split may be lost with the deposed master.
            let is_binding = self.world.ledger.lock().is_whole_since(era);
            if let Err(problem) = async { self.play_in(seat?).await }.await {
                let text = format!("a player of {} gave up: {problem}", self.progress.borrow().room);
                if is_binding {
                    self.world.violation(text);
                } else {
                    self.world.note(format!("excused: {text}"));
                }
                self.think().await;
            }
        }
    }

    fn choose_room(&mut self) -> JoinOptions {
        let (room, options) = match self.habit {
            Habit::Stays(room_type) => new_room(room_type, &mut self.random),
            Habit::EndsMatches => new_room("table", &mut self.random),
            Habit::VisitsGuilds => guild(self.random.random_range(0..GUILDS)),
        };
        self.progress.send_modify(|progress| progress.room = room);
        options
    }

    async fn play_in(&mut self, seat: Seat) -> Result<(), String> {
        self.progress.send_modify(|progress| progress.room.clone_from(&seat.room));
        let deposits = if let Habit::Stays(_) = self.habit { usize::MAX } else { self.random.random_range(1..10) };
        for _ in 0..deposits {
            let began = Instant::now();
            seat.deposit().await?;
            self.progress.send_modify(|progress| progress.served = Some(began));
            self.think().await;
        }
        if self.habit == Habit::EndsMatches {
            seat.end_room().await;
        } else {
            seat.leave().await;
        }
        Ok(())
    }

    async fn think(&mut self) {
        sleep(Duration::from_millis(self.random.random_range(200..1200))).await;
    }
}

/// A client in a room.
pub struct Seat {
    world: Arc<World>,
    client: Client,
    pub room: String,
}

impl Seat {
    pub async fn take(world: &Arc<World>, first_gateway: usize, options: JoinOptions) -> Result<Self, String> {
        let mut gateways = world.gateways.clone();
        gateways.rotate_left(first_gateway % world.gateways.len());
        let config = ClientConfig {
            join_deadline: LONGER_THAN_ANY_FAULT,
            reconnect_deadline: LONGER_THAN_ANY_FAULT,
            ..ClientConfig::default()
        };
        let (client, mut events) = Client::connect(gateways, config).await.map_err(|error| error.to_string())?;
        let room = client.join(options).await.map_err(|error| format!("join: {error}"))?.room_id.to_string();
        let seat = Self { world: Arc::clone(world), client, room: room.clone() };
        world.note(format!("{room}: joined"));
        let world = Arc::clone(world);
        tokio::spawn(async move {
            while let Some(event) = events.next().await {
                if !matches!(&event, Event::Message { message_type, .. } if message_type == "$state") {
                    world.note(format!("{room}: {event:?}"));
                }
            }
        });
        Ok(seat)
    }

    pub async fn ask<T: DeserializeOwned>(&self, name: &str, data: Value) -> Result<T, String> {
        self.client.request_with_timeout(name, data, LONGER_THAN_ANY_FAULT).await.map_err(|error| error.to_string())
    }

    async fn deposit(&self) -> Result<(), String> {
        let coin = self.world.ledger.lock().new_coin();
        let call = self.world.ledger.lock().call(&self.room);
        let coins = self.request("deposit", json!(coin)).await?;
        self.world.ledger.lock().bought(&call, coin);
        self.world.ledger.lock().saved(&call, coins);
        Ok(())
    }

    async fn check_purchases(&self) -> Result<(), String> {
        let mut polls = tokio::time::interval(Duration::from_millis(100));
        loop {
            polls.tick().await;
            let answer: Option<(Vec<String>, Vec<String>)> = self.ask("audit", Value::Null).await?;
            if let Some((coins, items)) = answer {
                self.world.ledger.lock().delivered(&self.room, coins, items, &self.world.payments());
                return Ok(());
            }
        }
    }

    /// An error breaks no rule, since a room that has ended cannot repeat a lost answer.
    async fn end_room(self) {
        let call = self.world.ledger.lock().call_to_end(&self.room);
        if let Ok(coins) = self.request("end", Value::Null).await {
            self.world.ledger.lock().ended(&call, coins);
        }
    }

    /// An error breaks no rule, since the client does not repeat this call.
    async fn leave(self) {
        let outcome = self.client.leave().await;
        self.world.note(format!("{}: left: {outcome:?}", self.room));
    }

    async fn request(&self, name: &str, data: Value) -> Result<Coins, String> {
        let answer = self.ask(name, data.clone()).await;
        self.world.note(format!("{}: {name} {data}: {:?}", self.room, answer.as_ref().map(Coins::len)));
        answer
    }
}
