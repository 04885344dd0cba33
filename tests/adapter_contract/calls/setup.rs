//! Three adapters of one backend. The first can stall and restart.

use std::{future::poll_fn, net::SocketAddr, path::PathBuf, pin::pin, sync::Arc, task::Poll, time::Duration};
use test_support::wait::until;

use futures_util::future::try_join_all;
use nix::sys::signal::Signal;
use roomraft::{
    game,
    model::ServerStatus,
    prelude::*,
    room::{Connection, JoinError, JoinOutcome, RoomHandle},
};
use tempfile::TempDir;
use test_support::{network::Network, ports::free_address, redis::RedisServer, wait::DEADLINE};

pub type Adapter = Arc<dyn DistributedAdapter>;

pub const HOUR: Duration = Duration::from_hours(1);

#[derive(Default, Serialize, Deserialize)]
struct Table {
    text: String,
}

impl Room for Table {
    type Input = ();
    const CONFIG: RoomConfig = RoomConfig::new().max_players(4).auto_dispose(false);

    fn on_remote_request(&mut self, _: &mut RoomContext, request: RoomRequest) -> Result<Value, RoomError> {
        self.text = "x".repeat(usize::deserialize(request.data())?);
        Ok(Value::Null)
    }
}

enum Store {
    Memory(MemoryAdapter),
    Raft { folder: TempDir, network: Network, listening: [SocketAddr; 3], proxies: Vec<SocketAddr> },
    Redis(RedisServer),
}

pub struct Setup {
    pub adapters: [Adapter; 3],
    store: Store,
}

impl Store {
    /// No lease ends during a test, so a server is offline only if it has unregistered.
    fn adapter(&self, place: usize) -> Adapter {
        let lease = DEADLINE * 4;
        match self {
            Self::Memory(memory) => Arc::new(memory.sibling()),
            Self::Redis(redis) => Arc::new(
                RedisAdapter::new(RedisOptions { server_ttl: lease, shards: 2, ..RedisOptions::new([redis.url()]) })
                    .accept_no_aof(true),
            ),
            Self::Raft { folder, listening, proxies, .. } => {
                let name = format!("n{place}");
                let security = ClusterSecurity::Secret(crate::raft::SECRET.clone());
                let mut config = RaftConfig::new(name.parse().unwrap(), folder.path().join(&name), security);
                config.listen = listening[place];
                config.advertise = Some(proxies[place].to_string());
                config.peers = proxies.iter().map(ToString::to_string).collect();
                config.lease = lease;
                Arc::new(RaftAdapter::new(RaftOptions::new(config)))
            }
        }
    }
}

impl Setup {
    pub async fn in_memory() -> Self {
        Self::connect(Store::Memory(MemoryAdapter::default())).await
    }

    pub async fn raft() -> Self {
        let listening = [(); 3].map(|()| free_address());
        let (network, proxies) = Network::start(&listening).await;
        Self::connect(Store::Raft { folder: tempfile::tempdir().unwrap(), network, listening, proxies }).await
    }

    pub async fn redis() -> Self {
        Self::connect(Store::Redis(RedisServer::start(&[]))).await
    }

    async fn connect(store: Store) -> Self {
        let adapters = [0, 1, 2].map(|place| store.adapter(place));
        try_join_all(adapters.iter().map(|adapter| adapter.connect())).await.unwrap();
        Self { adapters, store }
    }

    pub async fn disconnect(&self) {
        try_join_all(self.adapters.iter().map(|adapter| adapter.disconnect())).await.unwrap();
    }

    /// Keeps the first adapter from making a checkpoint until its restart, so that it then replays its log.
    pub async fn prevent_checkpoints(&self) {
        until("an obstacle", async || self.checkpoint_obstacle().iter().try_for_each(std::fs::create_dir)).await;
    }

    /// Replaces the first adapter by one that is not connected.
    pub async fn restart(&mut self) -> Adapter {
        self.adapters[0].disconnect().await.unwrap();
        self.checkpoint_obstacle().iter().filter(|path| path.exists()).try_for_each(std::fs::remove_dir).unwrap();
        self.adapters[0] = self.store.adapter(0);
        Arc::clone(&self.adapters[0])
    }

    fn checkpoint_obstacle(&self) -> Option<PathBuf> {
        let Store::Raft { folder, .. } = &self.store else { return None };
        Some(folder.path().join("n0/checkpoint.tmp"))
    }

    pub fn set_stalled(&self, is_stalled: bool) {
        match &self.store {
            Store::Memory(_) => unreachable!("memory cannot stall"),
            Store::Raft { network, listening, .. } if is_stalled => network.cut_off(&listening[0].to_string()),
            Store::Raft { network, .. } => network.heal(),
            Store::Redis(redis) => redis.signal(if is_stalled { Signal::SIGSTOP } else { Signal::SIGCONT }),
        }
    }

    /// A new server with the room type `table`, which has not started.
    pub fn manager(&self, place: usize) -> DistributedRoomManager {
        let name = format!("s{}", rand::random::<u64>());
        let options = ManagerOptions { enable_failover: false, ..ManagerOptions::new(&name, &name, 3000).unwrap() };
        let manager = DistributedRoomManager::new(Arc::clone(&self.adapters[place]), options);
        game::define::<Table>(&manager, "table").unwrap();
        manager
    }

    pub async fn started(&self, place: usize) -> DistributedRoomManager {
        let manager = self.manager(place);
        manager.start().await.unwrap();
        manager
    }

    pub async fn is_registered(&self, manager: &DistributedRoomManager) -> bool {
        let server = self.adapters[1].server(&manager.options().server_id).await.unwrap();
        server.is_some_and(|server| server.status != ServerStatus::Offline)
    }

    pub async fn saved_bytes(&self, room: &RoomHandle) -> Option<usize> {
        self.adapters[1].load_snapshot(room.id()).await.unwrap()?.state["state"]["text"].as_str().map(str::len)
    }
}

pub fn table() -> RoomType {
    "table".parse().unwrap()
}

/// Creates a room, and changes its state to a text of this size.
pub async fn changed_room(manager: &DistributedRoomManager, bytes: usize) -> RoomHandle {
    let room = manager.create(&table(), Value::Null).await.unwrap();
    manager.request::<()>(room.id().as_str(), "fill", &json!(bytes), DEADLINE).await.unwrap();
    room
}

pub async fn join(manager: &DistributedRoomManager, player: &PlayerId) -> Result<JoinOutcome, JoinError> {
    let (connection, mut queue) = Connection::new(1024);
    tokio::spawn(async move { while queue.recv().await.is_some() {} });
    manager.join_or_create(&table(), player.clone(), connection, Value::Null).await
}

/// Drops a call once it has waited so often. Returns whether it has finished before.
pub async fn finishes_within(mut waits: usize, call: impl Future) -> bool {
    let mut call = pin!(call);
    poll_fn(|context| match call.as_mut().poll(context) {
        Poll::Pending if waits > 0 => {
            waits -= 1;
            Poll::Pending
        }
        outcome => Poll::Ready(outcome.is_ready()),
    })
    .await
}
