//! Stops the manager.
//!
//! Each caller drains by itself. The rest of the stop runs once, in a task, and in the mode of the first caller to get
//! there: `stop(false)` would delete the snapshots that a graceful stop has left registered.

use futures_util::future::{BoxFuture, FutureExt, Shared};

use super::{DistributedRoomManager, last_save, local_server::Phase};
use crate::{
    adapter::{AdapterError, AdapterResult},
    util::task::spawn_detached,
};

/// Yields whether the server was running.
pub(super) type StopTask = Shared<BoxFuture<'static, AdapterResult<bool>>>;

impl DistributedRoomManager {
    /// Stops and unregisters this server; the backend stays connected.
    ///
    /// If `graceful`, it [drains](Self::drain) first. Otherwise the rooms that outlast their players are parked. Those
    /// that end when they are empty are disposed of with their snapshots, provided that this server's lease is valid.
    /// The stop waits for the rooms' last saves until none has been stored for `migration_timeout`. Rooms that cannot be
    /// saved end in both cases. Background work gets up to 5 s to finish, and so do calls of services.
    ///
    /// Safe to call if the manager is stopped or has not started; a concurrent `start` fails. If this future is dropped,
    /// call `stop` again. Once any drain is over, the stop goes on in its first mode, and further calls wait for it.
    /// Before that, `stop(false)` ends the rooms that have not moved yet.
    ///
    /// If this node's end would take the Raft majority away, the other servers save and pause their rooms before this
    /// returns. So disconnect the adapter right afterwards, also after an error.
    ///
    /// # Errors
    /// The server has stopped in any case. `Startup` if `graceful` is set and a room has lost changes in
    /// the stop, or the backend could not confirm its last state.
    ///
    /// The backend's error if the server could not be unregistered; its lease then ends by itself. A backend that
    /// is only unavailable, as for the last Raft node to stop, is no error unless a room has lost changes.
    pub async fn stop(&self, graceful: bool) -> AdapterResult<()> {
        self.result_of_stop(graceful, self.stop_with(graceful, async {}).await)
    }

    /// Like `stop`, but fails exactly if the backend has not acknowledged it. `closing` is the caller's part of the stop,
    /// and runs once the rooms have ended.
    pub(crate) async fn stop_with(&self, graceful: bool, closing: impl Future<Output = ()>) -> AdapterResult<()> {
        let was_running = self.stop_once(graceful).await;
        match was_running {
            Ok(true) => last_save::ask_others(&self.parts.local, closing).await,
            Ok(false) | Err(_) => closing.await,
        }
        *self.parts.stopping.lock() = None;
        was_running.map(drop)
    }

    /// A graceful stop that does not ask the other servers to save, for a node that leaves its cluster.
    pub(crate) async fn stop_alone(&self) -> AdapterResult<()> {
        let was_running = self.stop_once(true).await;
        *self.parts.stopping.lock() = None;
        was_running.map(drop)
    }

    /// Turns the result of [`stop_with`](Self::stop_with) into that of `stop`.
    pub(crate) fn result_of_stop(&self, graceful: bool, acknowledged: AdapterResult<()>) -> AdapterResult<()> {
        match acknowledged {
            Err(error) if !error.is_temporary() || (!graceful && self.unsaved_rooms() > 0) => return Err(error),
            Err(error) => {
                tracing::warn!(%error, "the cluster was not told that this server stops; its lease ends by itself");
            }
            Ok(()) => {}
        }
        if graceful { self.check_all_saved() } else { Ok(()) }
    }

    /// Fails if a room has lost its last changes in the stop.
    pub(crate) fn check_all_saved(&self) -> AdapterResult<()> {
        match self.unsaved_rooms() {
            0 => Ok(()),
            rooms => Err(AdapterError::Startup(format!(
                "stopped, but the last changes of {rooms} rooms were not saved: see the log"
            ))),
        }
    }

    /// How many rooms have lost their last changes in the stop, or would if the process ended now.
    pub(crate) fn unsaved_rooms(&self) -> usize {
        let mut rooms = self.parts.local.env.tally.unsaved.lock().clone();
        rooms.extend(self.parts.hosting.unsaved_rooms().iter().map(|room| room.id().clone()));
        rooms.len()
    }

    /// Returns whether this server was running, and no call has finished its stop yet.
    async fn stop_once(&self, graceful: bool) -> AdapterResult<bool> {
        if graceful {
            self.drain_for_stop().await;
        }
        let Some(task) = self.stop_task(graceful) else { return Ok(false) };
        task.await
    }

    fn stop_task(&self, graceful: bool) -> Option<StopTask> {
        let mut task = self.parts.stopping.lock();
        let mut phase = self.parts.local.phase.lock();
        if !matches!(*phase, Phase::Stopping | Phase::Stopped) {
            let was_running = matches!(*phase, Phase::Running | Phase::Draining);
            *phase = Phase::Stopping;
            let stopped = spawn_detached(self.clone().run_stop(graceful, was_running));
            let failed = |error| Err(AdapterError::Startup(format!("the task of the stop failed: {error}")));
            *task = Some(stopped.map(move |outcome| outcome.unwrap_or_else(failed)).boxed().shared());
        }
        task.clone()
    }

    async fn run_stop(self, graceful: bool, was_running: bool) -> AdapterResult<bool> {
        let local = &self.parts.local;
        if was_running {
            self.end_rooms_and_work(graceful).await;
        }
        // A start that was dropped may have left a registration. One that still runs removes any later one itself.
        let server = if was_running { local.registration() } else { local.registered.send_replace(None) };
        local.cancel.cancel();
        let outcome = match server {
            // Unregistering a server deletes the snapshots of its rooms. If this server still owns rooms, stay
            // registered and let the lease expire.
            Some(server) if graceful || !was_running => {
                local.unless_lease_lost(self.parts.hosting.unregister_if_roomless(&server)).await
            }
            Some(server) => local.unless_lease_lost(local.adapter.unregister_server(&server)).await,
            None => Ok(()),
        };
        if was_running {
            local.registered.send_replace(None);
        }
        *local.phase.lock() = Phase::Stopped;
        outcome.map(|()| was_running)
    }

    async fn end_rooms_and_work(&self, graceful: bool) {
        let local = &self.parts.local;
        if graceful {
            self.parts.hosting.abort_rooms().await;
        } else {
            if self.adapter().node().store_status().is_some_and(|store| store.quota_warning().is_some()) {
                // Only a draining server may save beyond the quota.
                local.announce_draining().await;
            }
            self.parts.hosting.dispose_rooms().await;
        }
        let unsaved = local.env.tally.unsaved.lock().iter().cloned().collect();
        local.env.host.lost_rooms.keep_last_states(unsaved).await;
        local.env.work.finish(local.env.host.work_patience).await;
        tokio::select! {
            biased;
            () = local.env.calls.caller.finish(local.env.host.work_patience) => {}
            () = local.lease_lost() => {}
        }
        local.env.calls.caller.stopped.cancel();
        if let kib @ 1.. = local.env.calls.waker.waiting_kib() {
            tracing::warn!(kib, "messages still wait for their rooms to wake: they are lost when this process ends");
        }
        tokio::select! {
            biased;
            () = local.env.host.seat_releases.flush() => {}
            () = local.lease_lost() => {}
        }
    }
}
