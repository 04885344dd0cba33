//! Limits how many slow hooks of one script run at once.

use std::sync::{Arc, Weak};

use futures_util::{FutureExt, future::OptionFuture};

use crate::{
    host::{priority_semaphore::PriorityPermit, script_types::ScriptType},
    room::{
        actor::{RoomActor, wait_for_abandon},
        faults::watchdog::{is_slow, mark_slow},
    },
};

/// The name of the hook that runs a script's `upgrade` and `onRestore`.
pub(super) const RESTORE: &str = "restore";

/// The part of a room's task that only a script has.
pub(crate) struct Scripted {
    pub(crate) of_type: Arc<ScriptType>,
    /// A room shares one permit among nested calls. Rooms that each waited for a second one would deadlock.
    held: Weak<PriorityPermit>,
}

/// Lets a hook run. Drop it when the hook has returned.
pub(crate) struct Permit(Option<Arc<PriorityPermit>>);

impl Scripted {
    pub(crate) fn new(of_type: Arc<ScriptType>) -> Self {
        Self { of_type, held: Weak::new() }
    }
}

impl RoomActor {
    /// Waits until a hook may run, which is at once unless it is a script's and known to be slow. Returns `None` if this
    /// server loses the room meanwhile; the room then ends after the current [`Item`](crate::room::actor::Item).
    pub(crate) async fn wait_for_permit(&mut self, hook: &str) -> Option<Permit> {
        let Some(script) = &self.script else { return Some(Permit(None)) };
        if hook == RESTORE && script.of_type.restores.is_some() {
            // A takeover begins many restores at once, so the first slow ones would hold all workers.
            mark_slow(self.handle.room_type(), hook);
        } else if !is_slow(self.handle.room_type(), hook) {
            return Some(Permit(None));
        }
        if let Some(held) = script.held.upgrade() {
            return Some(Permit(Some(held)));
        }
        Box::pin(self.acquire(hook == RESTORE)).await
    }

    /// Like [`wait_for_permit`](Self::wait_for_permit), for a caller that has already checked the lease.
    pub(crate) async fn wait_for_permit_and_lease(&mut self, hook: &str) -> Option<Permit> {
        let permit = self.wait_for_permit(hook).await?;
        (permit.0.is_none() || self.is_still_owner().await).then_some(permit)
    }

    async fn acquire(&mut self, is_restore: bool) -> Option<Permit> {
        let script = self.script.as_mut()?;
        let ScriptType { restores, slow_hooks, .. } = &*script.of_type;
        let permits = restores.as_ref().filter(|_| is_restore).unwrap_or(slow_hooks);
        // Only the restores of rooms that nobody waits for go through the backlog.
        let urgent = OptionFuture::from(is_restore.then(|| self.handle.core().until_awaited())).map(drop);
        let permit = tokio::select! {
            biased;
            permit = permits.acquire(1, urgent) => Arc::new(permit),
            stop = wait_for_abandon(&mut self.receivers.stop) => {
                self.ending.set(stop.into());
                return None;
            }
        };
        script.held = Arc::downgrade(&permit);
        Some(Permit(Some(permit)))
    }
}
