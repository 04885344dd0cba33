//! Removes a room that a join has created, if nobody enters it and nothing is sent to it.
//!
//! The registry knows whether a join has created the room. The first use clears that fact, so a later owner reaches the
//! same decision after a crash.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::empty_room::{EmptyRoom, WhenEmpty};
use crate::{
    adapter::{AdapterResult, retry},
    model::RoomKind,
    room::{
        Ended, Environment, RoomCore,
        actor::{
            Countdown, RoomActor, StopRequests, input::command::Vacancy, storage::record::is_vacant, wait_for_abandon,
        },
    },
    util::task::spawn,
};

/// How long a room waits for its first use.
const WAIT: Duration = Duration::from_secs(3);
/// The wait of a room whose players are likely to try again.
const LONG_WAIT: Duration = Duration::from_mins(1);
/// Time between two checks of an unused room that has a seat taken, a spectator or work.
const RECHECK: Duration = Duration::from_secs(1);

pub(crate) struct FirstUse {
    env: Arc<Environment>,
    core: Arc<RoomCore>,
    state: State,
}

enum State {
    /// The room has been used, or ends anyway when it is empty.
    NotAwaited,
    /// Holds the time until the next check.
    Awaited(Countdown),
    /// A player has entered. The token is cancelled once the registry knows that.
    Entered(CancellationToken),
    /// The room ends for that reason.
    Missed,
}

impl FirstUse {
    pub(crate) fn new(env: &Arc<Environment>, core: &Arc<RoomCore>) -> Self {
        Self { env: Arc::clone(env), core: Arc::clone(core), state: State::NotAwaited }
    }

    pub(crate) fn is_awaited(&self) -> bool {
        matches!(self.state, State::Awaited(_))
    }

    pub(crate) fn next_check(&self) -> Option<Instant> {
        if let State::Awaited(wait) = &self.state { Some(wait.earliest_end()) } else { None }
    }

    fn is_check_due(&mut self) -> bool {
        if let State::Awaited(wait) = &mut self.state { wait.is_over(&self.env.host.lease) } else { false }
    }

    fn await_for(&mut self, time: Duration) {
        self.state = State::Awaited(Countdown::start(time, &self.env.host.lease));
    }

    /// Starts to wait for the room's first use, unless the room has been used or ends anyway when it is empty.
    pub(crate) fn expect(&mut self, empty: &EmptyRoom, starts_work: bool) {
        let core = &self.core;
        if core.was_joined() || matches!(core.saved_type.kind(), RoomKind::Single | RoomKind::Queue) {
            return;
        }
        if !empty.ends_when_vacant() {
            // A room that loads its members from a database may refuse everybody until it has them.
            let wait = if empty.policy() == WhenEmpty::End || starts_work { LONG_WAIT } else { WAIT };
            self.await_for(wait);
        }
    }

    /// Records that a player has entered. The player need not wait for that, because snapshots record it too.
    pub(crate) fn note_entry(&mut self, empty: &mut EmptyRoom) {
        // The end of an unused room is not reported. A former owner has left that mark if the room was to end anyway.
        let may_be_marked = !self.core.was_joined() || empty.policy() == WhenEmpty::End;
        let hides_end = self.is_end_reported() && may_be_marked && !matches!(self.state, State::Entered(_));
        self.core.set_joined();
        empty.player_entered();
        if self.is_awaited() || hides_end {
            let recorded = CancellationToken::new();
            self.state = State::Entered(recorded.clone());
            let adapter = Arc::clone(&self.env.host.adapter);
            let core = Arc::clone(&self.core);
            spawn(async move {
                let _recorded = recorded.drop_guard();
                let room = core.room_epoch();
                core.gone.run_until_cancelled(retry(|| adapter.set_room_used(&room))).await;
            });
        }
    }

    /// Call before the room is unregistered: its end must not overtake the record of its first entry.
    pub(crate) async fn wait_for_recorded_entry(&self) {
        if let State::Entered(recorded) = &self.state
            && self.is_end_reported()
        {
            recorded.cancelled().await;
        }
    }

    /// Records the first message or request before the room handles it, so that no snapshot of an unused room has it.
    pub(crate) async fn note_first_message(&mut self, stop: &mut StopRequests) {
        self.state = State::NotAwaited;
        let room = self.core.room_epoch();
        tokio::select! {
            _ = retry(|| self.env.host.adapter.set_room_used(&room)) => {}
            _ = wait_for_abandon(stop) => {}
        }
    }

    /// Returns whether only joins have needed the room so far.
    pub(crate) async fn is_still_unused(&mut self) -> AdapterResult<bool> {
        if self.is_awaited() && !self.env.host.adapter.is_room_unused(&self.core.room_id).await? {
            self.state = State::NotAwaited;
        }
        Ok(self.is_awaited())
    }

    /// Lets the messages that arrive too late for an unused room create it again. Call once the room is unregistered.
    pub(crate) fn return_messages_if_unused(&self) {
        self.core.ended_unused.store(matches!(self.state, State::Missed), Ordering::Release);
    }

    fn is_end_reported(&self) -> bool {
        self.env.calls.caller.end_service.get().is_some()
    }
}

impl RoomActor {
    pub(crate) async fn remove_if_unused(&mut self) {
        if !self.first_use.is_check_due() {
            return;
        }
        let is_unused = matches!(self.first_use.is_still_unused().await, Ok(true));
        if is_unused && self.is_deserted() {
            match is_vacant(&self.env, self.handle.core()).await {
                Ok(Vacancy::Free) if self.is_deserted() => {
                    self.first_use.state = State::Missed;
                    self.ending.set(Ended::Disposed("nobody has entered it".to_owned()));
                }
                Ok(Vacancy::Taken) => {}
                Ok(_) | Err(_) => self.record.restore_lock(),
            }
        }
        if self.first_use.is_awaited() {
            self.first_use.await_for(RECHECK);
        }
    }

    fn is_deserted(&self) -> bool {
        let has_visitors = !self.core().spectators().is_empty() || self.seats.has_visitors();
        self.is_idle() && !has_visitors && !self.game.context.has_open_requests() && self.receivers.mailbox.is_empty()
    }
}
