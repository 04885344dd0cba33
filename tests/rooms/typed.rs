//! Rooms with typed state and messages.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, atomic::Ordering},
    time::Duration,
};

use roomraft::{
    adapter::{Consistency, DistributedAdapter},
    game::hosted,
    model::{RoomId, RoomQuery, RoomState, ServerStatus},
    prelude::*,
};
use tokio::sync::{Semaphore, oneshot};

use crate::fixtures::{
    cluster::{Guest, backend, bare, eventually, flaky_backend, record, say},
    flaky::Flaky,
};

#[derive(Deserialize)]
enum Order {
    /// Buys an item. The confirmation waits for the save.
    Buy(String),
    Wave,
    /// Looks up the price asynchronously.
    Ask,
    /// Disposes of the room.
    Close,
}

#[derive(Default, Serialize, Deserialize)]
struct Shop {
    sold: BTreeMap<String, PlayerId>,
    waves: u32,
    price: Option<u32>,
    till: Vec<u32>,
}

/// A mock price service.
struct Prices(Mutex<Option<oneshot::Receiver<u32>>>);

impl Room for Shop {
    type Input = Order;
    const CONFIG: RoomConfig = RoomConfig::new().max_players(3);

    fn on_input(&mut self, ctx: &mut RoomContext, player: &Player, order: Order) -> Result<(), RoomError> {
        match order {
            Order::Buy(thing) => {
                if self.sold.contains_key(&thing) {
                    return Err("it is sold already".into());
                }
                self.sold.insert(thing.clone(), player.id().clone());
                ctx.save();
                ctx.set_metadata([("sold", self.sold.len())].into_iter().collect());
                player.send("bought", &thing);
            }
            Order::Wave => {
                self.waves += 1;
                ctx.broadcast("wave", &self.waves, None);
            }
            Order::Close => {
                self.waves = 0;
                ctx.dispose("closing time");
            }
            Order::Ask => {
                let answer = ctx.shared::<Prices>().0.lock().ok().and_then(|mut answer| answer.take());
                ctx.wait_for(async { answer?.await.ok() }, |shop: &mut Self, ctx, price| {
                    shop.price = price;
                    ctx.broadcast("price", &price, None);
                });
            }
        }
        Ok(())
    }

    fn view(&self) -> impl Serialize {
        json!({ "sold": self.sold, "waves": self.waves })
    }

    fn view_for(&self, player: &PlayerId) -> impl Serialize {
        self.sold.values().filter(|owner| *owner == player).count()
    }
}

async fn serving(backend: &Arc<dyn DistributedAdapter>, name: &str) -> DistributedRoomManager {
    let manager = bare(backend, name, |_| {});
    manager.define("probe", Shop::CONFIG, hosted::<Shop>).expect("a valid type");
    manager.start().await.expect("the backend is there");
    manager
}

/// Waits for the player's next `$state` message. Returns its content, and `true` for a full state rather than a patch.
async fn state(guest: &mut Guest) -> (Value, bool) {
    loop {
        let packet = guest.next().await;
        if packet[2]["type"] == "$state" {
            return (packet[2]["data"].clone(), packet[2]["whole"] == true);
        }
    }
}

#[tokio::test]
async fn players_get_the_full_state_and_then_patches() {
    let backend = backend();
    let manager = serving(&backend, "s1").await;
    let (mut ann, mut ben) = (Guest::new("ann"), Guest::new("ben"));
    ann.enter(&manager).await;
    assert_eq!(state(&mut ann).await, (json!({ "sold": {}, "waves": 0 }), true));
    say(&manager, &ann, "buy", json!("sword")).await;
    assert_eq!(state(&mut ann).await, (json!({ "sold": { "sword": "ann" } }), false));
    assert_eq!(ann.next_of("$own").await, 1, "what only she sees");
    ben.enter(&manager).await;
    assert_eq!(state(&mut ben).await, (json!({ "sold": { "sword": "ann" }, "waves": 0 }), true));
    assert_eq!(ben.next_of("$own").await, 0);
    say(&manager, &ben, "buy", json!("sword")).await;
    assert_eq!(ben.next_of("$error").await["message"], "it is sold already");
    say(&manager, &ben, "steal", json!("sword")).await;
    let problem = ben.next_of("$error").await["message"].to_string();
    assert!(problem.contains("steal") && problem.contains("buy"), "{problem}");
    say(&manager, &ben, "wave", Value::Null).await;
    assert_eq!(state(&mut ann).await, (json!({ "waves": 1 }), false), "nothing was sent since that she has already");
}

#[tokio::test]
async fn shared_and_private_updates_are_paired_only_if_both_views_change() {
    let manager = serving(&backend(), "s1").await;
    let (mut ann, mut ben) = (Guest::new("ann"), Guest::new("ben"));
    let next = async |guest: &mut Guest, count| {
        let mut names = Vec::new();
        for _ in 0..count {
            let packet = guest.next().await;
            names.push(packet[2]["type"].as_str().or(packet[1].as_str()).unwrap_or_default().to_owned());
        }
        names
    };
    for guest in [&mut ann, &mut ben] {
        guest.enter(&manager).await;
        assert_eq!(next(guest, 4).await[1..], ["$both", "$state", "$own"], "after the response");
    }
    say(&manager, &ann, "buy", json!("sword")).await;
    assert_eq!(next(&mut ann, 4).await, ["$both", "$state", "$own", "bought"]);
    say(&manager, &ann, "wave", Value::Null).await;
    assert_eq!(next(&mut ben, 3).await, ["$state", "$state", "wave"]);
}

#[tokio::test]
async fn output_is_held_until_the_save_completes() {
    let flaky = Arc::<Flaky>::default();
    let gate = flaky.save_gate.get_or_init(|| Semaphore::new(0));
    let backend = Arc::clone(&flaky) as Arc<dyn DistributedAdapter>;
    let manager = serving(&backend, "s1").await;
    let (mut ann, ben) = (Guest::new("ann"), Guest::new("ben"));
    let room = ann.enter(&manager).await.room_id;
    ben.enter(&manager).await;
    ann.next_of("$own").await;
    let sold = async || record(&backend, &room).await.and_then(|room| room.metadata.value("sold").cloned());

    say(&manager, &ann, "buy", json!("sword")).await;
    say(&manager, &ben, "wave", Value::Null).await;
    say(&manager, &ann, "buy", json!("shield")).await;
    eventually("the save begins", async || flaky.saving.load(Ordering::SeqCst) == 1).await;
    // The room still handles joins while the save is pending.
    let cyd = Guest::new("cyd");
    cyd.enter(&manager).await;
    assert_eq!((ann.waiting(), sold().await), (0, None), "but nobody hears of it");

    gate.add_permits(1);
    assert_eq!(ann.next_of("bought").await, "sword");
    assert_eq!(ann.next_of("wave").await, 1, "in order");
    assert_eq!(ann.next_of("bought").await, "shield");
    eventually("the room's record is new", async || sold().await == Some(json!(2))).await;
    let kept = backend.load_snapshot(&room).await.expect("connected").expect("it was saved");
    assert_eq!(kept.state["state"]["sold"], json!({ "shield": "ann", "sword": "ann" }));
}

#[tokio::test]
async fn held_output_is_dropped_if_ownership_is_lost() {
    let (root, flaky) = flaky_backend();
    flaky.save_gate.get_or_init(|| Semaphore::new(0));
    let backend = Arc::clone(&flaky) as Arc<dyn DistributedAdapter>;
    let manager = serving(&backend, "s1").await;
    let mut ann = Guest::new("ann");
    ann.enter(&manager).await;
    state(&mut ann).await;
    say(&manager, &ann, "buy", json!("sword")).await;
    eventually("the save begins", async || flaky.saving.load(Ordering::SeqCst) == 1).await;
    root.unregister_server(&manager.server_epoch().expect("registered")).await.expect("connected");
    let left = loop {
        let packet = ann.next().await;
        assert_ne!(packet[2]["type"], "bought", "she was told of a sword that nobody else knows of");
        if packet[2]["type"] == "$left" {
            break packet;
        }
    };
    assert_eq!(left[2]["data"]["roomId"].as_str().map(|id| id.starts_with("probe")), Some(true));
}

#[tokio::test]
async fn room_handles_input_during_async_work() {
    let backend = backend();
    let manager = serving(&backend, "s1").await;
    let (answer, asked) = oneshot::channel();
    manager.share(Prices(Mutex::new(Some(asked))));
    let mut ann = Guest::new("ann");
    ann.enter(&manager).await;
    say(&manager, &ann, "ask", Value::Null).await;
    say(&manager, &ann, "wave", Value::Null).await;
    assert_eq!(ann.next_of("wave").await, 1);
    answer.send(12).expect("the room waits");
    assert_eq!(ann.next_of("price").await, 12);
}

#[tokio::test]
async fn migration_waits_for_pending_async_work() {
    let backend = backend();
    let (manager, other) = (serving(&backend, "s1").await, serving(&backend, "s2").await);
    let (answer, asked) = oneshot::channel();
    manager.share(Prices(Mutex::new(Some(asked))));
    let mut ann = Guest::new("ann");
    let room = ann.enter(&manager).await.room_id;
    say(&manager, &ann, "ask", Value::Null).await;
    let (mover, moved_room, target) = (manager.clone(), room.clone(), other.options().server_id.clone());
    let moving = tokio::spawn(async move { mover.migrate_room(&moved_room, &target).await });
    // Yield so that the migration request reaches the room's mailbox.
    tokio::task::yield_now().await;
    say(&manager, &ann, "wave", Value::Null).await;
    assert_eq!(ann.next_of("wave").await, 1, "it moves only once the work is done");
    answer.send(12).expect("the room waits");
    assert_eq!(ann.next_of("price").await, 12);
    moving.await.expect("no panic").expect("moved");
    assert!(other.room(&room).is_some());
}

/// A room that starts async work on every tick, so that some work is always pending.
#[derive(Default, Serialize, Deserialize)]
struct Curious;

impl Room for Curious {
    type Input = Order;
    const CONFIG: RoomConfig = RoomConfig::new().tick_rate(2);

    fn on_tick(&mut self, ctx: &mut RoomContext, _: f32) {
        ctx.wait_for(tokio::time::sleep(Duration::from_millis(900)), |_: &mut Self, _, ()| {});
    }
}

#[tokio::test(start_paused = true)]
async fn continuous_async_work_does_not_block_migration() {
    let backend = backend();
    let [manager, other] = ["s1", "s2"].map(|name| bare(&backend, name, |_| {}));
    for manager in [&manager, &other] {
        manager.define("probe", Curious::CONFIG, hosted::<Curious>).expect("a valid type");
        manager.start().await.expect("the backend is there");
    }
    let room = Guest::new("ann").enter(&manager).await.room_id;
    tokio::time::sleep(Duration::from_secs(2)).await;
    manager.migrate_room(&room, &other.options().server_id).await.expect("moved");
    assert!(other.room(&room).is_some());
}

#[tokio::test]
async fn players_get_the_final_state_on_dispose() {
    let backend = backend();
    let manager = serving(&backend, "s1").await;
    let mut ann = Guest::new("ann");
    ann.enter(&manager).await;
    say(&manager, &ann, "wave", Value::Null).await;
    while state(&mut ann).await.0["waves"] != 1 {}
    say(&manager, &ann, "close", Value::Null).await;
    assert_eq!(state(&mut ann).await.0, json!({ "sold": {}, "waves": 0 }), "whole: the last changes may not have come");
    assert_eq!(ann.next_of("$left").await["reason"], "closing time");
}

#[tokio::test]
async fn stop_waits_for_pending_async_work() {
    let backend = backend();
    let manager = serving(&backend, "s1").await;
    let (answer, asked) = oneshot::channel();
    manager.share(Prices(Mutex::new(Some(asked))));
    let ann = Guest::new("ann");
    let room = ann.enter(&manager).await.room_id;
    say(&manager, &ann, "ask", Value::Null).await;
    let stopping = tokio::spawn(async move { manager.stop(true).await });
    eventually("the server drains", async || {
        let servers = backend.servers(Consistency::Linearizable).await.expect("connected");
        servers.iter().all(|server| server.status == ServerStatus::Draining)
    })
    .await;
    answer.send(12).expect("the room waits");
    stopping.await.expect("no panic").expect("connected");
    let kept = backend.load_snapshot(&room).await.expect("connected").expect("a snapshot");
    assert_eq!(kept.state["state"]["price"], 12, "{}", kept.state);
}

/// A newer version of `Shop` whose snapshots the old version cannot read.
#[derive(Default, Serialize, Deserialize)]
struct Bank {
    till: Vec<u32>,
}

impl Room for Bank {
    type Input = ();
    const CONFIG: RoomConfig = RoomConfig::new().state_version(2);
}

#[tokio::test]
async fn room_is_parked_with_a_reason_if_its_snapshot_is_too_new() {
    let backend = backend();
    let new = bare(&backend, "new", |_| {});
    new.define("probe", Bank::CONFIG, hosted::<Bank>).expect("a valid type");
    new.start().await.expect("connected");
    let ann = Guest::new("ann");
    let room: RoomId = ann.enter(&new).await.room_id;
    new.save_snapshot(&room).await.expect("it saves");
    new.stop(true).await.expect("connected");
    let old = serving(&backend, "old").await;
    let reason = async || record(&backend, &room).await.and_then(|room| room.failure.map(|failure| failure.reason));
    eventually("the old server has tried", async || reason().await.is_some()).await;
    let reason = reason().await.unwrap_or_default();
    assert!(reason.contains("saved by version 2") && reason.contains("version 1"), "{reason}");
    assert_eq!(record(&backend, &room).await.map(|room| room.state), Some(RoomState::Parked));
    tokio::time::timeout(Duration::from_secs(5), old.stop(false)).await.expect("in time").expect("connected");
}

/// A match that reports its result to the lobby.
#[derive(Default, Serialize, Deserialize)]
struct Duel {
    lobby: Option<RoomId>,
    /// Makes saving fail when non-empty, because JSON cannot represent tuple keys.
    broken: BTreeMap<(u8, u8), u8>,
}

#[derive(Deserialize)]
enum Move {
    Win(RoomId),
    Break,
}

impl Room for Duel {
    type Input = Move;

    fn on_input(&mut self, ctx: &mut RoomContext, player: &Player, input: Move) -> Result<(), RoomError> {
        match input {
            Move::Win(lobby) => {
                ctx.send_to_room(&lobby, "won", player.id());
                self.lobby = Some(lobby);
                ctx.dispose("it is decided");
            }
            Move::Break => {
                self.broken.insert((1, 1), 1);
                ctx.lock();
                ctx.save();
                player.send("broken", &());
            }
        }
        Ok(())
    }

    fn on_dispose(&mut self, ctx: &mut RoomContext) {
        if let Some(lobby) = &self.lobby {
            ctx.send_to_room(lobby, "over", &());
        }
    }

    fn view(&self) -> impl Serialize {}
}

#[derive(Default, Serialize, Deserialize)]
struct Lobby;

impl Room for Lobby {
    type Input = ();

    fn on_remote_message(&mut self, ctx: &mut RoomContext, message_type: &str, data: Value) {
        ctx.broadcast(message_type, &data, None);
    }
}

async fn with_duels(backend: &Arc<dyn DistributedAdapter>) -> DistributedRoomManager {
    let manager = bare(backend, "s1", |_| {});
    manager.define("probe", Lobby::CONFIG, hosted::<Lobby>).expect("a valid type");
    manager.define("duel", Duel::CONFIG, hosted::<Duel>).expect("a valid type");
    manager.start().await.expect("connected");
    manager
}

async fn duel(manager: &DistributedRoomManager, guest: &Guest) {
    let duel = "duel".try_into().expect("a valid type");
    let (id, connection) = (guest.id.clone(), guest.connection.clone());
    manager.join_or_create(&duel, id, connection, Value::Null).await.expect("a seat");
}

#[tokio::test]
async fn remote_messages_sent_during_disposal_arrive() {
    let manager = with_duels(&backend()).await;
    let (mut ann, ben) = (Guest::new("ann"), Guest::new("ben"));
    let lobby = ann.enter(&manager).await.room_id;
    duel(&manager, &ben).await;
    say(&manager, &ben, "win", json!(lobby)).await;
    assert_eq!(ann.next_of("won").await, "ben");
    assert_eq!(ann.next_of("over").await, Value::Null);
}

#[tokio::test]
async fn failed_save_drops_output_but_room_continues() {
    let manager = with_duels(&backend()).await;
    let mut ben = Guest::new("ben");
    duel(&manager, &ben).await;
    for _ in 0..3 {
        say(&manager, &ben, "break", Value::Null).await;
        say(&manager, &ben, "nonsense", Value::Null).await;
        loop {
            let packet = ben.next().await;
            assert_ne!(packet[2]["type"], "broken", "nobody else could ever know of it");
            if packet[2]["type"] == "$error" {
                break;
            }
        }
    }
    eventually("the room's record shows that it is locked", async || {
        let rooms = manager.query_distributed_rooms(&RoomQuery::default()).await.expect("connected");
        rooms.iter().all(|room| room.is_locked)
    })
    .await;
}

/// A room whose shared view changes from a string to an object.
#[derive(Default, Serialize, Deserialize)]
struct Cards {
    turn: Option<u32>,
}

#[derive(Deserialize)]
enum Deal {
    Next,
}

impl Room for Cards {
    type Input = Deal;

    fn on_input(&mut self, _: &mut RoomContext, _: &Player, _: Deal) -> Result<(), RoomError> {
        self.turn = Some(self.turn.map_or(0, |turn| turn + 1));
        Ok(())
    }

    fn view(&self) -> impl Serialize {
        self.turn.map_or(json!("waiting"), |turn| json!({ "turn": turn }))
    }

    fn view_for(&self, player: &PlayerId) -> impl Serialize {
        json!([player])
    }
}

#[tokio::test]
async fn both_views_are_resent_in_full_when_the_shared_view_changes_type() {
    let backend = backend();
    let manager = bare(&backend, "s1", |_| {});
    manager.define("probe", Cards::CONFIG, hosted::<Cards>).expect("a valid type");
    manager.start().await.expect("connected");
    let mut ann = Guest::new("ann");
    ann.enter(&manager).await;
    assert_eq!(state(&mut ann).await, (json!("waiting"), true));
    assert_eq!(ann.next_of("$own").await, json!(["ann"]));
    say(&manager, &ann, "next", Value::Null).await;
    assert_eq!(state(&mut ann).await, (json!({ "turn": 0 }), true));
    assert_eq!(ann.next_of("$own").await, json!(["ann"]));
    say(&manager, &ann, "next", Value::Null).await;
    assert_eq!(state(&mut ann).await, (json!({ "turn": 1 }), false));
}

#[tokio::test]
async fn rejoining_on_the_same_connection_resends_the_full_state() {
    let backend = backend();
    let manager = serving(&backend, "s1").await;
    let (mut ann, ben) = (Guest::new("ann"), Guest::new("ben"));
    ben.enter(&manager).await;
    for _ in 0..2 {
        ann.enter(&manager).await;
        assert!(state(&mut ann).await.1, "it is whole");
        manager.leave(&ann.id, "for a moment").await;
    }
}

/// A room whose snapshot fails to deserialize while `laps` is empty.
#[derive(Default, Serialize, Deserialize)]
struct Race {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    laps: Vec<f32>,
}

impl Room for Race {
    type Input = ();

    fn on_error(&mut self, ctx: &mut RoomContext, error: &RoomError) {
        ctx.broadcast("trouble", &error.to_string(), None);
    }
}

#[tokio::test]
async fn unrestorable_state_is_reported_at_save_time() {
    let manager = bare(&backend(), "s1", |options| options.snapshot_interval = Duration::from_millis(50));
    manager.define("probe", Race::CONFIG, hosted::<Race>).expect("a valid type");
    manager.start().await.expect("connected");
    let mut ann = Guest::new("ann");
    ann.enter(&manager).await;
    let trouble = ann.next_of("trouble").await;
    assert!(trouble.as_str().is_some_and(|text| text.contains("missing field `laps`")), "{trouble}");
}
