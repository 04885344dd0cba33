//! The game with bugs: players deposit in named rooms that sleep. A few rooms get a bug, and have its name as their key.

use std::{sync::Arc, time::Duration};

use clap::ValueEnum;
use rand::{RngExt, seq::IndexedRandom};
use roomraft::{game::hosted, prelude::*, room::JoinTarget};

use super::{
    Shared,
    client::{Client, Seat},
    observer::{aborts, acts, note, now_ms, saves},
};
use crate::{chance::dice, rules::moments::Moment};

const FARM: &str = "farm";
/// The keys of the rooms without a bug. Each has one player.
const INNOCENT: [&str; 4] = ["north", "east", "south", "west"];
/// The size limit of a snapshot in this game.
pub(crate) const SNAPSHOT_BYTES_MAX: usize = 16 * 1024;
/// How long [`Bug::RestoreFailsBriefly`] lasts.
const OUTAGE_MS: u64 = 4_000;
/// How often a player sends a request that panics. More than the restarts that a room is allowed.
const PANICS: u32 = 6;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
pub(crate) enum Bug {
    /// A timer aborts the process.
    AbortInTimer,
    /// A request aborts the process, and the player repeats it.
    AbortInRequest,
    /// `on_restore` aborts the process when the room wakes.
    AbortInWake,
    /// A tick aborts the process.
    AbortInTick,
    /// One player's requests panic, while another player uses the room.
    PanicInRequest,
    /// A timer panics.
    PanicInTimer,
    /// `on_restore` fails for four seconds.
    RestoreFailsBriefly,
    /// `on_restore` always fails.
    RestoreFailsAlways,
    /// The state grows beyond the size limit of a snapshot.
    Outgrown,
}

impl Bug {
    pub(crate) fn draw(seed: u64) -> Vec<Self> {
        let mut dice = dice(seed, "bugs");
        let count = dice.random_range(1..=3);
        Self::value_variants().sample(&mut dice, count).copied().collect()
    }

    fn room(self) -> RoomId {
        farm(self.to_possible_value().expect("no variant is skipped").get_name())
    }

    /// Whether the room must work again without an operator.
    fn passes(self) -> bool {
        matches!(self, Self::PanicInRequest | Self::RestoreFailsBriefly)
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Farm {
    moment: Moment,
    bug: Option<Bug>,
    /// The simulation time from which the bug strikes.
    from_ms: u64,
    harvest: String,
}

#[derive(Deserialize)]
enum Input {
    Deposit,
    Plant { bug: Bug, after_ms: u64 },
    Trigger,
}

impl Room for Farm {
    type Input = Input;
    const CONFIG: RoomConfig = RoomConfig::new().tick_rate(5).reconnect_grace(Duration::from_secs(1));
    const SAVING: SaveConfig = SaveConfig::new().sleep_after(Duration::ZERO);

    fn on_request(&mut self, ctx: &mut RoomContext, _: &Player, input: Input) -> Result<Value, RoomError> {
        match (input, self.bug) {
            (Input::Plant { bug, after_ms }, None) => {
                (self.bug, self.from_ms) = (Some(bug), now_ms(ctx) + after_ms);
                ctx.set_timer("bug", Duration::from_millis(after_ms), &());
            }
            (Input::Trigger, Some(Bug::AbortInRequest)) => aborts(ctx),
            (Input::Trigger, Some(Bug::PanicInRequest)) => panics(ctx),
            (Input::Trigger, Some(Bug::Outgrown)) => self.harvest = "x".repeat(SNAPSHOT_BYTES_MAX),
            _ => {}
        }
        saves(ctx, "on_request", &mut self.moment);
        Ok(json!({ "moment": self.moment }))
    }

    fn on_timer(&mut self, ctx: &mut RoomContext, _: &str, _: Value) {
        acts(ctx, "on_timer");
        match self.bug {
            Some(Bug::AbortInTimer) => aborts(ctx),
            Some(Bug::PanicInTimer) => panics(ctx),
            _ => {}
        }
    }

    fn on_tick(&mut self, ctx: &mut RoomContext, _: f32) {
        acts(ctx, "on_tick");
        if self.bug == Some(Bug::AbortInTick) && now_ms(ctx) >= self.from_ms {
            aborts(ctx);
        }
    }

    fn on_restore(&mut self, ctx: &mut RoomContext) -> Result<(), RoomError> {
        acts(ctx, "on_restore");
        match self.bug {
            Some(Bug::AbortInWake) => aborts(ctx),
            Some(Bug::RestoreFailsBriefly) if now_ms(ctx) >= self.from_ms + OUTAGE_MS => {}
            Some(Bug::RestoreFailsBriefly | Bug::RestoreFailsAlways) => return Err("the catalogue is missing".into()),
            _ => {}
        }
        Ok(())
    }

    fn view(&self) -> impl Serialize {}
}

fn panics(ctx: &RoomContext) -> ! {
    let now_ms = now_ms(ctx);
    println!("  room {} panics at {now_ms} ms", ctx.id());
    if *ctx.id() == Bug::PanicInRequest.room() {
        note(ctx, |rules| rules.service.disturbed(now_ms));
    }
    // Unlike `panic!`, this skips the panic hook, which would fail the run.
    std::panic::resume_unwind(Box::new("a bug of the game"))
}

fn farm(key: &str) -> RoomId {
    RoomId::named(FARM, key).expect("a valid key")
}

pub(super) fn define(manager: &DistributedRoomManager) {
    manager.define_named(FARM, Farm::CONFIG, hosted::<Farm>).expect("a valid type");
}

pub(super) fn start(shared: &Arc<Shared>, bugs: &[Bug]) {
    println!("  bugs: {bugs:?}");
    let shared_room = bugs.iter().filter(|bug| **bug == Bug::PanicInRequest).map(|bug| bug.room());
    let rooms: Vec<RoomId> = INNOCENT.into_iter().map(farm).chain(shared_room).collect();
    for (number, bug) in (rooms.len()..).zip(bugs) {
        tokio::spawn(provoke(Client::new(number, shared), *bug));
    }
    for (number, room) in rooms.into_iter().enumerate() {
        tokio::spawn(play(Client::new(number, shared), room));
    }
    let stuck = bugs.iter().filter(|bug| !bug.passes()).map(|bug| bug.room().to_string());
    shared.world.rules(|rules| rules.games.statuses.stuck.extend(stuck));
}

/// Visits a room again and again, with pauses in which it can fall asleep.
async fn play(mut client: Client, room: RoomId) {
    loop {
        let mut seat = enter(&mut client, &room).await;
        while let Some(Ok(_)) = client.request(&mut seat, "deposit", Value::Null).await {
            client.served();
            if client.dice.random_bool(0.3) {
                break;
            }
            client.pause(10..1_500).await;
        }
        client.leave(seat).await;
    }
}

/// Gives a room its bug, and then keeps doing what triggers it.
async fn provoke(mut client: Client, bug: Bug) {
    let room = bug.room();
    plant(&mut client, bug).await;
    match bug {
        Bug::RestoreFailsBriefly => play(client, room).await,
        Bug::PanicInRequest => {
            for _ in 0..PANICS {
                client.pause(10..500).await;
                if let Some(mut seat) = client.join(JoinTarget::Room(room.clone()), None).await {
                    client.request(&mut seat, "trigger", Value::Null).await;
                }
            }
            client.expects_nothing();
        }
        _ => loop {
            client.expects_nothing();
            let mut seat = enter(&mut client, &room).await;
            client.request(&mut seat, "trigger", Value::Null).await;
            client.leave(seat).await;
        },
    }
}

async fn plant(client: &mut Client, bug: Bug) {
    let world = Arc::clone(&client.shared.world);
    let at_ms = client.dice.random_range(2_000..client.shared.last_ms.max(3_000));
    tokio::time::sleep(Duration::from_millis(at_ms)).await;
    if !bug.passes() {
        // The bug may strike before the answer arrives.
        client.expects_nothing();
    }
    loop {
        let mut seat = enter(client, &bug.room()).await;
        let after_ms = client.dice.random_range(100..2_000_u64);
        if let Some(Ok(_)) = client.request(&mut seat, "deposit", Value::Null).await
            && let Some(Ok(_)) = client.request(&mut seat, "plant", json!({ "bug": bug, "after_ms": after_ms })).await
        {
            let until_ms = world.now_ms() + after_ms + if bug == Bug::RestoreFailsBriefly { OUTAGE_MS } else { 0 };
            world.rules(|rules| rules.games.service.disturbed(until_ms));
            return client.leave(seat).await;
        }
    }
}

async fn enter(client: &mut Client, room: &RoomId) -> Seat {
    loop {
        client.pause(10..2_000).await;
        if let Some(seat) = client.join(JoinTarget::Room(room.clone()), None).await {
            return seat;
        }
    }
}
