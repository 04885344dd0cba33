//! Side seats: a player can stay in a lobby while playing in another room.

use async_trait::async_trait;
use roomraft::{
    adapter::MemoryAdapter,
    gateway::{AuthError, Authenticator, DuplicateJoinPolicy, GatewayConfig, User},
    prelude::*,
    server::Server,
};
use test_support::player::Player as Client;

use crate::cluster::{RELAY, address, builder, built, relay};

#[derive(Default, Serialize, Deserialize)]
struct Lobby {}

#[derive(Deserialize)]
enum Input {
    Wave,
}

impl Room for Lobby {
    type Input = Input;
    const BESIDE_OTHER_SEATS: bool = true;

    fn on_input(&mut self, _: &mut RoomContext, player: &Player, _: Input) -> Result<(), RoomError> {
        player.send("wave", &json!({}));
        Ok(())
    }
}

/// Does not ask for side seats.
#[derive(Default, Serialize, Deserialize)]
struct Guild {}

impl Room for Guild {
    type Input = Input;

    fn on_input(&mut self, ctx: &mut RoomContext, player: &Player, input: Input) -> Result<(), RoomError> {
        Lobby {}.on_input(ctx, player, input)
    }
}

#[derive(Debug)]
struct ByName;

#[async_trait]
impl Authenticator for ByName {
    async fn authenticate(&self, token: &str) -> Result<User, AuthError> {
        Ok(User { player_id: token.parse().expect("a valid id"), profile: json!({}) })
    }
}

async fn start(memory: &MemoryAdapter, name: &str, duplicate_join_policy: DuplicateJoinPolicy) -> Server {
    let config = GatewayConfig { duplicate_join_policy, ..GatewayConfig::default() };
    let server = built(builder(memory.sibling(), name).gateway(config).relay(relay()).authentication(ByName)).await;
    server.single::<Lobby>("hall").expect("a valid name");
    server.room::<Lobby>("chat").expect("a valid type");
    server.named::<Guild>("guild").expect("a valid type");
    server.single::<Guild>("square").expect("a valid name");
    server.start().await.expect("memory");
    server
}

async fn join(server: &Server, login: &str, input: Value) -> (Client, String) {
    let mut client = Client::connect(&address(server)).await.expect("connected");
    client.call("Authenticate", json!({ "token": login })).await.expect("a login");
    let joined = client.call("JoinRoom", input).await.expect("a seat");
    (client, joined["roomId"].as_str().expect("an id").to_owned())
}

#[tokio::test]
async fn single_and_named_rooms_give_side_seats_by_default() {
    let server = start(&MemoryAdapter::default(), "a", DuplicateJoinPolicy::AutoLeave).await;
    let (guild, _) = join(&server, "ada", json!({ "roomType": "guild", "roomKey": "1" })).await;
    let (_match, game) = join(&server, "ada", json!({ "roomType": RELAY })).await;
    let (square, _) = join(&server, "ada", json!({ "roomType": "square" })).await;
    for mut lobby in [guild, square] {
        lobby.say("wave", Value::Null).await.expect("connected");
        lobby.heard("wave").await.expect("it has its seat");
    }
    let room = server.manager().player_room(&"ada".parse().expect("a valid id")).expect("its match");
    assert_eq!(room.id().as_str(), game);
}

#[tokio::test]
async fn side_seats_coexist_with_a_regular_seat() {
    for policy in [DuplicateJoinPolicy::AutoLeave, DuplicateJoinPolicy::Reject] {
        let memory = MemoryAdapter::default();
        let host = start(&memory, "a", policy).await;
        let (_chat, chat) = join(&host, "ben", json!({ "roomType": "chat" })).await;
        let (_game, game) = join(&host, "ben", json!({ "roomType": RELAY })).await;
        let _hall = join(&host, "ben", json!({ "roomId": "hall" })).await;
        let gateway = start(&memory, "b", policy).await;
        for (login, server) in [("direct", &host), ("relayed", &gateway)] {
            let (before, _) = join(server, login, json!({ "roomType": "hall" })).await;
            let _playing = join(server, login, json!({ "roomId": game })).await;
            let (after, _) = join(server, login, json!({ "roomId": chat })).await;
            for mut lobby in [before, after] {
                lobby.say("wave", Value::Null).await.expect("connected");
                lobby.heard("wave").await.expect("it has its seat");
            }
            let room = host.manager().player_room(&login.parse().expect("a valid id")).expect("its match");
            assert_eq!(room.id().as_str(), game);
        }
    }
}
