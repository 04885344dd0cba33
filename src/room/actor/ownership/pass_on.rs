//! Passes a room to a newer server before it runs here, if its state has fields that only a newer release knows.
//!
//! The registry does not place rooms by release, because the number alone proves nothing: by default it is the binary's
//! modification time, which differs between copies of one build. Passing a room on is an ordinary migration, so it uses
//! no further restore attempt, and waiting joins and messages follow the room.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use rand::seq::IteratorRandom;
use tokio::{
    sync::oneshot,
    time::{Instant, sleep},
};

use crate::{
    adapter::Freshness,
    host::departures::RESTART_MAX,
    model::{ServerEpoch, ServerId, ServerRegistration},
    room::{
        Ended, NewerState,
        actor::{MoveOrder, RoomActor, Stop},
    },
    util::log_limit::log_limited,
};

/// How long a newer server has to claim the room.
const OFFER_MAX: Duration = Duration::from_secs(2);
/// Maximum number of servers that are offered the room between two pauses.
const TARGETS_MAX: usize = 3;
const PAUSE: Duration = Duration::from_millis(500);

impl RoomActor {
    /// Returns `Ok` if the room has to run here, and otherwise how it has ended here. A room that is to be
    /// disposed of stays, because the order would not follow it.
    pub(super) async fn pass_on(&mut self, state: &NewerState) -> Result<(), Ended> {
        let may_wait = state.needs_newer_code && self.core().player_count() == 0;
        let began = Instant::now();
        while !matches!(*self.receivers.stop.borrow(), Some(Stop::Dispose(_))) {
            // A server's rooms can be claimed just before its departure is announced, so always look twice.
            let expects_server = self.env.host.departures.expects_return() || began.elapsed() < PAUSE;
            let has_newer_server = self.offer_to_newer_servers(state).await?;
            if !may_wait || !(expects_server || has_newer_server) || began.elapsed() >= RESTART_MAX {
                return Ok(());
            }
            // Do not keep the former owner waiting. If it drains, it parks the room, and the next owner waits.
            if self.transfer.former_owner.is_some() {
                return Err(needs_release(state));
            }
            log_limited!(info, room = %self.core().room_id, release = state.release, "a room waits for a server of its release");
            self.core().awaits_release.store(true, Ordering::Relaxed);
            sleep(PAUSE).await;
        }
        Ok(())
    }

    /// Ends the room here if a newer server takes it. Otherwise returns whether such a server may be online.
    async fn offer_to_newer_servers(&mut self, state: &NewerState) -> Result<bool, Ended> {
        let env = Arc::clone(&self.env);
        let freshness = if state.needs_newer_code { Freshness::Current } else { Freshness::Cached };
        let own = env.host.registration.borrow().clone();
        let Some(own) = own else { return Ok(true) };
        let Ok(servers) = env.host.adapter.server_list(freshness).await else { return Ok(true) };
        let is_newer = |server: &&ServerRegistration| {
            server.room_types.contains_key(&self.core().saved_type)
                && knows_fields(server.metadata.release(), env.host.game_release, state.release)
        };
        let newer: Vec<&ServerRegistration> = servers.iter().filter(is_newer).collect();
        let former_owner = self.transfer.former_owner.as_ref().map(|former_owner| &former_owner.from);
        if newer.iter().any(|server| Some(&server.server_id) == former_owner) {
            return Err(needs_release(state));
        }
        let mut targets: Vec<_> = newer.iter().filter(|server| server.room_count < server.capacity).collect();
        for _ in 0..TARGETS_MAX {
            let Some(index) = (0..targets.len()).choose(&mut rand::rng()) else { break };
            // The standby has deleted its copy, so only a snapshot can take a copied state along. An untried copy
            // replaces the last snapshot only to prevent a loss.
            if self.copies.is_on_trial()
                && !(state.needs_newer_code
                    && self.game.context.save_state(Some(state.saved.to_string())).await.is_ok())
            {
                break;
            }
            self.offer_unstarted(&own, &targets.swap_remove(index).server_id).await?;
        }
        // The list lacks draining servers. A room that has not started cannot be moved, and would delay the drain.
        if state.needs_newer_code && servers.iter().all(|server| server.server_id != own.server_id) {
            return Err(Ended::Parked);
        }
        Ok(!newer.is_empty())
    }

    /// Offers the stored snapshot to `target`. Returns `Ok` if this server still owns the room.
    async fn offer_unstarted(&mut self, own: &ServerEpoch, target: &ServerId) -> Result<(), Ended> {
        let deadline = Instant::now() + OFFER_MAX;
        let (reply, _) = oneshot::channel();
        let server = own.clone();
        let progress = Arc::default();
        let order = MoveOrder { server, target: target.clone(), deadline, forced_at: None, progress, reply };
        self.core().set_moving(true);
        let outcome = self.offer_saved(&order, self.game.context.saves.version()).await;
        self.core().set_moving(false);
        match outcome {
            Ok(owner) => Err(Ended::Moved(Box::new(owner))),
            Err(error) => {
                log_limited!(info, room = %self.core().room_id, %target, %error, "a newer server did not take a room");
                self.ending.take()
            }
        }
    }
}

/// Whether a server of `release` is likely to know the fields that `saved_by` has written and `own` lacks. Copies of one
/// build have slightly different numbers, so a server counts as the nearer of the two. A room only moves to higher
/// numbers, and therefore never in a circle.
fn knows_fields(release: u64, own: u64, saved_by: u64) -> bool {
    release > own.midpoint(saved_by)
}

/// The end that returns a moved room to its former owner.
fn needs_release(state: &NewerState) -> Ended {
    Ended::Failed(format!("its state has fields of release {}, which this server does not know", state.release))
}
