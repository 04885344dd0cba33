//! Updates the room's registry record and checks whether its seats are free, both in the background.

use std::{pin::pin, sync::Arc, time::Duration};

use tokio::time::Instant;

use crate::{
    adapter::{AdapterError, AdapterResult},
    model::RoomUpdate,
    registry::Rejection,
    room::{
        actor::{Done, RoomActor, input::command::Vacancy, is_loss},
        core::{Ended, RoomCore},
        environment::Environment,
    },
    util::{log_limit::log_limited, task::spawn_attached},
};

/// How long to wait before a failed update is sent again.
const RETRY: Duration = Duration::from_millis(250);
/// How long to wait before the registry is asked again whether every seat is free.
const VACANCY_RETRY: Duration = Duration::from_secs(1);

/// The desired state of the room's registry record.
#[derive(Debug, Default)]
pub(in crate::room::actor) struct Record {
    /// Changes that are not sent yet.
    pub(in crate::room::actor) update: RoomUpdate,
    /// Whether the game has locked the room, ignoring changes that the gate still holds.
    pub(in crate::room::actor) is_locked: bool,
    /// Whether a record update or a vacancy check is in flight. Only one runs at a time, because both may lock the
    /// room.
    pub(in crate::room::actor) is_busy: bool,
}

impl Record {
    pub(in crate::room::actor) fn change(&mut self, update: RoomUpdate) {
        self.is_locked = update.is_locked.unwrap_or(self.is_locked);
        self.update = merged(std::mem::take(&mut self.update), update);
    }
}

impl RoomActor {
    /// Sends pending changes to the registry, one update at a time.
    pub(in crate::room::actor) fn push_update(&mut self) {
        if self.record.is_busy || self.record.update == RoomUpdate::default() {
            return;
        }
        self.record.is_busy = true;
        let update = std::mem::take(&mut self.record.update);
        let env = Arc::clone(&self.env);
        let room = self.core().room_epoch();
        self.work.push(Box::pin(async move {
            let answer = env.host.adapter.update_room(&room, update.clone()).await;
            if answer.as_ref().is_err_and(AdapterError::is_temporary) {
                tokio::time::sleep(RETRY).await;
            }
            Done::Updated { update, answer }
        }));
    }

    pub(in crate::room::actor) fn updated(&mut self, update: RoomUpdate, answer: AdapterResult<()>) {
        self.record.is_busy = false;
        match answer {
            Ok(()) => {}
            Err(error) if error.is_temporary() => {
                let newer = std::mem::take(&mut self.record.update);
                self.record.update = merged(update, newer);
            }
            Err(error) if is_loss(&error) => self.ending.set(Ended::Lost(error.to_string())),
            Err(error) => log_limited!(error, room = %self.core().room_id, %error, "the room's update was refused"),
        }
    }

    /// Asks the registry whether every seat is free.
    pub(in crate::room::actor) fn ask_vacancy(&mut self) {
        if !self.empty.begin_vacancy_check(Instant::now() + VACANCY_RETRY, &self.env.host.lease) {
            return;
        }
        self.context.with_calls(|calls| calls.set_room_idle(true));
        if self.record.is_busy || !self.absent.returning.is_empty() || self.context.has_open_requests() {
            return;
        }
        self.record.is_busy = true;
        let env = Arc::clone(&self.env);
        let core = Arc::clone(self.handle.core_arc());
        let ask = async move {
            // A kicked player who returns finds its ending by waiting in this room.
            let _ = tokio::time::timeout(crate::room::endings::WAIT_MAX, core.pending_endings.wait()).await;
            is_vacant(&env, &core).await
        };
        self.work.push(Box::pin(async move { Done::Vacant(in_own_task(ask).await) }));
    }

    pub(in crate::room::actor) fn vacant(&mut self, answer: &AdapterResult<Vacancy>) {
        self.record.is_busy = false;
        match answer {
            Ok(Vacancy::Free) if self.core().player_count() == 0 && !self.context.has_open_requests() => {
                self.ending.set(Ended::Disposed("the last player has left".to_owned()));
            }
            Ok(Vacancy::Taken) => {}
            Err(error) if is_loss(error) => self.ending.set(Ended::Lost(error.to_string())),
            Ok(_) | Err(_) => {
                // The vacancy check may have locked the room. Restore the lock state that the game has set.
                self.record.update.is_locked.get_or_insert(self.record.is_locked);
            }
        }
    }
}

/// Runs registry calls in a separate task. The calls hold a concurrency permit that other rooms need. If the calls ran
/// in the room's task, a slow hook would stall them and keep the permit from the other rooms.
pub(super) async fn in_own_task<T: Send + 'static>(
    calls: impl Future<Output = AdapterResult<T>> + Send + 'static,
) -> AdapterResult<T> {
    // The task is aborted when the room ends.
    let task = spawn_attached(calls);
    task.await.unwrap_or_else(|error| Err(AdapterError::Unavailable(format!("a task of the room has failed: {error}"))))
}

/// Checks whether every seat is free. Locks the room before the final seat count, so that no player can take a seat
/// before the room ends.
pub(in crate::room::actor) async fn is_vacant(env: &Environment, core: &RoomCore) -> AdapterResult<Vacancy> {
    env.host.seat_releases.flush().await;
    let permit = env.host.registry_permits.ending().await;
    env.host.with_permit(permit, &core.room_id, pin!(lock_if_vacant(env, core))).await
}

async fn lock_if_vacant(env: &Environment, core: &RoomCore) -> AdapterResult<Vacancy> {
    if !seats_free(env, core).await? {
        return Ok(Vacancy::Taken);
    }
    if core.saved_type.kind().has_fixed_id() {
        // A lock would fail a join that comes too late. Without one, that join creates the room again.
        return Ok(Vacancy::Free);
    }
    let lock = RoomUpdate { is_locked: Some(true), ..RoomUpdate::default() };
    env.host.adapter.update_room(&core.room_epoch(), lock).await?;
    let free = seats_free(env, core).await?;
    Ok(if free { Vacancy::Free } else { Vacancy::TakenAndLocked })
}

async fn seats_free(env: &Environment, core: &RoomCore) -> AdapterResult<bool> {
    let seats = env.host.adapter.seat_count(&core.room_epoch()).await?;
    Ok(seats.ok_or_else(|| Rejection::RoomUnknown(core.room_id.clone()))? == 0)
}

/// Merges two updates; if both set a field, the newer one wins.
pub(in crate::room::actor) fn merged(older: RoomUpdate, newer: RoomUpdate) -> RoomUpdate {
    RoomUpdate {
        is_locked: newer.is_locked.or(older.is_locked),
        metadata: newer.metadata.or(older.metadata),
        max_players: newer.max_players.or(older.max_players),
        state: newer.state.or(older.state),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merge_prefers_the_newer_value_of_each_field() {
        let older = RoomUpdate { is_locked: Some(true), max_players: Some(4), ..RoomUpdate::default() };
        let newer = RoomUpdate { is_locked: Some(false), ..RoomUpdate::default() };
        let both = merged(older, newer);
        assert_eq!((both.is_locked, both.max_players, both.metadata), (Some(false), Some(4), None));
    }
}
