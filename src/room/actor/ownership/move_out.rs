//! Moves a room to another server: the source's side of a migration.
//!
//! While the room is frozen, no hook runs and the mailbox waits. The room continues here only if this
//! server claims it again. Otherwise the mailbox is forwarded to the new owner, and the players are
//! redirected there.

use std::{sync::Arc, time::Duration};

use serde_json::Value;
use tokio::time::{Instant, timeout_at};

use super::offer::{Offer, Outcome, POLL_INTERVAL};
use crate::{
    adapter::retry_for,
    calls::reserved::FORWARDED,
    host::migration::Forwarded,
    model::{PlayerId, RoomRegistration, RoomUpdate, SeatConfirmation},
    room::{
        Ended, Environment, MigrationError, RoomCore, RoomError, SessionToken,
        actor::{Activity, Leaver, Mailbox, MoveOrder, Purpose, RoomActor, RoomCommand, is_loss},
        output::packets::redirect_message,
    },
    util::{crash_point::crash_point, log_limit::log_limited},
};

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
}

impl RoomActor {
    /// Takes the postponed migration once the room is idle or `forced_at` has passed.
    pub(crate) fn due_move(&mut self) -> Option<MoveOrder> {
        let is_idle = self.is_idle();
        self.transfer.postponed.take_if(|order| is_idle || order.is_forced())
    }

    pub(crate) fn is_idle(&self) -> bool {
        !self.record.is_busy && !self.game.context.saves.is_writing() && self.work.of_hooks.is_empty()
    }

    /// Migrates the room. Returns once the room's next owner is known or the migration is postponed.
    pub(crate) async fn move_out(&mut self, mut order: MoveOrder) {
        let frozen = Instant::now();
        if order.deadline <= frozen {
            let _ = order.reply.send(Err(MigrationError::TimedOut(self.core().room_id.clone())));
            return;
        }
        if order.reply.is_closed() {
            return;
        }
        let saves = &self.game.context.saves;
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
        let saved = self.save_now(Purpose::Handover).await.map_err(|error| match error {
            RoomError::NothingToSave => MigrationError::NothingToSave(self.core().room_id.clone()),
            RoomError::Save(error) if is_loss(&error) => MigrationError::Lost(error.to_string()),
            error => MigrationError::Save(error),
        });
        let version = saved.inspect_err(|error| self.ending.set_if_lost(error))?;
        crash_point("migration::saved").await;
        self.core().saved_for_stop.set();
        self.seats.mark_pending_endings().await;
        self.offer_saved(order, version).await
    }

    /// Offers the room with its snapshot of this version. Returns the record once the room has moved.
    pub(super) async fn offer_saved(
        &mut self,
        order: &MoveOrder,
        version: u64,
    ) -> Result<RoomRegistration, MigrationError> {
        let core = self.handle.core();
        let offer = Offer { env: &self.env, core, order, offered: core.room_epoch(), version };
        match offer.run(&mut self.receivers.stop).await.inspect_err(|error| self.ending.set_if_lost(error))? {
            Outcome::Moved(owner) => {
                crash_point("migration::confirmed").await;
                Ok(owner)
            }
            Outcome::Kept { record, was_elsewhere, reason } => {
                self.continue_here(&record, was_elsewhere).await;
                Err(MigrationError::NotTaken { target: order.target.clone(), reason })
            }
            Outcome::Abandoned(stop) => {
                self.ending.set(stop.into());
                Err(MigrationError::Lost("this server is no longer registered in the cluster".to_owned()))
            }
        }
    }

    /// Waits for background work and in-flight registry calls, so that no call reaches the registry after the room is
    /// offered.
    pub(crate) async fn wait_until_idle(&mut self, deadline: Instant) -> Result<(), MigrationError> {
        self.game.end_waits_without_space();
        let answers_deadline = deadline.min(Instant::now() + FROZEN_FOR_ANSWERS_MAX);
        loop {
            if let Err(ended) = self.finish_hook(Activity::Play).await {
                self.ending.set(ended);
                return Err(MigrationError::NotHere(self.core().room_id.clone()));
            }
            let is_idle = self.is_idle() && !self.seats.has_returning() && self.record.update == RoomUpdate::default();
            if is_idle && (!self.game.context.has_open_requests() || answers_deadline <= Instant::now()) {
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

    /// Resumes the room under a new epoch. If another server owned it meanwhile (`was_elsewhere`), the seats are marked
    /// as away and must be confirmed again.
    async fn continue_here(&mut self, kept: &RoomRegistration, was_elsewhere: bool) {
        self.core().set_epoch(kept.epoch);
        self.core().saved_for_stop.clear();
        tracing::debug!(room = %kept.room_id, epoch = %kept.epoch, "a room that was offered continues here");
        if !was_elsewhere {
            return;
        }
        self.seats.confirm_restored_seats_soon();
        let core = Arc::clone(self.handle.core_arc());
        for player in core.players().into_iter().filter(crate::room::Player::connected) {
            let Some((_, token)) = player.session_token().and_then(|text| SessionToken::parse(&text)) else { continue };
            let seat_id = player.seat_id();
            let confirmation = SeatConfirmation { room: kept.room_epoch(), seat_id, token: token.hash() };
            let adapter = &self.env.host.adapter;
            // If the registry does not answer, the seat is checked on its next use.
            if let Err(error) = retry_for(4 * POLL_INTERVAL, || adapter.confirm_seat(confirmation.clone())).await
                && !error.is_temporary()
            {
                log_limited!(warn, room = %core.room_id, player = %player.id(), %error, "a seat was lost in the migration");
                self.remove(player.id(), "the seat was lost while the room moved").await;
            }
        }
    }
}

/// Forwards the mailbox to the room's new owner, in order, then redirects the players.
pub(crate) async fn forward_to_new_owner(
    env: &Environment,
    core: &RoomCore,
    mailbox: &Mailbox,
    owner: &RoomRegistration,
) {
    mailbox.close();
    while let Some(command) = mailbox.recv().await {
        let Some((message_type, data, player_id)) = forwarded(command) else { continue };
        if let Err(error) = env.host.adapter.send_to_room(&core.room_id, &message_type, data, player_id.as_ref()).await
        {
            log_limited!(warn, room = %core.room_id, %error, "a message could not be forwarded to its room");
        }
    }
    for player in core.players().into_iter().filter(|player| !player.gateway_reconnects()) {
        if let Some(token) = player.session_token() {
            player.send_outgoing(&redirect_message(owner, token));
        }
    }
    core.outbox.uncork();
}

/// Returns the message for the new owner.
fn forwarded(command: RoomCommand) -> Option<(String, Value, Option<PlayerId>)> {
    let forwarded = match command {
        // Without one, the player's gateway resends the message to the new owner.
        RoomCommand::Message { player_id, message } => message.give_back()?.forwarded(player_id),
        RoomCommand::Remote { message_type, data, player_id } => {
            return Some((message_type, data, player_id));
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
        | RoomCommand::MoveOut(_) => return None,
        RoomCommand::Leave { player_id, reason, .. } => Forwarded::Leave { player_id, reason },
        RoomCommand::Forwarded(item) => item,
    };
    let data = serde_json::to_value(forwarded)
        .inspect_err(|error| log_limited!(error, %error, "a message cannot be forwarded"));
    Some((FORWARDED.to_owned(), data.ok()?, None))
}
