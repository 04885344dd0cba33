//! An in-process cluster, for testing how a game's rooms behave when servers fail.

use std::{fmt, sync::Arc, time::Duration};

use serde_json::Value;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::server::{Server, Servers};
use crate::{
    adapter::{DistributedAdapter, MemoryAdapter, MemoryOptions},
    clock::Clock,
    game::{Room, TestGame, TestPlayer},
    manager::{DistributedRoomManager, ManagerOptions},
    model::{Metadata, RoomId, RoomType},
    room::{JoinError, JoinTarget},
    util::threads::do_everything_here,
};

/// How long a server counts as alive after its last heartbeat, as in a real cluster.
const LEASE: Duration = Duration::from_millis(1200);
const HEARTBEAT: Duration = Duration::from_millis(200);
/// A short snapshot interval, so that a failover restores recent state.
const SNAPSHOTS: Duration = Duration::from_millis(100);

/// An in-process cluster without sockets. Leases, migrations and failovers use the production code.
///
/// Use it with `#[tokio::test(start_paused = true)]`, which runs on one thread. Time then advances only while all tasks
/// are idle, and a failover takes a few milliseconds. An operation that is impossible in a real cluster fails the test.
///
/// ```
/// # use roomraft::{game::TestCluster, prelude::*};
/// # #[derive(Deserialize)]
/// # enum Input {
/// #     Add(i64),
/// # }
/// # #[derive(Default, Serialize, Deserialize)]
/// # struct Counter {
/// #     count: i64,
/// # }
/// # impl Room for Counter {
/// #     type Input = Input;
/// #     fn on_input(&mut self, ctx: &mut RoomContext, _: &Player, Input::Add(number): Input) -> Result<(), RoomError> {
/// #         self.count += number;
/// #         ctx.save();
/// #         Ok(())
/// #     }
/// # }
/// # tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build()?.block_on(async {
/// let mut cluster = TestCluster::start::<Counter>("counter", 3).await;
/// let mut ada = cluster.join("ada").await;
/// ada.say("add", 2).await;
/// ada.sees(|state| state["count"] == 2).await;
/// cluster.kill(ada.server()).await;
/// ada.say("add", 3).await;
/// ada.sees(|state| state["count"] == 5).await;
/// # });
/// # std::io::Result::Ok(())
/// ```
pub struct TestCluster {
    memory: MemoryAdapter,
    clock: Clock,
    game: TestGame,
    servers: Servers,
}

impl TestCluster {
    /// Starts `servers` servers that all run this room type. For several types, see [`TestGame`].
    ///
    /// # Panics
    /// If the type's name or the room's `CONFIG` is not valid.
    pub async fn start<R: Room>(room_type: &str, servers: usize) -> Self {
        Self::of(TestGame::new().room::<R>(room_type), servers).await
    }

    pub(in crate::game) async fn of(game: TestGame, servers: usize) -> Self {
        // Keep all work on this thread, because other threads would not follow this runtime's paused clock.
        do_everything_here();
        let clock = Clock::runtime();
        let options = MemoryOptions {
            server_ttl: LEASE,
            ttl_check_interval: HEARTBEAT,
            clock: clock.clone(),
            ..MemoryOptions::default()
        };
        let cluster = Self { memory: MemoryAdapter::new(options), clock, game, servers: Servers::default() };
        for place in 0..servers {
            let server = cluster.server(place, &cluster.game).await;
            cluster.servers.lock().push(server);
        }
        cluster
    }

    async fn server(&self, place: usize, game: &TestGame) -> Server {
        let Ok(options) = ManagerOptions::new(&format!("server-{place}"), "test", 1) else {
            unreachable!("the name is valid")
        };
        let options = ManagerOptions {
            heartbeat_interval: HEARTBEAT,
            snapshot_interval: SNAPSHOTS,
            clock: self.clock.clone(),
            ..options
        };
        let handle = Arc::new(self.memory.sibling());
        let manager = DistributedRoomManager::new(Arc::clone(&handle) as Arc<dyn DistributedAdapter>, options);
        assert_eq!(game.define_on(&manager), Ok(()), "the room's name or CONFIG is not valid");
        let started = manager.start().await;
        assert!(started.is_ok(), "{started:?}");
        Server { manager, handle, dead: CancellationToken::new() }
    }

    /// Joins a player to a room of the first declared type, through the first live server.
    ///
    /// # Panics
    /// If the join fails.
    pub async fn join(&self, name: &str) -> TestPlayer {
        self.join_type(name, &self.game.first, Value::Null).await
    }

    /// Joins a player to any room of `room_type`, or to the single room of that name. `data` is the player's data.
    ///
    /// # Panics
    /// If the join fails.
    pub async fn join_type(&self, name: &str, room_type: &str, data: Value) -> TestPlayer {
        TestPlayer::join(Arc::clone(&self.servers), name, any_room(room_type), data).await
    }

    /// Joins a player like [`join_type`](Self::join_type), but returns an error if the game refuses the player.
    ///
    /// # Errors
    /// The error that a client would get.
    pub async fn try_join_type(&self, name: &str, room_type: &str, data: Value) -> Result<TestPlayer, JoinError> {
        TestPlayer::try_join(Arc::clone(&self.servers), name, any_room(room_type), data).await
    }

    /// Joins a player to a new room of `room_type`, as a client's `create` does. `data` is the player's data.
    ///
    /// # Panics
    /// If the join fails.
    pub async fn create_room(&self, name: &str, room_type: &str, data: Value) -> TestPlayer {
        let target =
            JoinTarget::New { room_type: valid(room_type), options: Value::Null, metadata: Metadata::default() };
        TestPlayer::join(Arc::clone(&self.servers), name, target, data).await
    }

    /// Joins a player with the given data to a specific room, such as [another player's](TestPlayer::room_id).
    ///
    /// # Panics
    /// If the join fails.
    pub async fn join_room(&self, name: &str, room_id: &RoomId, data: Value) -> TestPlayer {
        TestPlayer::join(Arc::clone(&self.servers), name, JoinTarget::Room(room_id.clone()), data).await
    }

    /// Kills a server, like `kill -9`. The other servers notice when its lease expires.
    pub async fn kill(&mut self, server: usize) {
        let server = self.at(server);
        server.dead.cancel();
        server.manager.cancel_work();
        self.cut_off(&server).await;
    }

    /// Partitions a server from the cluster for `time`. The server's players stay connected.
    ///
    /// # Panics
    /// If the server cannot reconnect afterwards.
    pub async fn cut(&mut self, server: usize, time: Duration) {
        self.cut_for(self.at(server), time).await;
    }

    /// Freezes a server and its rooms for `time`, like a stopped process or a suspended machine, and then resumes it.
    /// If the pause is longer than about a second, other servers take over the rooms.
    ///
    /// # Panics
    /// If the server cannot reconnect afterwards.
    pub async fn pause(&mut self, server: usize, time: Duration) {
        let server = self.at(server);
        server.manager.hold(true);
        self.cut_for(server, time).await;
    }

    /// Upgrades a server: drains it, then restarts it with `R` replacing the game's first room type.
    ///
    /// # Panics
    /// If the room's `CONFIG` is not valid.
    pub async fn deploy<R: Room>(&mut self, place: usize) {
        let game = self.game.clone().room::<R>(&self.game.first);
        self.deploy_game(place, &game).await;
    }

    /// Restarts a server with all room types of `game`, like [`deploy`](Self::deploy). The server may have been killed.
    ///
    /// # Panics
    /// If a room's `CONFIG` is not valid.
    pub async fn deploy_game(&mut self, place: usize, game: &TestGame) {
        let server = self.at(place);
        if !server.dead.is_cancelled() {
            // A room that cannot be saved does not fail the update: the test sees what has become of it.
            let stopped = server.manager.stop_with(true, async {}).await;
            assert!(stopped.is_ok(), "{stopped:?}");
        }
        server.dead.cancel();
        let next = self.server(place, game).await;
        if let Some(server) = self.servers.lock().get_mut(place) {
            *server = next;
        }
    }

    /// Returns a server's room manager, for operations that the test kit does not cover.
    ///
    /// # Panics
    /// If there is no such server.
    pub fn manager(&self, server: usize) -> DistributedRoomManager {
        self.at(server).manager
    }

    async fn cut_for(&self, server: Server, time: Duration) {
        self.cut_off(&server).await;
        tokio::spawn(async move {
            sleep(time).await;
            server.manager.hold(false);
            let back = server.handle.connect().await;
            assert!(back.is_ok(), "{back:?}");
        });
    }

    async fn cut_off(&self, server: &Server) {
        let gone = server.handle.disconnect().await;
        assert!(gone.is_ok(), "{gone:?}");
    }

    fn at(&self, place: usize) -> Server {
        match self.servers.lock().get(place) {
            Some(server) => server.clone(),
            None => panic!("there is no server {place}"),
        }
    }
}

fn any_room(room_type: &str) -> JoinTarget {
    JoinTarget::Type { room_type: valid(room_type), options: Value::Null, metadata: Metadata::default() }
}

fn valid(room_type: &str) -> RoomType {
    let Ok(room_type) = RoomType::new(room_type) else { panic!("{room_type:?} is not a valid room type") };
    room_type
}

impl fmt::Debug for TestCluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TestCluster").field("game", &self.game).finish_non_exhaustive()
    }
}

impl TestGame {
    /// Starts a cluster of `servers` servers.
    ///
    /// # Panics
    /// If a name or a room's `CONFIG` is not valid.
    pub async fn start(self, servers: usize) -> TestCluster {
        TestCluster::of(self, servers).await
    }
}
