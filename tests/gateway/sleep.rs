//! Empty rooms sleep until a join, message, request or timer wakes them.

use std::{sync::Arc, time::Duration};

use futures_util::future::join_all;
use roomraft::{
    adapter::{Consistency, carry_over},
    game::TestGame,
    gateway::GatewayConfig,
    internals::internal_registry,
    model::{
        DistributedEvent, EventKind, EventPayload, NewRoom, NewServer, RoomClaim, RoomQuery, RoomRegistration,
        RoomSnapshot, RoomType, RoomTypeSpec, ServerEpoch, ServerId,
    },
    prelude::*,
    room::RoomOrder,
};
use test_support::{player::Player as Client, wait::until};
use tokio::time::sleep;

use crate::{
    backends::on_every_backend,
    cluster::{address, builder, built, relay},
    raw::{Raw, code},
};

/// The minimum time a room stays awake.
const LINGER: Duration = Duration::from_millis(500);

#[derive(Default, Serialize, Deserialize)]
struct Den {
    notes: Vec<String>,
}

impl Room for Den {
    type Input = ();
    const CONFIG: RoomConfig = RoomConfig::new().reconnect_grace(Duration::ZERO);
    const SAVING: SaveConfig = SaveConfig::new().sleep_after(Duration::ZERO).expire_after(Duration::from_mins(10));

    fn on_join(&mut self, _: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        self.notes.push("join".to_owned());
        player.send("notes", &self.notes);
        Ok(())
    }

    /// If `data` is a number, sets a timer for that many milliseconds.
    fn on_remote_message(&mut self, ctx: &mut RoomContext, note: &str, data: Value) {
        self.notes.push(note.to_owned());
        if let Some(ms) = data.as_u64() {
            ctx.set_timer("timer", Duration::from_millis(ms), &());
        }
    }

    fn on_timer(&mut self, _: &mut RoomContext, name: &str, _: Value) {
        self.notes.push(name.to_owned());
    }

    fn on_remote_request(&mut self, _: &mut RoomContext, _: RoomRequest) -> Result<Value, RoomError> {
        Ok(json!(self.notes))
    }
}

pub(crate) async fn start(adapter: Arc<dyn DistributedAdapter>) -> Server {
    start_with::<Den>(adapter, ManagerOptions::default()).await
}

async fn start_with<R: Room>(adapter: Arc<dyn DistributedAdapter>, options: ManagerOptions) -> Server {
    let builder = builder(MemoryAdapter::default(), "unused").adapter(adapter).distributed(options);
    let server = built(builder.relay(relay())).await;
    server.named::<R>("den").expect("a valid type");
    server.room::<R>("cave").expect("a valid type");
    server.start().await.expect("the backend is there");
    server
}

async fn pair([first, second]: [Arc<dyn DistributedAdapter>; 2]) -> (Server, Server) {
    tokio::join!(Box::pin(start(first)), Box::pin(start(second)))
}

pub(crate) fn den(number: usize) -> RoomId {
    RoomId::named("den", &number.to_string()).expect("a valid key")
}

pub(crate) async fn tell(manager: &DistributedRoomManager, room_id: &RoomId, note: &str, timer_ms: Option<u64>) {
    manager.send_to_remote_room(room_id, note, json!(timer_ms), None).await.expect("the message is sent");
}

/// Sends a room message directly to `manager`'s server, as if that server still owned the room.
async fn tell_late(manager: &DistributedRoomManager, room_id: &RoomId, note: &str) {
    let server_id = &manager.options().server_id;
    let late = DistributedEvent {
        kind: EventKind::RoomMessage,
        server_id: Some(server_id.clone()),
        room_id: Some(room_id.clone()),
        payload: EventPayload::Message { message_type: note.to_owned(), data: Value::Null, player_id: None },
        timestamp: 0,
        revision: None,
    };
    internal_registry(&**manager.adapter())
        .expect("built in")
        .send_to_server(server_id, late)
        .await
        .expect("the message is sent");
}

async fn asleep(adapter: &dyn DistributedAdapter) -> Option<u64> {
    internal_registry(adapter)?.sleeping_room_count().await.ok()
}

/// Joins and leaves; returns the room's id and its notes.
async fn visit(server: &Server, input: Value) -> (RoomId, Value) {
    let client = Client::connect(&address(server)).await.expect("connected");
    let (mut client, place) = client.join_with(input).await.expect("a seat");
    let notes = client.heard("notes").await.expect("the room greets");
    client.call("LeaveRoom", json!({})).await.expect("it leaves");
    (place.room_id.parse().expect("an id"), notes)
}

/// Waits until the room is asleep and its snapshot contains `notes`.
pub(crate) async fn sleeps_with(adapter: &dyn DistributedAdapter, room_id: &RoomId, notes: &[&str]) {
    until(&format!("the sleep of {room_id} with {notes:?}"), async || {
        let saved = adapter.load_snapshot(room_id).await.expect("a backend").map(|snapshot| snapshot.state);
        let record = adapter.room(room_id, Consistency::Linearizable).await.expect("a backend");
        let has_notes = saved.as_ref().is_some_and(|state| state["state"]["notes"] == json!(notes));
        if has_notes && record.as_ref().is_some_and(RoomRegistration::is_asleep) {
            Ok(())
        } else {
            Err((saved, record))
        }
    })
    .await;
}

async fn joins_messages_timers_and_requests_wake_a_room(adapters: [Arc<dyn DistributedAdapter>; 2]) {
    let (a, b) = pair(adapters).await;
    let adapter = &**a.manager().adapter();
    let (id, _) = visit(&a, json!({ "roomType": "cave" })).await;
    sleeps_with(adapter, &id, &["join"]).await;
    let public = RoomQuery { is_private: Some(false), ..RoomQuery::default() };
    assert_eq!(adapter.rooms(&public, Consistency::Linearizable).await.expect("a backend"), []);
    assert_eq!(adapter.rooms(&RoomQuery::default(), Consistency::Linearizable).await.expect("a backend").len(), 1);
    let totals = adapter.totals(&a.manager().options().server_id).await.expect("a backend");
    assert_eq!((totals.rooms, totals.own_rooms, asleep(adapter).await), (1, 0, Some(1)));

    assert_eq!(visit(&b, json!({ "roomId": id })).await.1, json!(["join", "join"]));
    sleeps_with(adapter, &id, &["join", "join"]).await;
    tell(a.manager(), &id, "message", Some(2_000)).await;
    sleeps_with(adapter, &id, &["join", "join", "message", "timer"]).await;
    let notes: Vec<String> = b.manager().request(&id, "notes", &(), Duration::from_secs(30)).await.expect("it wakes");
    assert_eq!(notes.len(), 4);
}
on_every_backend!(joins_messages_timers_and_requests_wake_a_room);

async fn nothing_is_lost_while_a_room_falls_asleep(adapters: [Arc<dyn DistributedAdapter>; 2]) {
    let (a, b) = pair(adapters).await;
    let (a, b) = (&a, &b);
    join_all((0..24_u16).map(async |number| {
        let (id, server) = (den(number.into()), [a, b][usize::from(number % 2)]);
        // The message and a join may arrive in either order. Both record the text "join", so the order does not matter.
        tell(a.manager(), &id, "join", None).await;
        sleep(LINGER.saturating_sub(Duration::from_millis(10)) + Duration::from_millis(2) * number.into()).await;
        if number % 4 < 2 {
            visit(server, json!({ "roomId": id })).await;
        } else {
            tell(server.manager(), &id, "join", None).await;
        }
        sleeps_with(&**a.manager().adapter(), &id, &["join", "join"]).await;
    }))
    .await;
}
on_every_backend!(nothing_is_lost_while_a_room_falls_asleep);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn rooms_sleep_and_wake_on_a_sharded_redis_cluster() {
    let redis = test_support::redis::RedisCluster::start();
    let handles = |prefix: &str| {
        let options = || RedisOptions { prefix: prefix.to_owned(), shards: 4, ..RedisOptions::new(redis.urls()) };
        [(); 2].map(|()| Arc::new(RedisAdapter::new(options()).accept_no_aof(true)) as _)
    };
    Box::pin(joins_messages_timers_and_requests_wake_a_room(handles("one:"))).await;
    Box::pin(nothing_is_lost_while_a_room_falls_asleep(handles("two:"))).await;
}

#[derive(Default, Serialize, Deserialize)]
struct BriefDen;

impl Room for BriefDen {
    type Input = ();
    const SAVING: SaveConfig = SaveConfig::new().sleep_after(Duration::ZERO).expire_after(Duration::from_millis(1));
}

async fn shorter_expiry_applies_once_the_old_release_is_gone([first, second]: [Arc<dyn DistributedAdapter>; 2]) {
    let (old, connected) = tokio::join!(Box::pin(start(first)), second.connect());
    connected.expect("the backend is there");
    tell(old.manager(), &den(0), "first", None).await;
    sleeps_with(&*second, &den(0), &["first"]).await;
    let _new = start_with::<BriefDen>(Arc::clone(&second), ManagerOptions::default()).await;
    visit(&old, json!({ "roomId": den(0) })).await;
    sleeps_with(&*second, &den(0), &["first", "join"]).await;
    old.manager().stop(true).await.expect("it stops");
    until("the expiry", async || asleep(&*second).await.filter(|left| *left == 0).ok_or(())).await;
}
on_every_backend!(shorter_expiry_applies_once_the_old_release_is_gone);

#[tokio::test]
async fn stop_without_drain_keeps_an_awake_room() {
    let memory = MemoryAdapter::default();
    let first = start(Arc::new(memory.sibling())).await;
    let (_client, place) = Client::join(&address(&first), "cave").await.expect("a seat");
    first.manager().stop(false).await.expect("it stops");
    let second = start(Arc::new(memory)).await;
    assert_eq!(visit(&second, json!({ "roomId": place.room_id })).await.1, json!(["join", "join"]));
}

/// A Raft follower may apply a commit after the writer has received its response.
async fn lagging_server_never_loads_a_stale_snapshot(adapters: [Arc<dyn DistributedAdapter>; 2]) {
    tokio::try_join!(adapters[0].connect(), adapters[1].connect()).expect("the backend is there");
    let (server_id, room_type): (ServerId, RoomType) =
        ("host".parse().expect("an id"), "den$named$single$private".parse().expect("a type"));
    let epoch =
        adapters[0].register_server(NewServer::new(server_id.clone(), "127.0.0.1", 1)).await.expect("a backend");
    let server = ServerEpoch { server_id, epoch };
    for round in 0..20 {
        let (writer, reader) = (&adapters[round % 2], &adapters[1 - round % 2]);
        let room = NewRoom { room_id: Some(den(0)), ..NewRoom::new(room_type.clone(), RoomTypeSpec::default()) };
        let record = writer.register_room(&server, room).await.expect("the name is free");
        for version in 1..=2 {
            let snapshot = RoomSnapshot {
                room_id: den(0),
                room_type: room_type.clone(),
                state: json!(round),
                players: Vec::new(),
                was_joined: false,
                version,
                timestamp: 0,
            };
            writer.save_snapshot(record.epoch, &snapshot).await.expect("it is saved");
            assert_eq!(reader.load_snapshot(&record.room_id).await.expect("a backend"), Some(snapshot));
        }
        writer.unregister_room(&record.room_epoch(), "the next round").await.expect("it ends");
    }
}
on_every_backend!(lagging_server_never_loads_a_stale_snapshot);

/// A message can reach a room's former owner after the room has gone to sleep. The former owner must then wake the room
/// itself. Otherwise a server that always learns of ownership changes late could forward the message forever.
#[tokio::test(start_paused = true)]
async fn former_owner_wakes_a_sleeping_room_and_delivers_messages_in_order() {
    let cluster = TestGame::new().named::<Den>("den").start(3).await;
    for id in (0..12).map(den) {
        tell(&cluster.manager(0), &id, "first", None).await;
        let owner = async || {
            until("the room's start", async || (0..3).find(|at| cluster.manager(*at).room(&id).is_some()).ok_or(()))
                .await
        };
        let former = owner().await;
        let manager = cluster.manager(former);
        sleeps_with(&**manager.adapter(), &id, &["first"]).await;
        for note in ["second", "third"] {
            tell_late(&manager, &id, note).await;
        }
        assert_eq!(owner().await, former);
        sleeps_with(&**manager.adapter(), &id, &["first", "second", "third"]).await;
    }
}

#[derive(Default, Serialize, Deserialize)]
struct DenWithNewField {
    depth: u32,
}

impl Room for DenWithNewField {
    type Input = ();
}

async fn join_wakes_room_elsewhere_if_restore_fails([first, second]: [Arc<dyn DistributedAdapter>; 2]) {
    let (good, connected) = tokio::join!(Box::pin(start(first)), second.connect());
    connected.expect("the backend is there");
    let id = den(0);
    tell(good.manager(), &id, "first", None).await;
    sleeps_with(&**good.manager().adapter(), &id, &["first"]).await;
    let bad = start_with::<DenWithNewField>(second, ManagerOptions::default()).await;
    let answer = until("a final answer", async || {
        let mut raw = Raw::with(&bad, &[]).await.expect("connected");
        let answer = raw.call("JoinRoom", json!({ "roomId": id })).await;
        if answer[0] == 2 && code(&answer) == "UNAVAILABLE" { Err(answer) } else { Ok(answer) }
    })
    .await;
    assert!(answer[2]["sessionToken"].is_string(), "{answer}");
}
on_every_backend!(join_wakes_room_elsewhere_if_restore_fails);

async fn message_wakes_room_elsewhere_if_restore_fails([first, second]: [Arc<dyn DistributedAdapter>; 2]) {
    // Without failover, only a message makes this server claim a room.
    let passive = ManagerOptions { enable_failover: false, ..ManagerOptions::default() };
    let (good, connected) = tokio::join!(Box::pin(start_with::<Den>(first, passive)), second.connect());
    connected.expect("the backend is there");
    let (manager, adapter) = (good.manager(), &**good.manager().adapter());
    let mut rooms = Vec::new();
    for number in 0..6 {
        for input in [json!({ "roomId": den(number) }), json!({ "roomType": "cave", "metadata": { "n": number } })] {
            rooms.push(visit(&good, input).await.0);
        }
    }
    join_all(rooms.iter().map(|id| sleeps_with(adapter, id, &["join"]))).await;
    let bad = start_with::<DenWithNewField>(second, ManagerOptions::default()).await;
    let (late, usual) = rooms.split_at(4);
    for id in late {
        let room = adapter.room(id, Consistency::Linearizable).await.expect("a backend").expect("a room").room_epoch();
        let claimant = bad.manager().server_epoch().expect("it is registered");
        adapter.claim_room(RoomClaim { claimant, room }).await.expect("it sleeps");
    }
    for id in late {
        until("the room's failure", async || {
            let record = adapter.room(id, Consistency::Linearizable).await.expect("a backend").expect("a room");
            record.server_id.map_or(Ok(()), Err)
        })
        .await;
        tell_late(bad.manager(), id, "message").await;
    }
    // Each message wakes its room on a random server.
    join_all(usual.iter().map(|id| tell(manager, id, "message", None))).await;
    join_all(rooms.iter().map(|id| sleeps_with(adapter, id, &["join", "message"]))).await;
}
on_every_backend!(message_wakes_room_elsewhere_if_restore_fails);

async fn timers_and_admin_commands_work_after_moving_to_another_backend(adapters: [Arc<dyn DistributedAdapter>; 2]) {
    let memory = MemoryAdapter::default();
    let (former, (a, _b), id) = (start(Arc::new(memory.sibling())).await, pair(adapters).await, den(1));
    memory.connect().await.expect("memory");
    tell(former.manager(), &id, "message", Some(4_000)).await;
    sleeps_with(&memory, &id, &["message"]).await;
    former.manager().stop(true).await.expect("it stops");
    let adapter = &**a.manager().adapter();
    assert_eq!(carry_over(&memory, adapter).await.expect("both answer").carried, std::slice::from_ref(&id));
    sleeps_with(adapter, &id, &["message", "timer"]).await;

    a.manager().order(&id, &RoomOrder::Lock).await.expect("it wakes");
    sleeps_with(adapter, &id, &["message", "timer"]).await;
    let client = Client::connect(&address(&a)).await.expect("connected");
    let refused = client.join_with(json!({ "roomId": id })).await.err().expect("it is locked");
    assert_eq!(refused.code(), "NOT_FOUND");
    a.manager().drain().await;
    a.manager().order(&id, &RoomOrder::Dispose { reason: "unused".to_owned() }).await.expect("it is deleted");
    assert_eq!(adapter.rooms(&RoomQuery::default(), Consistency::Linearizable).await.expect("a backend"), []);
}
on_every_backend!(timers_and_admin_commands_work_after_moving_to_another_backend);

#[tokio::test]
async fn sleeping_room_counts_towards_quota_for_a_day() {
    let trusted_proxies = vec!["127.0.0.1".parse().expect("a range")];
    let gateway = GatewayConfig { trusted_proxies, ..GatewayConfig::default() };
    let memory = MemoryAdapter::default();
    let server = built(builder(memory.sibling(), "a").gateway(gateway).rooms_per_address(1)).await;
    server.named::<Den>("den").expect("a valid type");
    server.start().await.expect("the backend is there");
    let join = async |number| {
        let mut raw = Raw::with(&server, &[("x-forwarded-for", "192.0.2.1")]).await.expect("connected");
        raw.call("JoinRoom", json!({ "roomId": den(number) })).await
    };
    assert_eq!(join(1).await[0], 1);
    sleeps_with(&**server.manager().adapter(), &den(1), &["join"]).await;
    assert_eq!(code(&join(2).await), "INVALID_REQUEST");

    tokio::time::pause();
    tokio::time::advance(Duration::from_hours(24)).await;
    tokio::time::resume();
    until("another room", async || Some(join(2).await).filter(|answer| answer[0] == 1).ok_or("refused")).await;
}

#[tokio::test(start_paused = true)]
async fn sleeping_rooms_fire_timers_once_despite_a_crash_and_later_expire() {
    let mut cluster = TestGame::new().named::<Den>("den").start(3).await;
    let (manager, rooms) = (cluster.manager(0), (0..240).map(den).collect::<Vec<_>>());
    for id in &rooms {
        tell(&manager, id, "message", Some(10_000)).await;
    }
    sleep(Duration::from_secs(8)).await;
    assert!(asleep(&**manager.adapter()).await == Some(240) && manager.rooms().is_empty());
    let has_woken_some = |place: &usize| !cluster.manager(*place).rooms().is_empty();
    let victim = until("the first timers", async || (0..3).find(has_woken_some).ok_or("all sleep")).await;
    cluster.kill(victim).await;
    let survivor = cluster.manager((victim + 1) % 3);
    let adapter = &**survivor.adapter();
    for id in &rooms {
        sleeps_with(adapter, id, &["message", "timer"]).await;
    }
    sleep(Duration::from_secs(601)).await;
    assert_eq!(adapter.rooms(&RoomQuery::default(), Consistency::Linearizable).await.unwrap(), []);
}
