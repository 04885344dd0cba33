//! Updates the room's registry record and checks whether its seats are free, both in the background.

use std::{pin::pin, sync::Arc, time::Duration};

use futures_util::future::BoxFuture;
use tokio::time::Instant;

use crate::{
    adapter::{AdapterError, AdapterResult},
    model::{RoomEpoch, RoomState, RoomUpdate},
    registry::Rejection,
    room::{
        Ended, Environment, RoomCore,
        actor::{Done, RoomActor, input::command::Vacancy, is_loss},
    },
    util::task::spawn_attached,
};

/// How long to wait before a failed update is sent again.
const RETRY: Duration = Duration::from_millis(250);
/// How long to wait before the registry is asked again whether every seat is free.
const VACANCY_RETRY: Duration = Duration::from_secs(1);

/// The desired state of the room's registry record.
#[derive(Debug, Default)]
pub(crate) struct Record {
    /// Changes that are not sent yet.
    pub(crate) update: RoomUpdate,
    /// Whether the game has locked the room, ignoring changes that the gate still holds.
    pub(crate) is_locked: bool,
    /// Whether a record update or a vacancy check is in flight. Only one runs at a time, because both may lock the
    /// room.
    pub(crate) is_busy: bool,
}

impl Record {
    pub(crate) fn change(&mut self, update: RoomUpdate) {
        self.is_locked = update.is_locked.unwrap_or(self.is_locked);
        self.update = merged(std::mem::take(&mut self.update), update);
    }

    /// Takes the changes to send now, one update at a time.
    pub(crate) fn next_update(&mut self) -> Option<RoomUpdate> {
        if self.is_busy || self.update == RoomUpdate::default() {
            return None;
        }
        self.is_busy = true;
        Some(std::mem::take(&mut self.update))
    }

    /// Takes the registry's answer. Returns an error that sending the update again would not mend.
    pub(crate) fn updated(&mut self, update: RoomUpdate, answer: AdapterResult<()>) -> AdapterResult<()> {
        self.is_busy = false;
        if answer.as_ref().is_err_and(AdapterError::is_temporary) {
            self.update = merged(update, std::mem::take(&mut self.update));
            return Ok(());
        }
        answer
    }

    /// Takes the answer to a vacancy check, and returns how the room ends, if it does.
    pub(crate) fn vacant(&mut self, answer: &AdapterResult<Vacancy>, is_unneeded: bool) -> Option<Ended> {
        self.is_busy = false;
        match answer {
            Ok(Vacancy::Free) if is_unneeded => return Some(Ended::Disposed("the last player has left".to_owned())),
            Ok(Vacancy::Taken) => {}
            Err(error) if is_loss(error) => return Some(Ended::Lost(error.to_string())),
            Ok(_) | Err(_) => self.restore_lock(),
        }
        None
    }

    /// Sends the game's own lock again, after a vacancy check that may have locked the room.
    pub(crate) fn restore_lock(&mut self) {
        self.update.is_locked.get_or_insert(self.is_locked);
    }

    /// The update that parks the room. It includes a pending change of the lock, which could not follow.
    pub(crate) fn parked(&self, is_locked: bool) -> RoomUpdate {
        let is_locked = (self.is_busy || self.update.is_locked.is_some()).then_some(is_locked);
        RoomUpdate { state: Some(RoomState::Parked), is_locked, ..RoomUpdate::default() }
    }
}

impl RoomActor {
    /// Asks the registry whether every seat is free.
    pub(crate) fn ask_vacancy(&mut self) {
        if !self.seats.empty.begin_vacancy_check(Instant::now() + VACANCY_RETRY, &self.env.host.lease) {
            return;
        }
        self.game.context.with_calls(|calls| calls.set_room_idle(true));
        if self.record.is_busy || self.seats.has_returning() || self.game.context.has_open_requests() {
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
}

pub(crate) fn send_update(env: &Arc<Environment>, room: RoomEpoch, update: RoomUpdate) -> BoxFuture<'static, Done> {
    let env = Arc::clone(env);
    Box::pin(async move {
        let answer = env.host.adapter.update_room(&room, update.clone()).await;
        if answer.as_ref().is_err_and(AdapterError::is_temporary) {
            tokio::time::sleep(RETRY).await;
        }
        Done::Updated { update, answer }
    })
}

/// Runs registry calls in a separate task. The calls hold a concurrency permit that other rooms need. If the calls ran
/// in the room's task, a slow hook would stall them and keep the permit from the other rooms.
pub(crate) async fn in_own_task<T: Send + 'static>(
    calls: impl Future<Output = AdapterResult<T>> + Send + 'static,
) -> AdapterResult<T> {
    // The task is aborted when the room ends.
    let task = spawn_attached(calls);
    task.await.unwrap_or_else(|error| Err(AdapterError::Unavailable(format!("a task of the room has failed: {error}"))))
}

/// Checks whether every seat is free. Locks the room before the final seat count, so that no player can take a seat
/// before the room ends.
pub(crate) async fn is_vacant(env: &Environment, core: &RoomCore) -> AdapterResult<Vacancy> {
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
pub(crate) fn merged(older: RoomUpdate, newer: RoomUpdate) -> RoomUpdate {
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

    #[test]
    fn failed_update_is_sent_again_behind_newer_changes() {
        let mut record = Record::default();
        record.change(RoomUpdate { is_locked: Some(true), max_players: Some(4), ..RoomUpdate::default() });
        let sent = record.next_update().unwrap();
        record.change(RoomUpdate { is_locked: Some(false), ..RoomUpdate::default() });
        assert_eq!(record.next_update(), None, "one at a time");
        record.updated(sent, Err(AdapterError::Unavailable("down".to_owned()))).unwrap();
        let again = record.next_update().unwrap();
        assert_eq!((again.is_locked, again.max_players), (Some(false), Some(4)));
    }

    #[test]
    fn room_that_stays_after_a_vacancy_check_is_unlocked_again() {
        let mut record = Record::default();
        assert_eq!(record.vacant(&Ok(Vacancy::Taken), true), None);
        assert_eq!(record.next_update(), None);
        assert_eq!(record.vacant(&Ok(Vacancy::Free), false), None);
        assert_eq!(record.next_update().unwrap().is_locked, Some(false));
        assert!(matches!(record.vacant(&Ok(Vacancy::Free), true), Some(Ended::Disposed(_))));
    }
}
