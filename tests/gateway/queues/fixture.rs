//! Two servers in the regions `eu` and `us`, with an optional login and one queue.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use roomraft::{
    adapter::{Consistency, DistributedAdapter, MemoryAdapter},
    gateway::{AuthError, Authenticator, GatewayConfig, User},
    matchmaking::Queue,
    model::{RoomId, RoomRegistration},
    room::{ManagerOptions, Player, RoomConfig, RoomContext, RoomError, RoomHandle, RoomHooks},
    server::Server,
};
use serde_json::{Value, json};
use test_support::{player::CallError, queues::Seeker, wait::until};

use crate::cluster::{address, builder};

pub(super) type Adapters = [Arc<dyn DistributedAdapter>; 2];

/// A room type with eight seats.
pub(super) const ARENA: &str = "arena";

/// A room that sends each joining player their team, their data and the room's settings.
#[derive(Default)]
struct Arena(Value);

#[async_trait]
impl RoomHooks for Arena {
    async fn on_create(&mut self, ctx: &mut RoomContext, options: Value) -> Result<(), RoomError> {
        let map = ctx.metadata().value("map").cloned();
        // Simulate a game that publishes its options as metadata.
        ctx.set_metadata(options.as_object().cloned().into_iter().flatten().collect());
        self.0 = json!({ "options": options, "map": map, "queue": ctx.queue() });
        Ok(())
    }

    async fn on_join(&mut self, _: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        player.send("hello", &json!({ "team": player.team(), "data": player.data(), "room": self.0 }));
        Ok(())
    }

    fn save(&self) -> Option<Value> {
        Some(self.0.clone())
    }
}

/// Parses a token such as `ada:1500` into a player id and a rating.
#[derive(Debug)]
struct Ratings;

#[async_trait]
impl Authenticator for Ratings {
    async fn authenticate(&self, token: &str) -> Result<User, AuthError> {
        let (name, rating) = token.split_once(':').unwrap_or((token, "0"));
        let profile = json!({ "rating": rating.parse::<f64>().expect("a number") });
        Ok(User { player_id: name.parse().expect("a valid id"), profile })
    }

    fn is_required(&self) -> bool {
        false
    }
}

pub(super) struct Fixture {
    pub(super) servers: [Server; 2],
}

pub(super) fn memory() -> Adapters {
    let memory = MemoryAdapter::default();
    [Arc::new(memory.sibling()), Arc::new(memory)]
}

impl Fixture {
    pub(super) async fn start(adapters: Adapters, queue: Queue) -> Self {
        Self::pinging(adapters, queue, GatewayConfig::default().ping_interval).await
    }

    pub(super) async fn pinging([first, second]: Adapters, queue: Queue, ping_interval: Duration) -> Self {
        let start = async |adapter, name: &str, region: &str| {
            let options = ManagerOptions {
                server_id: name.parse().expect("a valid name"),
                metadata: [("region", region)].into_iter().collect(),
                ..ManagerOptions::default()
            };
            let builder = builder(MemoryAdapter::default(), name).adapter(adapter).distributed(options);
            let builder = builder.gateway(GatewayConfig { ping_interval, ..GatewayConfig::default() });
            let server = builder.authentication(Ratings).build().await.expect("a free port");
            server.define(ARENA, RoomConfig::new().max_players(8), Arena::default).expect("a valid type");
            server.queue("ranked", queue.clone()).expect("a valid queue");
            server.start().await.expect("the backend is there");
            server
        };
        let servers: [Server; 2] =
            tokio::join!(Box::pin(start(first, "a", "eu")), Box::pin(start(second, "b", "us"))).into();
        for server in &servers {
            // This linearizable read ensures that each server knows about the other.
            server.manager().servers().await.expect("the backend is there");
        }
        Self { servers }
    }

    pub(super) async fn try_enter(
        &self,
        gateway: usize,
        login: Option<&str>,
        mut input: Value,
    ) -> Result<Seeker, CallError> {
        input.as_object_mut().expect("an object").entry("queue").or_insert("ranked".into());
        Seeker::enter(&address(&self.servers[gateway]), login, input).await
    }

    pub(super) async fn enter(&self, gateway: usize, login: &str, input: Value) -> Seeker {
        self.try_enter(gateway, Some(login), input).await.expect("a ticket")
    }

    /// Enters the queue as a player without a login.
    pub(super) async fn guest(&self, gateway: usize, input: Value) -> Seeker {
        self.try_enter(gateway, None, input).await.expect("a ticket")
    }

    pub(super) async fn record(&self, room_id: &str) -> RoomRegistration {
        let room_id = RoomId::new(room_id).expect("a valid id");
        let record = self.servers[0].manager().adapter().room(&room_id, Consistency::Linearizable).await;
        record.expect("the backend is there").expect("the room exists")
    }

    /// Finds a room by id. Returns the room and the index of the server that runs it.
    pub(super) async fn room(&self, room_id: &str) -> (RoomHandle, usize) {
        let room_id = RoomId::new(room_id).expect("a valid id");
        let running = |index: usize| Some((self.servers[index].manager().room(&room_id)?, index));
        until("the room to run", async || running(0).or_else(|| running(1)).ok_or(&room_id)).await
    }
}
