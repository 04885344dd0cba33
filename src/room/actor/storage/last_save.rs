//! Saves a room before its server stops, or before another node's stop takes the majority away.

use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use crate::{
    adapter::{Pauses, Retryable, retry},
    room::{
        RoomError,
        actor::{Purpose, RoomActor, players::restored_seats::confirm_restored_seats, wait_for_stop},
    },
    util::log_limit::log_limited,
};

impl RoomActor {
    /// Saves the room, and retries temporary errors without a time limit.
    pub(in crate::room::actor) async fn save_for_stop(&mut self) -> Result<u64, RoomError> {
        let mut pauses = Pauses::default();
        loop {
            match self.save_now(Purpose::Stop).await {
                Err(error) if error.is_retryable() => pauses.wait().await,
                outcome => return outcome,
            }
        }
    }

    pub(in crate::room::actor) async fn save_and_pause(&mut self, saved: oneshot::Sender<()>, over: CancellationToken) {
        match over.run_until_cancelled(self.save_for_stop()).await {
            Some(Ok(_) | Err(RoomError::NothingToSave)) => self.core().saved_for_stop.set(),
            Some(Err(error)) => log_limited!(error, room = %self.core().room_id, %error, "a room pauses unsaved"),
            None => {}
        }
        // The room may have arrived from the stopping node a moment ago.
        let env = &*self.env;
        let core = self.handle.core();
        over.run_until_cancelled(retry(|| confirm_restored_seats(env, core))).await;
        drop(saved);
        if let Some(stop) = over.run_until_cancelled(wait_for_stop(&mut self.receivers.stop)).await {
            // Leave the mailbox unhandled, since no further change could be saved.
            self.ending.set(stop.into());
        } else {
            self.env.host.lost_rooms.forget_last_state(&self.core().room_id);
            self.timers.resume_after_pause();
        }
    }
}
