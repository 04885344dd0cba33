//! Child process with one game server, which can also register full rooms as background data.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use roomraft::{
    adapter::{Consistency, DistributedAdapter, MemoryAdapter, RegistryBackend},
    gateway::GatewayConfig,
    matchmaking::Queue,
    model::RoomType,
    raft::RaftAdapter,
    redis::{RedisAdapter, RedisOptions},
    registry::Registry,
    relay::RelayOptions,
    room::{ManagerOptions, RoomConfig, RoomHooks},
    server::Server,
};
use serde_json::{Value, json};

use crate::{
    child,
    game_server::Stock,
    raft_node::{self, name},
    runtime,
};

/// The type of all rooms, and the name of their queue.
pub const ROOM_TYPE: &str = "arena";
/// Players per room.
pub const SEATS: usize = 4;

/// A room without logic, since only joins are measured.
#[derive(Default)]
struct Arena;

#[async_trait]
impl RoomHooks for Arena {}

/// Handles commands until the parent exits.
pub fn serve(role: &Value) {
    let runtime = runtime();
    let (adapter, node) = backend(role);
    let server = runtime.block_on(start(role, Arc::clone(&adapter), |_| {}));
    let mut stock = None;
    child::serve(|command| match command.split_once(' ') {
        Some(("fill", rooms)) => {
            let rooms = rooms.parse().expect("a number of rooms");
            let stock = stock.get_or_insert_with(|| {
                let room_type = RoomType::new(ROOM_TYPE).expect("a name");
                runtime.block_on(Stock::start(Arc::clone(&adapter), name("stock", role), room_type))
            });
            runtime.block_on(stock.add(rooms));
            json!(rooms)
        }
        _ if command == "commands" => {
            let index = node.as_ref().map(|node| runtime.block_on(node.look(Consistency::Local, Registry::last_index)));
            json!(index.map_or(0, |index| index.expect("a local read")))
        }
        _ => json!(server.address().to_string()),
    });
}

/// Starts a game server. The `define` callback can register additional room types.
pub async fn start(role: &Value, adapter: Arc<dyn DistributedAdapter>, define: impl FnOnce(&Server)) -> Server {
    let distributed = ManagerOptions {
        server_id: name("server", role).parse().expect("a valid name"),
        server_address: "127.0.0.1".to_owned(),
        capacity: 1_000_000,
        ..ManagerOptions::default()
    };
    let gateway = GatewayConfig {
        packets_per_second: 1_000_000,
        packets_burst: 1_000_000,
        // Pings are no part of the measurement.
        ping_interval: Duration::from_hours(1),
        ..GatewayConfig::default()
    };
    let mut built = Server::builder()
        .gateway(gateway)
        .bind_address([127, 0, 0, 1].into())
        .port(0)
        .adapter(adapter)
        .distributed(distributed);
    if role["backend"] != "memory" {
        // Enable the relay as `roomraft node` does, so that rooms have a standby.
        built = built.relay(RelayOptions::new(([127, 0, 0, 1], 0).into(), raft_node::security(role)));
    }
    let server = built.build().await.expect("a server");
    let config = RoomConfig { max_players: SEATS.try_into().expect("a few"), ..RoomConfig::default() };
    server.define(ROOM_TYPE, config, Arena::default).expect("a room type");
    server.queue(ROOM_TYPE, Queue::new(ROOM_TYPE).players(SEATS)).expect("a queue");
    define(&server);
    server.start().await.expect("the server joins its cluster");
    server
}

/// Creates the adapter for `role`. On Raft, also returns the same adapter as a [`RaftAdapter`].
pub fn backend(role: &Value) -> (Arc<dyn DistributedAdapter>, Option<Arc<RaftAdapter>>) {
    if role["backend"] == "memory" {
        return (Arc::new(MemoryAdapter::default()), None);
    }
    if let Some(url) = role["redis"].as_str() {
        return (Arc::new(RedisAdapter::new(RedisOptions::new([url])).accept_no_aof(true)), None);
    }
    let adapter = raft_node::adapter(role);
    (Arc::clone(&adapter) as _, Some(adapter))
}
