//! Registers this server and stops it.

use std::{sync::Arc, time::Duration};

use tokio::time::Instant;

use super::{DistributedRoomManager, Inner, Phase};
use crate::{
    adapter::{AdapterError, AdapterResult, Consistency, Lease},
    model::{NewServer, RoomQuery, RoomState, RoomUpdate, ServerEpoch},
    registry::Rejection,
    room::actor::Stop,
    util::log_limit::{self, log_limited},
};

/// How long after the end of its lease a server still waits for the cluster.
const LEASE_LOST_AFTER: Duration = Duration::from_secs(5);
/// How long a start waits at most for the end of another node's lease, if that has the same server id.
const FORMER_LEASE_MAX: Duration = Duration::from_secs(30);
/// Time between two attempts to register meanwhile.
const FORMER_LEASE_PAUSE: Duration = Duration::from_millis(100);

impl DistributedRoomManager {
    /// Connects the backend, registers this server and begins to take players. Does nothing if it already runs.
    ///
    /// # Errors
    /// The backend's error; `start` may then be called again. `Disconnected` if the manager was stopped.
    pub async fn start(&self) -> AdapterResult<()> {
        let inner = &self.inner;
        if !inner.turn(Phase::New, Phase::Starting) {
            return match *inner.phase.borrow() {
                Phase::Stopping | Phase::Stopped => Err(AdapterError::Disconnected),
                _ => Ok(()),
            };
        }
        // Also if the caller does not wait for the end.
        let _again = StartAgain(inner);
        let lease = inner.connect_and_register().await?;
        if !inner.turn(Phase::Starting, Phase::Running) {
            // It was stopped meanwhile.
            let server = inner.server.send_replace(None);
            if let Some(server) = server {
                inner.adapter.unregister_server(&server).await?;
            }
            return Err(AdapterError::Disconnected);
        }
        if let Some(writer) = inner.release_writer.lock().take() {
            tokio::spawn(writer.run());
        }
        inner.start_heartbeats(lease);
        inner.tasks.spawn(Arc::clone(inner).follow_events());
        inner.tasks.spawn(Arc::clone(inner).keep_reconciled());
        inner.tasks.spawn(Arc::clone(inner).summarise_rooms());
        Ok(())
    }

    /// Stops and unregisters this server; the backend stays connected.
    ///
    /// If `graceful`, it [drains](Self::drain) first. Otherwise every room is disposed of, together
    /// with its snapshot, provided that this server's lease runs. Safe to call if the manager is stopped or has not started.
    ///
    /// # Errors
    /// The backend's error if the server could not be unregistered; its lease then ends by itself.
    pub async fn stop(&self, graceful: bool) -> AdapterResult<()> {
        let inner = &self.inner;
        if graceful {
            self.drain().await;
        }
        let was = inner.phase.send_replace(Phase::Stopping);
        if !matches!(was, Phase::Running | Phase::Draining) {
            let never_ran = matches!(was, Phase::New | Phase::Starting);
            inner.phase.send_replace(if never_ran { Phase::Stopped } else { was });
            return Ok(());
        }
        if graceful {
            inner.abort_rooms();
        } else {
            inner.dispose_rooms().await;
        }
        let server = inner.server.borrow().clone();
        inner.services.releases.flush().await;
        inner.cancel.cancel();
        let outcome = match server {
            // Rooms that could not be given up keep their snapshots: this server stays registered until its lease ends.
            Some(server) if graceful => inner.unless_lease_lost(inner.unregister_if_roomless(&server)).await,
            Some(server) => inner.unless_lease_lost(inner.adapter.unregister_server(&server)).await,
            None => Ok(()),
        };
        inner.server.send_replace(None);
        inner.phase.send_replace(Phase::Stopped);
        inner.tasks.close();
        outcome
    }
}

/// Lets `start` be called again if it was not carried through.
struct StartAgain<'a>(&'a Inner);

impl Drop for StartAgain<'_> {
    fn drop(&mut self) {
        self.0.turn(Phase::Starting, Phase::New);
    }
}

impl Inner {
    /// Goes from one phase to another; `false` if it is in a third one.
    pub(super) fn turn(&self, from: Phase, to: Phase) -> bool {
        self.phase.send_if_modified(|phase| {
            let turns = *phase == from;
            if turns {
                *phase = to;
            }
            turns
        })
    }

    /// Waits for a call of the backend; gives up when this server's lease is lost.
    pub(super) async fn unless_lease_lost(&self, call: impl Future<Output = AdapterResult<()>>) -> AdapterResult<()> {
        tokio::select! {
            outcome = call => outcome,
            () = self.lease_lost() => Err(AdapterError::Unavailable("this server's lease is over".to_owned())),
        }
    }

    /// Returns once this server's lease has been over for longer than an election takes. The cluster then has no
    /// quorum, or cannot be reached, and waiting longer does not help.
    pub(super) async fn lease_lost(&self) {
        self.services.lease.over_for(LEASE_LOST_AFTER).await;
    }

    async fn connect_and_register(&self) -> AdapterResult<Lease> {
        self.adapter.connect().await?;
        let lease = self.adapter.lease().length;
        let give_up = Instant::now() + (lease * 2).min(FORMER_LEASE_MAX.max(lease));
        let mut waits = false;
        loop {
            match self.register().await {
                // A node that has lost its disk, or was replaced, comes before the lease of its former self has ended.
                Err(AdapterError::Rejected(Rejection::ServerIdTaken(server_id))) if Instant::now() < give_up => {
                    if !std::mem::replace(&mut waits, true) {
                        tracing::info!(server = %server_id, "waiting until the lease of another node of this name has ended");
                    }
                    tokio::time::sleep(FORMER_LEASE_PAUSE).await;
                }
                outcome => return outcome,
            }
        }
    }

    /// Registers this server, and returns its first lease.
    pub(super) async fn register(&self) -> AdapterResult<Lease> {
        let options = &self.options;
        let (server, lease) = loop {
            let server = NewServer { room_types: self.room_types(), ..options.registration() };
            let registered = async {
                let epoch = self.adapter.register_server(server).await?;
                let server = ServerEpoch { server_id: options.server_id.clone(), epoch };
                let lease = self.renew(&server).await?;
                // Local reads may still lack this server, and its first players would be sent away.
                if self.adapter.remote_registry().is_none() {
                    self.adapter.servers(Consistency::Linearizable).await?;
                }
                Ok((server, lease))
            };
            match registered.await {
                Err(AdapterError::Rejected(Rejection::ServerUnknown(_))) => {
                    tracing::warn!("the first lease ended before this server had heard of it: it registers again");
                }
                outcome => break outcome?,
            }
        };
        let epoch = server.epoch;
        tracing::info!(server = %server.server_id, %epoch, "registered");
        self.server.send_replace(Some(server));
        self.wake.notify_one();
        Ok(lease)
    }

    /// Logs each second how many rooms have started and ended, if any have.
    async fn summarise_rooms(self: Arc<Self>) {
        while self.cancel.run_until_cancelled(tokio::time::sleep(log_limit::PAUSE)).await.is_some() {
            self.services.tally.summarise();
        }
        self.services.tally.summarise();
    }

    /// Aborts the tasks of rooms that still run, without their last hooks. That is normal when a whole cluster stops: its
    /// last nodes have no majority.
    fn abort_rooms(&self) {
        for room in self.table.rooms() {
            log_limited!(warn, room = %room.id(), "a room could not be moved or parked: changes since its last snapshot are lost");
        }
        self.table.abort_all();
    }

    /// Unregisters this server unless it still owns rooms: they would be disposed of, together with their snapshots.
    async fn unregister_if_roomless(&self, server: &ServerEpoch) -> AdapterResult<()> {
        let query = RoomQuery { server_id: Some(server.server_id.clone()), ..RoomQuery::default() };
        let mut left = 0;
        for room in self.adapter.rooms(&query, Consistency::Linearizable).await? {
            // One that has panicked just now would have started again here.
            let has_ended = self.table.room(&room.room_id).is_none();
            let parked = RoomUpdate { state: Some(RoomState::Parked), ..RoomUpdate::default() };
            if !has_ended || self.adapter.update_room(&room.room_epoch(), parked).await.is_err() {
                left += 1;
            }
        }
        if left == 0 {
            return self.adapter.unregister_server(server).await;
        }
        tracing::warn!(rooms = left, "rooms could not be given up: they stay here until the lease ends");
        Ok(())
    }

    /// Disposes of all rooms, except that single rooms are parked.
    async fn dispose_rooms(&self) {
        let deadline = Instant::now() + self.options.migration_timeout;
        // A join that began before the phase changed may still start a room.
        while self.table.len() > 0 {
            let rooms = self.table.rooms();
            for room in &rooms {
                let is_kept = room.core().saved_type.is_single();
                room.stop(if is_kept { Stop::Park } else { Stop::Dispose("the server is stopping".to_owned()) });
            }
            for room in &rooms {
                let has_ended = tokio::select! {
                    ended = tokio::time::timeout_at(deadline, room.wait_until_ended()) => ended.is_ok(),
                    () = self.lease_lost() => false,
                };
                if !has_ended {
                    log_limited!(error, room = %room.id(), "a room did not end in time");
                    self.table.abort_all();
                    return;
                }
            }
        }
    }
}
