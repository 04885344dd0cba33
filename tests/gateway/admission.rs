//! Admission and leaving, for direct and relayed players.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering::SeqCst},
    },
    time::Duration,
};

use roomraft::{gateway::GatewayConfig, prelude::*, room::GroupRequest};
use test_support::{
    player::{CallError, Player as Client},
    queues::{Seeker, join_input},
    wait::until,
};
use tokio::time::sleep;

use crate::{
    backends::on_every_backend,
    cluster::{address, builder, relay},
    logins::AnyProfile,
};

type Adapters = [Arc<dyn DistributedAdapter>; 2];
/// The database: it counts the finished writes of `on_leave`.
type Leaves = Arc<AtomicU32>;

#[derive(Default, Serialize, Deserialize)]
struct Club {}

impl Room for Club {
    type Input = ();
    const CONFIG: RoomConfig = RoomConfig::new().max_players(20).spectators(4).auto_dispose(false);

    async fn admit(applicant: Applicant) -> Result<Value, AdmissionError> {
        let (login, leaves) = (applicant.login_as::<Value>()?, applicant.shared::<Leaves>().load(SeqCst));
        sleep(Duration::from_millis(if login["sub"] == "slow" { 3500 } else { 1 })).await;
        if login["sub"] == "eve" {
            return Err(AdmissionError::refused(if applicant.is_spectator() { "no watching" } else { "no playing" }));
        }
        Ok(json!({ "name": login["sub"], "leaves": leaves }))
    }

    fn on_join(&mut self, _: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        player.send("profile", &player.admission_as::<Value>()?);
        Ok(())
    }

    fn on_leave(&mut self, ctx: &mut RoomContext, _: &Player, _: &str) {
        let write = sleep(Duration::from_millis(150));
        ctx.wait_for(write, |_: &mut Self, ctx, ()| _ = ctx.shared::<Leaves>().fetch_add(1, SeqCst));
    }
}

/// Starts the rooms' owner, and a server without room types, which relays all its players.
async fn start([first, second]: Adapters, queue: Queue) -> [Server; 2] {
    let build = async |adapter, name| {
        let gateway = GatewayConfig { ping_interval: Duration::from_mins(10), ..GatewayConfig::default() };
        let builder = builder(MemoryAdapter::default(), name).adapter(adapter).gateway(gateway).relay(relay());
        builder.authentication(AnyProfile).build().await.expect("a free port")
    };
    let (owner, other) = tokio::join!(Box::pin(build(first, "a")), Box::pin(build(second, "b")));
    owner.manager().share(Leaves::default());
    owner.room::<Club>("club").and(owner.named::<Club>("guild")).expect("valid types");
    owner.queue("ranked", queue).expect("a valid queue");
    tokio::try_join!(Box::pin(owner.start()), Box::pin(other.start())).expect("the backend is there");
    other.manager().servers().await.expect("a read that shows the owner");
    [owner, other]
}

fn memory() -> Adapters {
    let memory = MemoryAdapter::default();
    [Arc::new(memory.sibling()), Arc::new(memory)]
}

async fn log_in(gateway: &Server, name: &str) -> Client {
    let mut client = Client::connect(&address(gateway)).await.expect("a connection");
    client.call("Authenticate", json!({ "token": json!({ "sub": name }).to_string() })).await.expect("a login");
    client
}

async fn seek(gateway: &Server, name: &str) -> Seeker {
    let token = json!({ "sub": name }).to_string();
    Seeker::enter(&address(gateway), Some(&token), json!({ "queue": "ranked" })).await.expect("a ticket")
}

fn refusal(message: &str) -> CallError {
    CallError::Refused { code: "INVALID_REQUEST".into(), message: message.into() }
}

async fn every_way_in_is_checked(adapters: Adapters) {
    let [owner, other] = start(adapters, Queue::new("club")).await;
    for (gateway, name) in [(&owner, "eve"), (&other, "eve"), (&owner, "ada"), (&other, "bob")] {
        let id: PlayerId = name.parse().expect("an id");
        let group =
            GroupRequest { private: true, ..GroupRequest::new("club".parse().expect("a type"), vec![id.clone()]) };
        let seats = gateway.manager().reserve(group).await.expect("a seat");
        let mut client = log_in(gateway, name).await;
        for (call, input) in [
            ("ReconnectRoom", json!({ "sessionToken": seats.players[&id] })),
            ("JoinRoom", json!({ "roomType": "club" })),
            ("JoinRoom", json!({ "roomId": seats.room_id })),
            ("JoinRoom", json!({ "roomType": "club", "private": true })),
            ("JoinRoom", json!({ "roomType": "guild", "roomKey": name })),
        ] {
            let error = client.call(call, input.clone()).await.err();
            assert_eq!(error, (name == "eve").then(|| refusal("no playing")), "{input}");
            if error.is_none() {
                assert_eq!(client.heard("profile").await.expect("connected")["name"], name, "{input}");
            }
        }
        let watching = client.call("JoinRoom", json!({ "roomId": seats.room_id, "watch": true })).await;
        assert_eq!(watching.err(), (name == "eve").then(|| refusal("no watching")));
    }
}

on_every_backend!(every_way_in_is_checked);

#[tokio::test]
async fn spectators_get_no_more_checks_than_their_room_has_places() {
    let [owner, _other] = start(memory(), Queue::new("club")).await;
    let room = owner.manager().create(&"club".parse().expect("a type"), Value::Null).await.expect("a room");
    let input = json!({ "roomId": room.id(), "watch": true });
    let watch = async || log_in(&owner, "slow").await.call("JoinRoom", input.clone()).await;
    let (first, ..) = futures_util::future::select_all((0..5).map(|_| Box::pin(watch()))).await;
    assert!(matches!(&first, Err(CallError::Refused { code, .. }) if code == "UNAVAILABLE"), "{first:?}");
}

#[tokio::test]
async fn next_check_reads_what_on_leave_wrote() {
    for gateway in 0..2 {
        let servers = start(memory(), Queue::new("club")).await;
        let mut ada = log_in(&servers[gateway], "ada").await;
        // Ada leaves by joining another room, and by a call.
        for (leaves, key) in ["red", "blue", "green"].into_iter().enumerate() {
            if key == "green" {
                ada.call("LeaveRoom", json!({})).await.expect("a response");
            }
            ada.call("JoinRoom", json!({ "roomType": "guild", "roomKey": key })).await.expect("a seat");
            assert_eq!(ada.heard("profile").await.expect("connected")["leaves"], leaves, "gateway {gateway}");
        }
    }
}

#[tokio::test]
async fn queue_refills_a_refused_seat() {
    let [owner, other] = start(memory(), Queue::new("club").seat_hold(Duration::from_mins(10))).await;
    let (ada, mut eve) = (seek(&owner, "ada").await, seek(&owner, "eve").await);
    let (_ada, place) = ada.play().await;
    let seat = join_input(&eve.matched().await);
    assert_eq!(log_in(&other, "eve").await.join_with(seat).await.err(), Some(refusal("no playing")));
    assert_eq!(seek(&owner, "bob").await.play().await.1.room_id, place.room_id);
}

#[tokio::test]
async fn queue_keeps_a_seat_during_a_slow_check() {
    let [owner, _other] = start(memory(), Queue::new("club").seat_hold(Duration::from_secs(1))).await;
    let (ada, slow) = (seek(&owner, "ada").await, seek(&owner, "slow").await);
    let late = async {
        let (ada, place) = ada.play().await;
        (ada, place, seek(&owner, "bob").await)
    };
    let ((_ada, place, mut bob), _slow) = tokio::join!(Box::pin(late), Box::pin(slow.play()));
    let _cyd = seek(&owner, "cyd").await;
    assert_ne!(bob.matched().await["roomId"], place.room_id);
}

#[tokio::test]
async fn ban_during_a_check_removes_the_player() {
    let [owner, _other] = start(memory(), Queue::new("club")).await;
    let (mut slow, guild) = (log_in(&owner, "slow").await, RoomId::named("guild", "red").expect("an id"));
    slow.send_text(&json!([0, 9, "JoinRoom", { "roomId": guild }]).to_string()).await.expect("sent");
    until("the room", async || owner.manager().room(&guild).ok_or("not yet")).await;
    owner.manager().ban(&"slow".parse().expect("an id"), Duration::from_hours(1)).await.expect("a ban");
    slow.heard("$left").await.expect("the player is removed");
}
