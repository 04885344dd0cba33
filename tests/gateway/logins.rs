//! Rooms see their players' logins after every kind of join and restore.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use metrics_exporter_prometheus::PrometheusBuilder;
use roomraft::{
    adapter::{Consistency, DistributedAdapter, MemoryAdapter},
    game::{TestRoom, hosted},
    gateway::{AuthError, Authenticator, User},
    model::{Login, NewServer},
    prelude::{self, Deserialize, Room, RoomConfig, RoomContext, RoomError, SaveConfig, Serialize},
    room::{Connection, ManagerOptions, RelayRoom, RoomHandle},
    server::Server,
};
use serde_json::{Value, json};
use test_support::{
    player::{Place, Player},
    wait::until,
};

use crate::{
    backends::on_every_backend,
    cluster::{address, builder, relay},
};

const SNAPSHOT_BYTES_MAX: usize = 1024 * 1024;

/// An authenticator that makes login optional. It parses the token as a JSON profile, with the player id in `sub`.
#[derive(Debug)]
pub(crate) struct AnyProfile;

#[async_trait]
impl Authenticator for AnyProfile {
    async fn authenticate(&self, token: &str) -> Result<User, AuthError> {
        let profile: Value = token.parse().expect("JSON");
        Ok(User { player_id: profile["sub"].as_str().expect("a sub").parse().expect("an id"), profile })
    }

    fn is_required(&self) -> bool {
        false
    }
}

fn profile(name: &str) -> Value {
    json!({ "sub": name, "roles": ["\"crew\"", "\\ \n é"] })
}

/// A room that is saved only at creation, after a join and on request. Its creation option sets the state size.
#[derive(Default, Serialize, Deserialize)]
struct Hall(String);

impl Room for Hall {
    type Input = ();
    const SAVING: SaveConfig = SaveConfig::new().snapshot_interval(Duration::from_hours(10_000));

    fn on_create(&mut self, _: &mut RoomContext, bytes: Value) -> Result<(), RoomError> {
        self.0 = "x".repeat(serde_json::from_value(bytes)?);
        Ok(())
    }

    fn view(&self) -> impl Serialize {}
}

async fn server(adapter: Arc<dyn DistributedAdapter>) -> Server {
    let builder = builder(MemoryAdapter::default(), "unused").adapter(adapter).distributed(ManagerOptions::default());
    let server = builder.relay(relay()).authentication(AnyProfile).build().await.expect("a free port");
    let config = RoomConfig::new().max_players(20).reconnect_grace(Duration::from_mins(5));
    server.define("hall", config.clone(), hosted::<Hall>).expect("a valid type");
    server.define("lounge", config, RelayRoom::default).expect("a valid type");
    server.start().await.expect("the backend is there");
    server
}

async fn pair(adapters: [Arc<dyn DistributedAdapter>; 2]) -> [Server; 2] {
    let [a, b] = adapters.map(|adapter| Box::pin(server(adapter)));
    tokio::join!(a, b).into()
}

async fn in_memory() -> [Server; 2] {
    let memory = MemoryAdapter::default();
    pair([Arc::new(memory.sibling()), Arc::new(memory)]).await
}

async fn hall(server: &Server, bytes: usize) -> RoomHandle {
    server.manager().create(&"hall".parse().expect("a type"), json!(bytes)).await.expect("a room")
}

async fn connect(gateway: &Server, profile: Option<&Value>) -> Player {
    let mut player = Player::connect(&address(gateway)).await.expect("a connection");
    if let Some(profile) = profile {
        player.call("Authenticate", json!({ "token": profile.to_string() })).await.expect("a login");
    }
    player
}

async fn join(gateway: &Server, room: &RoomHandle, profile: Option<&Value>) -> (Player, Place) {
    let input = json!({ "roomId": room.id(), "playerData": { "login": { "sub": "forged" } } });
    connect(gateway, profile).await.join_with(input).await.expect("a seat")
}

async fn reconnect(gateway: &Server, place: &Place, profile: Option<&Value>) -> Player {
    let mut player = connect(gateway, profile).await;
    player.call("ReconnectRoom", json!({ "sessionToken": place.session_token })).await.expect("its seat");
    player
}

fn seated(room: &RoomHandle, place: &Place) -> prelude::Player {
    room.player(&place.player_id.parse().expect("an id")).expect("it is in the room")
}

fn login(room: &RoomHandle, place: &Place) -> Login {
    seated(room, place).login()
}

async fn until_away(room: &RoomHandle, place: &Place) {
    until("the disconnect", async || if seated(room, place).connected() { Err("not yet") } else { Ok(()) }).await;
}

async fn move_to(to: &Server, from: &Server, room: &RoomHandle) -> RoomHandle {
    from.manager().migrate_room(room.id(), &to.manager().options().server_id).await.expect("a move");
    to.manager().room(room.id()).expect("it runs there")
}

/// The players are disconnected during the migration, so their logins can only come from the snapshot.
async fn room_receives_logins_and_keeps_them_after_migration(adapters: [Arc<dyn DistributedAdapter>; 2]) {
    let [a, b] = pair(adapters).await;
    let room = hall(&a, 0).await;
    let mut expected = Vec::new();
    for (gateway, name) in [(&a, Some("ada")), (&b, Some("bob")), (&a, None), (&b, None)] {
        let profile = name.map(profile);
        let (player, place) = join(gateway, &room, profile.as_ref()).await;
        player.cut();
        until_away(&room, &place).await;
        expected.push((place, profile.map_or(Login::Anonymous, Login::User)));
    }
    let assert_known = |room: &RoomHandle| {
        for (place, expected) in &expected {
            assert_eq!(login(room, place), *expected);
        }
    };
    assert_known(&room);
    let moved = move_to(&b, &a, &room).await;
    assert_known(&moved);

    let demoted = json!({ "sub": "ada", "roles": [] });
    for (place, _) in &expected {
        reconnect(&a, place, None).await;
        reconnect(&b, place, Some(&demoted)).await;
    }
    assert_known(&moved);
}

on_every_backend!(room_receives_logins_and_keeps_them_after_migration);

#[tokio::test]
async fn standby_copy_preserves_logins_across_a_crash() {
    let recorder = PrometheusBuilder::new().build_recorder();
    let _recording = metrics::set_default_local_recorder(&recorder);
    let [a, b] = in_memory().await;
    // In a room this large, a join does not trigger an early snapshot.
    let room = hall(&a, 100_000).await;
    room.save().await.expect("a snapshot");
    let profile = json!({ "sub": "ada", "roles": "r".repeat(20_000) });
    let (mut ada, place) = join(&a, &room, Some(&profile)).await;
    until("a copy with the login", async || {
        ada.say("unknown", Value::Null).await.expect("connected");
        let page = recorder.handle().render();
        let bytes = page.lines().find_map(|line| line.strip_prefix("roomraft_standby_bytes ")?.parse::<u32>().ok());
        if bytes > Some(120_000) { Ok(()) } else { Err(bytes) }
    })
    .await;
    let restarted = NewServer::new(a.manager().options().server_id.clone(), "a", 1);
    a.manager().adapter().register_server(restarted).await.expect("a registration that ends the first");
    a.manager().adapter().disconnect().await.expect("memory");
    ada.cut();
    let restored = async || b.manager().room(room.id()).filter(|room| room.player_count() == 1).ok_or("not yet");
    assert_eq!(login(&until("the takeover", restored).await, &place), Login::User(profile));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server and the program of the last release"]
async fn login_survives_a_move_to_the_last_release_and_back() {
    use roomraft::redis::{RedisAdapter, RedisOptions};

    use test_support::{process::Node, redis::RedisServer, releases::Release};

    let (redis, folder) = (RedisServer::start(&[]), tempfile::tempdir().expect("a folder"));
    let mut old = Node::new(folder.path(), "old")
        .with(&["--redis-url", &redis.url(), "--room", "lounge=relay,reconnect_grace_ms=300000"])
        .with_variable("ROOMRAFT_SECRET", "a secret of these tests");
    old.program = Some(Release::Last.program());
    old.start();
    old.ready().await;
    let new = server(Arc::new(RedisAdapter::new(RedisOptions::new([redis.url()])))).await;
    let room = new.manager().create(&"lounge".parse().expect("a type"), Value::Null).await.expect("a room");

    let by_old = Player::connect(&old.gateway).await.expect("a connection");
    let (_by_old, place) = by_old.join_with(json!({ "roomId": room.id() })).await.expect("a seat");
    assert_ne!(login(&room, &place), Login::Unknown);

    let (ada, place) = join(&new, &room, Some(&profile("ada"))).await;
    ada.cut();
    until_away(&room, &place).await;
    new.manager().migrate_room(room.id(), &"old".parse().expect("an id")).await.expect("it reads the snapshot");
    let (mut bob, _) = join(&new, &room, Some(&profile("bob"))).await;
    bob.heard("$state").await.expect("it reads the new gateway's frames");
    old.signal(nix::sys::signal::Signal::SIGTERM);
    let is_back = |room: &RoomHandle| room.player_count() == 3;
    let room = until("its return", async || new.manager().room(room.id()).filter(is_back).ok_or("not yet")).await;
    assert_eq!(login(&room, &place), Login::User(profile("ada")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn login_that_is_too_large_to_save_is_lost_until_the_user_reconnects() {
    let [a, b] = in_memory().await;
    let room = hall(&a, SNAPSHOT_BYTES_MAX - 2000).await;
    let (large, small) = (json!({ "sub": "ada", "roles": "\"".repeat(500) }), profile("bob"));
    let ((ada, adas), (bob, bobs)) = (join(&a, &room, Some(&large)).await, join(&a, &room, Some(&small)).await);
    ada.cut();
    bob.cut();
    until_away(&room, &adas).await;
    until_away(&room, &bobs).await;
    let room = move_to(&b, &a, &room).await;
    assert_eq!((login(&room, &adas), login(&room, &bobs)), (Login::Unknown, Login::User(small)));

    for other in [None, Some(&profile("eve"))] {
        reconnect(&a, &adas, other).await;
        assert_eq!(login(&room, &adas), Login::Unknown);
    }
    reconnect(&a, &adas, Some(&large)).await;
    assert_eq!(login(&room, &adas), Login::User(large));
}

#[derive(Default, Serialize, Deserialize)]
struct Backstage;

impl Room for Backstage {
    type Input = ();

    fn on_join(&mut self, _: &mut RoomContext, player: &prelude::Player) -> Result<(), RoomError> {
        #[derive(Deserialize)]
        struct Claims {
            roles: Vec<String>,
        }
        if player.login_as::<Claims>()?.roles.is_empty() { Err("crew only".into()) } else { Ok(()) }
    }
}

#[test]
fn failure_to_deserialize_a_login_reports_the_cause() {
    let mut room = TestRoom::<Backstage>::new().strict();
    assert!(room.try_join("eve", profile("eve")).is_err_and(|error| error.to_string().contains("needs a login")));
    for (login, words) in [
        (Login::Unknown, "not known"),
        (Login::User(json!({ "roles": 7 })), "login: roles"),
        (Login::User(json!({ "roles": [] })), "crew only"),
    ] {
        room.set_login("eve", login);
        let refusal = room.try_join("eve", Value::Null).expect_err(words).to_string();
        assert!(refusal.contains(words), "{refusal}");
    }
}

#[test]
fn restart_keeps_up_to_256_kib_of_logins() {
    let mut room = TestRoom::<Backstage>::new().strict();
    let login = Login::User(json!({ "roles": ["r".repeat(100 * 1024)] }));
    for name in ["ada", "bob", "cyd"] {
        room.set_login(name, login.clone());
        room.join(name);
    }
    room.restart();
    let logins: Vec<Login> = room.context().players().iter().map(prelude::Player::login).collect();
    assert_eq!(logins, [login.clone(), login, Login::Unknown]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn logged_in_player_gets_its_held_seat_by_room_id() {
    let [owner, other] = in_memory().await;
    let room = hall(&owner, 0).await;
    let (connection, _queue) = Connection::new(1);
    other.manager().join_by_id(room.id(), "ada".parse().expect("an id"), connection).await.expect("a redirect");
    let mut ada = connect(&owner, Some(&profile("ada"))).await;
    ada.call("JoinRoom", json!({ "roomId": room.id() })).await.expect("a seat");
    let record = owner.manager().adapter().room(room.id(), Consistency::Linearizable).await.expect("a read");
    assert_eq!(record.map(|record| (record.player_count, record.seat_count)), Some((1, 1)));
}
