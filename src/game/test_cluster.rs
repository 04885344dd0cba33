//! A cluster of servers in one process, for tests of what happens to a game's rooms when servers fail.

use std::{fmt, sync::Arc, time::Duration};

use parking_lot::Mutex;
use serde::Serialize;
use serde_json::Value;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::{Room, hosted, seen::Seen};
use crate::{
    adapter::{DistributedAdapter, MemoryAdapter, MemoryOptions},
    clock::Clock,
    model::{Metadata, PlayerId, RoomType, SeatId},
    room::{
        Connection, DistributedRoomManager, JoinError, JoinOutcome, JoinRequest, JoinTarget, JoinedRoom, ManagerOptions,
    },
    util::threads::do_everything_here,
};

/// How long a server counts as alive after its last heartbeat, as in a real cluster.
const LEASE: Duration = Duration::from_millis(1200);
const HEARTBEAT: Duration = Duration::from_millis(200);
/// Rooms save often, so that the state at a failure is as new as one thinks.
const SNAPSHOTS: Duration = Duration::from_millis(100);
/// How long a player waits for something before the test fails.
const PATIENCE: Duration = Duration::from_mins(1);
const RETRY: Duration = Duration::from_millis(50);

/// Servers of one cluster, without sockets. Leases, moves and failovers are the real ones.
///
/// Use it in a test with `#[tokio::test(start_paused = true)]`, which has one thread: then time passes only while everybody waits, and a failover
/// takes some milliseconds. Whatever cannot happen in a cluster fails the test.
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
    room_type: RoomType,
    servers: Servers,
}

type Servers = Arc<Mutex<Vec<Server>>>;

#[derive(Clone)]
struct Server {
    manager: DistributedRoomManager,
    handle: Arc<MemoryAdapter>,
    /// Cancelled when the server is dead: its players' connections have ended.
    dead: CancellationToken,
}

impl TestCluster {
    /// Starts so many servers, all of which run this type of rooms.
    ///
    /// # Panics
    /// If the type's name or the room's `CONFIG` is not valid.
    pub async fn start<R: Room>(room_type: &str, servers: usize) -> Self {
        // A thread beside this one would not follow its clock.
        do_everything_here();
        let clock = Clock::runtime();
        let options = MemoryOptions {
            server_ttl: LEASE,
            ttl_check_interval: HEARTBEAT,
            clock: clock.clone(),
            ..MemoryOptions::default()
        };
        let Ok(room_type) = RoomType::new(room_type) else { panic!("{room_type:?} is no valid room type") };
        let cluster = Self { memory: MemoryAdapter::new(options), clock, room_type, servers: Servers::default() };
        for place in 0..servers {
            let server = cluster.server::<R>(place).await;
            cluster.servers.lock().push(server);
        }
        cluster
    }

    async fn server<R: Room>(&self, place: usize) -> Server {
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
        let defined = manager.define(self.room_type.as_str(), R::CONFIG, hosted::<R>);
        assert_eq!(defined, Ok(()), "the room's CONFIG is not valid");
        let started = manager.start().await;
        assert!(started.is_ok(), "{started:?}");
        Server { manager, handle, dead: CancellationToken::new() }
    }

    /// A player joins a room through the first server that lives.
    ///
    /// # Panics
    /// If it does not get in.
    pub async fn join(&self, name: &str) -> TestPlayer {
        let Ok(id) = PlayerId::new(name) else { panic!("{name:?} is no valid player id") };
        let (connection, queue) = Connection::new(1 << 20);
        let servers = Arc::clone(&self.servers);
        let mut player =
            TestPlayer { servers, id, server: 0, token: String::new(), connection, seen: Seen::new(queue) };
        player.join(&self.room_type).await;
        player
    }

    /// A server dies at once, like a process by `kill -9`. The others notice when its lease is over.
    pub async fn kill(&mut self, server: usize) {
        let server = self.at(server);
        server.dead.cancel();
        self.cut_off(&server).await;
    }

    /// A server loses the others for some time, but not its players.
    ///
    /// # Panics
    /// If it cannot come back.
    pub async fn cut(&mut self, server: usize, time: Duration) {
        self.cut_for(self.at(server), time).await;
    }

    /// A server stands still for some time, like a process that is stopped or a machine that sleeps: its rooms do nothing.
    /// Then it goes on as if nothing had happened; after more than a second the others have its rooms by then.
    ///
    /// # Panics
    /// If it cannot come back.
    pub async fn pause(&mut self, server: usize, time: Duration) {
        let server = self.at(server);
        server.manager.hold(true);
        self.cut_for(server, time).await;
    }

    /// A server is updated: its rooms move to the others, then it starts again with this version of them.
    ///
    /// # Panics
    /// If the room's `CONFIG` is not valid.
    pub async fn deploy<R: Room>(&mut self, place: usize) {
        let server = self.at(place);
        let stopped = server.manager.stop(true).await;
        assert!(stopped.is_ok(), "{stopped:?}");
        server.dead.cancel();
        let next = self.server::<R>(place).await;
        if let Some(server) = self.servers.lock().get_mut(place) {
            *server = next;
        }
    }

    /// The manager of a server's rooms, for everything else.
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

impl fmt::Debug for TestCluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TestCluster").field("room_type", &self.room_type).finish_non_exhaustive()
    }
}

/// A player of a [`TestCluster`]. Like a real client it comes back to its room when that has moved or has lost its server.
pub struct TestPlayer {
    servers: Servers,
    id: PlayerId,
    /// Where its room is.
    server: usize,
    token: String,
    connection: Connection,
    seen: Seen,
}

impl TestPlayer {
    /// Its id.
    pub fn id(&self) -> &PlayerId {
        &self.id
    }

    /// The server that runs its room, as far as it knows.
    pub fn server(&self) -> usize {
        self.server
    }

    /// Says something to its room.
    ///
    /// # Panics
    /// If the content is no JSON, or no server has the room for a minute.
    pub async fn say(&mut self, message_type: &str, data: impl Serialize) {
        let Ok(data) = serde_json::to_value(data) else { panic!("the content of {message_type} is no JSON") };
        loop {
            self.seen.read();
            // A server without a lease takes messages, and does nothing with them.
            let server = self.present().filter(|server| server.manager.is_serving() && !server.dead.is_cancelled());
            if !self.seen.has_moved
                && let Some(server) = server
                && server.manager.handle_message(&self.id, message_type, data.clone()).await.is_ok()
            {
                return;
            }
            self.come_back().await;
        }
    }

    /// Waits until the room's state, as this player sees it, is as wanted, and gives it.
    ///
    /// # Panics
    /// If that does not come to pass within a minute.
    pub async fn sees(&mut self, wanted: impl Fn(&Value) -> bool) -> Value {
        let outcome = timeout(PATIENCE, async {
            while !wanted(&self.seen.shown.state) {
                self.listen().await;
            }
        });
        let in_time = outcome.await.is_ok();
        assert!(in_time, "{} has never seen what was wanted, only {}", self.id, self.seen.shown.state);
        self.seen.shown.state.clone()
    }

    /// Waits for a message of this type, and gives its content; others before it are left out.
    ///
    /// # Panics
    /// If none comes within a minute.
    pub async fn hears(&mut self, message_type: &str) -> Value {
        let outcome = timeout(PATIENCE, async {
            loop {
                let mut heard = self.seen.heard.drain(..);
                if let Some((_, data)) = heard.find(|(heard, _)| heard == message_type) {
                    let rest: Vec<_> = heard.collect();
                    self.seen.heard = rest;
                    return data;
                }
                drop(heard);
                self.listen().await;
            }
        });
        let Ok(data) = outcome.await else { panic!("{} has never heard {message_type:?}", self.id) };
        data
    }

    /// Takes in the next message, or comes back to a room that is elsewhere.
    async fn listen(&mut self) {
        if self.seen.has_moved {
            return self.come_back().await;
        }
        let dead = self.present().map(|server| server.dead).unwrap_or_default();
        let message = tokio::select! {
            message = self.seen.queue.recv() => message,
            () = dead.cancelled() => None,
        };
        match message {
            Some(message) => self.seen.take(message),
            None => self.come_back().await,
        }
    }

    fn present(&self) -> Option<Server> {
        self.servers.lock().get(self.server).cloned()
    }

    async fn join(&mut self, room_type: &RoomType) {
        let (options, metadata) = (Value::Null, Metadata::default());
        let mut target = JoinTarget::Type { room_type: room_type.clone(), options, metadata };
        let mut reservation: Option<SeatId> = None;
        self.server = self.servers.lock().iter().position(|server| !server.dead.is_cancelled()).unwrap_or_default();
        loop {
            let Some(server) = self.present() else { panic!("there is no server") };
            let request = JoinRequest::new(target.clone(), self.id.clone(), self.connection.clone());
            match server.manager.join(JoinRequest { reservation, ..request }).await {
                Ok(JoinOutcome::Joined(joined)) => return self.sit_down(joined),
                Ok(JoinOutcome::Redirect(redirect)) => {
                    self.server = self.place_of(redirect.server_id.as_ref().map_or("", |id| id.as_str()));
                    (target, reservation) = (JoinTarget::Room(redirect.room_id), redirect.reservation);
                }
                Err(error) => panic!("{} does not get in: {error}", self.id),
            }
        }
    }

    fn sit_down(&mut self, joined: JoinedRoom) {
        self.token = joined.session_token;
        self.id = joined.player_id;
    }

    /// Asks one living server after the other for its seat.
    async fn come_back(&mut self) {
        let outcome = timeout(PATIENCE, async {
            loop {
                let living: Vec<(usize, Server)> = self.servers.lock().iter().cloned().enumerate().collect();
                for (place, server) in living.into_iter().filter(|(_, server)| !server.dead.is_cancelled()) {
                    let (connection, queue) = Connection::new(1 << 20);
                    match server.manager.reconnect(&self.token, connection.clone(), Box::new(|_| None)).await {
                        Ok(JoinOutcome::Joined(joined)) => {
                            self.server = place;
                            self.connection = connection;
                            let heard = std::mem::take(&mut self.seen.heard);
                            self.seen = Seen { heard, ..Seen::new(queue) };
                            return self.sit_down(joined);
                        }
                        Ok(JoinOutcome::Redirect(_)) | Err(JoinError::Unavailable(_)) => {}
                        Err(error) => panic!("{} has lost its seat: {error}", self.id),
                    }
                }
                sleep(RETRY).await;
            }
        });
        let is_back = outcome.await.is_ok();
        assert!(is_back, "no server has the room of {}", self.id);
    }

    fn place_of(&self, name: &str) -> usize {
        let servers = self.servers.lock();
        let place = servers.iter().position(|server| server.manager.options().server_id.as_str() == name);
        place.unwrap_or_default()
    }
}

impl fmt::Debug for TestPlayer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TestPlayer").field("id", &self.id).field("server", &self.server).finish_non_exhaustive()
    }
}
