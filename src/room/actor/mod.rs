//! The task that runs one room.
//!
//! ```text
//!  mailbox ─┐                       ┌─ hook (corked) ─ effects ─ lease? ─ flush to players
//!  ticks ───┼─ next item ─ lease? ──┤
//!  timers ──┤                       └─ ending? ─ leave/dispose or park ─ registry ─ gone
//!  registry answers ─┘
//! ```
//!
//! Hooks run one at a time; while one runs, the room does nothing else. Most calls to the registry
//! do not block the loop: they run as *work*, and their answers come back as items of the same loop.
//! The lease is checked before each item, and again before messages are sent to players.

mod after_panic;
mod begin;
mod command;
mod ending;
mod errors;
mod event_order;
mod guard;
mod joining;
mod leaving;
mod lost_room;
mod move_in;
mod move_out;
mod patches;
mod record;
mod room_messages;
mod saving;
mod spectators;
mod timers;

use std::{
    collections::{BTreeMap, BTreeSet},
    pin::{Pin, pin},
    sync::Arc,
};

use futures_util::{StreamExt, future::BoxFuture, stream::FuturesUnordered};
use tokio::{
    sync::{mpsc, watch},
    time::Instant,
};

pub(crate) use begin::Start;
use command::Done;
pub(crate) use command::{Leaver, PlayerJoin, Return, RoomCommand, SeatEntry, Stop};
use event_order::EventOrder;
use guard::{HookOf, guard, guard_call};
pub(crate) use move_in::{FormerOwner, leave_to_others};
pub(crate) use move_out::MoveOrder;
use patches::PatchSchedule;
use room_messages::RoomMessages;
use saving::SavingFirst;
use timers::{Timer, Timers};

use super::{
    RoomContext, RoomHandle, RoomHooks,
    core::{Ended, RoomCore},
    error::is_loss,
    services::Services,
};
use crate::{
    model::{PlayerId, RoomUpdate, SeatId},
    protocol::RoomMessage,
    room::effect::{Effect, Problem},
    util::log_limit::log_limited,
};

/// The most commands in a room's mailbox; while it is full, senders wait.
pub(crate) const MAILBOX_CAPACITY: usize = 1_024;

/// The receiving ends of a room's channels.
pub(crate) struct RoomReceivers {
    pub(crate) mailbox: mpsc::Receiver<RoomCommand>,
    pub(crate) effects: mpsc::UnboundedReceiver<Effect>,
    pub(crate) stop: watch::Receiver<Option<Stop>>,
}

/// A room and the state of its task.
pub(crate) struct RoomActor {
    room: Box<dyn RoomHooks>,
    context: RoomContext,
    handle: RoomHandle,
    services: Arc<Services>,
    receivers: RoomReceivers,
    timers: Timers,
    patch_schedule: PatchSchedule,
    event_order: EventOrder,
    saving_first: SavingFirst,
    /// Calls to the registry and work of hooks under way, and connections that may close.
    work: FuturesUnordered<BoxFuture<'static, Done>>,
    /// Seats of players that are not connected, with the end of their grace periods.
    away: BTreeMap<SeatId, Instant>,
    /// Seats of players that are reconnecting, while the registry checks their tokens.
    returning: BTreeSet<SeatId>,
    /// Changes of the room's record that are not sent to the registry yet.
    update: RoomUpdate,
    /// Whether it is locked for everybody outside: without what a hook has asked for and is not let out yet.
    is_locked: bool,
    room_messages: RoomMessages,
    pending: Pending,
    /// A move that waits until the work of the hooks is done.
    postponed_move: Option<MoveOrder>,
    /// Not disposed of while empty, because it still waits for its first player.
    keeps_empty: bool,
    /// Until then a restored room may be empty, so that players without a kept seat can find it again too.
    kept_until: Option<Instant>,
    ending: Option<Ended>,
    /// The server that it came from, until it is live here.
    former_owner: Option<FormerOwner>,
    /// Set until a room that comes from a snapshot runs: whatever goes wrong, the snapshot is kept.
    restoring: bool,
}

/// Which calls to the registry are under way; at most one of each kind.
#[derive(Default)]
struct Pending {
    update: bool,
    save: bool,
    vacancy: bool,
    /// How much work of hooks is under way.
    work: usize,
}

impl Pending {
    fn any(&self) -> bool {
        self.update || self.save || self.vacancy || self.work > 0
    }
}

/// What a room's loop handles next.
enum Item {
    Stop(Stop),
    Effect(Effect),
    Done(Done),
    Timer(Timer),
    Command(RoomCommand),
}

impl RoomActor {
    pub(crate) fn new(
        room: Box<dyn RoomHooks>,
        context: RoomContext,
        handle: RoomHandle,
        services: Arc<Services>,
        receivers: RoomReceivers,
    ) -> Self {
        let timers = Timers::new(handle.core().config.tick_rate, services.snapshot_interval);
        let patch_schedule = PatchSchedule::new(room.shows_state(), &handle.core().config);
        if room.shows_state() {
            handle.core().outbox.set_awaiting_state(false);
        }
        let is_locked = handle.core().is_locked();
        Self {
            room,
            context,
            handle,
            services,
            receivers,
            timers,
            patch_schedule,
            event_order: EventOrder::default(),
            saving_first: SavingFirst::default(),
            work: FuturesUnordered::new(),
            away: BTreeMap::new(),
            returning: BTreeSet::new(),
            update: RoomUpdate::default(),
            is_locked,
            room_messages: RoomMessages::default(),
            pending: Pending::default(),
            postponed_move: None,
            keeps_empty: false,
            kept_until: None,
            ending: None,
            former_owner: None,
            restoring: false,
        }
    }

    /// Runs the room from its beginning to its end.
    pub(crate) async fn run(mut self, start: Start) {
        let is_new = matches!(start, Start::Create { .. });
        // What is large and soon over is in a box, or each room would take twice the memory.
        let ended = match Box::pin(self.begin(start)).await {
            Ok(()) => self.serve(is_new).await,
            Err(ended) => ended,
        };
        Box::pin(self.end(ended)).await;
    }

    async fn serve(&mut self, is_new: bool) -> Ended {
        self.timers.start(is_new);
        // One future for the whole time: to ask anew each time takes longer than most hooks.
        let mut stop = self.receivers.stop.clone();
        let mut stopped = pin!(wait_for_stop(&mut stop));
        loop {
            if let Err(ended) = self.finish_hook().await {
                return ended;
            }
            if let Some(order) = self.due_move() {
                Box::pin(self.move_out(order)).await;
                continue;
            }
            let item = self.next(stopped.as_mut()).await;
            if let Item::Stop(stop) = item {
                return Box::pin(self.finish(stop)).await;
            }
            if let Err(ended) = self.wait_for_lease().await {
                return ended;
            }
            self.core().outbox.cork();
            self.handle_item(item).await;
        }
    }

    /// Handles what is still in the mailbox if the room is to be parked, and waits for what its hooks have begun.
    async fn finish(&mut self, stop: Stop) -> Ended {
        if stop == Stop::Park {
            // Commands from before the stop still count; new ones are refused.
            self.receivers.mailbox.close();
            while let Some(command) = self.receivers.mailbox.recv().await {
                if let Err(ended) = self.wait_for_lease().await {
                    return ended;
                }
                self.core().outbox.cork();
                self.handle_command(command).await;
                if let Err(ended) = self.finish_hook().await {
                    return ended;
                }
            }
            if let Err(error) = self.wait_until_idle(Instant::now() + self.services.work_patience).await {
                if let Some(ended) = self.ending.take() {
                    return ended;
                }
                log_limited!(warn, room = %self.core().room_id, %error, "the room is parked without waiting for the work of its hooks any longer");
            }
        }
        stop.into()
    }

    /// Carries out the effects of the last hook, then sends its messages, unless they must wait for a save.
    async fn finish_hook(&mut self) -> Result<(), Ended> {
        if let Some(panicked) = self.ending.take_if(|ended| matches!(ended, Ended::Panicked(_))) {
            return Err(panicked);
        }
        while let Ok(effect) = self.receivers.effects.try_recv() {
            self.apply_effect(effect).await;
        }
        if let Some(ended) = self.ending.take() {
            return Err(ended);
        }
        self.wait_for_lease().await?;
        self.save_if_wanted().await;
        self.show_state().await;
        if let Some(ended) = self.ending.take() {
            return Err(ended);
        }
        self.send_messages();
        self.begin_or_keep();
        self.push_update();
        Ok(())
    }

    /// Sends the messages of the last hook, or leaves them for others to go with them.
    fn send_messages(&mut self) {
        let (outbox, interval) = (&self.handle.core().outbox, self.handle.core().config.flush_interval);
        if interval.is_zero() {
            return outbox.uncork();
        }
        let now = Instant::now();
        let due = *self.timers.flush.get_or_insert(now + interval);
        if due <= now {
            outbox.uncork();
        } else if outbox.uncork_later() {
            return;
        }
        self.timers.flush = None;
    }

    /// Waits until the server's lease runs; the room does nothing before that. An error if it is abandoned.
    async fn wait_for_lease(&mut self) -> Result<(), Ended> {
        let mut stood_still = false;
        loop {
            // A server that has registered again has a new lease, but no longer its old rooms.
            if let Some(stop @ Stop::Abandon(_)) = &*self.receivers.stop.borrow() {
                return Err(stop.clone().into());
            }
            if self.services.lease.may_act() {
                if stood_still {
                    self.timers.go_on();
                }
                return Ok(());
            }
            stood_still = true;
            tokio::select! {
                () = self.services.lease.renewed() => {}
                stop = wait_for_abandon(&mut self.receivers.stop) => return Err(stop.into()),
            }
        }
    }

    async fn next(&mut self, stopped: Pin<&mut impl Future<Output = Stop>>) -> Item {
        if self.core().player_count() > 0 || self.keeps_empty || !self.core().config.auto_dispose {
            self.timers.vacancy = None;
        }
        self.timers.grace =
            self.away.iter().filter(|(seat, _)| !self.returning.contains(seat)).map(|(_, due)| *due).min();
        let may_go_on = !self.waits_for_save();
        let RoomReceivers { mailbox, effects, stop: _ } = &mut self.receivers;
        let item = tokio::select! {
            biased;
            stop = stopped => Item::Stop(stop),
            item = async {
                // Not `biased`: a room whose ticks take too long must still read its mailbox.
                tokio::select! {
                    Some(effect) = effects.recv() => Item::Effect(effect),
                    Some(done) = self.work.next(), if !self.work.is_empty() => Item::Done(done),
                    timer = self.timers.next(), if may_go_on => Item::Timer(timer),
                    Some(command) = mailbox.recv(), if may_go_on => Item::Command(command),
                }
            } => item,
        };
        if !may_go_on {
            self.timers.go_on();
        }
        item
    }

    async fn handle_item(&mut self, item: Item) {
        match item {
            Item::Stop(stop) => self.ending = Some(stop.into()),
            Item::Effect(effect) => self.apply_effect(effect).await,
            Item::Done(done) => Box::pin(self.handle_done(done)).await,
            Item::Timer(Timer::Tick) => {
                let dt = self.timers.since_last_tick();
                let outcome =
                    guard(HookOf(self.handle.room_type(), "on_tick"), self.room.on_tick(&mut self.context, dt)).await;
                self.patch_schedule.ticked();
                self.check(outcome).await;
            }
            Item::Timer(Timer::Snapshot) => self.save_if_changed().await,
            Item::Timer(Timer::Grace) => self.remove_expired().await,
            Item::Timer(Timer::Vacancy) => self.ask_vacancy(),
            // After each item the state is shown and messages are sent, if it is time.
            Item::Timer(Timer::Patch | Timer::Flush) => {}
            Item::Command(command) => self.handle_command(command).await,
        }
    }

    async fn handle_done(&mut self, done: Done) {
        match done {
            Done::Updated { update, answer } => self.updated(update, answer),
            Done::Saved(answer) => self.saved(answer).await,
            Done::Returned(returned) => self.finish_reconnect(*returned).await,
            // The player may have left, and have come back with the same connection.
            Done::Closed { player_id, connection } if connection.is_closed() => {
                // Through the mailbox, so that the player's last messages are handled first.
                self.handle.disconnected(&player_id, connection.id());
            }
            Done::Closed { .. } => {}
            Done::Vacant(answer) => self.vacant(&answer),
            Done::SavedFirst(answer) => self.saved_first(answer).await,
            Done::Worked(outcome) => {
                self.pending.work -= 1;
                let (room, context) = (&mut self.room, &mut self.context);
                let name = HookOf(self.handle.room_type(), "on_work_done");
                let done = outcome.and_then(|outcome| guard_call(name, || room.on_work_done(context, outcome))?);
                self.check(done).await;
            }
        }
    }

    async fn handle_command(&mut self, command: RoomCommand) {
        if matches!(command, RoomCommand::Leave { .. } | RoomCommand::Settle { .. }) {
            // A player that leaves gets nothing afterwards.
            self.flush_events().await;
        }
        match command {
            RoomCommand::Join(join) => self.join(*join).await,
            RoomCommand::Watch(join) => self.let_watch(*join),
            RoomCommand::Reconnect(back) => self.ask_reconnect(*back),
            RoomCommand::Disconnected { player_id, connection } => self.disconnected(&player_id, connection).await,
            RoomCommand::Leave { player_id, leaver, reason, done } => {
                self.leave(&player_id, leaver, &reason).await;
                // The caller may have stopped waiting.
                let _ = done.send(());
            }
            RoomCommand::Message { player_id, mut message } => {
                let RoomMessage { message_type, data } = std::mem::take(&mut message.content);
                self.deliver(&player_id, &message_type, data).await;
                message.set_handled();
            }
            RoomCommand::Forwarded(item) => self.handle_forwarded(item).await,
            RoomCommand::Remote { message_type, data, player_id } => {
                self.deliver_remote(&message_type, data, player_id).await;
            }
            RoomCommand::Settle { done } => self.settle(done),
            RoomCommand::Save { reply } => {
                let outcome = self.save_now().await;
                let _ = reply.send(outcome);
            }
            // In a box, as in `run`.
            RoomCommand::MoveOut(order) => Box::pin(self.move_out(*order)).await,
        }
    }

    async fn deliver(&mut self, player_id: &PlayerId, message_type: &str, data: serde_json::Value) {
        let Some(player) = self.core().player(player_id) else { return };
        let outcome = guard(
            HookOf(self.handle.room_type(), "on_message"),
            self.room.on_message(&mut self.context, &player, message_type, data),
        )
        .await;
        self.check(outcome).await;
    }

    async fn deliver_remote(&mut self, message_type: &str, data: serde_json::Value, player_id: Option<PlayerId>) {
        let hook = self.room.on_remote_message(&mut self.context, message_type, data, player_id.as_ref());
        let outcome = guard(HookOf(self.handle.room_type(), "on_remote_message"), hook).await;
        self.check(outcome).await;
    }

    async fn apply_effect(&mut self, effect: Effect) {
        match effect {
            Effect::Remove { player_id, reason } => {
                self.dismiss_watching(&player_id, &reason);
                self.kick(&player_id, &reason).await;
            }
            Effect::Lost { reason } => self.ending = Some(Ended::Lost(reason)),
            Effect::Dispose { reason } => self.ending = Some(Ended::Disposed(reason)),
            Effect::Update(update) => {
                let older = std::mem::take(&mut self.saving_first.asked.update);
                self.saving_first.asked.update = record::merged(older, update);
            }
            Effect::Save => self.saving_first.is_wanted = true,
            Effect::Work(work) => self.saving_first.asked.work.push(work),
            Effect::SendToRoom(message) => self.saving_first.asked.room_messages.push(message),
            Effect::Report(Problem::UnsafeInteger, warning) => self.warn_once(&warning),
            Effect::Report(_, error) => self.check(Err(error)).await,
            Effect::SaveAgain => self.save_again().await,
        }
    }

    fn core(&self) -> &RoomCore {
        self.handle.core()
    }
}

/// Waits for a request to end the room.
async fn wait_for_stop(stop: &mut watch::Receiver<Option<Stop>>) -> Stop {
    match stop.wait_for(Option::is_some).await.ok().and_then(|stop| stop.clone()) {
        Some(stop) => stop,
        None => std::future::pending().await,
    }
}

/// Waits for [`Stop::Abandon`].
async fn wait_for_abandon(stop: &mut watch::Receiver<Option<Stop>>) -> Stop {
    match stop.wait_for(|stop| matches!(stop, Some(Stop::Abandon(_)))).await.ok().and_then(|stop| stop.clone()) {
        Some(stop) => stop,
        None => std::future::pending().await,
    }
}

impl From<Stop> for Ended {
    fn from(stop: Stop) -> Self {
        match stop {
            Stop::Dispose(reason) => Self::Disposed(reason),
            Stop::Park => Self::Parked,
            Stop::Abandon(reason) => Self::Lost(reason),
        }
    }
}
