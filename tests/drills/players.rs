//! Players on the real client, who tell the ledger what they see.
//!
//! Their clients wait for as long as a fault lasts. Once the backend works, each must be served within [`PATIENCE`].

use std::{
    fmt::Display,
    fs::{self, File},
    io::Write,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, SystemTime},
};

use futures_util::{StreamExt, future::try_join_all, stream};
use parking_lot::Mutex;
use rand::{Rng, SeedableRng, rngs::StdRng};
use roomraft::{
    client::{Client, ClientConfig, Event, JoinOptions},
    model::{RoomId, RoomType},
};
use serde_json::{Value, json};
use test_support::process::{Node, http};
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{Instant, sleep, timeout},
};

use crate::ledger::{Coins, Ledger};

/// Less than the minute for which a client reconnects by default.
const PATIENCE: Duration = Duration::from_secs(45);
const PROBE_INTERVAL: Duration = Duration::from_millis(500);
const LONGER_THAN_ANY_FAULT: Duration = Duration::from_mins(10);
/// The directory with a file for each payment.
pub const BANK: &str = "bank";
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

/// What the players and the faults share.
pub struct World {
    pub ledger: Mutex<Ledger>,
    gateways: Vec<String>,
    ops: Vec<String>,
    journal: File,
    bank: PathBuf,
}

impl World {
    pub fn new(nodes: &[Node], folder: &Path) -> Arc<Self> {
        let (gateways, ops) = nodes.iter().map(|node| (node.gateway.clone(), node.ops.clone())).unzip();
        let journal = File::options().create(true).append(true).open(folder.join("drill.log")).unwrap();
        let bank = folder.join(BANK);
        fs::create_dir(&bank).unwrap();
        Arc::new(Self { ledger: Mutex::default(), gateways, ops, journal, bank })
    }

    /// Adds a line to `drill.log`, with the time of day as in the servers' logs.
    pub fn note(&self, text: impl Display) {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap();
        let (seconds, ms) = (now.as_secs() % 86_400, now.subsec_millis());
        let line = format!("{:02}:{:02}:{:02}.{ms:03} {text}\n", seconds / 3600, seconds / 60 % 60, seconds % 60);
        (&self.journal).write_all(line.as_bytes()).unwrap();
    }

    pub fn violation(&self, text: String) {
        self.note(&text);
        self.ledger.lock().violations.push(text);
    }

    /// Deposits a coin in each room that must exist, which shows what it has kept, and checks its purchases. The
    /// backend must work.
    pub async fn audit(self: &Arc<Self>) {
        let rooms = self.ledger.lock().open_rooms();
        self.visit(rooms.iter().map(|room| by_id(RoomId::new(room).unwrap())), true).await;
    }

    /// The coin of each payment.
    fn payments(&self) -> Vec<String> {
        let orders = fs::read_dir(&self.bank).unwrap().map(|file| file.unwrap().file_name().into_string().unwrap());
        orders.map(|order| order.split_once(' ').unwrap().1.to_owned()).collect()
    }

    async fn visit(self: &Arc<Self>, rooms: impl IntoIterator<Item = Target>, audits: bool) {
        let visits = stream::iter(rooms).enumerate().for_each_concurrent(8, |(gateway, (room, options))| async move {
            let visit = async {
                let seat = Seat::take(self, gateway, options).await?;
                seat.deposit().await?;
                if audits {
                    seat.check_purchases().await?;
                }
                seat.leave().await;
                Ok::<_, String>(())
            };
            let outcome = self.within_patience(visit).await.unwrap_or_else(|| panic!("{room} does not answer"));
            if let Err(problem) = outcome {
                self.violation(format!("a visitor of {room} gave up: {problem}"));
            }
        });
        visits.await;
    }

    /// Counts only the time in which all servers promptly say that they are ready, as they do not on a starved machine.
    async fn within_patience<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let patience = async {
            let (began, mut worked) = (Instant::now(), Duration::ZERO);
            while worked < PATIENCE {
                sleep(PROBE_INTERVAL).await;
                match timeout(PROBE_INTERVAL, try_join_all(self.ops.iter().map(|ops| http(ops, "/readyz")))).await {
                    Ok(Ok(_)) => worked += PROBE_INTERVAL,
                    problem => assert!(began.elapsed() < 5 * PATIENCE, "the servers do not stay ready: {problem:?}"),
                }
            }
        };
        tokio::select! {
            outcome = work => Some(outcome),
            () = patience => None,
        }
    }
}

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
        world.visit((0..GUILDS).map(guild).chain(tables), false).await;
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

fn new_room(room_type: &str, random: &mut StdRng) -> Target {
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
struct Seat {
    world: Arc<World>,
    client: Client,
    room: String,
}

impl Seat {
    async fn take(world: &Arc<World>, first_gateway: usize, options: JoinOptions) -> Result<Self, String> {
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
            let answer = self.client.request_with_timeout("audit", Value::Null, LONGER_THAN_ANY_FAULT).await;
            let answer: Option<(Vec<String>, Vec<String>)> = answer.map_err(|error| error.to_string())?;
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
        let answer = self.client.request_with_timeout(name, data.clone(), LONGER_THAN_ANY_FAULT).await;
        self.world.note(format!("{}: {name} {data}: {:?}", self.room, answer.as_ref().map(Coins::len)));
        answer.map_err(|error| error.to_string())
    }
}
