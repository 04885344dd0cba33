//! A fixture of two servers that authenticate players. Rooms run on the first server.

use std::sync::Arc;

use async_trait::async_trait;
use roomraft::{
    adapter::{Consistency, DistributedAdapter, MemoryAdapter},
    gateway::{AuthError, Authenticator, DuplicateJoinPolicy, User},
    room::{self, ManagerOptions, RoomConfig, RoomContext, RoomError, RoomHandle, RoomHooks},
    server::Server,
};
use serde_json::{Value, json};
use test_support::player::{CallError, Player};

use crate::cluster::{RELAY, address, builder, built, relay};

/// A three-seat room type that refuses its first 15 players.
pub(super) const PICKY: &str = "picky";

#[derive(Default)]
struct Picky(u32);

#[async_trait]
impl RoomHooks for Picky {
    async fn on_join(&mut self, _: &mut RoomContext, _: &room::Player) -> Result<(), RoomError> {
        self.0 += 1;
        if self.0 > 15 { Ok(()) } else { Err("not you".into()) }
    }
}

/// Uses the token as the player id.
#[derive(Debug)]
struct AnyName;

#[async_trait]
impl Authenticator for AnyName {
    async fn authenticate(&self, token: &str) -> Result<User, AuthError> {
        Ok(User { player_id: token.parse().expect("a valid id"), profile: Value::Null })
    }
}

/// How a player reaches its room.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Route {
    Direct,
    Relayed,
    Redirected,
}

impl Route {
    pub(super) const ALL: [Self; 3] = [Self::Direct, Self::Relayed, Self::Redirected];
}

pub(super) struct Fixture {
    pub(super) owner: Server,
    pub(super) other: Server,
}

impl Fixture {
    pub(super) async fn in_memory(policy: DuplicateJoinPolicy) -> Self {
        let memory = MemoryAdapter::default();
        Self::start([Arc::new(memory.sibling()), Arc::new(memory)], policy).await
    }

    pub(super) async fn start([first, second]: [Arc<dyn DistributedAdapter>; 2], policy: DuplicateJoinPolicy) -> Self {
        let start = async |adapter| {
            let public = ManagerOptions { server_address: "127.0.0.1".to_owned(), ..ManagerOptions::default() };
            let builder = builder(MemoryAdapter::default(), "unused").adapter(adapter).distributed(public);
            let server = built(builder.relay(relay()).authentication(AnyName).duplicate_join_policy(policy)).await;
            server.define(PICKY, RoomConfig::new().max_players(3), Picky::default).expect("a valid type");
            server.start().await.expect("the backend is there");
            server
        };
        let (owner, other) = tokio::join!(Box::pin(start(first)), Box::pin(start(second)));
        Self { owner, other }
    }

    pub(super) fn gateway(&self, route: Route) -> &Server {
        if route == Route::Direct { &self.owner } else { &self.other }
    }

    pub(super) async fn room(&self, room_type: &str) -> RoomHandle {
        self.owner.manager().create(&room_type.parse().expect("a valid type"), Value::Null).await.expect("capacity")
    }

    /// Creates a room with two players. One connects via `route`, the other directly.
    pub(super) async fn room_of_two(&self, room_type: &str, route: Route) -> (RoomHandle, Tab, Tab) {
        let room = self.room(room_type).await;
        let (mut ada, mut ben) = (self.stranger(route).await, self.stranger(Route::Direct).await);
        for tab in [&mut ada, &mut ben] {
            tab.join(&room).await.expect("a seat");
        }
        (room, ada, ben)
    }

    /// Returns the number of taken seats in a room, according to the registry.
    pub(super) async fn seats_taken(&self, room: &RoomHandle) -> u32 {
        let record = self.other.manager().adapter().room(room.id(), Consistency::Linearizable).await;
        record.expect("the backend is there").expect("the room exists").seat_count
    }

    pub(super) async fn stranger(&self, route: Route) -> Tab {
        self.login(&format!("p{}", rand::random::<u64>()), route).await
    }

    pub(super) async fn login(&self, name: &str, route: Route) -> Tab {
        Tab::open(&address(self.gateway(route)), name, route).await
    }
}

/// One connection of a player who has logged in.
pub(super) struct Tab {
    pub(super) player: Player,
    pub(super) name: String,
    pub(super) token: Value,
    pub(super) room_id: Value,
    route: Route,
}

impl Tab {
    async fn open(address: &str, name: &str, route: Route) -> Self {
        let mut player = Player::connect(address).await.expect("connected");
        player.call("Authenticate", json!({ "token": name })).await.expect("any name will do");
        Self { player, name: name.to_owned(), token: Value::Null, room_id: Value::Null, route }
    }

    pub(super) async fn join(&mut self, room: &RoomHandle) -> Result<(), CallError> {
        self.enter("JoinRoom", json!({ "roomId": room.id() })).await
    }

    /// Joins a relay room with the attribute `table`.
    pub(super) async fn join_table(&mut self, table: &str, returns: bool) {
        let input = json!({ "roomType": RELAY, "metadata": { "table": table }, "returns": returns });
        self.enter("JoinRoom", input).await.expect("a seat");
    }

    pub(super) async fn resume(&mut self, token: Value) -> Result<(), CallError> {
        self.enter("ReconnectRoom", json!({ "sessionToken": token })).await
    }

    /// Sends a request for a seat, and follows a redirect.
    pub(super) async fn enter(&mut self, request: &str, mut input: Value) -> Result<(), CallError> {
        input["reservations"] = json!(self.route == Route::Redirected);
        let mut response = self.player.call(request, input.clone()).await?;
        if let Some(address) = response["redirect"].as_str() {
            *self = Self::open(address, &self.name, self.route).await;
            input["roomId"] = response["roomId"].take();
            input["reservation"] = response["reservation"].take();
            response = self.player.call(request, input).await?;
        }
        assert_eq!(response["playerId"], self.name, "{response}");
        (self.token, self.room_id) = (response["sessionToken"].take(), response["roomId"].take());
        Ok(())
    }

    pub(super) async fn leave(&mut self) {
        self.player.call("LeaveRoom", json!({})).await.expect("it leaves");
    }

    /// Asserts that the player is in its relay room and received no `$left`. Returns the number of full states
    /// received.
    pub(super) async fn assert_plays(&mut self) -> usize {
        self.player.say("$unknown", Value::Null).await.expect("connected");
        let mut states = 0;
        loop {
            let message = self.player.message("RoomMessage").await.expect("the room's error");
            assert_ne!(message["type"], "$left", "{message}");
            states += usize::from(message["whole"] == true);
            if message["type"] == "$error" {
                return states;
            }
        }
    }
}
