//! Puts an empty room to sleep.
//!
//! The registry refuses to put a room to sleep while a seat is taken, so no join is lost. Messages that arrive while
//! the room is falling asleep are resent, which wakes the room.

use std::{
    pin::pin,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use tokio::time::Instant;

use super::empty_room::LINGER;
use crate::{
    adapter::retry,
    clock::millis,
    model::{RoomUpdate, Sleep},
    room::{
        Ended,
        actor::{Purpose, RoomActor, is_loss, wait_for_abandon},
    },
    util::log_limit::log_limited,
};

/// Delay before the next attempt to sleep, after a failed save or a rejection by the registry.
const PAUSE: Duration = Duration::from_secs(5);

impl RoomActor {
    /// Saves the room and puts it to sleep if it is idle. Called when the sleep timer fires.
    pub(crate) async fn try_to_sleep(&mut self) {
        // Stay awake while there are spectators. Restart the timer to check again, because this task is not notified
        // when a spectator leaves.
        if !self.core().spectators().is_empty() {
            self.seats.empty.restart_sleep_timer();
            return;
        }
        self.seats.empty.retry_sleep_at(Instant::now() + LINGER);
        if !self.is_at_rest() || self.first_use.is_still_unused().await.unwrap_or(true) {
            return;
        }
        let env = Arc::clone(&self.env);
        env.host.seat_releases.flush().await;
        let permit = env.host.registry_permits.ending().await;
        let room_id = self.core().room_id.clone();
        let saved = env.host.with_permit(permit, &room_id, pin!(self.save_now(Purpose::Plain))).await;
        match saved {
            Ok(version) if self.is_at_rest() => self.fall_asleep(version).await,
            Ok(_) => {}
            Err(error) if error.is_fatal() => self.check(Err(error)).await,
            Err(error) => {
                log_limited!(warn, room = %self.core().room_id, %error, "a room that cannot be saved stays awake");
                self.seats.empty.retry_sleep_at(Instant::now() + PAUSE);
            }
        }
    }

    fn is_at_rest(&mut self) -> bool {
        if self.gate.room_messages.keeps_awake(&self.env.calls.waker) {
            return false;
        }
        self.game.context.expire_requests();
        self.game.context.with_calls(|calls| calls.set_room_idle(true));
        let has_requests = self.game.context.has_open_requests() || self.game.context.owes_remote_answers();
        let is_due_soon = self.game.context.next_timer_in().is_some_and(|wait| Some(wait) <= self.saving.sleep_after);
        let has_input = !self.receivers.mailbox.is_empty() || !self.receivers.effects.is_empty();
        let has_output = self.gate.is_holding()
            || self.record.update != RoomUpdate::default()
            || !self.core().pending_endings.is_empty();
        self.is_idle() && !(self.seats.has_visitors() || has_requests || is_due_soon || has_input || has_output)
    }

    /// Asks the registry to put the room to sleep. No hook may run until the reply arrives, because the request may
    /// have succeeded and another server may already have woken the room.
    async fn fall_asleep(&mut self, version: u64) {
        self.work.requests.send_receipts(&self.game.context);
        let env = Arc::clone(&self.env);
        let room = self.core().room_epoch();
        let wakes_at =
            self.game.context.next_timer_in().map(|wait| env.host.clock.wall_ms().saturating_add(millis(wait)));
        let terms = Sleep::new(wakes_at, self.saving.expire_after.map(millis));
        self.core().is_closing.store(true, Ordering::Release);
        let is_refused = tokio::select! {
            biased;
            // Treat lost ownership as success: an earlier attempt may have put the room to sleep.
            answer = retry(|| env.host.adapter.put_to_sleep(&room, version, terms)) => answer.is_err_and(|error| !is_loss(&error)),
            _ = wait_for_abandon(&mut self.receivers.stop) => false,
        };
        if is_refused {
            self.core().is_closing.store(false, Ordering::Release);
            self.seats.empty.retry_sleep_at(Instant::now() + PAUSE);
        } else {
            self.ending.set(Ended::Asleep);
        }
    }
}
