//! How long the rooms of each type sleep before they expire. `sleep_rules.lua` has the same rules.
//!
//! Each server declares the rule of the game that it runs, and the longest declared time applies. The rule is stored
//! once per type, so a new release changes no room's record. Nothing expires while a type has no server, or while one
//! of its servers has not declared its rule yet.

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use super::{
    Registry, Reply,
    effects::{Effects, Outcome},
    records::RoomNumber,
};
use crate::model::{Epoch, RoomType, ServerEpoch, ServerRegistration, ServerStatus};

/// How many rooms of one type expire at a time.
pub(crate) const EXPIRY_BATCH: usize = 100;
/// The pause after a full batch. A new rule can end all rooms at once, and subscribers must keep up with the events.
const BATCH_PAUSE_MS: u64 = 100;

/// Whether a game lets the rooms of one type sleep, and for how long.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum SleepRule {
    /// A room is deleted once it has slept for this many milliseconds.
    ExpireAfter(u64),
    /// Sleeping rooms are kept.
    Keep,
    /// Rooms do not fall asleep. Those that already sleep are kept.
    StayAwake,
}

/// The state of a room type for which a server has declared a [`SleepRule`].
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct SleepingType {
    /// The rules of the registered servers, by their epochs.
    declared: OrdMap<Epoch, SleepRule>,
    /// Whether any declared rule lets rooms sleep. Like `ttl_ms`, this keeps its value when the last server leaves.
    sleeps: bool,
    /// The longest declared time; `None` if any server keeps its rooms.
    ttl_ms: Option<u64>,
    /// When `ttl_ms` was introduced or last shortened. Earlier sleep does not count.
    pub(super) counts_from: u64,
    /// Whether the type has servers, and all of them have declared their rule.
    is_confirmed: bool,
    pub(super) next_batch_at: u64,
}

impl SleepingType {
    /// Drops the rules of ended registrations, and combines the others.
    fn combine(&mut self, room_type: &RoomType, servers: &[&ServerRegistration], now_ms: u64) {
        let rule_of = |server: &&ServerRegistration| Some((server.epoch, *self.declared.get(&server.epoch)?));
        self.declared = servers.iter().filter_map(rule_of).collect();
        let mut serving = servers.iter().filter(|server| server.room_types.contains_key(room_type));
        self.is_confirmed =
            !self.declared.is_empty() && serving.all(|server| self.declared.contains_key(&server.epoch));
        if self.declared.is_empty() {
            return;
        }
        self.sleeps = self.declared.values().any(|rule| *rule != SleepRule::StayAwake);
        let ttl_ms = self.declared.values().try_fold(0, |longest: u64, rule| match rule {
            SleepRule::ExpireAfter(ttl_ms) => Some(longest.max(*ttl_ms)),
            SleepRule::Keep | SleepRule::StayAwake => None,
        });
        if ttl_ms.unwrap_or(u64::MAX) < self.ttl_ms.unwrap_or(u64::MAX) {
            self.counts_from = now_ms;
        }
        self.ttl_ms = ttl_ms;
    }

    fn deadline(&self, asleep_since: u64) -> Option<u64> {
        let ttl_ms = self.ttl_ms.filter(|_| self.is_confirmed)?;
        Some(asleep_since.max(self.counts_from).saturating_add(ttl_ms).max(self.next_batch_at))
    }
}

impl Registry {
    pub(super) fn declare_sleep(
        &mut self,
        effects: &Effects,
        server: &ServerEpoch,
        room_type: &RoomType,
        rule: SleepRule,
    ) -> Outcome {
        self.registered_server(server)?;
        self.sleeping_types.entry(room_type.clone()).or_default().declared.insert(server.epoch, rule);
        self.combine_sleep_rules(effects);
        Ok(Reply::Done)
    }

    /// Updates each type's rule after a change of the servers. Forgets the types that have neither rules nor rooms.
    pub(super) fn combine_sleep_rules(&mut self, effects: &Effects) {
        let servers = self.servers.values().map(|server| &server.registration);
        let servers: Vec<_> = servers.filter(|server| server.status != ServerStatus::Offline).collect();
        for (room_type, mut sleeping) in std::mem::take(&mut self.sleeping_types) {
            sleeping.combine(&room_type, &servers, effects.now_ms);
            if !sleeping.declared.is_empty() || self.types.contains_key(&room_type) {
                self.sleeping_types.insert(room_type, sleeping);
            }
        }
    }

    /// Whether the servers of a type must declare their rule for it.
    pub(crate) fn needs_sleep_rule(&self, room_type: &RoomType) -> bool {
        self.sleeping_types.contains_key(room_type) || self.has_sleeping_rooms(room_type)
    }

    /// Whether the rooms of a type sleep, as far as the registry knows.
    pub(super) fn type_sleeps(&self, room_type: &RoomType) -> bool {
        let sleeping = self.sleeping_types.get(room_type);
        sleeping.map_or_else(|| self.has_sleeping_rooms(room_type), |sleeping| sleeping.sleeps)
    }

    /// Iterates over the types that have rooms and sleep.
    pub(crate) fn types_that_sleep(&self) -> impl Iterator<Item = &RoomType> {
        self.types.keys().filter(|room_type| self.type_sleeps(room_type))
    }

    fn has_sleeping_rooms(&self, room_type: &RoomType) -> bool {
        self.types.get(room_type).is_some_and(|of_type| !of_type.asleep.is_empty())
    }

    /// Returns the earliest deadline of any sleeping room, with the room's type.
    pub(super) fn next_sleep_deadline(&self) -> Option<(u64, &RoomType)> {
        self.sleeping_types.keys().filter_map(|room_type| Some((self.first_to_expire(room_type)?.0, room_type))).min()
    }

    fn first_to_expire(&self, room_type: &RoomType) -> Option<(u64, RoomNumber)> {
        let (since, number) = self.types.get(room_type)?.asleep_since.get_min()?;
        Some((self.sleeping_types.get(room_type)?.deadline(*since)?, *number))
    }

    /// Deletes the rooms that have slept for their type's time, within this command's work budget.
    pub(super) fn expire_sleeping_rooms(&mut self, effects: &mut Effects) {
        while let Some((deadline_ms, room_type)) = self.next_sleep_deadline()
            && deadline_ms <= effects.now_ms
            && effects.has_budget()
        {
            let room_type = room_type.clone();
            self.expire_batch(effects, &room_type);
        }
    }

    fn expire_batch(&mut self, effects: &mut Effects, room_type: &RoomType) {
        for _ in 0..EXPIRY_BATCH {
            let due = self.first_to_expire(room_type).filter(|(deadline_ms, _)| *deadline_ms <= effects.now_ms);
            let Some((_, number)) = due else { return };
            effects.spend(1);
            self.expire_sleeping_room(effects, number);
        }
        if let Some(sleeping) = self.sleeping_types.get_mut(room_type) {
            sleeping.next_batch_at = effects.now_ms.saturating_add(BATCH_PAUSE_MS);
        }
    }
}
