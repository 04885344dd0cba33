//! Ends a room on this server.

use std::sync::atomic::Ordering;

use super::{disposal::unregister, ended_room::EndedRoom};
use crate::{
    adapter::{AdapterError, retry},
    room::{
        Ended, RoomError,
        actor::{
            RoomActor, is_loss, leave_to_others, notices, ownership::move_out::forward_to_new_owner,
            players::notices::notify_players_of_loss,
        },
    },
    util::log_limit::log_limited,
};

impl RoomActor {
    /// Ends the room on this server. Depending on `ended`, also unregisters or parks the room before returning.
    pub(crate) async fn end(mut self, ended: Ended) -> Option<Box<EndedRoom>> {
        self.core().is_closing.store(true, Ordering::Release);
        if self.core().ended.get().is_some() {
            // The room was ended from outside while a hook blocked this task.
            self.handle.wait_until_ended().await;
            return None;
        }
        if !matches!(ended, Ended::Disposed(_)) && !self.env.host.lease.may_act() {
            // Without a lease the messages of the last hook must not be sent.
            self.gate.drop_messages();
        }
        if matches!(ended, Ended::Panicked(_)) && !self.transfer.is_restoring {
            let answers = self.game.context.fail_requests_after_panic();
            self.work.requests.send(Vec::new(), answers);
        }
        if matches!(ended, Ended::Parked | Ended::Panicked(_)) {
            self.seats.mark_pending_endings().await;
        }
        let has_panicked = matches!(ended, Ended::Panicked(_));
        let mut ended = match ended {
            Ended::Parked => self.park().await,
            // Restoring from a copy failed. Restart the room, this time from its snapshot.
            Ended::Failed(reason) | Ended::Panicked(reason)
                if self.transfer.is_restoring && self.copies.is_on_trial() =>
            {
                log_limited!(warn, room = %self.core().room_id, reason, "a room's copy cannot be restored: it goes on from its snapshot");
                self.env.restarts.drop_copy(&self.core().room_id);
                Ended::Panicked(reason)
            }
            Ended::Failed(reason) | Ended::Panicked(reason) if self.transfer.is_restoring => {
                let former_owner = self.transfer.former_owner.take();
                leave_to_others(&self.env, self.core(), former_owner, reason).await
            }
            Ended::Panicked(reason) => self.after_panic(reason).await,
            other => other,
        };
        if has_panicked
            && matches!(ended, Ended::Disposed(_))
            && let Some(mut log) = self.game.context.recent().lock()
        {
            // The endings must not have the messages of the hook that has failed.
            log.drop_all();
        }
        // Confirm ownership first: if the room has a new owner, the final hooks must run there.
        let mut is_saved = false;
        if matches!(ended, Ended::Disposed(_)) {
            match self.prepare_disposal().await {
                Ok(saved) => is_saved = saved,
                Err(lost) => ended = lost,
            }
        }
        self.copies.end(&ended);
        if matches!(ended, Ended::Lost(_)) {
            Box::pin(self.recovery.recover_if_forgotten(&mut self.game, self.record.is_locked)).await;
        }
        if !matches!(ended, Ended::Disposed(_)) {
            // Drop unsaved output: the next owner will not have the state that produced it.
            self.gate.drop_held();
            // No further state patch will be sent, so release the messages that wait for a patch.
            self.gate.release_events();
        }
        tracing::debug!(room = %self.core().room_id, %ended, "a room has ended here");
        self.env.tally.ended(self.core(), &ended);
        // Set `ended` before notifying the players, so that an immediate retry sees that the room has ended.
        let _ = self.core().ended.set(ended.clone());
        match &ended {
            Ended::Disposed(reason) => self.dispose(reason, is_saved).await,
            Ended::Failed(reason) => {
                notices::tell_players(self.core(), reason, false);
                self.first_use.wait_for_recorded_entry().await;
                unregister(&self.env, self.core(), reason).await;
            }
            Ended::Moved(owner) => {
                forward_to_new_owner(&self.env, self.handle.core(), &self.receivers.mailbox, owner).await;
            }
            Ended::Panicked(_) => {
                notices::tell_players(self.core(), "the room starts again from its last saved state", true);
            }
            Ended::GivenUp(_) => notices::tell_players(self.core(), "the room has failed too often", false),
            Ended::Parked => notices::tell_players(self.core(), "the room waits for another server", true),
            Ended::Asleep => {}
            Ended::Lost(reason) => {
                // Drop the last hook's messages: this server was no longer the owner.
                self.gate.drop_messages();
                notify_players_of_loss(&self.env, self.core(), reason);
            }
        }
        notices::dismiss_spectators(self.core(), &ended);
        self.receivers.mailbox.return_messages(&self.env, self.handle.core()).await;
        for player in self.core().players() {
            self.seats.unseat(player.id());
        }
        self.into_ended(&ended)
    }

    /// Saves the room and releases ownership.
    async fn park(&mut self) -> Ended {
        if !self.core().has_started() && self.game.context.is_after_panic {
            let copy = self.game.context.saves.take_copy();
            self.game.store_copy(copy.as_ref()).await;
        }
        // Do not save a room that never started: its state was not restored.
        if self.core().has_started()
            && let Err(error) = self.save_final_state().await
        {
            // Fall back to an older snapshot. If there is no snapshot, the registry refuses to park the room.
            let room = &self.core().room_id;
            let snapshot_version = self.game.context.saves.stored_version();
            let loss = match snapshot_version {
                Some(_) => "the room returns to its last snapshot, unless its standby has a copy",
                None => "the room ends, because it has no snapshot",
            };
            tracing::error!(%room, snapshot_version, %error, "the last state was not saved: {loss}");
            self.env.tally.unsaved.lock().insert(room.clone());
            self.env.host.lost_rooms.keep_last_states(vec![room.clone()]).await;
        } else {
            self.core().saved_for_stop.set();
        }
        let ended = self.release_ownership().await;
        if self.transfer.is_untried && ended == Ended::Parked {
            // The claim has counted as an attempt. If this fails, the room is tried again after its pause.
            let _ = self.env.host.adapter.retry_room(&self.core().room_id).await;
        }
        ended
    }

    /// Parks the room with its last snapshot. If the registry refuses, disposes of the room instead. Retries without a
    /// time limit until the registry answers. The code that requested the stop is responsible for the timeout.
    pub(super) async fn release_ownership(&mut self) -> Ended {
        let parked = self.record.parked(self.core().is_locked());
        let room = self.core().room_epoch();
        let adapter = &*self.env.host.adapter;
        match retry(|| adapter.update_room(&room, parked.clone())).await {
            Ok(()) => Ended::Parked,
            Err(error @ AdapterError::Rejected(_)) if !is_loss(&error) => {
                Ended::Disposed("the server is stopping".to_owned())
            }
            Err(error) => Ended::Lost(error.to_string()),
        }
    }

    /// Saves the final state, retrying after temporary errors.
    async fn save_final_state(&mut self) -> Result<(), RoomError> {
        match self.save_for_stop().await {
            Ok(_) => {
                let steps = self.game.context.saves.release_all();
                self.perform(steps).await;
                notices::tell_of_last_save(self.core());
                Ok(())
            }
            Err(RoomError::NothingToSave) if !self.game.context.saves.is_holding() => Ok(()),
            Err(error) => Err(error),
        }
    }
}
