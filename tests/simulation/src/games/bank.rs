//! The bank game: players request payments between account rooms. Coins are transferred one at a time, and both rooms
//! call `ctx.save()`.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use parking_lot::Mutex;
use rand::{RngExt, seq::IteratorRandom};
use roomraft::{game::hosted, prelude::*};

use super::{
    Shared,
    client::{Client, Seat, any},
    observer::{acts, handles, note, saves},
};
use crate::{
    chance::dice,
    plan::{Fault, Kind},
    rules::{coins, moments::Moment, outputs::Output},
};

/// Name of the vault account, a room that exists only once in the cluster.
pub(super) const VAULT: &str = "vault";
const ACCOUNT: &str = "account";

/// Maximum transfers in flight per account. Just below a room's limit of unanswered requests.
const OPEN_MAX: u32 = 250;
const TRANSFERS_EACH_TICK: usize = 25;
/// Timeout of a transfer. Longer than any simulation run, so it never expires.
const TIMEOUT: Duration = Duration::from_mins(10);

/// Number of coins in a large payment, which goes to an account whose node has just failed. Each coin is one request.
/// The number exceeds both the sender's limit of pending requests and the receiver's deduplication window.
const LARGE_COINS: u32 = 500;
/// Number of large payments per run. Kept low, because large payments use most of a run's CPU time.
const LARGE_PAYMENTS: usize = 2;

#[derive(Default, Serialize, Deserialize)]
struct Account {
    moment: Moment,
    coins: i64,
    /// Pending payments: recipient and remaining coins.
    due: VecDeque<(String, u32)>,
    /// Number of transfers in flight.
    open: u32,
    /// Total number of coins that are waiting to be sent or in flight.
    unsettled: u32,
}

#[derive(Deserialize)]
enum Order {
    Pay { name: String, to: String, coins: u32 },
}

/// A transfer of one coin. The sender's state version ([`Moment`]) serves as an id that stays unique across rollbacks.
#[derive(Deserialize)]
enum Transfer {
    Credit(Moment),
}

impl Room for Account {
    type Input = Order;
    const CONFIG: RoomConfig = RoomConfig::new().max_players(1).tick_rate(10).auto_dispose(false);

    fn on_request(&mut self, ctx: &mut RoomContext, _: &Player, order: Order) -> Result<Value, RoomError> {
        let Order::Pay { name, to, coins } = order;
        saves(ctx, "on_request", &mut self.moment);
        handles(ctx, &name, self.moment);
        self.due.push_back((to, coins));
        self.unsettled += coins;
        self.transfer(ctx);
        Ok(json!({ "moment": self.moment }))
    }

    fn on_tick(&mut self, ctx: &mut RoomContext, _: f32) {
        acts(ctx, "on_tick");
        for _ in 0..TRANSFERS_EACH_TICK {
            self.transfer(ctx);
        }
    }

    fn on_remote_request(&mut self, ctx: &mut RoomContext, request: RoomRequest) -> Result<Value, RoomError> {
        let (Transfer::Credit(sent), sender) = (request.read()?, request.sender().ok_or("only rooms pay")?);
        let name = transfer_name(sender, sent);
        saves(ctx, "on_remote_request", &mut self.moment);
        handles(ctx, &name, self.moment);
        note(ctx, |rules| rules.outputs.arrived(Output { what: name, room: sender.to_string(), moment: sent }));
        self.coins += 1;
        Ok(json!(self.moment))
    }

    fn on_restored_answer(&mut self, ctx: &mut RoomContext, request: RoomRequest, answer: Result<Value, RequestError>) {
        let Transfer::Credit(sent) = request.read().expect("its own request");
        self.settle(ctx, request.target().to_string(), sent, answer);
    }

    fn on_restore(&mut self, ctx: &mut RoomContext) -> Result<(), RoomError> {
        acts(ctx, "on_restore");
        Ok(())
    }

    fn view(&self) -> impl Serialize {
        json!({ "moment": self.moment })
    }
}

impl Account {
    /// Sends the next coin, if there is one.
    fn transfer(&mut self, ctx: &RoomContext) {
        let Some((to, coins)) = self.due.front_mut().filter(|_| self.open < OPEN_MAX) else { return };
        let to = to.clone();
        *coins -= 1;
        self.due.retain(|(_, coins)| *coins > 0);
        (self.coins, self.open) = (self.coins - 1, self.open + 1);
        saves(ctx, "a transfer", &mut self.moment);
        let sent = self.moment;
        note(ctx, |rules| rules.requests.accepted(transfer_name(ctx.id(), sent), sent));
        ctx.request_with_timeout(to.clone(), "credit", &sent, TIMEOUT, move |account: &mut Self, ctx, answer| {
            account.settle(ctx, to, sent, answer);
        });
    }

    fn settle(&mut self, ctx: &RoomContext, to: String, sent: Moment, answer: Result<Value, RequestError>) {
        saves(ctx, "an answer", &mut self.moment);
        (self.open, self.unsettled) = (self.open - 1, self.unsettled - 1);
        let name = transfer_name(ctx.id(), sent);
        note(ctx, |rules| match answer {
            Ok(moment) => {
                let (what, moment) = (format!("the answer to {name}"), moment.as_u64().expect("a moment"));
                rules.outputs.arrived(Output { what, room: to, moment });
            }
            Err(RequestError::NotHandled(_)) => {
                self.coins += 1;
                rules.requests.declined(name, self.moment);
            }
            Err(error) => rules.requests.in_doubt(name, error.to_string()),
        });
        // The new transfer may overtake older ones that are waiting for a retry.
        self.transfer(ctx);
    }
}

fn transfer_name(sender: &RoomId, sent: Moment) -> String {
    format!("transfer {sent} of room {sender}")
}

pub(super) fn define(manager: &DistributedRoomManager) {
    manager.define(ACCOUNT, Account::CONFIG, hosted::<Account>).expect("a valid type");
    define_vault(manager);
}

pub(super) fn define_vault(manager: &DistributedRoomManager) {
    manager.define_single(VAULT, Account::CONFIG, hosted::<Account>).expect("a valid name");
}

/// Node outages that will each trigger a large payment, as (start time, end time, node).
type Outages = Arc<Mutex<Vec<(u64, u64, usize)>>>;

pub(super) fn start(shared: &Arc<Shared>) {
    let outage = |fault: &Fault| match fault.kind {
        Kind::Crash { node, .. } | Kind::Stop { node } | Kind::Pause { node } | Kind::Isolate { node } => {
            Some((fault.from_ms, fault.to_ms, node))
        }
        _ => None,
    };
    let outages = shared.faults.iter().filter_map(outage).sample(&mut dice(shared.seed, "bank"), LARGE_PAYMENTS);
    let outages = Arc::new(Mutex::new(outages));
    for (number, room_type) in [VAULT, ACCOUNT, ACCOUNT, ACCOUNT].into_iter().enumerate() {
        tokio::spawn(
            Customer { client: Client::new(number, shared), outages: Arc::clone(&outages), orders: 0 }.play(room_type),
        );
    }
}

struct Customer {
    client: Client,
    outages: Outages,
    orders: u64,
}

impl Customer {
    async fn play(mut self, room_type: &str) {
        while self.client.plays() {
            self.client.pause(100..500).await;
            let Some(mut seat) = self.client.join(any(room_type), None).await else { continue };
            while self.client.plays() && self.order(&mut seat).await.is_some() {
                self.client.pause(10..800).await;
            }
        }
    }

    /// Requests one payment and records the result. Returns `None` if the player loses its seat.
    async fn order(&mut self, seat: &mut Seat) -> Option<()> {
        self.orders += 1;
        let name = format!("order {} of {}", self.orders, self.client.id);
        let (to, coins) = self.large_payment(&seat.room).unwrap_or_else(|| self.small_payment());
        let answer = self.client.request(seat, "pay", json!({ "name": name, "to": to, "coins": coins })).await?;
        let world = &self.client.shared.world;
        match answer {
            Ok(_) => {
                world.rules(|rules| rules.games.requests.accepted(name, 0));
                self.client.served();
            }
            Err(RequestError::NotHandled(_)) => world.rules(|rules| rules.games.requests.declined(name, 0)),
            Err(error) => world.fail(&format!("{name} has failed: {error}")),
        }
        Some(())
    }

    fn small_payment(&mut self) -> (String, u32) {
        let Client { shared, dice, .. } = &mut self.client;
        let records = shared.records.lock();
        let to = records.saved().map(|(room, _)| room).choose(dice).unwrap_or(VAULT);
        (to.to_owned(), dice.random_range(1..=3))
    }

    fn large_payment(&self, from: &RoomId) -> Option<(String, u32)> {
        let shared = &self.client.shared;
        let (now_ms, records, mut outages) = (shared.world.now_ms(), shared.records.lock(), self.outages.lock());
        let index = outages.iter().position(|(from_ms, to_ms, _)| (*from_ms..to_ms + 1_000).contains(&now_ms))?;
        let affected = || records.saved().filter(|(_, record)| record.owner == Some(outages[index].2));
        let (to, _) = affected().next().filter(|_| affected().all(|(room, _)| room != from.as_str()))?;
        let to = to.to_owned();
        outages.remove(index);
        println!("  a large payment to {to} at {now_ms} ms");
        Some((to, LARGE_COINS))
    }
}

/// Checks the stored snapshots. Once no account has pending payments, the balances must add up.
pub(super) fn unfinished(shared: &Shared) -> Option<String> {
    let records = shared.records.lock();
    let balance = |state| coins::Balance::deserialize(state).expect("an account");
    let accounts: Vec<_> = records.saved().map(|(room, record)| (room, balance(&record.state))).collect();
    coins::unsettled(&accounts).or_else(|| {
        let requests =
            shared.world.rules(|rules| rules.games.requests.unfinished(|moment| rules.games.outputs.is_stored(moment)));
        requests.into_iter().chain(coins::wrong_sum(&accounts)).reduce(|first, second| format!("{first}, and {second}"))
    })
}
