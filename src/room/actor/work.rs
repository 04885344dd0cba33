//! Calls to the registry that a room does not wait for.

use std::{any::Any, sync::Arc, time::Duration};

use serde_json::Value;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use super::{
    RoomActor, SeatEntry,
    guard::{HookOf, guard_call},
};
use crate::{
    adapter::{AdapterError, AdapterResult, Consistency},
    model::{PlayerId, RoomState, RoomUpdate, SeatGrant},
    registry::Rejection,
    room::{
        Connection, RoomError,
        core::{Ended, RoomCore},
        effect::{HookWork, Problem},
        saver::UnsavedSnapshot,
        services::Services,
    },
    util::log_limit::log_limited,
};

/// How long to wait before a failed update is sent again.
const RETRY: Duration = Duration::from_millis(250);
/// How long to wait before the registry is asked again whether every seat is free.
const VACANCY_RETRY: Duration = Duration::from_secs(1);

/// An answer of the registry, or the end of a connection.
pub(super) enum Done {
    /// The answer to an update of the room's record.
    Updated { update: RoomUpdate, answer: AdapterResult<()> },
    /// A periodic snapshot that the backend has stored, or why it has not.
    Saved(AdapterResult<Box<UnsavedSnapshot>>),
    /// The answer to a player that reconnects.
    Returned(Box<Returned>),
    /// A player's connection is closed, or the player has left.
    Closed { player_id: PlayerId, connection: Connection },
    /// Whether every seat is free.
    Vacant(AdapterResult<Vacancy>),
    /// The same as `Saved` for a save that others wait for.
    SavedFirst(AdapterResult<Box<UnsavedSnapshot>>),
    /// What the work of a hook gave.
    Worked(Result<Box<dyn Any + Send>, RoomError>),
}

/// The registry's answer to a player that reconnects.
pub(super) struct Returned {
    pub(super) entry: SeatEntry,
    /// Whether the room knew the player when the registry was asked.
    pub(super) was_here: bool,
    pub(super) answer: AdapterResult<SeatGrant>,
}

/// Whether a room's seats are free.
pub(super) enum Vacancy {
    /// All are, and none can be taken any more: the room is locked.
    Free,
    /// Some are not.
    Taken,
    /// Some are not, and the room is locked: they were taken just before that.
    TakenAndLocked,
}

impl RoomActor {
    pub(super) async fn handle_done(&mut self, done: Done) {
        match done {
            Done::Updated { update, answer } => self.updated(update, answer),
            Done::Saved(answer) => self.saved(answer).await,
            Done::Returned(returned) => self.finish_reconnect(*returned).await,
            // The player may have left, and have come back with the same connection.
            Done::Closed { player_id, connection } if connection.is_closed() => {
                // Through the mailbox, so that the player's last messages are handled first.
                self.handle.disconnected(&player_id, connection.id());
            }
            Done::Closed { .. } => {}
            Done::Vacant(answer) => self.vacant(&answer),
            Done::SavedFirst(answer) => self.saved_first(answer).await,
            Done::Worked(outcome) => {
                self.pending.work -= 1;
                let (room, context) = (&mut self.room, &mut self.context);
                let name = HookOf(self.handle.room_type(), "on_work_done");
                let done = outcome.and_then(|outcome| guard_call(name, || room.on_work_done(context, outcome))?);
                self.check(done).await;
            }
        }
    }

    /// Begins work of a hook. It ends together with the room.
    pub(super) fn begin_work(&mut self, work: HookWork) {
        self.pending.work += 1;
        let task = AbortOnDropHandle::new(tokio::spawn(work.0));
        let outcome = async { task.await.map_err(|error| RoomError::Panicked(format!("in work of a hook: {error}"))) };
        self.work.push(Box::pin(async { Done::Worked(outcome.await) }));
    }

    /// Sends pending changes to the registry, one update at a time.
    pub(super) fn push_update(&mut self) {
        if self.pending.update || self.pending.vacancy || self.update == RoomUpdate::default() {
            return;
        }
        self.pending.update = true;
        let update = std::mem::take(&mut self.update);
        let (services, room) = (Arc::clone(&self.services), self.core().room_epoch());
        self.work.push(Box::pin(async move {
            let answer = services.adapter.update_room(&room, update.clone()).await;
            if answer.as_ref().is_err_and(AdapterError::is_temporary) {
                tokio::time::sleep(RETRY).await;
            }
            Done::Updated { update, answer }
        }));
    }

    fn updated(&mut self, update: RoomUpdate, answer: AdapterResult<()>) {
        self.pending.update = false;
        match answer {
            Ok(()) => {}
            Err(error) if error.is_temporary() => {
                let newer = std::mem::take(&mut self.update);
                self.update = merged(update, newer);
            }
            Err(error) if is_loss(&error) => self.ending = Some(Ended::Lost(error.to_string())),
            Err(error) => log_limited!(error, room = %self.core().room_id, %error, "the room's update was refused"),
        }
    }

    /// Writes a snapshot if the state has changed since the last one; the room does not wait for it.
    pub(super) async fn save_if_changed(&mut self) {
        if self.pending.save || self.saving_first.is_saving() {
            // What is being written may be older than what has changed.
            return self.timers.save_soon();
        }
        let state = match self.state() {
            Ok(Some(state)) => state,
            Ok(None) => return,
            Err(error) => return self.check_once(Problem::Snapshot, Err(error)).await,
        };
        match self.context.saver.take(self.handle.core(), state) {
            Err(error) => self.check(Err(error)).await,
            Ok(Err(_unchanged)) => self.core().effects.resolve(&Problem::Snapshot),
            Ok(Ok(taken)) => {
                self.pending.save = true;
                let (services, core) = (Arc::clone(&self.services), Arc::clone(self.handle.core_arc()));
                let write = async move {
                    let _turn = services.turns.snapshot(taken.size()).await;
                    taken.write(&*services.adapter, &core).await.map(|()| Box::new(taken))
                };
                self.work.push(Box::pin(async move { Done::Saved(in_own_task(write).await) }));
            }
        }
    }

    /// Replaces a snapshot that the backend has lost. If that fails, the next comparison with the registry asks again.
    pub(super) async fn save_again(&mut self) {
        if self.pending.save || self.saving_first.is_saving() || !self.core().begun.is_cancelled() {
            return;
        }
        log_limited!(warn, room = %self.core().room_id, "the backend has lost a room's snapshot: saving it again");
        self.context.saver.invalidate();
        self.save_if_changed().await;
    }

    async fn saved(&mut self, answer: AdapterResult<Box<UnsavedSnapshot>>) {
        self.pending.save = false;
        match answer {
            Ok(taken) => {
                self.context.saver.keep(*taken);
                self.core().effects.resolve(&Problem::Snapshot);
            }
            Err(error) if is_loss(&error) => self.ending = Some(Ended::Lost(error.to_string())),
            // A later one is saved already.
            Err(AdapterError::Rejected(Rejection::SnapshotOutdated { .. })) => {}
            Err(error @ (AdapterError::TooLarge { .. } | AdapterError::Rejected(Rejection::Invalid(_)))) => {
                self.check_once(Problem::Snapshot, Err(RoomError::Save(error))).await;
            }
            Err(error) => log_limited!(warn, room = %self.core().room_id, %error, "a snapshot was not saved"),
        }
    }

    /// Writes a snapshot and waits until the backend has stored it.
    pub(super) async fn save_now(&mut self) -> Result<u64, RoomError> {
        let state = self.state()?;
        self.context.keep(state).await
    }

    /// The room's present state, as its `save` gives it.
    pub(super) fn state(&self) -> Result<Option<Value>, RoomError> {
        guard_call(HookOf(self.handle.room_type(), "save"), || self.room.try_save(&self.context))?
    }

    /// Asks the registry whether every seat is free.
    pub(super) fn ask_vacancy(&mut self) {
        self.timers.vacancy = Some(Instant::now() + VACANCY_RETRY);
        if self.pending.vacancy || self.pending.update || !self.returning.is_empty() {
            return;
        }
        self.pending.vacancy = true;
        let (services, core) = (Arc::clone(&self.services), Arc::clone(self.handle.core_arc()));
        let ask = async move { is_vacant(&services, &core).await };
        self.work.push(Box::pin(async move { Done::Vacant(in_own_task(ask).await) }));
    }

    fn vacant(&mut self, answer: &AdapterResult<Vacancy>) {
        self.pending.vacancy = false;
        match answer {
            Ok(Vacancy::Free) if self.core().player_count() == 0 => {
                self.ending = Some(Ended::Disposed("the last player has left".to_owned()));
            }
            Ok(Vacancy::Taken) => {}
            Err(error) if is_loss(error) => self.ending = Some(Ended::Lost(error.to_string())),
            Ok(_) | Err(_) => {
                // The room may have been locked only for the count: restore the lock as the game has set it.
                self.update.is_locked.get_or_insert(self.is_locked);
            }
        }
    }
}

/// Runs calls in a task of their own. They go on while a hook of this room runs, so that a slow room does not keep the
/// others from their turns.
pub(super) async fn in_own_task<T: Send + 'static>(
    calls: impl Future<Output = AdapterResult<T>> + Send + 'static,
) -> AdapterResult<T> {
    // Ended together with the room.
    let task = AbortOnDropHandle::new(tokio::spawn(calls));
    task.await.unwrap_or_else(|error| Err(AdapterError::Unavailable(format!("a task of the room has failed: {error}"))))
}

/// Whether every seat is free and stays free: the room is locked before the final count, so that
/// no player can take a seat between that count and the room's end.
pub(super) async fn is_vacant(services: &Services, core: &RoomCore) -> AdapterResult<Vacancy> {
    services.releases.flush().await;
    let _turn = services.turns.ending().await;
    if !seats_free(services, core).await? {
        return Ok(Vacancy::Taken);
    }
    let lock = RoomUpdate { is_locked: Some(true), ..RoomUpdate::default() };
    services.adapter.update_room(&core.room_epoch(), lock).await?;
    let free = seats_free(services, core).await?;
    Ok(if free { Vacancy::Free } else { Vacancy::TakenAndLocked })
}

async fn seats_free(services: &Services, core: &RoomCore) -> AdapterResult<bool> {
    match services.adapter.room(&core.room_id, Consistency::Linearizable).await? {
        Some(record) if record.epoch == core.epoch() => Ok(record.seat_count == 0),
        _ => Err(AdapterError::Rejected(Rejection::RoomUnknown(core.room_id.clone()))),
    }
}

/// Whether the error says that this server no longer owns the room.
pub(crate) fn is_loss(error: &AdapterError) -> bool {
    matches!(
        error,
        AdapterError::Fenced { .. }
            | AdapterError::Disconnected
            | AdapterError::Rejected(Rejection::RoomUnknown(_) | Rejection::ServerUnknown(_))
    )
}

/// Merges two updates; if both set a field, the newer one counts.
pub(super) fn merged(older: RoomUpdate, newer: RoomUpdate) -> RoomUpdate {
    let state: Option<RoomState> = newer.state.or(older.state);
    RoomUpdate {
        is_locked: newer.is_locked.or(older.is_locked),
        metadata: newer.metadata.or(older.metadata),
        max_players: newer.max_players.or(older.max_players),
        state,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_two_updates_the_newer_counts_field_by_field() {
        let older = RoomUpdate { is_locked: Some(true), max_players: Some(4), ..RoomUpdate::default() };
        let newer = RoomUpdate { is_locked: Some(false), ..RoomUpdate::default() };
        let both = merged(older, newer);
        assert_eq!((both.is_locked, both.max_players, both.metadata), (Some(false), Some(4), None));
    }
}
