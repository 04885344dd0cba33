//! Starts the manager.

use std::sync::Arc;

use super::{
    DistributedRoomManager, Parts,
    clock_check::ClockCheck,
    health::reports::publish_problems,
    hosting::reconcile::Reconciler,
    load,
    local_server::{LocalServer, Phase},
    old_failures::retry_old_failures,
    sleep_rules::{keep_declared, refuse_unsafe_sleep},
    unreached::watch_members,
};
use crate::{
    adapter::{AdapterError, AdapterResult},
    util::{log_limit, task::spawn},
};

impl DistributedRoomManager {
    /// Lets this server tell an abort of its process from a kill, so that a [room that crashes
    /// servers](crate::guide::guarantees#bugs-in-the-game) is parked after three deaths instead of five. Call it before the
    /// start.
    /// `roomraft node` and `Game` do so.
    ///
    /// The server then installs a handler of SIGABRT for the whole process. It runs after any earlier handler, and
    /// ends the process as usual. Does nothing on Windows.
    pub fn detect_aborts(&self) {
        self.parts.local.env.host.crash_markers.detect_aborts();
    }

    /// Connects the backend, registers this server and begins to take players. Does nothing if it already runs,
    /// or drains. A concurrent call waits for this one, and makes its own attempt if this one fails.
    ///
    /// After an error, or if this future is dropped, the server may be listed as online until its lease ends.
    ///
    /// # Errors
    /// The backend's error; `start` may then be called again. `Disconnected` if the manager was stopped.
    /// `Startup` if an option cannot work, or if a new registry on Redis [would lose rooms](crate::guide::redis#running-on-redis).
    pub async fn start(&self) -> AdapterResult<()> {
        let Parts { local, hosting, lease, events, placement, release_writer, starting, .. } = &*self.parts;
        let _one_at_a_time = local.cancel.run_until_cancelled(starting.lock()).await;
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
        refuse_unsafe_sleep(local).await?;
        if local.options.router.wants_round_trips() {
            // A Raft learner measures them only once it has been asked.
            local.adapter.round_trips();
        }
        // Report before registering, which hands the previous process's rooms to new owners.
        local.env.host.crash_markers.report_previous_process(&local.adapter, &local.options.server_id).await;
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
                hosting.unregister_if_roomless(&server).await?;
            }
            return Err(AdapterError::Disconnected);
        }
        if let Some(writer) = release_writer.lock().take() {
            spawn(writer.run());
        }
        lease.start_heartbeats(granted);
        load::start(hosting, placement);
        for warning in local.options.warnings() {
            tracing::warn!("{warning}");
        }
        local.spawn_until_stopped(Arc::clone(events).follow(subscription));
        local.spawn_until_stopped(publish_problems(Arc::clone(local)));
        if local.adapter.member_count() > 0 {
            local.spawn_until_stopped(watch_members(Arc::clone(local)));
        }
        local.spawn_until_stopped(Arc::clone(hosting).move_cut_rooms());
        spawn(Reconciler::new(Arc::clone(hosting)).run());
        local.spawn_until_stopped(clock_check.run());
        local.spawn_until_stopped(keep_declared(Arc::clone(local)));
        local.spawn_until_stopped(retry_old_failures(Arc::clone(local)));
        let env = Arc::clone(&local.env);
        local.spawn_until_stopped(async move { env.host.lost_rooms.keep_counting().await });
        spawn(summarise_rooms(Arc::clone(local)));
        local.env.calls.caller.start(&local.env.host.health);
        // In a task, since no later call repeats it if this one is dropped.
        let _ = spawn(Arc::clone(&local.env.calls.caller).declare_end_service()).await;
        local.adapter.warn_of_missing_features();
        Ok(())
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
        local.env.tally.summarise();
    }
    local.env.tally.summarise();
}
