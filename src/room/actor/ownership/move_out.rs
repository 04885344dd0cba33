//! Moves a room to another server: the source's side of a migration.
//!
//! While the room is frozen, no hook runs and the mailbox waits. The room continues here only if this
//! server claims it again. Otherwise the mailbox is forwarded to the new owner, and the players are
//! redirected there.

use std::{sync::Arc, time::Duration};

use tokio::{
    sync::futures::Notified,
    time::{Instant, timeout, timeout_at},
};

use super::lease::wait_for_abandon;
use crate::{
    adapter::{AdapterError, AdapterResult, Consistency, retry_for},
    bounds::HOLD_MS_MAX,
    calls::reserved::FORWARDED,
    clock::millis,
    host::migration::{Forwarded, FrozenRoom, NextStep, RoomToMove, spread},
    model::{MigrationStage, RoomClaim, RoomEpoch, RoomOffer, RoomRegistration, RoomUpdate, SeatConfirmation},
    registry::Rejection,
    room::{
        MigrationError, RoomError,
        actor::{Activity, Leaver, Purpose, RoomActor, RoomCommand, input::command::MoveOrder, is_loss},
        core::{Ended, RoomCore},
        entry::token::SessionToken,
        environment::Environment,
        output::packets::redirect_message,
    },
    util::{crash_point::crash_point, log_limit::log_limited},
};

/// Poll interval for the room's registry record. A registry event triggers an immediate read.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long a frozen room waits for background work. After that, the room resumes and the migration is postponed.
const FROZEN_FOR_WORK_MAX: Duration = Duration::from_millis(500);
/// How long a frozen room waits for background work in a forced migration. Background work normally postpones a
/// migration, but some rooms are never idle. The migration is therefore forced halfway to its deadline.
const FROZEN_WHEN_FORCED_MAX: Duration = Duration::from_secs(2);
/// How long a frozen room waits for answers to its requests. Unanswered requests are resent after the migration.
const FROZEN_FOR_ANSWERS_MAX: Duration = Duration::from_millis(400);

impl MoveOrder {
    fn is_forced(&self) -> bool {
        self.forced_at.is_some_and(|at| at <= Instant::now())
    }

    /// Records whether the target has left the offer unclaimed so far, or is restoring the room.
    fn observe(&self, offered: &RoomEpoch, record: &RoomRegistration) {
        let mut unclaimed = self.progress.unclaimed.lock();
        if record.epoch != offered.epoch {
            *unclaimed = None;
            if record.migration.as_ref().is_some_and(|migration| migration.stage == MigrationStage::Claimed) {
                self.progress.restoring.cancel();
            }
        } else if record.migration.is_some() && Instant::now() < self.deadline {
            let now = Instant::now();
            unclaimed.get_or_insert(now..now).end = now;
        }
    }
}

impl RoomActor {
    /// Takes the postponed migration once the room is idle or `forced_at` has passed.
    pub(in crate::room::actor) fn due_move(&mut self) -> Option<MoveOrder> {
        let is_idle = self.is_idle();
        self.transfer.postponed.take_if(|order| is_idle || order.is_forced())
    }

    pub(in crate::room::actor) fn is_idle(&self) -> bool {
        !self.record.is_busy && !self.context.saves.is_writing() && self.work.of_hooks.is_empty()
    }

    /// Migrates the room. Returns once the room's next owner is known or the migration is postponed.
    pub(in crate::room::actor) async fn move_out(&mut self, mut order: MoveOrder) {
        let frozen = Instant::now();
        if order.deadline <= frozen {
            let _ = order.reply.send(Err(MigrationError::TimedOut(self.core().room_id.clone())));
            return;
        }
        if order.reply.is_closed() {
            return;
        }
        let saves = &self.context.saves;
        if order.forced_at.is_none() && saves.is_writing() && !saves.is_holding() && self.work.of_hooks.is_empty() {
            // Postpone the migration until the periodic save completes. The save may be throttled, and the room should
            // not stay frozen for that long.
            order.forced_at = Some(frozen + (order.deadline - frozen) / 2);
            self.transfer.postponed = Some(order);
            return;
        }
        if !self.work.of_hooks.is_empty() {
            order.progress.awaits_work.cancel();
        }
        let is_forced = order.is_forced();
        self.core().set_moving(true);
        let outcome = self.hand_over(&order).await;
        self.core().set_moving(false);
        self.timers.resume_after_pause();
        let now = Instant::now();
        if matches!(outcome, Err(MigrationError::TimedOut(_))) && now < order.deadline {
            let halfway = now + (order.deadline - now) / 2;
            order.forced_at = Some(if is_forced { order.deadline } else { order.forced_at.unwrap_or(halfway) });
            self.transfer.postponed = Some(order);
            return;
        }
        let outcome = outcome.map(|owner| {
            self.ending.set(Ended::Moved(Box::new(owner)));
            frozen.elapsed()
        });
        // The caller may have stopped waiting.
        let _ = order.reply.send(outcome);
    }

    async fn hand_over(&mut self, order: &MoveOrder) -> Result<RoomRegistration, MigrationError> {
        let limit = if order.is_forced() { FROZEN_WHEN_FORCED_MAX } else { FROZEN_FOR_WORK_MAX };
        self.wait_until_idle(order.deadline.min(Instant::now() + limit)).await?;
        crash_point("migration::frozen").await;
        let version = self.save_now(Purpose::Handover).await.map_err(|error| self.not_saved(error))?;
        crash_point("migration::saved").await;
        self.core().saved_for_stop.set();
        self.mark_pending_endings().await;
        self.offer_saved(order, version).await
    }

    /// Offers the room with its snapshot of this version. Returns the record once the room has moved.
    pub(super) async fn offer_saved(
        &mut self,
        order: &MoveOrder,
        version: u64,
    ) -> Result<RoomRegistration, MigrationError> {
        let offered = self.core().room_epoch();
        self.offer(order, &offered, version).await?;
        crash_point("migration::offered").await;
        let owner = self.await_outcome(order, &offered, version).await?;
        crash_point("migration::confirmed").await;
        Ok(owner)
    }

    /// Waits for background work and in-flight registry calls, so that no call reaches the registry after the room is
    /// offered.
    pub(in crate::room::actor) async fn wait_until_idle(&mut self, deadline: Instant) -> Result<(), MigrationError> {
        self.end_waits_without_space();
        let answers_deadline = deadline.min(Instant::now() + FROZEN_FOR_ANSWERS_MAX);
        loop {
            if let Err(ended) = self.finish_hook(Activity::Play).await {
                self.ending.set(ended);
                return Err(MigrationError::NotHere(self.core().room_id.clone()));
            }
            let is_idle =
                self.is_idle() && self.absent.returning.is_empty() && self.record.update == RoomUpdate::default();
            if is_idle && (!self.context.has_open_requests() || answers_deadline <= Instant::now()) {
                break;
            }
            match timeout_at(if is_idle { answers_deadline } else { deadline }, self.work.next()).await {
                Ok(Some(done)) => {
                    if self.is_still_owner().await {
                        self.gate.close();
                        self.handle_done(done).await;
                    }
                }
                Ok(None) => tokio::task::yield_now().await,
                Err(_) if is_idle => break,
                Err(_) => return Err(MigrationError::TimedOut(self.core().room_id.clone())),
            }
        }
        self.gate.open();
        // Flush pending seat releases now: only the room's owner can release seats, and ownership is about to change.
        self.env.host.seat_releases.flush().await;
        Ok(())
    }

    fn not_saved(&mut self, error: RoomError) -> MigrationError {
        match error {
            RoomError::NothingToSave => MigrationError::NothingToSave(self.core().room_id.clone()),
            RoomError::Save(error) if is_loss(&error) => self.lost(error.to_string()),
            error => MigrationError::Save(error),
        }
    }

    fn lost(&mut self, reason: String) -> MigrationError {
        self.ending.set(Ended::Lost(reason.clone()));
        MigrationError::Lost(reason)
    }

    /// Offers the room to the target server. Unless the registry explicitly refuses, the offer may have succeeded, and
    /// the caller must check the room's record.
    async fn offer(&mut self, order: &MoveOrder, room: &RoomEpoch, version: u64) -> Result<(), MigrationError> {
        let patience = order.deadline.saturating_duration_since(Instant::now());
        let ttl_ms = millis(patience).clamp(1, HOLD_MS_MAX);
        let offer = RoomOffer { room: room.clone(), target: order.target.clone(), version, ttl_ms };
        let mut in_doubt = false;
        while Instant::now() < order.deadline {
            match self.env.host.adapter.offer_room(offer.clone()).await {
                Err(error @ AdapterError::Rejected(_)) if !in_doubt => return Err(MigrationError::Refused(error)),
                Err(AdapterError::Timeout(_)) => in_doubt = true,
                Err(error) if error.is_temporary() => tokio::time::sleep(POLL_INTERVAL).await,
                Ok(()) | Err(_) => return Ok(()),
            }
        }
        Ok(())
    }

    /// Waits until the room's registry record shows the outcome of the migration.
    async fn await_outcome(
        &mut self,
        order: &MoveOrder,
        offered: &RoomEpoch,
        version: u64,
    ) -> Result<RoomRegistration, MigrationError> {
        let mut reason = "it did not answer in time".to_owned();
        loop {
            let core = Arc::clone(self.handle.core_arc());
            let record_changed = core.record_changed.notified();
            let late = order.deadline <= Instant::now();
            let frozen_room = FrozenRoom { own: &order.server.server_id, offered, version, late };
            let read = self.env.host.adapter.room(&core.room_id, Consistency::Linearizable).await;
            if let Ok(Some(record)) = &read {
                order.observe(offered, record);
            }
            match read {
                Ok(record) => match (frozen_room.next_step(record.as_ref()), record) {
                    (NextStep::Wait, _) => {}
                    (NextStep::Moved, Some(owner)) => return Ok(owner),
                    (NextStep::Reclaim(room), _) => {
                        if room.epoch != offered.epoch {
                            "it could not run the room".clone_into(&mut reason);
                        } else if !late {
                            "it is draining, or has stopped".clone_into(&mut reason);
                        }
                        if let Some(kept) = self.reclaim(order, &room, version, late).await? {
                            self.continue_here(&kept, &room != offered).await;
                            return Err(MigrationError::NotTaken { target: order.target.clone(), reason });
                        }
                    }
                    (NextStep::Gone(reason), _) => return Err(self.lost(reason)),
                    (NextStep::Moved, None) => return Err(self.lost("the room was disposed of".to_owned())),
                },
                Err(error) if is_loss(&error) => return Err(self.lost(error.to_string())),
                Err(error) => tracing::debug!(room = %core.room_id, %error, "not known yet where the room continues"),
            }
            tokio::select! {
                moved = timeout(POLL_INTERVAL, moved_by_events(&self.env, &core, &frozen_room, record_changed)) => {
                    if let Ok(Some(owner)) = moved {
                        return Ok(owner);
                    }
                }
                stop = wait_for_abandon(&mut self.receivers.stop) => {
                    self.ending.set(stop.into());
                    return Err(MigrationError::Lost("this server is no longer registered in the cluster".to_owned()));
                }
            }
        }
    }

    /// Claims the offered room back for this server. Returns `None` if the caller must read the room's record again.
    async fn reclaim(
        &mut self,
        order: &MoveOrder,
        room: &RoomEpoch,
        version: u64,
        late: bool,
    ) -> Result<Option<RoomRegistration>, MigrationError> {
        let claim = RoomClaim { claimant: order.server.clone(), room: room.clone() };
        match self.env.host.adapter.claim_room(claim).await {
            Ok(kept) if kept.snapshot_version == Some(version) => Ok(Some(kept)),
            // This server owns the room, but must restore it from the other server's newer snapshot.
            Ok(_) => Err(self.lost("another server has saved a newer state of the room".to_owned())),
            Err(error) if error.is_temporary() => Ok(None),
            Err(AdapterError::Rejected(Rejection::RoomOwned(_))) => Ok(None),
            Err(AdapterError::Rejected(Rejection::ServerDraining(_) | Rejection::ServerFull(_)))
                if !late && may_be_claimed(&self.env, self.core()).await =>
            {
                Ok(None)
            }
            Err(error) => Err(self.lost(error.to_string())),
        }
    }

    /// Resumes the room under a new epoch. If another server owned it meanwhile (`was_elsewhere`), the seats are marked
    /// as away and must be confirmed again.
    async fn continue_here(&mut self, kept: &RoomRegistration, was_elsewhere: bool) {
        self.core().set_epoch(kept.epoch);
        self.core().saved_for_stop.clear();
        tracing::debug!(room = %kept.room_id, epoch = %kept.epoch, "a room that was offered continues here");
        if !was_elsewhere {
            return;
        }
        self.confirm_restored_seats_soon();
        let core = Arc::clone(self.handle.core_arc());
        for player in core.players().into_iter().filter(crate::room::Player::connected) {
            let Some((_, token)) = player.session_token().and_then(|text| SessionToken::parse(&text)) else { continue };
            let seat_id = player.seat_id();
            let confirmation = SeatConfirmation { room: kept.room_epoch(), seat_id, token: token.hash() };
            if let Err(error) = self.confirm_seat(confirmation).await {
                log_limited!(warn, room = %core.room_id, player = %player.id(), %error, "a seat was lost in the migration");
                self.remove(player.id(), "the seat was lost while the room moved").await;
            }
        }
    }

    async fn confirm_seat(&mut self, confirmation: SeatConfirmation) -> AdapterResult<()> {
        let adapter = &*self.env.host.adapter;
        match retry_for(4 * POLL_INTERVAL, || adapter.confirm_seat(confirmation.clone())).await {
            // The registry did not answer. Keep the player; the seat is checked on its next use.
            Err(error) if error.is_temporary() => Ok(()),
            answer => answer.map(drop),
        }
    }

    /// Forwards the mailbox to the room's new owner, in order, then redirects the players.
    pub(in crate::room::actor) async fn forward_to_new_owner(&mut self, owner: &RoomRegistration) {
        self.receivers.mailbox.close();
        while let Some(command) = self.receivers.mailbox.recv().await {
            self.forward(command).await;
        }
        for player in self.core().players().into_iter().filter(|player| !player.gateway_reconnects()) {
            if let Some(token) = player.session_token() {
                player.send_outgoing(&redirect_message(owner, token));
            }
        }
        self.gate.open();
    }

    async fn forward(&mut self, command: RoomCommand) {
        let forwarded = match command {
            RoomCommand::Message { player_id, message } => match message.give_back() {
                Some(message) => message.forwarded(player_id),
                // The player's gateway resends the message to the new owner.
                None => return,
            },
            RoomCommand::Remote { message_type, data, player_id } => {
                return self.send_to_new_owner(&message_type, data, player_id.as_ref()).await;
            }
            // These commands need no forwarding. Callers that await a reply retry and are redirected. The new owner
            // detects disconnected players itself. Gateways resend a leave request after the player's messages.
            RoomCommand::Leave { leaver: Leaver::Seated(_), .. }
            | RoomCommand::Join(_)
            | RoomCommand::Return(_)
            | RoomCommand::Watch(_)
            | RoomCommand::Reconnect(_)
            | RoomCommand::Save { .. }
            | RoomCommand::SaveAndPause { .. }
            | RoomCommand::Settle { .. }
            | RoomCommand::Disconnected { .. }
            | RoomCommand::MoveOut(_) => return,
            RoomCommand::Leave { player_id, reason, .. } => Forwarded::Leave { player_id, reason },
            RoomCommand::Forwarded(item) => item,
        };
        match serde_json::to_value(forwarded) {
            Ok(data) => self.send_to_new_owner(FORWARDED, data, None).await,
            Err(error) => log_limited!(error, %error, "a message cannot be forwarded"),
        }
    }

    async fn send_to_new_owner(
        &mut self,
        message_type: &str,
        data: serde_json::Value,
        player_id: Option<&crate::model::PlayerId>,
    ) {
        let room_id = &self.core().room_id;
        if let Err(error) = self.env.host.adapter.send_to_room(room_id, message_type, data, player_id).await {
            log_limited!(warn, room = %room_id, %error, "a message could not be forwarded to its room");
        }
    }
}

/// Whether another server may still claim a room that the target has parked. None does when a whole cluster stops.
async fn may_be_claimed(env: &Environment, core: &RoomCore) -> bool {
    let Ok(servers) = env.host.adapter.servers(Consistency::Local).await else { return true };
    let room = RoomToMove::new(core.saved_type.clone());
    spread(&[room], &servers, &env.host.server_id).iter().any(Option::is_some)
}

/// Detects a completed migration without querying the leader, by reading the local record after each registry event.
/// Returns the record once the room is live elsewhere. Returns `None` on any other outcome, which the caller must
/// confirm with a linearizable read.
async fn moved_by_events<'a>(
    env: &Environment,
    core: &'a RoomCore,
    frozen_room: &FrozenRoom<'_>,
    mut record_changed: Notified<'a>,
) -> Option<RoomRegistration> {
    loop {
        record_changed.await;
        record_changed = core.record_changed.notified();
        let record = env.host.adapter.room(&core.room_id, Consistency::Local).await.ok()??;
        match frozen_room.next_step(Some(&record)) {
            NextStep::Wait => {}
            NextStep::Moved if record.epoch > frozen_room.offered.epoch => return Some(record),
            _ => return None,
        }
    }
}
