//! The chests game: players compete for the one prize in each room. The hook that awards the prize also ends the room.

use std::sync::Arc;

use roomraft::{game::hosted, prelude::*};

use super::{
    Shared, bank,
    client::{Client, any},
    observer::{acts, saves},
};
use crate::rules::moments::Moment;

const CHEST: &str = "chest";
const PLAYERS: usize = 3;

#[derive(Default, Serialize, Deserialize)]
struct Chest {
    moment: Moment,
    is_empty: bool,
}

#[derive(Deserialize)]
enum Input {
    Take,
}

impl Room for Chest {
    type Input = Input;
    const CONFIG: RoomConfig = RoomConfig::new().max_players(2).auto_dispose(false);

    fn on_request(&mut self, ctx: &mut RoomContext, _: &Player, _: Input) -> Result<Value, RoomError> {
        if std::mem::replace(&mut self.is_empty, true) {
            return Err("it is empty".into());
        }
        saves(ctx, "on_request", &mut self.moment);
        // Every kind of output has to wait for the save.
        ctx.broadcast("taken", &json!({ "moment": self.moment }), None);
        ctx.request(bank::VAULT, "credit", &self.moment, |_: &mut Self, _, _: Result<Value, _>| {});
        ctx.dispose("it is empty");
        Ok(json!({ "moment": self.moment }))
    }

    fn on_restore(&mut self, ctx: &mut RoomContext) -> Result<(), RoomError> {
        acts(ctx, "on_restore");
        Ok(())
    }

    fn on_dispose(&mut self, ctx: &mut RoomContext) {
        acts(ctx, "on_dispose");
    }
}

pub(super) fn define(manager: &DistributedRoomManager) {
    manager.define(CHEST, Chest::CONFIG, hosted::<Chest>).expect("a valid type");
    bank::define_vault(manager);
}

pub(super) fn start(shared: &Arc<Shared>) {
    for number in 0..PLAYERS {
        tokio::spawn(play(Client::new(number, shared)));
    }
}

async fn play(mut client: Client) {
    while client.plays() {
        client.pause(10..300).await;
        let Some(mut seat) = client.join(any(CHEST), None).await else { continue };
        client.pause(10..1_000).await;
        if let Some(Ok(_)) = client.request(&mut seat, "take", Value::Null).await {
            client.shared.world.check(|rules, _| rules.games.prizes.won(seat.room.as_str(), client.id.as_str()));
            client.served();
        }
    }
}

pub(super) fn unfinished(shared: &Shared) -> Option<String> {
    let records = shared.records.lock();
    shared.world.rules(|rules| rules.games.prizes.unfinished(|chest| records.has(chest)))
}
