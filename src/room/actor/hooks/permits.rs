//! Limits how many slow hooks of one script run at once.

use std::sync::{Arc, Weak};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::room::{
    actor::{RoomActor, wait_for_abandon},
    faults::watchdog::{is_slow, mark_slow},
    shared::script_types::ScriptType,
};

/// The name of the hook that runs a script's `upgrade` and `onRestore`.
pub(super) const RESTORE: &str = "restore";

/// The part of a room's task that only a script has.
pub(in crate::room::actor) struct Scripted {
    pub(in crate::room::actor) of_type: Arc<ScriptType>,
    /// A room shares one permit among nested calls. Rooms that each waited for a second one would deadlock.
    held: Weak<OwnedSemaphorePermit>,
}

/// Lets a hook run. Drop it when the hook has returned.
pub(in crate::room::actor) struct Permit(Option<Arc<OwnedSemaphorePermit>>);

impl Scripted {
    pub(in crate::room::actor) fn new(of_type: Arc<ScriptType>) -> Self {
        Self { of_type, held: Weak::new() }
    }
}

impl RoomActor {
    /// Waits until a hook may run, which is at once unless it is a script's and known to be slow. Returns `None` if this
    /// server loses the room meanwhile; the room then ends after the current [`Item`](crate::room::actor::Item).
    pub(in crate::room::actor) async fn wait_for_permit(&mut self, hook: &str) -> Option<Permit> {
        let Some(script) = &self.script else { return Some(Permit(None)) };
        let permits = match &script.of_type.restores {
            Some(restores) if hook == RESTORE => {
                // A takeover begins many restores at once, so the first slow ones would hold all workers.
                mark_slow(self.handle.room_type(), hook);
                restores
            }
            _ if is_slow(self.handle.room_type(), hook) => &script.of_type.slow_hooks,
            _ => return Some(Permit(None)),
        };
        if let Some(held) = script.held.upgrade() {
            return Some(Permit(Some(held)));
        }
        let permits = Arc::clone(permits);
        Box::pin(self.acquire(permits)).await
    }

    /// Like [`wait_for_permit`](Self::wait_for_permit), for a caller that has already checked the lease.
    pub(in crate::room::actor) async fn wait_for_permit_and_lease(&mut self, hook: &str) -> Option<Permit> {
        let permit = self.wait_for_permit(hook).await?;
        (permit.0.is_none() || self.is_still_owner().await).then_some(permit)
    }

    async fn acquire(&mut self, permits: Arc<Semaphore>) -> Option<Permit> {
        let permit = tokio::select! {
            biased;
            permit = permits.acquire_owned() => Arc::new(permit.ok()?),
            stop = wait_for_abandon(&mut self.receivers.stop) => {
                self.ending.set(stop.into());
                return None;
            }
        };
        self.script.as_mut()?.held = Arc::downgrade(&permit);
        Some(Permit(Some(permit)))
    }
}
