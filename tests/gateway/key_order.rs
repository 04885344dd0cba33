//! A map keeps its order wherever its room goes. Only a view leaves its keys where players have them.

use std::{sync::Arc, time::Duration};

use futures_util::StreamExt;
use roomraft::{adapter::Consistency, game::Step, model::RoomRegistration, prelude::*};
use test_support::{ordered_map::OrderedMap, player::Player as Client, wait::until};
use tokio_tungstenite::tungstenite::Message;

use crate::{
    backends::on_every_backend,
    cluster::{RELAY, address, builder, built, relay, relaying},
    raw::Raw,
};

/// `Extra` has the fields that a release adds. `VERSION` is its state version.
#[derive(Default, Serialize, Deserialize)]
struct Table<Extra, const VERSION: u32> {
    turns: OrderedMap<String, u32>,
    #[serde(flatten)]
    extra: Extra,
}

#[derive(Default, Serialize, Deserialize)]
struct Nothing {}

#[derive(Default, Serialize, Deserialize)]
struct Stakes {
    #[serde(default)]
    stakes: u32,
}

impl<Extra, const VERSION: u32> Room for Table<Extra, VERSION>
where
    Extra: Default + Serialize + serde::de::DeserializeOwned + Send + 'static,
{
    type Input = ();
    const CONFIG: RoomConfig = RoomConfig::new().state_version(VERSION).reconnect_grace(Duration::ZERO);
    const SAVING: SaveConfig = SaveConfig::new().sleep_after(Duration::ZERO);

    fn on_create(&mut self, _: &mut RoomContext, _: Value) -> Result<(), RoomError> {
        self.turns = OrderedMap(["amy", "zoe", "bob"].map(|name| (name.to_owned(), 0)).into());
        Ok(())
    }

    /// Changes nothing but the order.
    fn on_join(&mut self, _: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        self.turns.0.rotate_left(1);
        player.send("turns", &self.turns.0.iter().map(|(name, _)| name.as_str()).collect::<Vec<_>>().join(" "));
        Ok(())
    }

    fn upgrade(_: u32, mut state: Value) -> Result<Value, RoomError> {
        state["stakes"] = json!(5);
        Ok(state)
    }
}

async fn start<R: Room>(adapter: Arc<dyn DistributedAdapter>) -> Server {
    let options = ManagerOptions::default();
    let server =
        built(builder(MemoryAdapter::default(), "unused").adapter(adapter).distributed(options).relay(relay())).await;
    server.named::<R>("table").expect("a valid type");
    server.start().await.expect("the backend is there");
    server
}

async fn next_turns(server: &Server) -> (Client, Value) {
    let client = Client::connect(&address(server)).await.expect("connected");
    let (mut client, _) = client.join_with(json!({ "roomType": "table", "roomKey": "1" })).await.expect("a seat");
    let turns = client.heard("turns").await.expect("the room greets");
    (client, turns)
}

on_every_backend!(order_survives_moves_sleep_and_stops);
async fn order_survives_moves_sleep_and_stops([first, second]: [Arc<dyn DistributedAdapter>; 2]) {
    let (a, b) =
        tokio::join!(Box::pin(start::<Table<Nothing, 1>>(first)), Box::pin(start::<Table<Nothing, 1>>(second)));
    let (mut ada, turns) = next_turns(&a).await;
    assert_eq!(turns, "zoe bob amy");

    let id = RoomId::named("table", "1").expect("a valid key");
    let (from, to) = if a.manager().room(&id).is_some() { (&a, &b) } else { (&b, &a) };
    from.manager().migrate_room(&id, &to.manager().options().server_id).await.expect("a move");
    let (mut ben, turns) = next_turns(to).await;
    assert_eq!(turns, "bob amy zoe");

    for player in [&mut ada, &mut ben] {
        player.call("LeaveRoom", json!({})).await.expect("it leaves");
    }
    until("its sleep", async || {
        let record = a.manager().adapter().room(&id, Consistency::Linearizable).await.expect("a backend");
        record.filter(RoomRegistration::is_asleep).ok_or("awake")
    })
    .await;
    assert_eq!(next_turns(&a).await.1, "amy zoe bob");

    a.stop(false).await.expect("stopped");
    assert_eq!(next_turns(&b).await.1, "zoe bob amy");
}

#[tokio::test]
async fn order_survives_releases_that_add_upgrade_or_remove_a_field() {
    async fn turns_in<R: Room>(memory: &MemoryAdapter) -> Value {
        let server = start::<R>(Arc::new(memory.sibling())).await;
        let (_, turns) = next_turns(&server).await;
        server.stop(true).await.expect("stopped");
        turns
    }
    let memory = MemoryAdapter::default();
    assert_eq!(turns_in::<Table<Nothing, 1>>(&memory).await, "zoe bob amy");
    assert_eq!(turns_in::<Table<Stakes, 1>>(&memory).await, "bob amy zoe");
    assert_eq!(turns_in::<Table<Stakes, 2>>(&memory).await, "amy zoe bob");
    assert_eq!(turns_in::<Table<Nothing, 2>>(&memory).await, "zoe bob amy");
}

#[derive(Default, Serialize, Deserialize)]
struct Ballot {}

#[derive(Deserialize)]
enum Vote {
    Rank(Vec<OrderedMap<String, u64>>),
}

impl Room for Ballot {
    type Input = Vote;

    fn on_input(&mut self, _: &mut RoomContext, player: &Player, Vote::Rank(ranks): Vote) -> Result<(), RoomError> {
        player.send("ranked", &ranks[0].0);
        Ok(())
    }
}

#[tokio::test]
async fn order_survives_messages_and_requests_also_through_a_relay() {
    let [owner, gateway, _] = relaying().await;
    owner.room::<Ballot>("ballot").expect("a valid type");
    let room = owner.manager().create(&"ballot".parse().expect("a name"), Value::Null).await.expect("a room");
    let vote = r#""type":"rank","data":[{"zoe":1,"amy":2.0,"bob":"9007199254740993"}]"#;
    for server in [&owner, &gateway] {
        let client = Client::connect(&address(server)).await.expect("connected");
        let (mut client, _) = client.join_with(json!({ "roomId": room.id() })).await.expect("a seat");
        for packet in [
            format!(r#"[3,"RoomMessage",{{{vote}}}]"#),
            format!(r#"[3, "RoomMessage", {{{vote}}}]"#),
            format!(r#"[3,"RoomMessage",{{"type":"$request","data":{{"id":1,{vote}}}}}]"#),
        ] {
            client.send_text(&packet).await.expect("connected");
            let ranks = client.heard("ranked").await.expect("an answer");
            assert_eq!(ranks, json!([["zoe", 1], ["amy", 2], ["bob", "9007199254740993"]]), "{packet}");
        }
    }
}

#[tokio::test]
async fn relay_room_passes_on_keys_and_large_numbers_as_they_were_sent() {
    let [server, ..] = relaying().await;
    let (mut ada, _) = Client::join(&address(&server), RELAY).await.expect("a seat");
    let mut ben = Client::join(&address(&server), RELAY).await.expect("a seat").0.into_socket();
    let sent = r#"{"z":1000000000000000000,"a":0}"#;
    for message in [format!(r#""move","data":{sent}"#), format!(r#""$set","data":{{"key":"k","value":{sent}}}"#)] {
        ada.send_text(&format!(r#"[3,"RoomMessage",{{"type":{message}}}]"#)).await.expect("connected");
        let heard = loop {
            let packet = ben.next().await.expect("an open socket").expect("a packet").to_string();
            if packet.contains(r#""z":"#) {
                break packet;
            }
        };
        assert!(heard.contains(sent), "{heard}");
    }
}

#[tokio::test]
async fn relay_room_rewrites_only_what_a_client_would_misread() {
    let [server, ..] = relaying().await;
    let (mut ada, place) = Client::join(&address(&server), RELAY).await.expect("a seat");
    let mut ben = Client::join(&address(&server), RELAY).await.expect("a seat").0.into_socket();
    let plain = r#"{"z": [{"y": 0.30000000000000004, "x": true}], "from": "\u0041\" 1e3:"}"#;
    for (sent, expected) in [
        (plain, plain),
        (r#"{"z":"x","a":0,"z":2}"#, r#"{"z":2,"a":0}"#),
        (r#"{"z":[{"y":1,"y":2}],"a":0}"#, r#"{"z":[{"y":2}],"a":0}"#),
        (r#"{"z":0.0000012345678901234567,"a":0}"#, r#"{"z":1.2345678901234567e-6,"a":0}"#),
        (r#"{"z":0e999,"a":0}"#, r#"{"z":0.0,"a":0}"#),
    ] {
        let packet = format!(r#"[3,"RoomMessage",{{"type":"move","data":{sent},"from":"ben"}}]"#);
        ada.send_text(&packet).await.expect("connected");
        let heard = loop {
            let packet = ben.next().await.expect("an open socket").expect("a packet").to_string();
            if packet.contains(r#""move""#) {
                break packet;
            }
        };
        assert!(heard.contains(&format!(r#"{{"data":{expected},"from":"{}"}}"#, place.player_id)), "{heard}");
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Hands {}

impl Room for Hands {
    type Input = ();
    const CONFIG: RoomConfig = RoomConfig::new().tick_rate(10);
    const STEPS: bool = true;

    fn on_step(&mut self, _: &mut RoomContext, player: &Player, step: Step) -> Result<(), RoomError> {
        let maps: [OrderedMap<String, u32>; 2] = [player.data_as()?, step.read()?];
        player.send("keys", &maps.map(|map| map.0.into_iter().map(|(key, _)| key).collect::<String>()));
        Ok(())
    }
}

#[tokio::test]
async fn order_of_player_data_and_steps_survives_a_relay_and_a_move() {
    let [owner, gateway, _] = relaying().await;
    owner.room::<Hands>("hands").expect("a valid type");
    let room = owner.manager().create(&"hands".parse().expect("a name"), Value::Null).await.expect("a room");
    gateway.room::<Hands>("hands").expect("a valid type");
    let mut ada = Client::connect(&address(&gateway)).await.expect("connected");
    let join = format!(r#"[0,1,"JoinRoom",{{"roomId":"{}","playerData":{{"z":1,"a":2}}}}]"#, room.id());
    ada.send_text(&join).await.expect("connected");
    ada.send_text(r#"[8,1,{"y":1,"b":2}]"#).await.expect("connected");
    assert_eq!(ada.heard("keys").await.expect("an answer"), json!(["za", "yb"]));

    owner.manager().migrate_room(room.id(), &gateway.manager().options().server_id).await.expect("a move");
    // It repeats the last input, which the room has saved.
    ada.send_text("[8,2]").await.expect("connected");
    assert_eq!(ada.heard("keys").await.expect("an answer"), json!(["za", "yb"]));
}

#[derive(Serialize, Deserialize)]
struct Ranking {
    scores: OrderedMap<u32, u32>,
}

impl Default for Ranking {
    fn default() -> Self {
        Self { scores: OrderedMap((0..5000).map(|player| (player, 0)).collect()) }
    }
}

#[derive(Deserialize)]
enum Turn {
    LastWins,
}

impl Room for Ranking {
    type Input = Turn;

    fn on_input(&mut self, _: &mut RoomContext, _: &Player, Turn::LastWins: Turn) -> Result<(), RoomError> {
        self.scores.0.rotate_right(1);
        self.scores.0[0].1 += 1;
        Ok(())
    }
}

async fn next_binary(raw: &mut Raw) -> Vec<u8> {
    loop {
        if let Message::Binary(bytes) = raw.next().await.expect("a connection").expect("a message") {
            return bytes.to_vec();
        }
    }
}

#[tokio::test]
async fn key_that_moves_in_a_view_keeps_its_place_for_early_and_late_players() {
    let [server, ..] = relaying().await;
    server.room::<Ranking>("ranking").expect("a valid type");
    let join = json!([0, 1, "JoinRoom", { "roomType": "ranking", "compactState": true }]);
    let tape = |view: &Ranking| {
        let mut tape = roomraft::internals::Tape::default();
        tape.write(view).expect("it is JSON");
        tape
    };
    let (mut early, mut late, mut unmoved) = (Raw::to(&server).await, Raw::to(&server).await, Ranking::default());
    early.say(join.clone()).await;
    next_binary(&mut early).await;
    for winner in [4999, 4998] {
        let before = tape(&unmoved);
        unmoved.scores.0[winner].1 += 1;
        early.say(json!([3, "RoomMessage", { "type": "lastWins" }])).await;
        let patch = next_binary(&mut early).await;
        assert!(patch.len() < 100, "{} bytes", patch.len());
        assert_eq!(Some(patch), tape(&unmoved).compact_changes(&before, false));
    }
    late.say(join).await;
    assert!(next_binary(&mut late).await == tape(&unmoved).to_compact(false), "the late player has another order");
}
