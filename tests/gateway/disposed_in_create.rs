//! A room that ends in its `on_create` refuses the joins that were meant for it, and gives its reason.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use async_trait::async_trait;
use roomraft::{
    adapter::{Consistency, DistributedAdapter, MemoryAdapter},
    matchmaking::Queue,
    model::{RoomId, RoomQuery},
    room::{GroupRequest, RoomConfig, RoomContext, RoomError, RoomHooks},
    server::Server,
};
use serde_json::{Value, json};
use test_support::{
    player::{CallError, Player},
    queues::{Seeker, join_input},
    wait::until,
};
use tokio::sync::watch;

use crate::{
    backends::on_every_backend,
    cluster::{address, builder, relay},
};

/// The rooms whose `on_create` has begun, and whether it may go on.
struct Creations {
    count: AtomicUsize,
    may_end: watch::Sender<bool>,
}

struct Race(Arc<Creations>);

#[async_trait]
impl RoomHooks for Race {
    async fn on_create(&mut self, ctx: &mut RoomContext, options: Value) -> Result<(), RoomError> {
        self.0.count.fetch_add(1, Ordering::SeqCst);
        self.0.may_end.subscribe().wait_for(|may_end| *may_end).await.expect("a sender");
        if options["map"] != "ice" {
            ctx.dispose("unknown map");
        }
        Ok(())
    }
}

/// Only `owner` runs rooms, so `gateway` relays or redirects its players.
struct Fixture {
    owner: Server,
    gateway: Server,
    creations: Arc<Creations>,
}

impl Fixture {
    async fn start([first, second]: [Arc<dyn DistributedAdapter>; 2], relays: bool) -> Self {
        let build = async |name, adapter| {
            let builder = builder(MemoryAdapter::default(), name).adapter(adapter);
            if relays { builder.relay(relay()) } else { builder }.build().await.expect("a free port")
        };
        let owner = Box::pin(build("a", first)).await;
        let gateway = Box::pin(build("b", second)).await;
        let creations = Arc::new(Creations { count: AtomicUsize::new(0), may_end: watch::Sender::new(true) });
        let shared = Arc::clone(&creations);
        let race = move || Race(Arc::clone(&shared));
        owner.define("race", RoomConfig::new(), race.clone()).expect("a valid type");
        owner.manager().define_named("club", RoomConfig::new(), race).expect("a valid type");
        owner.queue("ranked", Queue::new("race")).expect("a valid queue");
        tokio::try_join!(owner.start(), gateway.start()).expect("the backend is there");
        gateway.manager().servers().await.expect("the backend is there");
        Self { owner, gateway, creations }
    }

    async fn redirecting() -> Self {
        let memory = MemoryAdapter::default();
        Self::start([Arc::new(memory.sibling()), Arc::new(memory)], false).await
    }

    fn take_count(&self) -> usize {
        self.creations.count.swap(0, Ordering::SeqCst)
    }

    async fn until_gone(&self, seat: &Value) {
        let room_id = RoomId::new(seat["roomId"].as_str().expect("a room")).expect("a valid id");
        until("the room's end", async || {
            let has_begun = self.creations.count.load(Ordering::SeqCst) > 0;
            (has_begun && self.owner.manager().room(&room_id).is_none()).then_some(()).ok_or(&room_id)
        })
        .await;
    }
}

async fn join(server: &Server, input: Value) -> Result<(), CallError> {
    Player::connect(&address(server)).await?.join_with(input).await.map(drop)
}

fn on_map(map: &str) -> Value {
    json!({ "roomType": "race", "options": { "map": map } })
}

fn refusal() -> CallError {
    CallError::Refused { code: "INVALID_REQUEST".to_owned(), message: "unknown map".to_owned() }
}

on_every_backend!(local_and_relayed_players_get_the_reason);
async fn local_and_relayed_players_get_the_reason(adapters: [Arc<dyn DistributedAdapter>; 2]) {
    let fixture = Fixture::start(adapters, true).await;
    let private = json!({ "roomType": "race", "private": true, "options": { "map": "lava" } });
    for server in [&fixture.owner, &fixture.gateway] {
        for input in [on_map("lava"), private.clone(), json!({ "roomId": "club:chess" })] {
            assert_eq!(join(server, input.clone()).await, Err(refusal()), "{input} at {}", address(server));
            let rooms = fixture.take_count();
            assert!(rooms <= 2, "{rooms} rooms for {input}");
        }
    }
    assert_eq!(join(&fixture.gateway, on_map("ice")).await, Ok(()));
}

#[tokio::test]
async fn redirected_player_who_arrives_after_the_end_gets_the_reason() {
    let fixture = Fixture::redirecting().await;
    let mut player = Player::connect(&address(&fixture.gateway)).await.expect("a connection");
    let mut input = on_map("lava");
    input["reservations"] = true.into();
    input["private"] = true.into();
    let seat = player.call("JoinRoom", input).await.expect("a redirect");
    fixture.until_gone(&seat).await;
    assert_eq!(join(&fixture.owner, join_input(&seat)).await, Err(refusal()));
    assert_eq!(fixture.take_count(), 1);
}

#[tokio::test]
async fn players_of_a_match_get_the_reason() {
    let fixture = Fixture::redirecting().await;
    let enter = async || Seeker::enter(&address(&fixture.owner), None, json!({ "queue": "ranked" })).await;
    for mut seeker in [enter().await.expect("a ticket"), enter().await.expect("a ticket")] {
        let seat = seeker.matched().await;
        assert_eq!(seeker.player.join_with(join_input(&seat)).await.map(drop), Err(refusal()));
    }
    assert_eq!(fixture.take_count(), 1);
}

#[tokio::test]
async fn player_who_has_found_that_room_gets_one_with_its_own_options() {
    let fixture = Fixture::redirecting().await;
    fixture.creations.may_end.send_replace(false);
    let end = async {
        until("both seats", async || {
            let rooms = fixture
                .owner
                .manager()
                .adapter()
                .rooms(&RoomQuery::default(), Consistency::Local)
                .await
                .expect("the backend is there");
            rooms.iter().any(|room| room.seat_count == 2).then_some(()).ok_or(rooms)
        })
        .await;
        fixture.creations.may_end.send_replace(true);
    };
    // The creator holds its seat, but never arrives.
    let mut creator = Player::connect(&address(&fixture.gateway)).await.expect("a connection");
    let mut input = on_map("lava");
    input["reservations"] = true.into();
    creator.call("JoinRoom", input).await.expect("a redirect");
    assert_eq!(tokio::join!(join(&fixture.owner, on_map("ice")), end).0, Ok(()));
    assert_eq!(fixture.take_count(), 2);
}

#[tokio::test]
async fn reservation_in_such_a_room_succeeds() {
    let fixture = Fixture::redirecting().await;
    let request = GroupRequest::new("race".parse().expect("a name"), vec!["ada".parse().expect("an id")]);
    fixture.gateway.manager().reserve(request).await.expect("`on_create` has succeeded");
}
