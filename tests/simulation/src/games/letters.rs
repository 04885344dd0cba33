//! The letters game: programs send series of messages to named rooms, which meanwhile move, sleep and end.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use rand::{RngExt, rngs::StdRng};
use roomraft::{game::hosted, prelude::*, room::RoomOrder};
use tokio::time::sleep;

use super::{
    Shared,
    client::Client,
    observer::{acts, gets_letter},
};
use crate::server::Server;

const POSTBOX: &str = "postbox";
const WRITERS: usize = 2;
const KEYS: [&str; 3] = ["a", "b", "c"];

#[derive(Default, Serialize, Deserialize)]
struct Postbox {
    letters: u64,
}

impl Room for Postbox {
    type Input = ();
    const SAVING: SaveConfig = SaveConfig::new().sleep_after(Duration::ZERO);

    fn on_remote_message(&mut self, ctx: &mut RoomContext, _: &str, data: Value) {
        acts(ctx, "on_remote_message");
        gets_letter(ctx, serde_json::from_value(data).expect("a letter's number"));
        self.letters += 1;
    }
}

pub(super) fn define(manager: &DistributedRoomManager) {
    manager.define_named(POSTBOX, Postbox::CONFIG, hosted::<Postbox>).expect("a valid type");
}

pub(super) fn start(shared: &Arc<Shared>) {
    shared.world.rules(|rules| rules.games.letters.faults.clone_from(&shared.faults));
    for number in 0..WRITERS {
        tokio::spawn(play(Client::new(number, shared)));
    }
}

async fn play(mut client: Client) {
    while client.plays() {
        client.pause(10..1_000).await;
        let (mut writer, mut operator) = (client.connect(), client.connect());
        let dice = &mut client.dice;
        // The few letters to other rooms find some of them asleep.
        let usual = any_postbox(dice);
        let rooms = (0..dice.random_range(20..60))
            .map(|_| if dice.random_bool(0.1) { any_postbox(dice) } else { usual.clone() });
        let rooms: Vec<RoomId> = rooms.collect();
        let (order, delay) = (any_order(dice, client.shared.nodes), Duration::from_millis(dice.random_range(0..80)));
        tokio::spawn(async move {
            sleep(delay).await;
            // The room may be gone, or on that server already.
            operator.call(|server, _| async move { server.manager.order(&usual, &order).await }).await
        });
        if writer.call(|server, _| write(server, rooms)).await == Some(true) {
            client.served();
        }
    }
}

/// Sends one letter after the other. Returns whether all are sent.
async fn write(server: Arc<Server>, rooms: Vec<RoomId>) -> bool {
    if !server.manager.is_serving() {
        return false;
    }
    let (world, mut last) = (&server.world, BTreeMap::new());
    for room in rooms {
        let (previous, now_ms) = (last.get(&room).copied(), world.now_ms());
        let number = world.rules(|rules| rules.games.letters.begun(room.as_str(), server.node, previous, now_ms));
        let error = server.manager.send_to_remote_room(&room, "letter", json!(number), None).await.err();
        world.check(|rules, now_ms| {
            rules.games.letters.returned(number, error.as_ref().map(ToString::to_string), now_ms)
        });
        if error.is_some() {
            return false;
        }
        last.insert(room, number);
    }
    true
}

fn any_postbox(dice: &mut StdRng) -> RoomId {
    RoomId::named(POSTBOX, KEYS[dice.random_range(0..KEYS.len())]).expect("a valid key")
}

fn any_order(dice: &mut StdRng, nodes: usize) -> RoomOrder {
    if dice.random_bool(0.3) {
        return RoomOrder::Dispose { reason: "it is emptied".to_owned() };
    }
    RoomOrder::Move { to: format!("s{}", dice.random_range(0..nodes)).parse().expect("a valid name") }
}
