//! Runs the rooms of one server, and joins players to rooms on any server.
//!
//! Each decision that concerns more than this server is one command of the registry. Finding or
//! placing a room and taking a seat in it is one such command, so two servers never create two
//! rooms instead of one. The manager then carries out the result: it starts the room's task, or
//! redirects the player. It never awaits while it holds a `parking_lot` lock.
//!
//! | to understand | read |
//! |---|---|
//! | start and stop; heartbeats | `lifecycle`; `heartbeats` |
//! | servers that are reported dead, this one included | `deaths` |
//! | joins and reconnects | `entry`, then `joins`, `seats`, `waitlist`, `shortcut`, `returns` |
//! | leaving | `players`, `remote_leave`, `stale_seats` |
//! | private rooms, and seats for a group | `groups`, `group_seats`, `repeated_groups`, `codes` |
//! | rooms and seats for the matches of queues | `matches` |
//! | rooms that exist once | `single_rooms` |
//! | events, and the comparison that finds missed ones | `events`, `reconcile` |
//! | rooms that have no owner | `orphans` |
//! | moving rooms to and from other servers | `migrate`, `drain` |
//! | starting a room's task | `launch`, `table` |
//! | orders of operators, kicks and bans | `operators` |

mod deaths;
mod events;
mod groups;
mod hosting;
mod join;
mod lease;
mod lifecycle;
mod operators;
mod options;
mod placement;
mod players;
mod refusal;
#[cfg(feature = "gateway")]
mod remote_leave;
mod requests;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use parking_lot::{Mutex, RwLock};
use serde_json::Value;
use tokio::sync::{Notify, broadcast, watch};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

#[cfg(feature = "gateway")]
pub(crate) use groups::matches::{NewMatch, StartedMatch};
use groups::repeated::RecentGroups;
use hosting::table::RoomTable;
use join::shortcut::ShortcutPause;
pub(super) use operators::ORDER;
pub use operators::{OrderError, RoomOrder};
pub use options::ManagerOptions;

use super::{
    InvalidRoomType, JoinError, RoomConfig, RoomHandle, RoomHooks,
    requests::{Dispatcher, check_message_type},
    services::{
        Services,
        lease_deadline::LeaseDeadline,
        releases::{ReleaseWriter, Releases},
        restarts::Restarts,
        seated::Sessions,
        tally::RoomTally,
        turns::Turns,
    },
    single,
};
use crate::{
    adapter::{AdapterResult, Consistency, DistributedAdapter, EventItem},
    model::{PlayerId, RoomId, RoomQuery, RoomRegistration, RoomType, ServerEpoch, ServerId, ServerRegistration},
};

/// How long players wait for this server's lease after its end. Soon after that, others take over its rooms.
const LEASE_PATIENCE: Duration = Duration::from_millis(500);
/// How long a room that is to be parked waits for the work of its hooks at most.
const WORK_PATIENCE: Duration = Duration::from_secs(5);
/// How many events about servers are kept for a slow reader.
const SERVER_EVENTS_KEPT: usize = 256;

type Factory = Arc<dyn Fn() -> Box<dyn RoomHooks> + Send + Sync>;

/// Manages the rooms of one server. Cheap to clone.
#[derive(Clone)]
pub struct DistributedRoomManager {
    inner: Arc<Inner>,
}

/// A room type that this server serves.
#[derive(Clone)]
struct Definition {
    config: RoomConfig,
    factory: Factory,
}

/// The lifecycle state of a manager.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    New,
    Starting,
    Running,
    /// It takes no new players, and its rooms move to other servers.
    Draining,
    Stopping,
    Stopped,
}

struct Inner {
    adapter: Arc<dyn DistributedAdapter>,
    options: ManagerOptions,
    services: Arc<Services>,
    table: Arc<RoomTable>,
    recent_groups: RecentGroups,
    #[cfg(feature = "gateway")]
    match_watchers: matches::MatchWatchers,
    shortcut_pause: ShortcutPause,
    seat_search: Mutex<hosting::stale_seats::SeatSearch>,
    types: RwLock<BTreeMap<RoomType, Definition>>,
    types_changed: AtomicBool,
    /// The types that are open to queues alone.
    queue_types: RwLock<BTreeSet<RoomType>>,
    phase: watch::Sender<Phase>,
    /// The current registration; `None` while this server is not registered.
    server: watch::Sender<Option<ServerEpoch>>,
    release_writer: Mutex<Option<ReleaseWriter>>,
    /// Starts the next comparison with the registry at once.
    wake: Notify,
    /// Brings the next comparison forward, where they are rare.
    comparison_due: AtomicBool,
    /// Starts a claim of rooms that have no owner.
    claim_now: Notify,
    /// Set from before this server reserves its places for such rooms until after it has released them.
    reserving: AtomicBool,
    /// Signals that a room moved or ended, or that a server went offline.
    handovers: watch::Sender<()>,
    /// The events about servers.
    server_events: broadcast::Sender<EventItem>,
    /// Sends the next heartbeat at once: the registration may be over.
    heartbeat_now: Notify,
    /// The servers whose process seems to have ended, and which the registry still lists.
    suspects: Mutex<BTreeSet<ServerId>>,
    /// Held during a drain, so that only one runs.
    draining: tokio::sync::Mutex<()>,
    cancel: CancellationToken,
    tasks: TaskTracker,
    /// How many placements were requested so far.
    turn: AtomicU64,
}

impl DistributedRoomManager {
    /// Creates a manager on a backend. It does nothing before [`start`](Self::start).
    pub fn new(adapter: Arc<dyn DistributedAdapter>, options: ManagerOptions) -> Self {
        let server = watch::Sender::new(None);
        let (releases, release_writer) = Releases::new(Arc::clone(&adapter), server.subscribe());
        let services = Services {
            adapter: Arc::clone(&adapter),
            clock: options.clock.clone(),
            lease: Arc::new(LeaseDeadline::new(options.clock.clone())),
            sessions: Arc::new(Sessions::default()),
            releases,
            dispatcher: Dispatcher::new(Arc::clone(&adapter), options.server_id.clone(), options.clock.clone()),
            turns: Turns::new(options.snapshot_interval),
            restarts: Restarts::default(),
            tally: RoomTally::default(),
            shared: Arc::default(),
            standby: OnceLock::new(),
            snapshot_interval: options.snapshot_interval,
            // The rest is for its last save.
            work_patience: WORK_PATIENCE.min(options.migration_timeout / 2),
        };
        let inner = Inner {
            adapter,
            options,
            services: Arc::new(services),
            table: Arc::default(),
            recent_groups: RecentGroups::default(),
            #[cfg(feature = "gateway")]
            match_watchers: Mutex::default(),
            shortcut_pause: ShortcutPause::default(),
            seat_search: Mutex::default(),
            types: RwLock::default(),
            types_changed: AtomicBool::new(false),
            queue_types: RwLock::default(),
            phase: watch::Sender::new(Phase::New),
            server,
            release_writer: Mutex::new(Some(release_writer)),
            wake: Notify::new(),
            comparison_due: AtomicBool::new(false),
            claim_now: Notify::new(),
            reserving: AtomicBool::new(false),
            handovers: watch::Sender::new(()),
            server_events: broadcast::Sender::new(SERVER_EVENTS_KEPT),
            heartbeat_now: Notify::new(),
            suspects: Mutex::default(),
            draining: tokio::sync::Mutex::default(),
            cancel: CancellationToken::new(),
            tasks: TaskTracker::new(),
            turn: AtomicU64::new(0),
        };
        Self { inner: Arc::new(inner) }
    }

    /// Defines a room type: `factory` creates the [`RoomHooks`] of each new room. Defining a type again
    /// replaces it; running rooms keep the old definition. After the start, the registry is told
    /// within a second.
    ///
    /// # Errors
    /// [`InvalidRoomType`] if the name is not a valid room type, or an option is out of range.
    pub fn define<R: RoomHooks>(
        &self,
        room_type: &str,
        config: RoomConfig,
        factory: impl Fn() -> R + Send + Sync + 'static,
    ) -> Result<(), InvalidRoomType> {
        let invalid = |problem| InvalidRoomType { room_type: room_type.to_owned(), problem };
        let name = RoomType::new(room_type).map_err(|error| invalid(error.to_string()))?;
        self.define_as(name, config, factory).map_err(invalid)
    }

    /// `name`: the type under which the rooms are registered.
    fn define_as<R: RoomHooks>(
        &self,
        name: RoomType,
        mut config: RoomConfig,
        factory: impl Fn() -> R + Send + Sync + 'static,
    ) -> Result<(), String> {
        if config.flush_interval.is_zero() {
            config.flush_interval = self.inner.options.flush_interval;
        }
        if let Some(problem) = config.problem() {
            return Err(problem);
        }
        let factory: Factory = Arc::new(move || Box::new(factory()));
        let mut types = self.inner.types.write();
        let other_kind = if name.is_single() { Some(name.defined()) } else { RoomType::of_single(&name.as_room_id()) };
        if other_kind.is_some_and(|other| types.contains_key(&other)) {
            return Err("a single room and a room type cannot have the same name".to_owned());
        }
        types.insert(name, Definition { config, factory });
        self.inner.types_changed.store(true, Ordering::Release);
        self.inner.wake.notify_one();
        Ok(())
    }

    /// Gives all rooms a value, such as a database; they get it with [`RoomContext::shared`](super::RoomContext::shared).
    /// There is one for each type: a further one replaces it.
    pub fn share<T: Send + Sync + 'static>(&self, value: T) {
        self.inner.services.shared.insert(value);
    }

    /// The options that this manager was created with.
    pub fn options(&self) -> &ManagerOptions {
        &self.inner.options
    }

    /// The backend.
    pub fn adapter(&self) -> &Arc<dyn DistributedAdapter> {
        &self.inner.adapter
    }

    /// Whether this server takes new players: it is registered, its lease runs, and it is not draining.
    pub fn is_serving(&self) -> bool {
        let running = *self.inner.phase.borrow() == Phase::Running;
        running && self.inner.server.borrow().is_some() && self.inner.services.lease.may_act()
    }

    /// Has the rooms stand still as if this process were stopped, or go on.
    pub(crate) fn hold(&self, held: bool) {
        self.inner.services.lease.hold(held);
    }

    /// This server's current registration; `None` while it is not registered.
    pub fn server_epoch(&self) -> Option<ServerEpoch> {
        self.inner.server.borrow().clone()
    }

    /// The events about servers. [`EventItem::Lagged`] comes at the start, and when some may have been missed.
    #[cfg(any(feature = "gateway", all(feature = "quic", feature = "internals")))]
    pub(crate) fn server_events(&self) -> broadcast::Receiver<EventItem> {
        self.inner.server_events.subscribe()
    }

    /// Has the rooms that start from now on copied. Only the first call counts.
    #[cfg(any(feature = "gateway", all(feature = "quic", feature = "internals")))]
    pub(crate) fn set_standby(&self, standby: Arc<dyn super::Standby>) {
        self.inner.services.standby.get_or_init(|| standby);
    }

    /// The servers that are online.
    pub async fn servers(&self) -> AdapterResult<Vec<ServerRegistration>> {
        self.inner.adapter.servers(Consistency::Linearizable).await
    }

    /// The rooms of the cluster that match a query, oldest first. Read locally, so the list may be out of date.
    pub async fn query_distributed_rooms(&self, query: &RoomQuery) -> AdapterResult<Vec<RoomRegistration>> {
        self.inner.adapter.rooms(query, Consistency::Local).await
    }

    /// A room that runs on this server.
    pub fn room(&self, room_id: &RoomId) -> Option<RoomHandle> {
        self.inner.table.room(room_id)
    }

    /// The rooms that run on this server, in order of their ids.
    pub fn rooms(&self) -> Vec<RoomHandle> {
        self.inner.table.rooms()
    }

    /// The rooms of one type that run on this server, in order of their ids.
    pub fn rooms_by_type(&self, room_type: &RoomType) -> Vec<RoomHandle> {
        let mut rooms = self.inner.table.rooms();
        rooms.retain(|room| room.room_type() == room_type);
        rooms
    }

    /// The room of this server that a player is in. A seat that is [held beside others](Self::set_beside_other_seats)
    /// counts only if it has no other.
    pub fn player_room(&self, player_id: &PlayerId) -> Option<RoomHandle> {
        self.sessions().room(player_id).or_else(|| self.sessions().side_rooms(player_id).pop())
    }

    pub(crate) fn sessions(&self) -> &Sessions {
        &self.inner.services.sessions
    }

    /// Sends a message to a room on any server. The room's `on_remote_message` gets it at most once.
    pub async fn send_to_remote_room(
        &self,
        room_id: &RoomId,
        message_type: &str,
        data: Value,
        player_id: Option<&PlayerId>,
    ) -> AdapterResult<()> {
        check_message_type(message_type)?;
        single::send_to_room(self.inner.adapter.as_ref(), room_id, message_type, data, player_id).await
    }

    /// The same for this crate's own messages, whose types and rooms are refused there.
    pub(crate) async fn send_internal(&self, room_id: &RoomId, message_type: &str, data: Value) -> AdapterResult<()> {
        single::deliver(self.inner.adapter.as_ref(), room_id, message_type, data, None).await
    }
}

impl Inner {
    /// Returns this server's registration if it takes new players now. On a busy machine its lease may be over for a moment:
    /// that is waited for.
    async fn require_accepting(&self) -> Result<ServerEpoch, JoinError> {
        if *self.phase.borrow() == Phase::Draining {
            return Err(JoinError::Unavailable("this server is draining: connect to another one".to_owned()));
        }
        self.require_serving().await
    }

    /// The same for players that reconnect: a draining server still finds their rooms.
    async fn require_serving(&self) -> Result<ServerEpoch, JoinError> {
        tokio::select! {
            biased;
            () = self.services.lease.renewed() => {}
            () = self.services.lease.over_for(LEASE_PATIENCE) => {}
        }
        let refuse = |why: &str| Err(JoinError::Unavailable(why.to_owned()));
        match *self.phase.borrow() {
            Phase::New | Phase::Starting => refuse("this server has not started yet: try again shortly"),
            Phase::Stopping | Phase::Stopped => refuse("this server is stopping: connect to another one"),
            Phase::Running | Phase::Draining => match self.server.borrow().clone() {
                Some(server) if self.services.lease.may_act() => Ok(server),
                _ => refuse("this server has lost its connection to the cluster: try again, or connect to another one"),
            },
        }
    }

    fn definition(&self, room_type: &RoomType) -> Option<Definition> {
        let name = if room_type.is_single() { room_type.clone() } else { room_type.defined() };
        self.types.read().get(&name).cloned()
    }
}

impl fmt::Debug for DistributedRoomManager {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DistributedRoomManager")
            .field("server_id", &self.inner.options.server_id)
            .field("rooms", &self.inner.table.len())
            .finish_non_exhaustive()
    }
}
