//! Runs the rooms of one server, and joins players to rooms on any server.
//!
//! Each decision that concerns more than this server is one command of the registry. Finding or
//! placing a room and taking a seat in it is one such command, so two servers never create two
//! rooms instead of one. The manager then carries out the result: it starts the room's task, or
//! redirects the player. It never awaits while it holds a `parking_lot` lock.
//!
//! The manager itself only holds its parts. Each part uses only the parts above it in this table.
//!
//! | part | job |
//! |---|---|
//! | `link`, `local_server`, `room_types` | this server's backend, phase, registration and room types |
//! | `game_code` | tells whether another server runs the same code for a room type |
//! | `unreached` | finds the servers that have a lease, and that this one does not reach |
//! | `seats` | takes and frees seats in the registry |
//! | `handovers` | waits for a room to change its owner; knows the servers that are suspected to be dead |
//! | `last_save` | has all servers save before a stop takes the majority away |
//! | `hosting` | starts, takes over, moves and drains rooms, and compares them with the registry |
//! | `placement` | chooses the server of a new room |
//! | `load` | measures this server's CPU and memory, and moves rooms away from an overload |
//! | `join` | joins, spectators and reconnects |
//! | `groups` | seats for a group, or for the match of a queue |
//! | `lease` | registers this server and sends its heartbeats |
//! | `clock_check` | compares this server's clock with the cluster |
//! | `old_failures` | a migration: retries the rooms that failed before the registry stored pauses |
//! | `sleep_rules` | tells the registry how long the rooms of each type may sleep |
//! | `room_messages` | passes messages from the cluster to their rooms |
//! | `room_files` | exports and imports a room |
//! | `health` | finds the cluster's problems, and tells the other servers about those of this one |
//! | `events` | reacts to the backend's events |
//!
//! The remaining files group the public methods by subject: `starting`, `stopping`, `players`, `operators`, `requests`,
//! `game_services`, `call_key`, `web_backend`, `delivery`, `cut_links`, `cut_off`, `weak`, `dev`.

mod call_key;
mod clock_check;
#[cfg(feature = "gateway")]
mod cut_links;
mod cut_off;
mod delivery;
mod dev;
pub(crate) mod entry;
mod events;
mod game_code;
mod game_services;
mod groups;
mod handovers;
mod health;
mod hosting;
mod join;
mod last_save;
mod lease;
mod link;
mod load;
mod local_server;
mod old_failures;
pub(crate) mod operators;
mod options;
mod overload_policy;
mod placement;
pub(crate) mod players;
mod public_address;
pub(crate) mod refusal;
mod requests;
mod room_files;
mod room_messages;
mod room_types;
mod seats;
mod seed;
mod server_changes;
mod sleep_rules;
mod starting;
mod stopping;
mod unreached;
mod weak;
mod web_backend;

use std::{
    fmt,
    sync::{Arc, OnceLock},
    time::Duration,
};

use parking_lot::Mutex;
use serde_json::Value;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use self::{
    events::Events,
    groups::Groups,
    handovers::Handovers,
    hosting::{Hosting, drain::Drain},
    join::Joins,
    lease::LeaseKeeper,
    local_server::{LocalServer, Phase},
    placement::Placement,
    room_types::RoomTypes,
};
use crate::{
    adapter::{AdapterResult, Consistency, DistributedAdapter},
    calls::{Calls, peers::Peers, reserved::check_message_type},
    health::Health,
    host::{
        CrashMarkers, Departures, EarlySaves, FailedAdmissions, Host, LastSaves, LeaseDeadline, LeftToOthers,
        LostRooms, RegistryPermits, RestoreQueue, ScriptTypes, SeatReleases, SnapshotGroups, TickSlots,
        seat_releases::ReleaseWriter,
    },
    model::{PlayerId, RoomId, RoomKind, RoomQuery, RoomRegistration, RoomType, ServerEpoch, ServerRegistration},
    room::{
        Environment, Hostable, InvalidRoomType, RoomConfig, RoomHandle,
        admission::ADMISSIONS_MAX,
        environment::{disconnect_log::DisconnectLog, seated::Sessions, tally::RoomTally},
        faults::{panic_reports::PanicReports, restarts::Restarts},
        work::ServerWork,
    },
};

pub(crate) use self::{
    call_key::{Begun, CallKey, KeyError},
    groups::{matches::NewMatch, planned::GroupPlan},
    hosting::match_watchers::StartedMatch,
    public_address::is_host,
    room_files::ImportOptions,
    seed::Seed,
    server_changes::{ServerChange, ServerChanges},
    weak::WeakManager,
};
pub use self::{
    operators::{OrderError, RoomOrder},
    options::ManagerOptions,
    overload_policy::OverloadPolicy,
};

/// How long a room waits for its background work before it is parked, and a server before it stops.
const WORK_PATIENCE: Duration = Duration::from_secs(5);

/// Manages the rooms of one server. Cheap to clone. Dropping it does not stop it: call [`stop`](Self::stop).
#[derive(Clone)]
pub struct DistributedRoomManager {
    parts: Arc<Parts>,
}

struct Parts {
    local: Arc<LocalServer>,
    handovers: Arc<Handovers>,
    hosting: Arc<Hosting>,
    drain: Drain,
    placement: Arc<Placement>,
    joins: Joins,
    groups: Arc<Groups>,
    lease: Arc<LeaseKeeper>,
    events: Arc<Events>,
    /// Writes seat releases to the registry; `None` once `start` has taken it.
    release_writer: Mutex<Option<ReleaseWriter>>,
    /// Locked during a call of `start`.
    starting: tokio::sync::Mutex<()>,
    /// The stop that has begun, until a caller has got its result.
    stopping: Mutex<Option<stopping::StopTask>>,
}

impl DistributedRoomManager {
    /// Creates a manager on a backend. It does nothing before [`start`](Self::start).
    pub fn new(adapter: Arc<dyn DistributedAdapter>, options: ManagerOptions) -> Self {
        let mut options = options.normalised();
        // The backend wakes rooms for their timers, so both must use the time that the cluster has agreed on.
        let agreed = adapter.shared_clock();
        if let Some(clock) = agreed.filter(|clock| clock.reading().is_some() && options.clock.is_real()) {
            options.clock = clock.clone();
        }
        let server = watch::Sender::new(None);
        let (seat_releases, release_writer) = SeatReleases::new(Arc::clone(&adapter), server.subscribe());
        let host = Host {
            adapter: Arc::clone(&adapter),
            clock: options.clock.clone(),
            crash_markers: CrashMarkers::new(adapter.as_ref()),
            game_release: options.registration().metadata.release(),
            server_id: options.server_id.clone(),
            registration: server.subscribe(),
            departures: Departures::default(),
            lease: Arc::new(LeaseDeadline::new(options.clock.clone())),
            seat_releases,
            registry_permits: RegistryPermits::new(options.snapshot_interval),
            last_saves: LastSaves::new(adapter.lease_behind_snapshots()),
            memory: Arc::default(),
            restore_queue: RestoreQueue::default(),
            script_types: ScriptTypes::default(),
            lost_rooms: LostRooms::new(adapter.node().data_dir()),
            admissions: Arc::new(tokio::sync::Semaphore::new(ADMISSIONS_MAX)),
            failed_admissions: FailedAdmissions::default(),
            health: Health::default(),
            values: Arc::default(),
            early_saves: EarlySaves::default(),
            snapshot_groups: SnapshotGroups::new(tokio::time::Instant::now()),
            tick_pacing: crate::host::tick_pacing::TickPacing::default(),
            tick_slots: TickSlots::new(tokio::time::Instant::now()),
            standby: OnceLock::new(),
            dev: OnceLock::new(),
            snapshot_interval: options.snapshot_interval,
            // Leave half of the timeout for the room's final save.
            work_patience: WORK_PATIENCE.min(options.migration_timeout / 2),
            left_to_others: LeftToOthers::default(),
            give_back_within: options.migration_timeout / 3 * 2,
        };
        let env = Environment {
            host,
            calls: Calls::new(Peers::new(Arc::clone(&adapter), options.server_id.clone(), options.clock.clone())),
            sessions: Arc::new(Sessions::default()),
            restarts: Restarts::default(),
            panic_reports: PanicReports::default(),
            disconnect_log: DisconnectLog::default(),
            work: ServerWork::default(),
            tally: RoomTally::default(),
        };
        env.host.values.insert(env.calls.caller.table.clone());
        env.host.values.insert(crate::calls::services::LastLoss::default());
        let local = Arc::new(LocalServer {
            adapter,
            attributes: Mutex::new(options.registration().metadata),
            options,
            env: Arc::new(env),
            types: RoomTypes::default(),
            phase: Mutex::new(Phase::New),
            registered: server,
            overload_policy: Mutex::new(OverloadPolicy::Avoid),
            load: watch::Sender::new(None),
            majority_leaves: watch::Sender::new(false),
            failing_links: watch::Sender::default(),
            relay_ping: OnceLock::new(),
            is_cut_off: false.into(),
            cancel: CancellationToken::new(),
        });
        let hosting = Arc::new(Hosting::new(Arc::clone(&local)));
        let handovers = Arc::<Handovers>::default();
        let placement = Arc::new(Placement::new(Arc::clone(&hosting), Arc::clone(&handovers)));
        let parts = Parts {
            drain: Drain::new(Arc::clone(&hosting)),
            joins: Joins::new(Arc::clone(&hosting), Arc::clone(&placement), Arc::clone(&handovers)),
            groups: Arc::new(Groups::new(Arc::clone(&hosting), Arc::clone(&placement))),
            lease: Arc::new(LeaseKeeper {
                local: Arc::clone(&local),
                hosting: Arc::clone(&hosting),
                displaced: Mutex::default(),
            }),
            events: Arc::new(Events::new(Arc::clone(&hosting), Arc::clone(&handovers))),
            release_writer: Mutex::new(Some(release_writer)),
            starting: tokio::sync::Mutex::default(),
            stopping: Mutex::default(),
            handovers,
            local,
            hosting,
            placement,
        };
        Self { parts: Arc::new(parts) }
    }

    /// Defines a room type: `factory` creates the [`RoomHooks`](crate::room::RoomHooks) of each new room. Defining a type again
    /// replaces it; running rooms keep the old definition. After the start, the registry is told
    /// within a second.
    ///
    /// # Errors
    /// [`InvalidRoomType`] if the name is not a valid room type, or an option is out of range.
    pub fn define<R: Hostable>(
        &self,
        room_type: &str,
        config: RoomConfig,
        factory: impl Fn() -> R + Send + Sync + 'static,
    ) -> Result<(), InvalidRoomType> {
        let invalid = |problem| InvalidRoomType { room_type: room_type.to_owned(), problem };
        let name = RoomType::new(room_type).map_err(|error| invalid(error.to_string()))?;
        self.define_as(name, config, factory).map_err(invalid)
    }

    /// Defines a room type whose rooms are registered under the type `name`.
    fn define_as<R: Hostable>(
        &self,
        name: RoomType,
        mut config: RoomConfig,
        factory: impl Fn() -> R + Send + Sync + 'static,
    ) -> Result<(), String> {
        if name.kind() == RoomKind::Single {
            self.check_not_a_service(name.defined().as_str())?;
        }
        if config.flush_interval.is_zero() {
            config.flush_interval = self.options().flush_interval;
        }
        // A default must not undo what the manager was told before.
        if !R::CLIENTS_MAY_CREATE {
            self.set_clients_may_create(name.defined(), false);
        }
        self.parts.local.types.define(name, config, Arc::new(move || factory().into_hosted()))?;
        self.parts.hosting.compare_now.notify_one();
        Ok(())
    }

    /// Shares a value, such as a database, with all rooms. Hooks read it with
    /// [`RoomContext::shared`](crate::room::RoomContext::shared). Replaces any earlier value of the same type.
    pub fn share<T: Send + Sync + 'static>(&self, value: T) {
        self.parts.local.env.host.values.insert(value);
    }

    /// The options that this manager was created with, after any capping.
    pub fn options(&self) -> &ManagerOptions {
        &self.parts.local.options
    }

    /// The attributes with which this server registers.
    pub(crate) fn attributes(&self) -> crate::model::Metadata {
        self.parts.local.attributes.lock().clone()
    }

    /// Call before the start.
    pub(crate) fn set_attributes(&self, attributes: crate::model::Metadata) {
        *self.parts.local.attributes.lock() = attributes;
    }

    /// Returns the adapter for this manager's backend.
    pub fn adapter(&self) -> &Arc<dyn DistributedAdapter> {
        &self.parts.local.adapter
    }

    /// Whether this server takes new players: it is registered, its lease is valid, and it is not draining.
    pub fn is_serving(&self) -> bool {
        self.parts.local.is_serving()
    }

    /// Pauses or resumes all rooms, to simulate a stopped process.
    pub(crate) fn hold(&self, held: bool) {
        self.parts.local.env.host.lease.hold(held);
    }

    /// Pauses all rooms for good and ends the heartbeats, so that other servers take over as after a crash.
    pub(crate) fn halt(&self) {
        self.hold(true);
        self.parts.local.cancel.cancel();
    }

    /// Cancels the background work of all rooms, to simulate a killed process.
    pub(crate) fn cancel_work(&self) {
        self.parts.local.env.work.cancel.cancel();
        self.parts.local.env.calls.caller.stopped.cancel();
    }

    /// This server's current registration; `None` while it is not registered.
    pub fn server_epoch(&self) -> Option<ServerEpoch> {
        self.parts.local.registration()
    }

    /// Subscribes to this server's registration, which is `None` while the server is not registered.
    pub(crate) fn registrations(&self) -> watch::Receiver<Option<ServerEpoch>> {
        self.parts.local.registered.subscribe()
    }

    /// Pauses the rooms until a new heartbeat is sent and acknowledged.
    pub(crate) fn pause_until_confirmed(&self) {
        self.parts.local.pause_until_confirmed();
    }

    pub(crate) fn crash_markers(&self) -> &Arc<CrashMarkers> {
        &self.parts.local.env.host.crash_markers
    }

    /// Enables standby copies for rooms that start later. Only the first call has an effect.
    pub(crate) fn set_standby(&self, standby: Arc<dyn crate::host::standby::Standby>) {
        self.parts.local.env.host.standby.get_or_init(|| standby);
    }

    /// Whether this server would use three quarters of its capacity with so many further rooms.
    pub(crate) fn is_mostly_full_with(&self, further: usize) -> bool {
        self.parts.hosting.table.len() + further >= self.parts.local.capacity() as usize / 4 * 3
    }

    /// The servers that are online.
    pub async fn servers(&self) -> AdapterResult<Vec<ServerRegistration>> {
        self.parts.local.adapter.servers(Consistency::Linearizable).await
    }

    /// The rooms of the cluster that match a query, oldest first. Read locally, so the list may be out of date.
    pub async fn query_distributed_rooms(&self, query: &RoomQuery) -> AdapterResult<Vec<RoomRegistration>> {
        self.parts.local.adapter.rooms(query, Consistency::Local).await
    }

    /// The same for players, who see a room only once it has started.
    #[cfg(feature = "gateway")]
    pub(crate) async fn listed_rooms(&self, query: &RoomQuery) -> AdapterResult<Vec<RoomRegistration>> {
        self.adapter()
            .filtered_rooms(query, &crate::model::RoomFilter { excludes_new: true, ..Default::default() })
            .await
    }

    /// Returns the room with this id, if it runs on this server.
    pub fn room(&self, room_id: &RoomId) -> Option<RoomHandle> {
        self.parts.hosting.table.room(room_id)
    }

    /// The rooms that run on this server, in order of their ids.
    pub fn rooms(&self) -> Vec<RoomHandle> {
        self.parts.hosting.table.rooms()
    }

    /// The rooms of one type that run on this server, in order of their ids.
    pub fn rooms_by_type(&self, room_type: &RoomType) -> Vec<RoomHandle> {
        let mut rooms = self.parts.hosting.table.rooms();
        rooms.retain(|room| room.room_type() == room_type);
        rooms
    }

    /// Returns the local room that a player has joined or reconnected to last. A player of a restored room is found only
    /// after it has reconnected.
    pub fn player_room(&self, player_id: &PlayerId) -> Option<RoomHandle> {
        self.sessions().rooms(player_id).pop()
    }

    pub(crate) fn sessions(&self) -> &Sessions {
        &self.parts.local.env.sessions
    }

    /// Sends a message to a room on any server. The room's `on_remote_message` gets it at most once. If the room
    /// sleeps, this waits for [its turn to wake](crate::guide::lasting_rooms#sleep).
    pub async fn send_to_remote_room(
        &self,
        room_id: &RoomId,
        message_type: &str,
        data: Value,
        player_id: Option<&PlayerId>,
    ) -> AdapterResult<()> {
        check_message_type(message_type)?;
        self.parts.local.env.calls.waker.send(room_id, &(message_type.to_owned(), data, player_id.cloned())).await
    }

    /// Like `send_to_remote_room`, but allows internal message types and room ids.
    pub(crate) async fn send_internal(&self, room_id: &RoomId, message_type: &str, data: Value) -> AdapterResult<()> {
        use crate::calls::waker::{IfMissing, send_internal};
        send_internal(self.parts.local.adapter.as_ref(), room_id, message_type, &data, IfMissing::Create).await
    }
}

impl fmt::Debug for DistributedRoomManager {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DistributedRoomManager")
            .field("server_id", &self.parts.local.options.server_id)
            .field("rooms", &self.parts.hosting.table.len())
            .finish_non_exhaustive()
    }
}
