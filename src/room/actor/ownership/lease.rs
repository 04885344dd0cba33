//! Pauses a room while its server has no lease, and waits for requests to stop.

use tokio::sync::watch;

use crate::room::{
    Ended,
    actor::{RoomActor, Stop},
};

/// The latest request to stop the room.
pub(crate) type StopRequests = watch::Receiver<Option<Stop>>;

impl RoomActor {
    /// Pauses the room until the server's lease is valid. Returns an error if the room is abandoned.
    pub(crate) async fn wait_for_lease(&mut self) -> Result<(), Ended> {
        if !self.may_act()? {
            Box::pin(self.wait_for_renewal()).await?;
            self.timers.resume_after_pause();
        }
        if self.timers.extend_game_timers(&mut self.game.context, self.env.host.lease.paused_ms()) {
            self.copies.plan(&mut self.timers);
        }
        self.core().saved_for_stop.clear();
        Ok(())
    }

    /// Waits for a valid lease in the middle of handling an [`Item`]. Returns `false` if this server has lost the room;
    /// the room then ends after the item.
    pub(crate) async fn is_still_owner(&mut self) -> bool {
        if self.ending.has_left() {
            return false;
        }
        let Err(ended) = self.wait_for_lease().await else { return true };
        self.ending.set(ended);
        false
    }

    fn may_act(&self) -> Result<bool, Ended> {
        // Check ownership first: a server that has registered again has a valid lease, but has lost its old rooms.
        if let Some(stop @ Stop::Abandon(_)) = &*self.receivers.stop.borrow() {
            return Err(stop.clone().into());
        }
        Ok(self.env.host.lease.may_act())
    }

    async fn wait_for_renewal(&mut self) -> Result<(), Ended> {
        let mut is_noted = false;
        while !self.may_act()? {
            let counts = move |stop: &Stop| matches!(stop, Stop::Abandon(_)) || (*stop == Stop::Park && !is_noted);
            let stop = tokio::select! {
                () = self.env.host.lease.renewed() => continue,
                stop = wait_for(&mut self.receivers.stop, counts) => stop,
            };
            if stop != Stop::Park {
                return Err(stop.into());
            }
            self.recovery.note_waiting_state(&self.game, self.record.is_locked);
            is_noted = true;
        }
        Ok(())
    }
}

/// Waits for a request to end the room.
pub(crate) fn wait_for_stop(stop: &mut StopRequests) -> impl Future<Output = Stop> {
    wait_for(stop, |_| true)
}

/// Waits for [`Stop::Abandon`].
pub(crate) fn wait_for_abandon(stop: &mut StopRequests) -> impl Future<Output = Stop> {
    wait_for(stop, |stop| matches!(stop, Stop::Abandon(_)))
}

pub(super) async fn wait_for(stop: &mut StopRequests, counts: impl Fn(&Stop) -> bool) -> Stop {
    match stop.wait_for(|stop| stop.as_ref().is_some_and(&counts)).await.ok().and_then(|stop| stop.clone()) {
        Some(stop) => stop,
        None => std::future::pending().await,
    }
}
