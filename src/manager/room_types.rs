//! The room types that this server serves.

use std::{
    collections::{BTreeMap, BTreeSet},
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
};

use parking_lot::RwLock;
use serde_json::Value;
use tokio::sync::Notify;

use crate::{
    model::{RoomId, RoomKind, RoomType, RoomTypeSpec},
    registry::SleepRule,
    room::{HostedRoom, JoinError, RoomConfig},
    util::{gather::Gather, log_limit::log_limited},
};

pub(super) type Factory = Arc<dyn Fn() -> Box<dyn HostedRoom> + Send + Sync>;

#[derive(Clone)]
pub(super) struct Definition {
    pub(super) config: RoomConfig,
    pub(super) factory: Factory,
    /// Unset until the factory has made a room.
    sleep_rule: Arc<OnceLock<SleepRule>>,
}

impl Definition {
    pub(super) fn is_known_to_sleep(&self) -> bool {
        self.sleep_rule.get().is_some_and(|rule| *rule != SleepRule::StayAwake)
    }

    /// Whether rooms of this type can sleep. True while the rule is unknown: a claimed room may still wait for its
    /// start.
    pub(super) fn may_sleep(&self) -> bool {
        self.sleep_rule.get() != Some(&SleepRule::StayAwake)
    }

    /// Returns the type's rule, and makes a room to read it if necessary. If the game panics, its rooms are kept.
    pub(super) fn sleep_rule(&self) -> SleepRule {
        if self.sleep_rule.get().is_none() {
            let _ = catch_unwind(AssertUnwindSafe(|| drop((self.factory)())));
        }
        *self.sleep_rule.get_or_init(|| SleepRule::Keep)
    }
}

#[derive(Default)]
pub(super) struct RoomTypes {
    types: RwLock<BTreeMap<RoomType, Definition>>,
    /// Whether the room types have changed since they were last written to the registry.
    pub(super) has_changed: AtomicBool,
    /// Notified when the first room of a type shows that the type sleeps.
    pub(super) sleep_found: Arc<Notify>,
    /// The room types that are restricted to matchmaking queues.
    pub(super) queue_types: RwLock<BTreeSet<RoomType>>,
    /// The room types whose rooms no join may create.
    pub(super) closed_types: RwLock<BTreeSet<RoomType>>,
    /// The room types whose players may send more than the packet rate, and how many times as much.
    #[cfg(feature = "gateway")]
    pub(super) rate_factors: RwLock<BTreeMap<RoomType, u32>>,
}

impl RoomTypes {
    /// Validates and stores the definition for rooms that are registered under the type `name`.
    pub(super) fn define(&self, name: RoomType, config: RoomConfig, factory: Factory) -> Result<(), String> {
        if let Some(problem) = config.problem() {
            return Err(problem);
        }
        let mut types = self.types.write();
        let is_other_kind =
            |other: &&RoomType| **other != name && (name.kind().has_fixed_id() || other.kind().has_fixed_id());
        if types.keys().filter(is_other_kind).any(|other| other.defined() == name.defined()) {
            return Err("a single room, named rooms and a room type cannot have the same name".to_owned());
        }
        let definition = self.new_definition(name.kind(), config, factory);
        types.insert(name, definition);
        self.has_changed.store(true, Ordering::Release);
        Ok(())
    }

    /// Wraps `factory`, to read the type's sleep rule from the first room that it makes.
    fn new_definition(&self, kind: RoomKind, config: RoomConfig, factory: Factory) -> Definition {
        let sleep_rule = Arc::new(OnceLock::new());
        let known = Arc::clone(&sleep_rule);
        let found = Arc::clone(&self.sleep_found);
        let factory = Arc::new(move || {
            let room = factory();
            if known.get().is_none()
                && let Ok(rule) = catch_unwind(AssertUnwindSafe(|| room.hooks().saving().of_kind(kind).sleep_rule()))
                && known.set(rule).is_ok()
                && rule != SleepRule::StayAwake
            {
                found.notify_one();
            }
            room
        });
        Definition { config, factory, sleep_rule }
    }

    pub(super) fn definition(&self, room_type: &RoomType) -> Option<Definition> {
        let name = if room_type.kind().has_fixed_id() { room_type.clone() } else { room_type.defined() };
        self.types.read().get(&name).cloned()
    }

    pub(super) fn defines_single(&self, name: &RoomId) -> bool {
        RoomType::of_single(name).is_some_and(|room_type| self.definition(&room_type).is_some())
    }

    /// Returns the type of a single or named room, if this server defines the type. The room need not exist.
    pub(super) fn type_by_name(&self, name: &RoomId) -> Option<RoomType> {
        let room_types = [RoomType::of_single(name), name.type_and_key().map(|(room_type, _)| room_type)];
        room_types.into_iter().flatten().find(|room_type| self.definition(room_type).is_some())
    }

    /// Rejects a room type that is restricted to matchmaking queues.
    pub(super) fn check_open(&self, room_type: &RoomType) -> Result<(), JoinError> {
        let room_type = room_type.defined();
        if self.queue_types.read().contains(&room_type) {
            return Err(JoinError::Invalid(format!(
                "only a queue gives seats in rooms of type {room_type}: use FindMatch"
            )));
        }
        Ok(())
    }

    /// Fails if joins may not create rooms of this type.
    pub(super) fn check_creation(&self, room_type: &RoomType) -> Result<(), JoinError> {
        let room_type = room_type.defined();
        if self.closed_types.read().contains(&room_type) {
            return Err(JoinError::NotFound(format!(
                "clients cannot create rooms of type {room_type}: join one that is open"
            )));
        }
        Ok(())
    }

    /// Returns the number of seats that `options` choose for a new room, if that is fewer than its type has. An
    /// invalid choice refuses no join, since a game may use the name for something else.
    pub(super) fn chosen_seats(&self, room_type: &RoomType, options: &Value) -> Option<u32> {
        let chosen = options.get("maxPlayers").filter(|chosen| !chosen.is_null())?;
        let definition = self.definition(room_type).filter(|definition| definition.config.creators_choose_seats)?;
        let seats_max = definition.config.max_players;
        // Godot writes every number of a parsed JSON text with a fraction.
        let seats = (1..=seats_max).find(|seats| chosen.as_f64() == Some((*seats).into()));
        if seats.is_none() {
            log_limited!(
                warn, %room_type,
                "options.maxPlayers is ignored: it must be a whole number from 1 to {seats_max}, without quotes"
            );
        }
        seats.filter(|seats| *seats < seats_max)
    }

    /// Returns the registry settings of every room type that this server runs, including the types of private rooms.
    pub(super) fn specs(&self) -> BTreeMap<RoomType, RoomTypeSpec> {
        let types = self.types.read();
        let names = |name: &RoomType| {
            [Some(name.clone()), name.private().filter(|_| !name.kind().has_fixed_id())].into_iter().flatten()
        };
        types.iter().flat_map(|(name, of)| names(name).map(|name| (name, of.config.spec()))).gather()
    }
}
