//! The game of the drills. It has no bugs, and is one file that also compiles against the last release.

use std::{
    collections::BTreeMap,
    env, fs,
    path::PathBuf,
    thread::sleep,
    time::{Duration, SystemTime},
};

use roomraft::prelude::*;

/// Shorter than the default, so that a short outage outlasts it.
const GRACE: Duration = Duration::from_secs(20);
/// Hooks take time, so that signals arrive while they run. They sleep, which costs no CPU.
const TICK_TIME: Duration = Duration::from_millis(20);
const RESTORE_TIME: Duration = Duration::from_millis(40);

#[derive(Deserialize)]
enum Input {
    Deposit(String),
    End,
    /// Answers with the coins and the items, or with null while an order is open.
    Audit,
}

/// Saves after each request, and answers with all its coins. Each coin buys an item of the same name.
#[derive(Default, Serialize, Deserialize)]
struct Vault<const TICK_RATE: u32, const SLEEPS: bool> {
    coins: Vec<String>,
    /// The items that are not delivered yet, by order id.
    orders: BTreeMap<String, String>,
    items: Vec<String>,
}

impl<const TICK_RATE: u32, const SLEEPS: bool> Vault<TICK_RATE, SLEEPS> {
    fn pay(ctx: &RoomContext, order: String) {
        ctx.request("bank", "pay", &order.clone(), |room: &mut Self, ctx, answer| room.deliver(ctx, order, &answer));
    }

    fn deliver(&mut self, ctx: &RoomContext, order: String, answer: &Result<Value, RequestError>) {
        if answer.is_ok() {
            self.items.extend(self.orders.remove(&order));
        } else if self.orders.contains_key(&order) && !matches!(answer, Err(RequestError::NotHandled(_))) {
            Self::pay(ctx, order);
        }
    }
}

impl<const TICK_RATE: u32, const SLEEPS: bool> Room for Vault<TICK_RATE, SLEEPS> {
    type Input = Input;
    const CONFIG: RoomConfig =
        RoomConfig::new().tick_rate(TICK_RATE).max_players(100).auto_dispose(false).reconnect_grace(GRACE);
    const SAVING: SaveConfig =
        if SLEEPS { SaveConfig::new().sleep_after(Duration::from_millis(500)) } else { SaveConfig::new() };

    fn on_request(&mut self, ctx: &mut RoomContext, _: &Player, input: Input) -> Result<Value, RoomError> {
        match input {
            Input::Deposit(coin) => {
                let order = format!("{:?} {coin}", SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default());
                self.orders.insert(order.clone(), coin.clone());
                Self::pay(ctx, order);
                self.coins.push(coin);
            }
            Input::Audit => return Ok(json!(self.orders.is_empty().then_some((&self.coins, &self.items)))),
            Input::End => ctx.dispose("finished"),
        }
        ctx.save();
        Ok(json!(self.coins))
    }

    fn on_restored_answer(&mut self, ctx: &mut RoomContext, request: RoomRequest, answer: Result<Value, RequestError>) {
        self.deliver(ctx, request.data().as_str().unwrap_or_default().to_owned(), &answer);
    }

    fn on_tick(&mut self, _: &mut RoomContext, _: f32) {
        sleep(TICK_TIME);
    }

    fn on_restore(&mut self, _: &mut RoomContext) -> Result<(), RoomError> {
        sleep(RESTORE_TIME);
        Ok(())
    }

    fn view(&self) -> impl Serialize {
        json!({ "coins": self.coins.len() })
    }
}

#[derive(Deserialize)]
enum Turn {
    /// Answers with the number of moves so far.
    Move,
}

/// Ends when its player's grace does. Periodic snapshots are rare, so only a copy takes its moves through a crash.
#[derive(Default, Serialize, Deserialize)]
struct Match {
    moves: u64,
}

impl Room for Match {
    type Input = Turn;
    const CONFIG: RoomConfig = RoomConfig::new().reconnect_grace(GRACE);
    const SAVING: SaveConfig = SaveConfig::new().snapshot_interval(Duration::from_hours(1));

    fn on_request(&mut self, _: &mut RoomContext, _: &Player, _: Turn) -> Result<Value, RoomError> {
        self.moves += 1;
        Ok(json!(self.moves))
    }
}

fn main() -> Result<(), GameError> {
    Game::from_args()
        .room::<Vault<15, false>>("arena")
        .room::<Vault<0, false>>("table")
        .room::<Match>("chess")
        .named::<Vault<0, true>>("guild")
        // A payment is a file with the order's name.
        .service("bank", async |request| {
            let order = request.data().as_str().ok_or("not an order")?;
            Ok(fs::write(PathBuf::from(env::var("DRILL_BANK")?).join(order), "")?)
        })
        .run()
}
