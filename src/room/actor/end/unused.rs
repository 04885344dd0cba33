//! Removes a room that a join has created, if nobody enters it and nothing is sent to it.
//!
//! The registry knows whether a join has created the room. The first use clears that fact, so a later owner reaches the
//! same decision after a crash.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use tokio_util::sync::CancellationToken;

use super::empty_room::WhenEmpty;
use crate::{
    adapter::{AdapterResult, retry},
    model::RoomKind,
    room::{
        actor::{Countdown, RoomActor, input::command::Vacancy, storage::record::is_vacant, wait_for_abandon},
        core::Ended,
    },
    util::task::spawn,
};

/// How long a room waits for its first use.
const WAIT: Duration = Duration::from_secs(3);
/// The wait of a room whose players are likely to try again.
const LONG_WAIT: Duration = Duration::from_mins(1);
/// Time between two checks of an unused room that has a seat taken, a spectator or work.
const RECHECK: Duration = Duration::from_secs(1);

impl RoomActor {
    /// Starts to wait for the room's first use, unless the room has been used or ends anyway when it is empty.
    pub(in crate::room::actor) fn expect_first_use(&mut self) {
        let core = self.core();
        if core.was_joined() || matches!(core.saved_type.kind(), RoomKind::Single | RoomKind::Queue) {
            return;
        }
        if !self.empty.ends_when_vacant() {
            // A room that loads its members from a database may refuse everybody until it has them.
            let wait = if self.empty.policy() == WhenEmpty::End || self.gate.starts_work() { LONG_WAIT } else { WAIT };
            self.empty.await_first_use(Countdown::start(wait, &self.env.host.lease));
        }
    }

    /// Records that a player has entered. The player need not wait for that, because snapshots record it too.
    pub(in crate::room::actor) fn note_entry(&mut self) {
        // The end of an unused room is not reported. A former owner has left that mark if the room was to end anyway.
        let may_be_marked = !self.core().was_joined() || self.empty.policy() == WhenEmpty::End;
        let hides_end = self.is_end_reported() && may_be_marked && self.empty.recorded_entry().is_none();
        self.core().set_joined();
        self.empty.player_entered();
        if self.empty.awaits_first_use() || hides_end {
            let recorded = CancellationToken::new();
            self.empty.set_entered(recorded.clone());
            let adapter = Arc::clone(&self.env.host.adapter);
            let core = Arc::clone(self.handle.core_arc());
            spawn(async move {
                let _recorded = recorded.drop_guard();
                let room = core.room_epoch();
                core.gone.run_until_cancelled(retry(|| adapter.set_room_used(&room))).await;
            });
        }
    }

    /// Call before the room is unregistered: its end must not overtake the record of its first entry.
    pub(super) async fn wait_for_recorded_entry(&mut self) {
        if let Some(recorded) = self.empty.recorded_entry().filter(|_| self.is_end_reported()) {
            recorded.cancelled().await;
        }
    }

    /// Records the first message or request before the room handles it, so that no snapshot of an unused room has it.
    pub(in crate::room::actor) async fn note_first_message(&mut self) {
        self.empty.set_used();
        let room = self.core().room_epoch();
        tokio::select! {
            _ = retry(|| self.env.host.adapter.set_room_used(&room)) => {}
            _ = wait_for_abandon(&mut self.receivers.stop) => {}
        }
    }

    /// Returns whether only joins have needed the room so far.
    pub(super) async fn is_still_unused(&mut self) -> AdapterResult<bool> {
        if self.empty.awaits_first_use() && !self.env.host.adapter.is_room_unused(self.handle.id()).await? {
            self.empty.set_used();
        }
        Ok(self.empty.awaits_first_use())
    }

    pub(in crate::room::actor) async fn remove_if_unused(&mut self) {
        if !self.empty.is_use_check_due(&self.env.host.lease) {
            return;
        }
        let is_unused = matches!(self.is_still_unused().await, Ok(true));
        if is_unused && self.is_deserted() {
            match is_vacant(&self.env, self.handle.core()).await {
                Ok(Vacancy::Free) if self.is_deserted() => {
                    self.empty.end_unused();
                    self.ending.set(Ended::Disposed("nobody has entered it".to_owned()));
                }
                Ok(Vacancy::Taken) => {}
                // The vacancy check may have locked the room.
                Ok(_) | Err(_) => _ = self.record.update.is_locked.get_or_insert(self.record.is_locked),
            }
        }
        if self.empty.awaits_first_use() {
            self.empty.await_first_use(Countdown::start(RECHECK, &self.env.host.lease));
        }
    }

    /// Lets the messages that arrive too late for an unused room create it again. Call once the room is unregistered.
    pub(super) fn return_messages_if_unused(&self) {
        self.core().ended_unused.store(self.empty.has_ended_unused(), Ordering::Release);
    }

    fn is_end_reported(&self) -> bool {
        self.env.calls.caller.end_service.get().is_some()
    }

    fn is_deserted(&self) -> bool {
        let has_visitors =
            !self.core().spectators().is_empty() || !self.absent.returning.is_empty() || self.core().has_applicants();
        self.is_idle() && !has_visitors && !self.context.has_open_requests() && self.receivers.mailbox.is_empty()
    }
}
