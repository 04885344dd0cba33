//! The game with two releases. The second adds a field, and swaps the settings of the two room types. So a deployment
//! and a rollback each raise and lower `max_players`, and each add and remove an expiry.

use std::{sync::Arc, time::Duration};

use rand::RngExt;
use roomraft::{game::hosted, prelude::*, room::JoinTarget};
use serde::de::DeserializeOwned;

use super::{
    Shared,
    client::Client,
    observer::{acts, fails, saves},
};
use crate::{deployments::FIRST, rules::moments::Moment};

/// The room types. In the first release camps are small and expire, and in the second guilds.
const TYPES: [&str; 2] = ["camp", "guild"];
const PLAYERS: usize = 5;
const EXPIRY_MS: u64 = 6_000;
/// The duration of a timer that outlasts every run.
const TURN: Duration = Duration::from_hours(24);

/// The fields that depend on the release.
trait Fields: Default + Serialize + DeserializeOwned + Send + 'static {
    fn buy(&mut self, _: &RoomContext) {}
}

#[derive(Default, Serialize, Deserialize)]
struct First {}

impl Fields for First {}

#[derive(Default, Serialize, Deserialize)]
struct Second {
    /// The version of the purchases, which have a history of their own.
    #[serde(default)]
    gems: Moment,
}

impl Fields for Second {
    fn buy(&mut self, ctx: &RoomContext) {
        saves(ctx, "a purchase", &mut self.gems);
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Club<F, const SMALL: bool> {
    moment: Moment,
    #[serde(flatten)]
    fields: F,
}

#[derive(Deserialize)]
enum Input {
    Buy,
}

impl<F: Fields, const SMALL: bool> Room for Club<F, SMALL> {
    type Input = Input;
    const CONFIG: RoomConfig = RoomConfig::new().max_players(seats(SMALL)).reconnect_grace(Duration::from_secs(1));
    const SAVING: SaveConfig = {
        let sleeps = SaveConfig::new().sleep_after(Duration::ZERO);
        if SMALL { sleeps.expire_after(Duration::from_millis(EXPIRY_MS)) } else { sleeps }
    };

    fn on_request(&mut self, ctx: &mut RoomContext, _: &Player, _: Input) -> Result<Value, RoomError> {
        saves(ctx, "on_request", &mut self.moment);
        self.fields.buy(ctx);
        ctx.set_timer("turn", TURN, &());
        Ok(json!({ "moment": self.moment }))
    }

    fn on_timer(&mut self, ctx: &mut RoomContext, _: &str, _: Value) {
        fails(ctx, "has fired its timer a day early");
    }

    fn on_restore(&mut self, ctx: &mut RoomContext) -> Result<(), RoomError> {
        acts(ctx, "on_restore");
        Ok(())
    }
}

const fn seats(is_small: bool) -> u32 {
    if is_small { 1 } else { 3 }
}

fn is_small(room: &str, release: u64) -> bool {
    room.starts_with(TYPES[usize::from(release != FIRST)])
}

/// Returns the `expire_after` that a release has for a room. Rooms of other games have none.
pub(super) fn expiry_ms(room: &str, release: u64) -> Option<u64> {
    is_small(room, release).then_some(EXPIRY_MS)
}

pub(super) fn define(manager: &DistributedRoomManager, release: u64) {
    fn both<F: Fields>(manager: &DistributedRoomManager, small: &str, large: &str) {
        manager.define_named(small, Club::<F, true>::CONFIG, hosted::<Club<F, true>>).expect("a valid type");
        manager.define_named(large, Club::<F, false>::CONFIG, hosted::<Club<F, false>>).expect("a valid type");
    }
    let [camp, guild] = TYPES;
    if release == FIRST { both::<First>(manager, camp, guild) } else { both::<Second>(manager, guild, camp) }
}

pub(super) fn start(shared: &Arc<Shared>) {
    for number in 0..PLAYERS {
        tokio::spawn(play(Client::new(number, shared)));
    }
}

async fn play(mut client: Client) {
    while client.plays() {
        client.pause(10..1_500).await;
        // Players meet in the first rooms, while the last ones sleep for long.
        let last = [0, 1, 7][client.dice.random_range(0..3)];
        let (room_type, key) = (TYPES[client.dice.random_range(0..2)], client.dice.random_range(0..=last));
        let room = RoomId::named(room_type, &format!("k{key}")).expect("a valid key");
        let Some(mut seat) = client.join(JoinTarget::Room(room), None).await else { continue };
        while let Some(Ok(_)) = client.request(&mut seat, "buy", Value::Null).await {
            client.served();
            if client.dice.random_bool(0.5) {
                break;
            }
            client.pause(10..1_500).await;
        }
        client.leave(seat).await;
    }
}

/// Checks that a room which has just fallen asleep has the `max_players` of the release that ran it.
pub(super) fn check_seats(room: &str, max_players: u32, release: u64) -> Result<(), String> {
    let wanted = seats(is_small(room, release));
    if max_players == wanted {
        return Ok(());
    }
    Err(format!("room {room} has {max_players} seats, although release {release} gives it {wanted}"))
}

/// Reports a room that stays awake, or that should have expired.
pub(super) fn unfinished(shared: &Shared) -> Option<String> {
    let records = shared.records.lock();
    // Seats in a room that was parked are kept for longer than a run lasts.
    records.saved().filter(|(_, record)| !record.awaits_player).find_map(|(room, record)| {
        let expires = shared.world.rules(|rules| rules.games.expiries.releases().all(|it| is_small(room, it)));
        let problem = if record.is_asleep() { expires.then_some("does not expire")? } else { "stays awake" };
        Some(format!("room {room} {problem}"))
    })
}
