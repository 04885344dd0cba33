//! A named room exists once per key. The first authorised use creates it.

use std::{sync::Arc, time::Duration};

use futures_util::future::join_all;
use roomraft::{
    adapter::Consistency,
    game::{TestGame, TestRoom},
    gateway::GatewayConfig,
    model::{Login, RoomQuery},
    prelude::*,
    room::RoomOrder,
    server::ServerBuilder,
};
use test_support::player::Player as Client;

use crate::{
    backends::on_every_backend,
    cluster::{address, builder, built, relay},
    logins::AnyProfile,
    raw::{Raw, code},
};

#[derive(Default, Serialize, Deserialize)]
struct Guild {
    visits: u32,
}

impl Room for Guild {
    type Input = ();

    fn check_create(key: &str, _: &PlayerId, login: &Login) -> Result<(), RoomError> {
        match login {
            Login::User(profile) if profile["may"] == key => Ok(()),
            _ if key.starts_with("royal") => Err("this name is taken".into()),
            _ => Ok(()),
        }
    }

    fn on_create(&mut self, ctx: &mut RoomContext, _: Value) -> Result<(), RoomError> {
        if ctx.key().is_some_and(|key| key.starts_with("broken")) { Err("no charter".into()) } else { Ok(()) }
    }

    fn on_join(&mut self, ctx: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        self.visits += 1;
        player.send("welcome", &json!([ctx.key(), self.visits]));
        Ok(())
    }

    fn on_remote_request(&mut self, ctx: &mut RoomContext, _: RoomRequest) -> Result<Value, RoomError> {
        Ok(json!(ctx.key()))
    }
}

fn on(adapter: Arc<dyn DistributedAdapter>) -> ServerBuilder {
    let builder = builder(MemoryAdapter::default(), "unused").adapter(adapter).distributed(ManagerOptions::default());
    builder.relay(relay()).authentication(AnyProfile)
}

async fn start(builder: ServerBuilder, has_guilds: bool) -> Server {
    let server = built(builder).await;
    if has_guilds {
        server.named::<Guild>("guild").expect("a valid type");
    }
    server.start().await.expect("the backend is there");
    server
}

/// Joins the room named `key`. Returns the connection and the room's welcome message.
async fn visit(server: &Server, key: &str, profile: Option<Value>) -> Result<(Client, Value), String> {
    let mut client = Client::connect(&address(server)).await.expect("connected");
    if let Some(profile) = profile {
        client.call("Authenticate", json!({ "token": profile.to_string() })).await.expect("a login");
    }
    let joined = client.join_with(json!({ "roomType": "guild", "roomKey": key })).await;
    let (mut client, _) = joined.map_err(|error| error.code().to_owned())?;
    let welcome = client.heard("welcome").await.expect("the room greets");
    Ok((client, welcome))
}

async fn room_count(server: &Server) -> usize {
    server.manager().adapter().rooms(&RoomQuery::default(), Consistency::Linearizable).await.expect("a backend").len()
}

async fn unicode_equivalent_keys_share_one_room([first, second]: [Arc<dyn DistributedAdapter>; 2]) {
    let (a, b) = tokio::join!(Box::pin(start(on(first), true)), Box::pin(start(on(second), true)));
    let spellings = ["F\u{fc}chse {1}", "Fu\u{308}chse {1}"];
    let crowd = join_all((0..8).map(|n| visit([&a, &b][n % 2], spellings[n / 4], None))).await;
    let mut welcomes: Vec<&Value> = crowd.iter().map(|visit| &visit.as_ref().expect("a seat").1).collect();
    welcomes.sort_by_key(|welcome| welcome[1].as_u64());
    assert_eq!(json!(welcomes), (1..=8).map(|visits| json!([spellings[0], visits])).collect::<Value>());

    let id = RoomId::named("guild", "\u{72d0}").expect("a valid key");
    let key: String = b.manager().request(&id, "key", &(), Duration::from_secs(30)).await.expect("it is created");
    assert_eq!((key.as_str(), room_count(&a).await), ("\u{72d0}", 2));
}
on_every_backend!(unicode_equivalent_keys_share_one_room);

async fn request_existing_creates_no_room([first, second]: [Arc<dyn DistributedAdapter>; 2]) {
    let (a, b) = tokio::join!(Box::pin(start(on(first), true)), Box::pin(start(on(second), true)));
    let id = RoomId::named("guild", "Red Foxes").expect("a valid key");
    let ask = || b.manager().request_existing::<String>(&id, "key", &(), Duration::from_secs(30));
    assert_eq!((ask().await, room_count(&a).await), (Ok(None), 0));
    let _founder = visit(&a, "Red Foxes", None).await.expect("a seat");
    assert_eq!(ask().await, Ok(Some("Red Foxes".to_owned())));
    let disband = RoomOrder::Dispose { reason: "disbanded".to_owned() };
    tokio::join!(a.manager().order(&id, &disband), join_all((0..8).map(|_| ask()))).0.expect("it ends");
    assert_eq!((ask().await, room_count(&a).await), (Ok(None), 0));
}
on_every_backend!(request_existing_creates_no_room);

#[tokio::test]
async fn every_gateway_passes_the_login_to_the_room_creation_check() {
    let memory = MemoryAdapter::default();
    let (host, gateway) = (start(on(Arc::new(memory.sibling())), true).await, start(on(Arc::new(memory)), false).await);
    for (server, key) in [(&host, "royal-1"), (&gateway, "royal-2")] {
        let before = room_count(server).await;
        for profile in [None, Some(json!({ "sub": "eve", "may": "other" }))] {
            assert_eq!(visit(server, key, profile).await.err().as_deref(), Some("INVALID_REQUEST"));
        }
        assert_eq!(room_count(server).await, before);
        let _king = visit(server, key, Some(json!({ "sub": key, "may": key }))).await.expect("he may");
        assert_eq!(visit(server, key, None).await.expect("it exists").1, json!([key, 2]));
    }
    for key in ["", "a\nb", &"x".repeat(73)] {
        assert_eq!(visit(&host, key, None).await.err().as_deref(), Some("INVALID_REQUEST"), "{key:?}");
    }
}

#[tokio::test]
async fn join_recreates_a_disposed_room_or_reports_why_not() {
    let memory = MemoryAdapter::default();
    let (host, gateway) = (start(builder(memory.sibling(), "a"), true).await, start(builder(memory, "b"), false).await);
    let _founder = visit(&host, "red", None).await.expect("a seat");
    let id = RoomId::named("guild", "red").expect("a valid key");
    let join = async |server, input| Raw::to(server).await.call("JoinRoom", input).await;
    let redirect = join(&gateway, json!({ "roomId": id, "reservations": true })).await;
    assert!(redirect[2]["reservation"].is_string(), "{redirect}");
    host.manager().order(&id, &RoomOrder::Dispose { reason: "disbanded".to_owned() }).await.expect("it ends");
    let answer = join(&host, json!({ "roomId": id, "reservation": redirect[2]["reservation"] })).await;
    assert!(answer[2]["sessionToken"].is_string(), "{answer}");

    for server in [&host, &gateway] {
        let client = Client::connect(&address(server)).await.expect("connected");
        let error = client.join_with(json!({ "roomId": "guild:broken" })).await.err();
        assert!(format!("{error:?}").contains("no charter"), "{error:?}");
    }
}

#[tokio::test]
async fn named_rooms_count_towards_the_room_limit_per_ip_address() {
    let trusted_proxies = vec!["127.0.0.1".parse().expect("a range")];
    let config = GatewayConfig { trusted_proxies, ..GatewayConfig::default() };
    let server = start(on(Arc::new(MemoryAdapter::default())).gateway(config).rooms_per_address(1), true).await;
    let join = async |room_id: &str| {
        let mut raw = Raw::with(&server, &[("x-forwarded-for", "192.0.2.1")]).await.expect("connected");
        raw.call("JoinRoom", json!({ "roomId": room_id })).await
    };
    assert_eq!(join("guild:first").await[0], 1);
    assert_eq!(code(&join("guild:second").await), "INVALID_REQUEST");
    assert_eq!(join("guild:first").await[0], 1);
    assert_eq!(room_count(&server).await, 1);
}

#[tokio::test(start_paused = true)]
async fn named_room_keeps_its_key_after_migration() {
    let cluster = TestGame::new().named::<Guild>("guild").start(2).await;
    let id = RoomId::named("guild", "red-foxes").unwrap();
    let ada = cluster.join_room("ada", &id, Value::Null).await;
    let report = cluster.manager(ada.server()).drain().await;
    assert!(matches!(report.rooms[0].fate, roomraft::room::RoomFate::Moved { .. }), "{report:?}");
    let key: String = cluster.manager(0).request(&id, "key", &(), Duration::from_secs(1)).await.unwrap();
    assert_eq!(key, "red-foxes");

    let mut room = TestRoom::<Guild>::named("red foxes");
    room.restart();
    assert_eq!(room.context().key().as_deref(), Some("red foxes"));
}
