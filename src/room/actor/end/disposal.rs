//! Ends a room for good.
//!
//! Until the registry has removed the room, a crash restores it. A saved end is then carried out again, so the room stays
//! until every player has read it or has a stored ending. Other output that waits for a save also waits for the removal.

use std::{collections::HashSet, pin::pin, sync::Arc};

use crate::{
    adapter::{Pauses, retry},
    calls::services::PendingCall,
    room::{
        Effect, Ended, Environment, Player, RoomCore, RoomError,
        actor::{Hook, Purpose, RoomActor, is_loss, notices, wait_for_abandon},
        endings::Endings,
    },
    util::log_limit::log_limited,
};

impl RoomActor {
    /// Prepares the room's disposal: saves the state if any output is waiting for a save. Fails if this server may have
    /// lost the room. Returns whether the end is saved, so that any later owner would end the room in the same way.
    pub(super) async fn prepare_disposal(&mut self) -> Result<bool, Ended> {
        self.wait_for_lease().await?;
        self.collect_last_output();
        let mut pauses = Pauses::default();
        let mut is_saved = self.game.context.has_saved_end && !self.gate.is_holding();
        // Save the room, because a save succeeds only if this server is still the owner. Unregistering is no proof of
        // ownership: that call also succeeds if another server has taken over the room and ended it.
        while self.gate.is_holding() && self.core().has_started() {
            match self.save_now(Purpose::Handover).await {
                Err(RoomError::Save(error)) if is_loss(&error) => return Err(Ended::Lost(error.to_string())),
                Err(RoomError::Save(error)) if error.is_temporary() => {}
                // Proceed even if the state cannot be saved: a removed room is never restored.
                outcome => {
                    is_saved =
                        outcome.is_ok() && self.game.room.is_game() && self.game.context.disposal.get().is_some();
                    break;
                }
            }
            tokio::select! {
                () = pauses.wait() => {}
                stop = wait_for_abandon(&mut self.receivers.stop) => return Err(stop.into()),
            }
        }
        self.wait_for_lease().await.map(|()| is_saved)
    }

    /// Calls the last hooks, removes the room from the registry, and releases the held output.
    pub(super) async fn dispose(&mut self, reason: &str, is_saved: bool) {
        let players = self.core().players();
        self.show_last_state().await;
        self.queue_output();
        if players.is_empty() {
            // The removal leaves a mark only if the room has seats.
            self.seats.mark_pending_endings().await;
        }
        let mut endings = self.take_endings(&players, reason).await;
        notices::tell_players(self.core(), reason, false);
        let saved_batches = is_saved.then(|| self.gate.hold_apart());
        self.call_last_hooks(reason).await;
        self.collect_last_output();
        let is_owner = self.is_still_owner().await;
        if is_owner {
            self.gate.open();
            self.queue_output();
        }
        if let Some(batches) = saved_batches {
            if !is_owner {
                return notices::send_to_next_owner(self.core(), &players);
            }
            self.release_saved_end(batches, &players, endings.take()).await;
        }
        let calls = self.game.context.with_calls(|calls| calls.unstored());
        self.first_use.wait_for_recorded_entry().await;
        let is_removed = unregister_with(&self.env, self.core(), reason, &calls).await;
        if is_removed {
            self.env.restarts.forget(&self.core().room_id);
        }
        self.first_use.return_messages_if_unused();
        if is_removed && (!self.gate.is_holding() || self.is_still_owner().await) {
            while self.gate.is_holding() {
                self.release_batch();
            }
            self.work.requests.send_last_receipts();
            if let Some(endings) = endings {
                endings.keep(&self.env, self.core());
            }
        } else if self.gate.is_holding() && !is_saved {
            notices::send_to_next_owner(self.core(), &players);
        }
    }

    /// Releases the output up to `$left`, and waits until no player can miss it.
    async fn release_saved_end(&mut self, batches: usize, players: &[Player], endings: Option<Endings>) {
        for _ in 0..batches {
            self.release_batch();
        }
        // They may be in another room by the time of the removal.
        let told: HashSet<_> = players.iter().filter_map(|player| Some(player.connection()?.id())).collect();
        self.core().outbox.discard_if(|connection| told.contains(&connection));
        if let Some(endings) = endings {
            endings.keep(&self.env, self.core());
        }
        self.core().pending_endings.wait().await;
    }

    /// Calls `on_leave` for each player, then `on_dispose`. If an `on_leave` times out, skips the remaining players.
    async fn call_last_hooks(&mut self, reason: &str) {
        for player in self.core().players() {
            self.seats.unseat(player.id());
            match self.run_hook(Hook::Leave(&player, reason)).await {
                None => return,
                Some(Err(error)) if error.is_fatal() => {
                    self.game.report_panic(&error);
                    if matches!(error, RoomError::TimedOut { .. }) {
                        break;
                    }
                }
                Some(outcome) => self.check(outcome).await,
            }
        }
        if let Some(Err(error)) = self.run_hook(Hook::Dispose).await {
            if error.is_fatal() {
                self.game.report_panic(&error);
            }
            // Ignore the result of `on_error`: the room ends in any case.
            self.run_hook(Hook::Error(&error)).await;
        }
    }

    /// Moves the hooks' output to the gate. Ignores effects that no longer matter, such as kicks.
    fn collect_last_output(&mut self) {
        while let Ok(effect) = self.receivers.effects.try_recv() {
            match effect {
                Effect::Save => self.game.context.saves.request(),
                Effect::Report(_, error) => {
                    log_limited!(warn, room = %self.core().room_id, %error, "a room's last hooks failed");
                }
                other => self.gate.add(other),
            }
        }
        if self.game.context.saves.take_request() {
            self.gate.hold();
        }
    }
}

/// Removes the room from the registry; retries until the registry answers. Returns `false` if the removal is
/// rejected.
pub(crate) async fn unregister(env: &Environment, core: &RoomCore, reason: &str) -> bool {
    unregister_with(env, core, reason, &[]).await
}

/// Like [`unregister`], and stores the room's last calls of services in the same step.
async fn unregister_with(env: &Environment, core: &RoomCore, reason: &str, calls: &[Arc<PendingCall>]) -> bool {
    let room = &core.room_epoch();
    let ended = retry(|| async {
        let permit = env.host.registry_permits.ending().await;
        env.host.with_permit(permit, &room.room_id, pin!(env.calls.caller.end_room(room, reason, calls))).await
    });
    match ended.await {
        Err(error) if !is_loss(&error) => {
            log_limited!(error, room = %room.room_id, %error, "the room was not unregistered");
            false
        }
        ended => ended.is_ok(),
    }
}
