//! Starts the manager and stops it.

use std::sync::Arc;

use super::{
    DistributedRoomManager, Parts,
    clock_check::ClockCheck,
    health::reports::publish_problems,
    hosting::reconcile::Reconciler,
    last_save,
    local_server::{LocalServer, Phase},
    old_failures::retry_old_failures,
    sleep_rules::keep_declared,
};
use crate::{
    adapter::{AdapterError, AdapterResult, log_missing_features},
    util::{log_limit, task::spawn},
};

impl DistributedRoomManager {
    /// Lets this server tell an abort of its process from a kill, so that a [room that crashes
    /// servers](crate::room#a-hook-ends-the-process) is parked after three deaths instead of five. Call it before the
    /// start.
    /// `roomraft node` and `Game` do so.
    ///
    /// The server then installs a handler of SIGABRT for the whole process. It runs after any earlier handler, and
    /// ends the process as usual. Does nothing on Windows.
    pub fn detect_aborts(&self) {
        self.parts.local.shared.crash_markers.detect_aborts();
    }

    /// Connects the backend, registers this server and begins to take players. Does nothing if it already runs.
    ///
    /// # Errors
    /// The backend's error; `start` may then be called again. `Disconnected` if the manager was stopped.
    /// `Startup` if an option cannot work.
    pub async fn start(&self) -> AdapterResult<()> {
        let Parts { local, hosting, lease, events, release_writer, .. } = &*self.parts;
        if !local.change_phase(Phase::New, Phase::Starting) {
            return match local.phase() {
                Phase::Stopping | Phase::Stopped => Err(AdapterError::Disconnected),
                _ => Ok(()),
            };
        }
        // Resets the phase on an error, or if this future is dropped.
        let _again = ResetPhaseGuard(local);
        local.options.check().map_err(AdapterError::Startup)?;
        local.adapter.connect().await?;
        if local.options.router.wants_round_trips() {
            // A Raft learner measures them only once it has been asked.
            local.adapter.round_trips();
        }
        // Report before registering, which hands the previous process's rooms to new owners.
        local.shared.crash_markers.report_previous_process(&local.adapter, &local.options.server_id).await;
        // Subscribe first: once this server is registered, it may be assigned rooms and receive their messages.
        let subscription = local.adapter.own_events().await;
        let mut clock_check = ClockCheck::new(Arc::clone(local));
        clock_check.ensure_anchored().await;
        let granted = lease.register_first().await?;
        // The cluster may have had no quorum before the registration.
        clock_check.ensure_anchored().await;
        hosting.begin_sharing().await;
        if !local.change_phase(Phase::Starting, Phase::Running) {
            // The manager was stopped meanwhile.
            let server = local.registered.send_replace(None);
            if let Some(server) = server {
                local.adapter.unregister_server(&server).await?;
            }
            return Err(AdapterError::Disconnected);
        }
        if let Some(writer) = release_writer.lock().take() {
            spawn(writer.run());
        }
        lease.start_heartbeats(granted);
        log_missing_features(local.adapter.as_ref());
        for warning in local.options.warnings() {
            tracing::warn!("{warning}");
        }
        local.spawn_until_stopped(Arc::clone(events).follow(subscription));
        local.spawn_until_stopped(publish_problems(Arc::clone(local)));
        spawn(Reconciler::new(Arc::clone(hosting)).run());
        local.spawn_until_stopped(clock_check.run());
        local.spawn_until_stopped(keep_declared(Arc::clone(local)));
        local.spawn_until_stopped(retry_old_failures(Arc::clone(local)));
        if local.adapter.unwrapped_shards().is_some() {
            let shared = Arc::clone(&local.shared);
            local.spawn_until_stopped(async move { shared.lost_rooms.keep_counting().await });
        }
        spawn(summarise_rooms(Arc::clone(local)));
        local.shared.caller.start(&local.shared.health).await;
        Ok(())
    }

    /// Stops and unregisters this server; the backend stays connected.
    ///
    /// If `graceful`, it [drains](Self::drain) first. Otherwise single and named rooms and those of types that sleep
    /// are parked. All other rooms are disposed of with their snapshots, provided that this server's lease is valid.
    /// Rooms that cannot be saved end in both cases. Safe to call if the manager is stopped or has not started.
    /// Background work gets up to 5 s to finish, and so do calls of services.
    ///
    /// If this node's end would take the Raft majority away, the other servers save and pause their rooms before this
    /// returns. So disconnect the adapter right afterwards.
    ///
    /// # Errors
    /// The backend's error if the server could not be unregistered; its lease then ends by itself. A backend that
    /// is only unavailable, as for the last Raft node to stop, is no error unless a room has lost changes.
    pub async fn stop(&self, graceful: bool) -> AdapterResult<()> {
        match self.stop_alone(graceful).await {
            Ok(true) => self.have_others_save(async {}).await,
            Ok(false) => {}
            Err(error) => self.excuse_lossless_stop(error)?,
        }
        Ok(())
    }

    /// Returns the error of a stop, unless the backend was merely unavailable and no room has lost anything.
    pub(crate) fn excuse_lossless_stop(&self, error: AdapterError) -> AdapterResult<()> {
        if !error.is_temporary() || self.unsaved_rooms() > 0 {
            return Err(error);
        }
        tracing::warn!(%error, "the cluster was not told that this server stops; its lease ends by itself");
        Ok(())
    }

    /// Runs `closing`, the rest of the stop, meanwhile.
    pub(crate) async fn have_others_save(&self, closing: impl Future<Output = ()>) {
        last_save::ask_others(&self.parts.local, closing).await;
    }

    /// How many rooms have lost their last changes in the stop, or would if the process ended now.
    pub(crate) fn unsaved_rooms(&self) -> usize {
        let mut rooms = self.parts.local.shared.tally.unsaved.lock().clone();
        rooms.extend(self.parts.hosting.unsaved_rooms().iter().map(|room| room.id().clone()));
        rooms.len()
    }

    /// Returns whether this server was running.
    pub(crate) async fn stop_alone(&self, graceful: bool) -> AdapterResult<bool> {
        let local = &self.parts.local;
        if graceful {
            self.drain_for_stop().await;
        }
        let was = std::mem::replace(&mut *local.phase.lock(), Phase::Stopping);
        if !matches!(was, Phase::Running | Phase::Draining) {
            let never_ran = matches!(was, Phase::New | Phase::Starting);
            *local.phase.lock() = if never_ran { Phase::Stopped } else { was };
            return Ok(false);
        }
        if graceful {
            self.parts.hosting.abort_rooms().await;
        } else {
            if self.adapter().store_status().is_some_and(|store| store.quota_warning().is_some()) {
                // Only a draining server may save beyond the quota.
                local.announce_draining().await;
            }
            self.parts.hosting.dispose_rooms().await;
        }
        local.shared.work.finish(local.shared.work_patience).await;
        tokio::select! {
            biased;
            () = local.shared.caller.finish(local.shared.work_patience) => {}
            () = local.lease_lost() => {}
        }
        local.shared.caller.stopped.cancel();
        if let kib @ 1.. = local.shared.waker.waiting_kib() {
            tracing::warn!(kib, "messages still wait for their rooms to wake: they are lost when this process ends");
        }
        let server = local.registration();
        tokio::select! {
            biased;
            () = local.shared.seat_releases.flush() => {}
            () = local.lease_lost() => {}
        }
        local.cancel.cancel();
        let outcome = match server {
            // Unregistering a server deletes the snapshots of its rooms. If this server still owns rooms, stay
            // registered and let the lease expire.
            Some(server) if graceful => {
                local.unless_lease_lost(self.parts.hosting.unregister_if_roomless(&server)).await
            }
            Some(server) => local.unless_lease_lost(local.adapter.unregister_server(&server)).await,
            None => Ok(()),
        };
        local.registered.send_replace(None);
        *local.phase.lock() = Phase::Stopped;
        outcome.map(|()| true)
    }
}

/// Guard that allows another `start` after a failed or cancelled one.
struct ResetPhaseGuard<'a>(&'a LocalServer);

impl Drop for ResetPhaseGuard<'_> {
    fn drop(&mut self) {
        self.0.change_phase(Phase::Starting, Phase::New);
    }
}

/// Logs each second how many rooms have started and ended, if any have.
async fn summarise_rooms(local: Arc<LocalServer>) {
    while local.cancel.run_until_cancelled(tokio::time::sleep(log_limit::PAUSE)).await.is_some() {
        local.shared.tally.summarise();
    }
    local.shared.tally.summarise();
}
