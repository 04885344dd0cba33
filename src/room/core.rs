//! The state that a room's task, hooks and handles share.

use std::{
    collections::{BTreeMap, VecDeque},
    fmt,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc::UnboundedSender};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use super::{
    Connected, Player, RoomConfig,
    effect::{Effect, Effects},
    output::{counts::LiveCounts, outbox::Outbox, recent::Log},
    saved_mark::SavedMark,
    saves::health::{SaveFailure, SaveHealth},
    usage::RoomUsage,
};
use crate::{
    calls::services::CallingRoom,
    clock::Clock,
    host::{SharedValues, crash_markers::MarkerRef},
    model::{Epoch, Metadata, PlayerId, RoomEpoch, RoomId, RoomKind, RoomRegistration, RoomType, RoomUpdate, SeatId},
    room::{Connection, ConnectionId, Outgoing},
    util::key_order::Ordered,
};

/// Maximum number of former players that a match remembers.
pub(crate) const FORMER_PLAYERS_MAX: usize = 128;

/// How an applicant enters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Way {
    Join,
    /// With the session token of a seat that is reserved, or whose join a crash has undone.
    Token,
    Watch,
}

/// The shared state of one room on this server.
#[derive(Debug)]
pub(crate) struct RoomCore {
    pub(crate) room_id: RoomId,
    pub(crate) created_at: u64,
    pub(crate) room_type: RoomType,
    /// Whether players can find the room only by its id.
    pub(crate) is_private: bool,
    /// The room type written to snapshots. The backend uses it to recognize snapshots of single rooms.
    pub(crate) saved_type: RoomType,
    /// The current ownership epoch. Changes when the room is offered and then claimed back.
    epoch: AtomicU64,
    /// When this server got the room, or a little later, in milliseconds of cluster time.
    pub(crate) claimed_at: u64,
    /// True while the room is frozen for a migration. The manager then leaves ownership checks to the room's task.
    moving: AtomicBool,
    /// Set before the room asks the registry to end it, park it or put it to sleep.
    pub(crate) is_closing: AtomicBool,
    /// Set while the room is saved for its next owner, which then gets all kept messages and the seats' counts.
    pub(crate) takes_last_save: AtomicBool,
    /// Whether the start of the room has had to wait for a server of a newer release.
    pub(crate) awaits_release: AtomicBool,
    /// Whether the room may have an unsaved change that was not copied, because the server had no standby.
    pub(crate) awaits_standby: AtomicBool,
    /// Notified when the room's record may have changed.
    pub(crate) record_changed: Notify,
    pub(crate) config: RoomConfig,
    pub(crate) clock: Clock,
    pub(crate) shared: Arc<SharedValues>,
    pub(crate) outbox: Arc<Outbox>,
    pub(crate) effects: Effects,
    pub(crate) crash_marker: MarkerRef,
    /// The version of the newest snapshot that the backend has acknowledged; 0 if there is none.
    saved_version: AtomicU64,
    pub(crate) save_health: Mutex<SaveHealth>,
    /// Cancelled once the room is created or restored, and live in the registry.
    pub(crate) begun: CancellationToken,
    /// Notified when a caller waits for the room, which then moves ahead in the restore queue.
    pub(crate) awaited: Notify,
    /// Why the room ended; unset while it runs.
    pub(crate) ended: OnceLock<Ended>,
    /// The reason with which a successful `on_create` has ended the room.
    pub(crate) ended_in_create: OnceLock<String>,
    /// Whether the room was removed because nobody had used it.
    pub(crate) ended_unused: AtomicBool,
    pub(crate) saved_for_stop: SavedMark,
    /// Set when `dev` stops the room only to start it with an edited script.
    pub(crate) is_reloading: AtomicBool,
    /// Locked while a save for a stop waits for its turn, or is written.
    pub(crate) paced_write: tokio::sync::Mutex<()>,
    /// Cancelled when the room's task has ended.
    pub(crate) gone: CancellationToken,
    /// When the background work is given up. Set after `gone`.
    pub(crate) work_deadline: OnceLock<tokio::time::Instant>,
    /// Counts the endings that are neither proven nor stored yet. Closed, so that a wait ends whenever there is none.
    pub(crate) pending_endings: TaskTracker,
    pub(crate) stats: Mutex<RoomStats>,
    pub(crate) usage: RoomUsage,
    /// The server from which the room has moved here.
    pub(crate) moved_from: OnceLock<crate::model::ServerId>,
    /// The seats of the players and spectators whose admission check or seat check is running.
    pub(crate) applicants: Mutex<BTreeMap<SeatId, Way>>,
    state: Mutex<State>,
}

/// Room statistics shown to operators.
#[derive(Debug, Clone, Copy, Default, serde::Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RoomStats {
    /// Duration of the last `on_tick`.
    pub(crate) tick_ms: Option<f64>,
    /// Size of the last copy or background snapshot, including the players.
    pub(crate) state_bytes: Option<usize>,
}

#[derive(Debug)]
struct State {
    players: BTreeMap<PlayerId, Player>,
    /// The room's spectators. They have no seats and are not in the registry.
    spectators: BTreeMap<ConnectionId, Player>,
    /// Counts the broadcasts of this run, for the spectators.
    broadcasts: LiveCounts,
    /// Recently departed players whose seats came from a matchmaking queue, newest last.
    former: VecDeque<(PlayerId, SeatId)>,
    /// Whether a player has ever joined the room, on any server.
    was_joined: bool,
    max_players: u32,
    is_locked: bool,
    metadata: Metadata,
}

impl State {
    fn add_former(&mut self, player_id: &PlayerId, seat_id: SeatId) {
        if seat_id.team().is_some() {
            if self.former.len() == FORMER_PLAYERS_MAX {
                self.former.pop_front();
            }
            self.former.push_back((player_id.clone(), seat_id));
        }
    }
}

/// How a room ended on this server.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Ended {
    /// The room could not be created or restored.
    Failed(String),
    /// The room was disposed of.
    Disposed(String),
    /// A hook panicked. This server restarts the room from its latest copy or snapshot.
    Panicked(String),
    /// Hooks panicked too often, or one hung. The room is parked for a long pause, or until a newer release runs.
    GivenUp(String),
    /// The room was saved and released for another server to claim.
    Parked,
    /// The room was saved and has no owner. A join, a message or a timer wakes the room.
    Asleep,
    /// The room migrated to another server. Holds the new record.
    Moved(Box<RoomRegistration>),
    /// This server no longer owns the room.
    Lost(String),
}

impl Ended {
    /// Whether the room continues, here or on another server.
    pub(crate) fn goes_on(&self) -> bool {
        matches!(self, Self::Panicked(_) | Self::Parked | Self::Asleep | Self::Moved(_) | Self::Lost(_))
    }
}

impl fmt::Display for Ended {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Failed(reason) => write!(f, "failed: {reason}"),
            Self::Disposed(reason) => write!(f, "disposed of: {reason}"),
            Self::Panicked(reason) => write!(f, "starts again: {reason}"),
            Self::GivenUp(reason) => write!(f, "given up: {reason}"),
            Self::Parked => f.write_str("parked"),
            Self::Asleep => f.write_str("asleep"),
            Self::Moved(owner) => match &owner.server_id {
                Some(server) => write!(f, "moved to {server}"),
                None => f.write_str("moved"),
            },
            Self::Lost(reason) => write!(f, "lost: {reason}"),
        }
    }
}

impl CallingRoom for RoomCore {
    fn has_ended(&self) -> bool {
        self.ended.get().is_some()
    }

    fn gone(&self) -> &CancellationToken {
        &self.gone
    }
}

impl RoomCore {
    pub(crate) fn new(
        record: &RoomRegistration,
        config: RoomConfig,
        clock: Clock,
        shared: Arc<SharedValues>,
        outbox: Arc<Outbox>,
        effects: UnboundedSender<Effect>,
    ) -> Self {
        let state = State {
            players: BTreeMap::new(),
            spectators: BTreeMap::new(),
            broadcasts: if record.snapshot_version.is_some() { LiveCounts::default() } else { LiveCounts::NEW },
            former: VecDeque::new(),
            was_joined: false,
            max_players: record.max_players,
            is_locked: record.is_locked,
            metadata: record.metadata.clone(),
        };
        let pending_endings = TaskTracker::new();
        pending_endings.close();
        Self {
            room_id: record.room_id.clone(),
            created_at: record.created_at,
            room_type: record.room_type.defined(),
            is_private: record.room_type.kind().is_unlisted(),
            saved_type: if record.room_type.kind().has_fixed_id() {
                record.room_type.clone()
            } else {
                record.room_type.defined()
            },
            epoch: AtomicU64::new(record.epoch.0),
            claimed_at: record.updated_at,
            moving: AtomicBool::new(false),
            is_closing: AtomicBool::new(false),
            takes_last_save: AtomicBool::new(false),
            awaits_release: AtomicBool::new(false),
            awaits_standby: AtomicBool::new(false),
            record_changed: Notify::new(),
            config,
            clock,
            shared,
            outbox,
            effects: Effects::new(effects),
            crash_marker: MarkerRef::default(),
            saved_version: AtomicU64::new(record.snapshot_version.unwrap_or(0)),
            save_health: Mutex::default(),
            begun: CancellationToken::new(),
            awaited: Notify::new(),
            ended: OnceLock::new(),
            ended_in_create: OnceLock::new(),
            ended_unused: AtomicBool::new(false),
            saved_for_stop: SavedMark::default(),
            is_reloading: AtomicBool::new(false),
            paced_write: tokio::sync::Mutex::default(),
            gone: CancellationToken::new(),
            work_deadline: OnceLock::new(),
            pending_endings,
            stats: Mutex::default(),
            usage: RoomUsage::default(),
            moved_from: OnceLock::new(),
            applicants: Mutex::default(),
            state: Mutex::new(state),
        }
    }

    pub(crate) fn key(&self) -> Option<String> {
        self.room_id.type_and_key().filter(|_| self.saved_type.kind() == RoomKind::Named).map(|(_, key)| key)
    }

    pub(crate) fn room_epoch(&self) -> RoomEpoch {
        RoomEpoch { room_id: self.room_id.clone(), epoch: self.epoch() }
    }

    pub(crate) fn epoch(&self) -> Epoch {
        Epoch(self.epoch.load(Ordering::Acquire))
    }

    pub(crate) fn set_epoch(&self, epoch: Epoch) {
        self.epoch.store(epoch.0, Ordering::Release);
    }

    pub(crate) fn saved_version(&self) -> u64 {
        self.saved_version.load(Ordering::Acquire)
    }

    /// Why the room's latest save failed; `None` if it succeeded.
    pub(crate) fn save_failure(&self) -> Option<SaveFailure> {
        self.save_health.lock().failure()
    }

    pub(crate) fn has_started(&self) -> bool {
        self.begun.is_cancelled()
    }

    pub(crate) fn set_saved(&self, version: u64) {
        self.saved_version.fetch_max(version, Ordering::AcqRel);
    }

    /// Whether unhandled messages must be resent, because the room fell asleep, was unused or failed to restore.
    pub(crate) fn returns_messages(&self) -> bool {
        match self.ended.get() {
            Some(Ended::Asleep) => true,
            Some(Ended::Parked | Ended::Moved(_)) => !self.has_started(),
            Some(Ended::Disposed(_)) => self.ended_unused.load(Ordering::Acquire),
            _ => false,
        }
    }

    pub(crate) fn is_moving(&self) -> bool {
        self.moving.load(Ordering::Acquire)
    }

    pub(crate) fn is_disposed(&self) -> bool {
        matches!(self.ended.get(), Some(Ended::Disposed(_)))
    }

    pub(crate) fn set_moving(&self, moving: bool) {
        self.moving.store(moving, Ordering::Release);
    }

    pub(crate) fn players(&self) -> Vec<Player> {
        self.state.lock().players.values().cloned().collect()
    }

    pub(crate) fn player(&self, player_id: &PlayerId) -> Option<Player> {
        self.state.lock().players.get(player_id).cloned()
    }

    pub(crate) fn player_on_seat(&self, seat_id: SeatId) -> Option<Player> {
        self.state.lock().players.values().find(|player| player.seat_id() == seat_id).cloned()
    }

    pub(crate) fn player_count(&self) -> usize {
        self.state.lock().players.len()
    }

    /// Creates a player or spectator, without connecting it or adding it to the room.
    pub(crate) fn new_player(&self, id: PlayerId, seat_id: SeatId, data: impl Into<Ordered>) -> Player {
        Player::new(id, seat_id, data.into(), self.room_id.clone(), Arc::clone(&self.outbox), self.effects.clone())
    }

    pub(crate) fn insert(&self, player: Player) {
        if let Some(mut log) = self.outbox.recent.lock() {
            log.add_seat(player.id().clone(), player.seat_id());
        }
        self.state.lock().players.insert(player.id().clone(), player);
        self.outbox.note_audience_change();
    }

    pub(crate) fn was_joined(&self) -> bool {
        self.state.lock().was_joined
    }

    /// Records that at least one player has joined the room, on this or an earlier server.
    pub(crate) fn set_joined(&self) {
        self.state.lock().was_joined = true;
    }

    pub(crate) fn remove(&self, player_id: &PlayerId) -> Option<Player> {
        let mut state = self.state.lock();
        let removed = state.players.remove(player_id)?;
        self.outbox.note_audience_change();
        state.add_former(player_id, removed.seat_id());
        drop(state);
        if let Some(mut log) = self.outbox.recent.lock() {
            log.remove_seat(player_id);
        }
        removed.set_left();
        Some(removed)
    }

    /// Counts a refused applicant as a former player, so that a queue gives its seat to another player.
    pub(crate) fn note_refused(&self, player_id: &PlayerId, seat_id: SeatId) {
        self.state.lock().add_former(player_id, seat_id);
    }

    /// Completes once somebody waits for the room.
    pub(crate) async fn until_awaited(&self) {
        self.awaited.notified().await;
        // Keep the notification for the next call.
        self.awaited.notify_one();
    }

    pub(crate) fn has_applicants(&self) -> bool {
        !self.applicants.lock().is_empty()
    }

    pub(crate) fn former_players(&self) -> Vec<(PlayerId, SeatId)> {
        self.state.lock().former.iter().cloned().collect()
    }

    pub(crate) fn last_former_seat(&self) -> Option<SeatId> {
        self.state.lock().former.back().map(|(_, seat_id)| *seat_id)
    }

    pub(crate) fn spectators(&self) -> Vec<Player> {
        self.state.lock().spectators.values().cloned().collect()
    }

    /// The connected players, followed by the spectators.
    pub(crate) fn audience(&self) -> Vec<Connected> {
        let state = self.state.lock();
        let mut audience = Vec::with_capacity(state.players.len() + state.spectators.len());
        audience.extend(state.players.values().filter_map(|player| player.as_connected(false)));
        audience.extend(state.spectators.values().filter_map(|spectator| spectator.as_connected(true)));
        audience
    }

    pub(crate) fn spectator_on(&self, connection: ConnectionId) -> Option<Player> {
        self.state.lock().spectators.get(&connection).cloned()
    }

    /// Adds a spectator; returns `false` if the spectator limit is reached.
    pub(crate) fn insert_spectator(&self, connection: &Connection, spectator: Player) -> bool {
        let log = self.outbox.recent.lock();
        let mut state = self.state.lock();
        if !u32::try_from(state.spectators.len()).is_ok_and(|spectators| spectators < self.config.spectators) {
            return false;
        }
        state.spectators.insert(connection.id(), spectator);
        self.outbox.note_audience_change();
        if connection.arrival().counts {
            let mut packet = log.as_deref().map_or_default(Log::spectator_packet);
            state.broadcasts.tell(&mut packet, LiveCounts::NEW, log.as_deref());
            self.outbox.send(connection.clone(), &packet.write());
        }
        true
    }

    pub(crate) fn remove_spectator(&self, connection: ConnectionId) {
        let removed = self.state.lock().spectators.remove(&connection);
        if let Some(spectator) = removed {
            self.outbox.note_audience_change();
            spectator.set_left();
        }
    }

    /// The number of seats. Players from before the limit was lowered keep theirs.
    pub(crate) fn max_players(&self) -> u32 {
        let state = self.state.lock();
        state.max_players.max(u32::try_from(state.players.len()).unwrap_or(u32::MAX))
    }

    pub(crate) fn set_max_players(&self, max_players: u32) {
        self.state.lock().max_players = max_players;
    }

    pub(crate) fn is_full(&self) -> bool {
        let state = self.state.lock();
        u32::try_from(state.players.len()).is_ok_and(|players| players >= state.max_players)
    }

    pub(crate) fn is_locked(&self) -> bool {
        self.state.lock().is_locked
    }

    pub(crate) fn metadata(&self) -> Metadata {
        self.state.lock().metadata.clone()
    }

    /// Locks or unlocks the room, and queues a registry update if the value changed.
    pub(crate) fn lock(&self, locked: bool) {
        let changed = std::mem::replace(&mut self.state.lock().is_locked, locked) != locked;
        if changed {
            self.ask(Effect::Update(RoomUpdate { is_locked: Some(locked), ..RoomUpdate::default() }));
        }
    }

    /// Sends an effect to the room's task.
    pub(crate) fn ask(&self, effect: Effect) {
        self.effects.send(effect);
    }

    pub(crate) fn set_metadata(&self, metadata: Metadata) {
        self.state.lock().metadata = metadata;
    }

    /// Drops the messages that wait for a refused save. A client that then lacks a reliable one reports `$missed`.
    pub(crate) fn drop_unsaved_messages(&self) {
        let log = self.outbox.recent.lock();
        let players = self.players();
        self.outbox.drop_unsaved();
        players.iter().for_each(Player::forget_waiting);
        if let Some(mut log) = log {
            log.drop_all();
            for player in &players {
                player.send_recent(&log);
            }
        }
    }

    /// Sends one message to every connected player except `exclude`, and to all spectators.
    pub(crate) fn broadcast(&self, message: &Outgoing, exclude: Option<&PlayerId>) {
        let connections: Vec<Connection> = {
            let mut state = self.state.lock();
            state.broadcasts.add(message);
            let wanted = state.players.iter().filter(|(player_id, _)| Some(*player_id) != exclude);
            let wanted = wanted.map(|(_, player)| player).chain(state.spectators.values());
            wanted.filter_map(|player| player.connection_for(message)).collect()
        };
        self.outbox.send_all(connections, message);
    }
}
