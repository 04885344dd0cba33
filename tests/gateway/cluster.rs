//! Test servers that share a memory backend, and their room types.

use std::{
    collections::BTreeMap,
    sync::{Arc, LazyLock},
    time::Duration,
};

use async_trait::async_trait;
use roomraft::{
    adapter::MemoryAdapter,
    gateway::GatewayConfig,
    model::PlayerId,
    quic::{ClusterSecret, ClusterSecurity},
    relay::RelayOptions,
    room::{ManagerOptions, Player, RelayRoom, RoomConfig, RoomContext, RoomError, RoomHooks},
    server::{Server, ServerBuilder},
};
use serde_json::{Value, json};

/// Relay rooms with 4 seats and a reconnect grace period.
pub(crate) const RELAY: &str = "relay";
/// A room type like [`RELAY`], but with 2 seats.
pub(crate) const DUEL: &str = "duel";
/// Relay rooms without a reconnect grace period.
pub(crate) const FLEETING: &str = "fleeting";
/// Rooms that panic in `on_join`.
pub(crate) const BROKEN: &str = "broken";
/// Rooms that broadcast `tick` at the server's tick rate.
pub(crate) const CLOCKWORK: &str = "clockwork";

/// A room type that verifies that each player's sequence numbers arrive once and in order, even across migrations.
pub(crate) const LEDGER: &str = "ledger";

struct Broken;

#[async_trait]
impl RoomHooks for Broken {
    async fn on_join(&mut self, _ctx: &mut RoomContext, _player: &Player) -> Result<(), RoomError> {
        panic!("a game's fault, for a test");
    }
}

struct Clockwork;

#[async_trait]
impl RoomHooks for Clockwork {
    async fn on_tick(&mut self, ctx: &mut RoomContext, dt: f32) -> Result<(), RoomError> {
        ctx.broadcast("tick", &json!(dt), None);
        Ok(())
    }
}

/// Per player: the last number received, and all numbers received out of sequence.
#[derive(Default)]
struct Ledger(BTreeMap<PlayerId, (u64, Vec<u64>)>);

#[async_trait]
impl RoomHooks for Ledger {
    async fn on_message(
        &mut self,
        ctx: &mut RoomContext,
        player: &Player,
        message_type: &str,
        data: Value,
    ) -> Result<(), RoomError> {
        // A string payload selects another player's entry.
        let of = data.as_str().and_then(|id| id.parse().ok()).unwrap_or_else(|| player.id().clone());
        let (last, wrong) = self.0.entry(of).or_default();
        match data.as_u64() {
            Some(number) => {
                if number != *last + 1 {
                    wrong.push(number);
                }
                *last = number;
            }
            None if message_type == "panic" => panic!("a game's fault, for a test"),
            None if message_type == "read" => player.send("read", &json!([last, wrong])),
            None => ctx.broadcast_binary(message_type.as_bytes().to_vec().into(), None),
        }
        Ok(())
    }

    fn save(&self) -> Option<Value> {
        serde_json::to_value(&self.0).ok()
    }

    async fn restore(&mut self, _ctx: &mut RoomContext, state: Value) -> Result<(), RoomError> {
        self.0 = serde_json::from_value(state)?;
        Ok(())
    }
}

/// A builder for a server on a free loopback port.
pub(crate) fn builder(adapter: MemoryAdapter, name: &str) -> ServerBuilder {
    test_support::ports::raise_open_file_limit();
    let distributed = ManagerOptions { server_id: name.parse().expect("a valid name"), ..ManagerOptions::default() };
    Server::builder().bind_address([127, 0, 0, 1].into()).port(0).adapter(Arc::new(adapter)).distributed(distributed)
}

/// Builds a server with all test room types.
pub(crate) async fn built(builder: ServerBuilder) -> Server {
    let server = builder.build().await.expect("a free port");
    let seats = |max_players, seconds| RoomConfig {
        max_players,
        reconnect_grace: Duration::from_secs(seconds),
        ..RoomConfig::default()
    };
    server.define(RELAY, seats(4, 60), RelayRoom::default).expect("a valid type");
    server.define(DUEL, seats(2, 60), RelayRoom::default).expect("a valid type");
    server.define(FLEETING, seats(100, 0), RelayRoom::default).expect("a valid type");
    server.define(BROKEN, seats(4, 0), || Broken).expect("a valid type");
    server.define(LEDGER, seats(100, 60), Ledger::default).expect("a valid type");
    server.define(CLOCKWORK, seats(4, 0), || Clockwork).expect("a valid type");
    server
}

/// Builds and starts a server with all test room types.
pub(crate) async fn run(builder: ServerBuilder) -> Server {
    let server = built(builder).await;
    server.start().await.expect("the backend is there");
    server
}

/// Starts a single server.
pub(crate) async fn alone() -> Server {
    run(builder(MemoryAdapter::default(), "alone")).await
}

/// Starts a single server with a custom gateway configuration.
pub(crate) async fn limited(config: GatewayConfig) -> Server {
    run(builder(MemoryAdapter::default(), "limited").gateway(config)).await
}

/// Two servers of one cluster, named `a` and `b`.
pub(crate) async fn pair() -> (Server, Server) {
    let memory = MemoryAdapter::default();
    let a = run(builder(memory.sibling(), "a")).await;
    let b = run(builder(memory, "b")).await;
    (a, b)
}

/// Relay options shared by all test servers.
pub(crate) fn relay() -> RelayOptions {
    static SECRET: LazyLock<ClusterSecret> =
        LazyLock::new(|| ClusterSecret::parse("a secret of these tests").expect("a secret"));
    RelayOptions::new(([127, 0, 0, 1], 0).into(), ClusterSecurity::Secret(SECRET.clone()))
}

/// Starts a cluster of three servers, `a`, `b` and `c`, with relaying enabled.
pub(crate) async fn relaying() -> [Server; 3] {
    let memory = MemoryAdapter::default();
    let gateway = GatewayConfig { packets_per_second: 100_000, packets_burst: 100_000, ..GatewayConfig::default() };
    let start = async |name| run(builder(memory.sibling(), name).gateway(gateway.clone()).relay(relay())).await;
    [start("a").await, start("b").await, start("c").await]
}

/// The server's gateway address.
pub(crate) fn address(server: &Server) -> String {
    server.address().to_string()
}
