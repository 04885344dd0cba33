//! The alarms game: players set a timer in a named room and leave, so the room sleeps. The invariant checks treat a
//! timer as a request from the room to itself.

use std::{sync::Arc, time::Duration};

use rand::RngExt;
use roomraft::{game::hosted, prelude::*, room::JoinTarget};

use super::{
    Shared,
    client::Client,
    observer::{acts, handles, note, saves},
};
use crate::rules::moments::Moment;

const TOWER: &str = "tower";
const PLAYERS: usize = 3;
/// Keys of the named rooms. There are only three, so that players race to create the same room.
const KEYS: [&str; 3] = ["north", "s\u{fc}d", "su\u{308}d"];

#[derive(Default, Serialize, Deserialize)]
struct Tower {
    moment: Moment,
    /// How many timers have yet to fire.
    waiting: u32,
}

#[derive(Deserialize)]
enum Input {
    Set { after_ms: u64 },
}

impl Room for Tower {
    type Input = Input;
    const CONFIG: RoomConfig = RoomConfig::new().reconnect_grace(Duration::from_secs(1));
    const SAVING: SaveConfig = SaveConfig::new().sleep_after(Duration::ZERO);

    fn on_request(&mut self, ctx: &mut RoomContext, _: &Player, input: Input) -> Result<Value, RoomError> {
        let Input::Set { after_ms } = input;
        saves(ctx, "on_request", &mut self.moment);
        let name = format!("timer {} of room {}", self.moment, ctx.id());
        ctx.set_timer(&name, Duration::from_millis(after_ms), &());
        note(ctx, |rules| rules.requests.accepted(name, self.moment));
        self.waiting += 1;
        Ok(json!({ "moment": self.moment }))
    }

    fn on_timer(&mut self, ctx: &mut RoomContext, name: &str, _: Value) {
        saves(ctx, "on_timer", &mut self.moment);
        handles(ctx, name, self.moment);
        self.waiting -= 1;
    }

    fn on_restore(&mut self, ctx: &mut RoomContext) -> Result<(), RoomError> {
        acts(ctx, "on_restore");
        Ok(())
    }
}

pub(super) fn define(manager: &DistributedRoomManager) {
    manager.define_named(TOWER, Tower::CONFIG, hosted::<Tower>).expect("a valid type");
}

pub(super) fn start(shared: &Arc<Shared>) {
    for number in 0..PLAYERS {
        tokio::spawn(play(Client::new(number, shared)));
    }
}

async fn play(mut client: Client) {
    while client.plays() {
        client.pause(10..2_000).await;
        let tower = RoomId::named(TOWER, KEYS[client.dice.random_range(0..KEYS.len())]).expect("a valid key");
        let Some(mut seat) = client.join(JoinTarget::Room(tower), None).await else { continue };
        let order = json!({ "after_ms": client.dice.random_range(0..5_000_u64) });
        if let Some(Ok(_)) = client.request(&mut seat, "set", order).await {
            client.served();
            client.leave(seat).await;
        }
    }
}

/// Describes any unfinished work, based on the stored snapshots.
pub(super) fn unfinished(shared: &Shared) -> Option<String> {
    let records = shared.records.lock();
    let waiting = records.saved().find(|(_, record)| record.state["waiting"] != 0);
    let awake =
        || records.saved().find(|(_, record)| !record.is_asleep()).map(|(room, _)| format!("room {room} stays awake"));
    waiting.map(|(room, _)| format!("a timer of room {room} does not fire")).or_else(awake).or_else(|| {
        shared.world.rules(|rules| rules.games.requests.unfinished(|moment| rules.games.outputs.is_stored(moment)))
    })
}
