//! The node process. Reads calls from stdin, one per line, and runs them on the adapter.

use std::{env, net::SocketAddr, path::PathBuf, sync::Arc, time::Duration};

use futures_util::future::{try_join, try_join_all};
use roomraft::{
    adapter::{AdapterError, AdapterResult, DistributedAdapter},
    model::{NewRoom, NewServer, RoomEpoch, RoomState, RoomType, RoomTypeSpec, ServerEpoch, ServerId},
    quic::{ClusterSecret, ClusterSecurity},
    raft::{RaftAdapter, RaftConfig, RaftOptions},
    relay::RelayOptions,
    room::{ManagerOptions, RelayRoom, RoomConfig},
    server::Server,
};
use serde::{Deserialize, Serialize};
use test_support::wait::until;
use tokio::io::{AsyncBufReadExt, BufReader, stdin};

use crate::{
    history::{Answer, Call},
    objects::SEATS_MAX,
    requests::answer_to,
};

/// Environment variable that holds the [`Settings`] as JSON.
pub const SETTINGS: &str = "TEST_HISTORY_NODE";
/// A timeout longer than any test run, so that no reservation or lease expires.
pub const LONG: Duration = Duration::from_mins(5);

/// Startup settings of a node process.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Settings {
    pub name: String,
    pub data_dir: PathBuf,
    pub listen: SocketAddr,
    /// Call timeout.
    pub call_max: Duration,
    /// The addresses of all nodes, starting with this node's.
    pub peers: Vec<SocketAddr>,
}

/// A command from the test to a node, sent as one line on the node's stdin.
#[derive(Debug, Serialize, Deserialize)]
pub enum Order {
    /// Register the servers and `rooms` rooms, and reply with [`Registered`].
    Prepare {
        rooms: u32,
    },
    /// Use the servers and rooms that another node has registered.
    Know(Registered),
    Call(Call),
    /// Delay each log flush by `ms` milliseconds.
    SlowDisk {
        ms: u64,
    },
}

/// A reply from a node to the test, printed as one line on the node's stdout.
#[derive(Debug, Serialize, Deserialize)]
pub enum Said {
    Prepared(Registered),
    /// A call has completed. `answer` is `None` if the outcome is unknown.
    Ended {
        number: u32,
        answer: Option<Answer>,
    },
}

/// The servers and rooms on which all calls act.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Registered {
    /// The server that owns all rooms.
    pub owner: ServerEpoch,
    /// A second server, which reserves seats but owns no rooms.
    pub other: ServerEpoch,
    pub rooms: Vec<RoomEpoch>,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a child process of other tests"]
async fn node_process() {
    let settings: Settings = serde_json::from_str(&env::var(SETTINGS).expect("started by another test")).unwrap();
    let options = options(settings);
    let adapter = Arc::new(RaftAdapter::new(options.clone()));
    adapter.connect().await.unwrap();
    tokio::spawn(serve_game(Arc::clone(&adapter), options.node));
    let mut registered = None;
    let mut orders = BufReader::new(stdin()).lines();
    loop {
        let order = tokio::select! {
            order = orders.next_line() => order.unwrap(),
            reason = adapter.failed() => panic!("the node cannot go on: {reason}"),
        };
        let Some(order) = order else { return };
        match serde_json::from_str(&order).unwrap() {
            Order::Prepare { rooms } => {
                say(&Said::Prepared(until("servers and rooms", async || prepare(&adapter, rooms).await).await));
            }
            Order::Know(known) => registered = Some(Arc::new(known)),
            Order::SlowDisk { ms: 0 } => fail::remove("log::flush"),
            Order::SlowDisk { ms } => fail::cfg("log::flush", &format!("sleep({ms})")).unwrap(),
            Order::Call(call) => {
                let (adapter, registered) =
                    (Arc::clone(&adapter), Arc::clone(registered.as_ref().expect("it knows the servers and rooms")));
                tokio::spawn(async move {
                    let answer = answer_to(&call, &adapter, &registered).await;
                    say(&Said::Ended { number: call.number, answer });
                });
            }
        }
    }
}

/// Runs a game server with fast failover, so that a killed leader is replaced before the election timeout.
async fn serve_game(adapter: Arc<RaftAdapter>, node: RaftConfig) {
    let relay = RelayOptions::new(SocketAddr::new(node.listen.ip(), 0), node.security);
    let builder = Server::builder().bind_address(node.listen.ip()).port(0).adapter(adapter).relay(relay);
    let options = ManagerOptions { server_id: node.server_id, ..ManagerOptions::default() };
    let server = builder.distributed(options).fast_failover(true).build().await.unwrap();
    server.define("lobby", RoomConfig::default(), RelayRoom::default).unwrap();
    // Retry indefinitely: starting needs a quorum, and faults may prevent one for a long time.
    while server.start().await.is_err() {}
    // Ignore the error if the room cannot be created for lack of a quorum. The room exists only to add standby and
    // failover load.
    let _ = server.manager().create(&RoomType::new("lobby").unwrap(), serde_json::Value::Null).await;
    std::future::pending::<()>().await;
}

/// Prints a reply on a line of its own, because the test harness also writes to stdout.
fn say(said: &Said) {
    println!("\n{}", serde_json::to_string(said).unwrap());
}

fn options(settings: Settings) -> RaftOptions {
    let secret = ClusterSecret::parse("a secret of these tests alone").unwrap();
    let name = ServerId::new(settings.name).unwrap();
    let mut config = RaftConfig::new(name, settings.data_dir, ClusterSecurity::Secret(secret));
    config.listen = settings.listen;
    config.advertise = Some(settings.peers[0].to_string());
    config.peers = settings.peers.iter().map(ToString::to_string).collect();
    config.lease = LONG;
    // Use longer timeouts than the defaults, so that machine load does not cause spurious elections.
    config.timing.heartbeat = Duration::from_millis(150);
    config.timing.election_min = Duration::from_millis(500);
    config.timing.election_max = Duration::from_millis(700);
    // Small limits force Raft snapshots to be built and sent to lagging nodes.
    config.snapshots.log_bytes = 256 * 1024;
    config.snapshots.entries_kept = 200;
    RaftOptions { call_max: settings.call_max, ..RaftOptions::new(config) }
}

async fn prepare(adapter: &RaftAdapter, rooms: u32) -> AdapterResult<Registered> {
    let spec = RoomTypeSpec { max_players: SEATS_MAX, ..RoomTypeSpec::default() };
    let room_type = RoomType::new("arena")?;
    let server = async |name| {
        let room_types = [(room_type.clone(), spec.clone())].into();
        let server = NewServer {
            capacity: rooms,
            room_types,
            ..NewServer::new(ServerId::new(name)?, "127.0.0.1".to_owned(), 4000)
        };
        let server_id = server.server_id.clone();
        Ok::<_, AdapterError>(ServerEpoch { server_id, epoch: adapter.register_server(server).await? })
    };
    let (owner, other) = try_join(server("owner"), server("other")).await?;
    let room = async |_| {
        let room = NewRoom { state: RoomState::Live, ..NewRoom::new(room_type.clone(), spec.clone()) };
        adapter.register_room(&owner, room).await.map(|room| room.room_epoch())
    };
    let rooms = try_join_all((0..rooms).map(room)).await?;
    Ok(Registered { owner, other, rooms })
}
