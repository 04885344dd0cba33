//! Runs a room's hooks without a server or task, for testing game rules.

use std::sync::Arc;

use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use super::{
    Player, RoomConfig, RoomContext,
    core::{Ended, RoomCore},
    effect::Effect,
    output::outbox::Outbox,
};
use crate::{
    adapter::MemoryAdapter,
    calls::waker::Waker,
    clock::Clock,
    connection::arrival::Arrival,
    host::{LeaseDeadline, SharedValues},
    model::{
        Epoch, InvalidId, Metadata, NewRoom, NewServer, PlayerId, RoomId, RoomRegistration, RoomType, SeatId, ServerId,
        ServerRegistration,
    },
    room::{Connection, SendQueue},
    util::key_order::Ordered,
};

/// A room's context, and the effects that its hooks have requested.
#[derive(Debug)]
pub(crate) struct Stage {
    pub(crate) context: RoomContext,
    core: Arc<RoomCore>,
    effects: UnboundedReceiver<Effect>,
    seats: u128,
}

impl Stage {
    /// Creates the context of a test room. With a `key`, the room is a named room.
    pub(crate) fn new(
        config: RoomConfig,
        key: Option<&str>,
        clock: Clock,
        shared: Arc<SharedValues>,
    ) -> Result<Self, InvalidId> {
        let (room_type, room_id) = match key {
            Some(key) => (RoomType::of_named("test")?, RoomId::named("test", key)?),
            None => (RoomType::new("test")?, RoomId::new("test-1")?),
        };
        Self::of_room(room_type, room_id, config, clock, shared)
    }

    /// Creates a context with the id, metadata and players of a running room.
    pub(crate) fn like(room: &super::RoomHandle, config: RoomConfig) -> Result<Self, InvalidId> {
        let RoomCore { saved_type, room_id, clock, .. } = room.core();
        let mut stage = Self::of_room(saved_type.clone(), room_id.clone(), config, clock.clone(), Arc::default())?;
        stage.set_metadata(room.metadata());
        for player in room.players() {
            stage.enter(player.id().clone(), player.ordered_data(), player.team()).0.set_login(player.kept_login());
        }
        Ok(stage)
    }

    fn of_room(
        room_type: RoomType,
        room_id: RoomId,
        config: RoomConfig,
        clock: Clock,
        shared: Arc<SharedValues>,
    ) -> Result<Self, InvalidId> {
        let room = NewRoom::new(room_type, config.spec());
        let owner = ServerRegistration::new(&NewServer::new(ServerId::new("test")?, "", 0), Epoch(1), 0);
        let record = RoomRegistration::new(room_id, &room, &owner, Epoch(1), 0);
        let (asked, effects) = unbounded_channel();
        // The lease deadline is never set here, so the lease never expires.
        let outbox = Arc::new(Outbox::new(Arc::new(LeaseDeadline::new(clock.clone()))));
        let core = Arc::new(RoomCore::new(&record, config, clock, shared, outbox, asked));
        let adapter = Arc::new(MemoryAdapter::default());
        let waker = Arc::new(Waker::new(Arc::clone(&adapter) as _));
        let context = RoomContext::new(Arc::clone(&core), adapter, waker);
        Ok(Self { context, core, effects, seats: 0 })
    }

    /// Sets the room's metadata as the registry would. The metadata may mark the room as created by a matchmaking
    /// queue.
    pub(crate) fn set_metadata(&self, metadata: Metadata) {
        self.core.set_metadata(metadata);
    }

    /// Adds a player to the room. The returned queue receives the messages sent to the player.
    pub(crate) fn enter(&mut self, id: PlayerId, data: impl Into<Ordered>, team: Option<usize>) -> (Player, SendQueue) {
        self.seats += 1;
        let seat_id = team.map_or(SeatId(self.seats), |team| SeatId(self.seats).with_team(team));
        let player = self.core.new_player(id, seat_id, data);
        self.core.insert(player.clone());
        let queue = connect(&player);
        (player, queue)
    }

    /// Runs the `on_join` hook. If the hook refuses the player, the messages that it sent are discarded.
    pub(crate) fn join<E>(&mut self, hook: impl FnOnce(&mut RoomContext) -> Result<(), E>) -> Result<(), E> {
        self.core.outbox.begin_join();
        let outcome = hook(&mut self.context);
        self.core.outbox.end_join(outcome.is_ok());
        self.core.outbox.uncork();
        outcome
    }

    pub(crate) fn remove(&self, id: &PlayerId) -> Option<Player> {
        self.core.remove(id)
    }

    /// Records the room's end, before its last hooks.
    pub(crate) fn set_disposed(&self, reason: &str) {
        self.core.ended.get_or_init(|| Ended::Disposed(reason.to_owned()));
    }

    pub(crate) fn close_outbox(&self) {
        self.core.outbox.close();
    }

    pub(crate) fn has_effects(&self) -> bool {
        !self.effects.is_empty()
    }

    /// Takes the next effect that a hook has requested.
    pub(crate) fn effect(&mut self) -> Option<Effect> {
        self.effects.try_recv().ok()
    }
}

/// Gives a player a new connection.
pub(crate) fn connect(player: &Player) -> SendQueue {
    let (connection, queue) = Connection::new(1 << 20);
    connection.set_arrival(Arrival { counts: true, remembers: true, ..Arrival::default() });
    player.connect(connection, "test".to_owned());
    queue
}
