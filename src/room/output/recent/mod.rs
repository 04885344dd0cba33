//! Keeps a room's latest reliable messages, for players who return.
//!
//! A returning player is sent all that the room still has for it, and its client skips the ids that it knows. So
//! nothing is acknowledged. The log is saved, copied and rolled back with the state.
//!
//! A client takes an id as proof that it has all earlier messages. So a connection must get them in the order of their
//! numbers, and whoever drops one must drop all later ones too, or send `$recent` before them.
//!
//! | file | job |
//! |---|---|
//! | `log` | numbers the messages of this run, and follows the seats |
//! | `kept` | the messages within their limits, and who lacks the dropped ones |
//! | `saved` | what a snapshot or a copy takes of them |
//! | `packet` | writes `$recent` |

mod kept;
mod log;
mod packet;
mod saved;
#[cfg(test)]
mod tests;

use std::sync::OnceLock;

use parking_lot::{Mutex, MutexGuard};

pub(crate) use kept::{Kept, Receivers};
pub(crate) use log::Log;
pub(super) use packet::has_ids;
pub(crate) use packet::{RecentPacket, without_sent};
pub(crate) use saved::SavedLog;

/// The setting `reliableMessages`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ReliableTypes {
    pub(crate) listed: &'static [&'static str],
    /// The types that [`ALL`](Self::ALL) leaves out.
    pub(crate) except: &'static [&'static str],
}

/// A room's reliable types and its log; unset in a room with its own `RoomHooks`, such as `relay`.
#[derive(Debug, Default)]
pub(crate) struct Recent(OnceLock<Box<(ReliableTypes, Mutex<Log>)>>);

impl ReliableTypes {
    pub(crate) const ALL: &str = "*";

    pub(crate) fn of(listed: &'static [&'static str]) -> Self {
        Self { listed, except: &[] }
    }

    pub(crate) fn has(self, message_type: &str) -> bool {
        self.listed.contains(&message_type)
            || (self.has_all() && !message_type.starts_with('$') && !self.except.contains(&message_type))
    }

    fn has_all(self) -> bool {
        self.listed.contains(&Self::ALL)
    }
}

impl Recent {
    /// Call before the room's first hook.
    pub(crate) fn start(&self, types: ReliableTypes, log: Log) {
        self.0.get_or_init(|| Box::new((types, Mutex::new(log))));
    }

    pub(crate) fn is_on(&self) -> bool {
        self.0.get().is_some()
    }

    /// Whether the room names its reliable types, and so expects every client to get them again.
    pub(crate) fn lists_types(&self) -> bool {
        self.0.get().is_some_and(|parts| !parts.0.has_all())
    }

    /// Returns `None` if there is nothing to keep, or nobody to keep it for. `is_last` is for a save after which the
    /// room leaves this server.
    pub(crate) fn saved(&self, is_last: bool) -> Option<SavedLog<'_>> {
        let (_, log) = self.0.get().map(Box::as_ref)?;
        log.lock().kept().is_used().then(|| SavedLog { log, lists_types: self.lists_types(), is_last })
    }

    pub(crate) fn note_binary(&self) {
        if let Some(mut log) = self.lock() {
            log.note_binary();
        }
    }

    /// Take this lock before those of the room's players and its outbox.
    pub(crate) fn lock(&self) -> Option<MutexGuard<'_, Log>> {
        self.0.get().map(|parts| parts.1.lock())
    }

    /// Returns the log if this type is reliable. Hold it until the message is queued, so that numbers arrive in order.
    pub(crate) fn lock_for(&self, message_type: &str) -> Option<MutexGuard<'_, Log>> {
        self.0.get().filter(|parts| parts.0.has(message_type)).map(|parts| parts.1.lock())
    }
}
