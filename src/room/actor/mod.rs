//! The task that runs one room.
//!
//! ```text
//!  mailbox ─┐                       ┌─ hook ─ effects ─ lease? ─ gate ─ players, rooms, work
//!  ticks ───┼─ next item ─ lease? ──┤
//!  timers ──┤                       └─ ending? ─ leave/dispose or park ─ registry ─ gone
//!  registry answers ─┘
//! ```
//!
//! Hooks run one at a time; while one runs, the room does nothing else. Most calls to the registry
//! do not block the loop: they run as *work*, and their answers come back as items of the same loop.
//! The lease is checked before each item, before each hook (`hooks`), and before output leaves (`gate`).
//!
//! This file has the loop. Each folder has the types for one job with the loop's methods for it, and lists its files.
//!
//! | folder | job | types |
//! |---|---|---|
//! | `input` | commands, timers and finished futures | `Mailbox`, `Timers`, `Background` |
//! | `hooks` | runs the game's code, and handles its errors | `Game`, `RunningWork` |
//! | `players` | joins, reconnects and leaves | `Seats`, `Rollback` |
//! | `gate` | holds and sends the hooks' output | `Gate`, `FailingView`, `SentRequests` |
//! | `storage` | snapshots, copies and the registry's record | `Copies`, `Record`, `Recovery` |
//! | `ownership` | the start, the lease and moves | `Start`, `Offer` |
//! | `end` | sleep, disposal and every other end | `EmptyRoom`, `FirstUse`, `PendingEnd` |
//!
//! Futures of rare steps are boxed. A future is as large as its largest branch, and is copied on each call, so a large
//! branch would slow down every message and enlarge every room.

mod end;
mod game;
mod gate;
mod hooks;
mod input;
mod ownership;
mod players;
mod storage;

use std::{
    any::Any,
    pin::{Pin, pin},
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use futures_util::FutureExt;
use tokio::{sync::mpsc, task::yield_now, time::Instant};

use super::{
    HostedRoom, RoomContext, RoomError, RoomHandle, SaveConfig, Way,
    core::{Ended, RoomCore},
    environment::Environment,
    error::is_loss,
    faults::watchdog::WatchedRoom,
    saves::Reason,
};
use crate::{
    calls::reserved::REMOTE_REQUEST,
    connection::write_batch,
    host::memory::{Counted, Stage},
    model::PlayerId,
    room::Effect,
    util::{lifo_slot, log_limit::log_limited},
};
use end::{empty_room::WhenEmpty, ended_room::EndedRoom, pending_end::PendingEnd, unused::FirstUse};
use game::Game;
use gate::{Activity, Gate, requests::SentRequests, view_health::FailingView};
use hooks::{
    guard::{HookOf, guard_call},
    hook::Hook,
    permits::Scripted,
    running_work::{RunningWork, WorkOutput},
};
use input::{
    background::Background,
    command::Done,
    countdown::Countdown,
    timers::{Timer, Timers},
};
use ownership::{
    lease::{StopRequests, wait_for_abandon, wait_for_stop},
    move_in::FormerOwner,
};
use players::{notices, rollback::Rollback, seats::Seats};
use storage::{
    copying::Copies,
    record::{Record, send_update},
    recovery::Recovery,
};

pub(crate) use end::disposal::unregister;
pub(crate) use hooks::hook::HOOK_LIMIT;
pub(crate) use input::command::{
    Leaver, MAILBOX_CAPACITY, Mailbox, MoveOrder, MoveProgress, PlayerJoin, Purpose, RoomCommand, SeatEntry, Stop,
    WeakMailbox,
};
pub(crate) use ownership::{
    move_in::{leave_to_others, park_failed},
    start::Start,
};

/// How long a room keeps its thread while commands wait. Tokio alone would let it handle over a hundred slow ones.
const TURN_MAX: Duration = Duration::from_millis(250);

/// How long a room that has restarted from a copy after a panic keeps its snapshot, in case the copy is spoiled.
const SNAPSHOT_KEPT: Duration = Duration::from_secs(10);

/// The receiving ends of a room's channels.
pub(crate) struct RoomReceivers {
    pub(crate) mailbox: Mailbox,
    pub(crate) effects: mpsc::UnboundedReceiver<Effect>,
    pub(crate) stop: StopRequests,
}

/// A room's task. Its parts decide; its own methods run hooks and wait, and pass the results between the parts.
pub(crate) struct RoomActor {
    game: Game,
    /// Leads to the [`RoomCore`], which other tasks read too.
    handle: RoomHandle,
    env: Arc<Environment>,
    /// Commands and stop requests from outside, and effects from hooks and handles.
    receivers: RoomReceivers,
    timers: Timers,
    /// Output that waits for the lease, a patch or a save.
    gate: Gate,
    view: FailingView,
    /// Changes to the registry's record that are not stored yet.
    record: Record,
    seats: Seats,
    rollback: Rollback,
    first_use: FirstUse,
    /// The restore or move in progress.
    transfer: Transfer,
    copies: Copies,
    recovery: Recovery,
    /// Calls to the registry, requests and the hooks' futures. Their results return as items.
    work: Background,
    /// The type's settings for saves and sleep, read once.
    saving: SaveConfig,
    /// `None` unless the room runs a script.
    script: Option<Scripted>,
    /// Counts the room towards the server's memory once it has a state.
    in_memory: Option<Counted>,
    /// Any step may set it. The loop takes it after the current item, and returns.
    ending: PendingEnd,
}

/// State of a restore or migration in progress.
#[derive(Default)]
struct Transfer {
    /// True until a restored room is running. No failure in this phase deletes the snapshot.
    is_restoring: bool,
    /// Whether the room is parked before its first attempt to restore it, because the server's memory is full.
    is_untried: bool,
    /// The snapshot version behind the copy from which the room has restarted after a panic, and when it did.
    retry: Option<(u64, Instant)>,
    /// The server that the room is migrating from; `None` once the room is live here.
    former_owner: Option<FormerOwner>,
    /// A migration that waits for background work to finish.
    postponed: Option<MoveOrder>,
}

/// The next input of the room's loop.
enum Item {
    Stop(Stop),
    Effect(Effect),
    Done(Done),
    Timer(Timer),
    /// The name and the player of a silence timer.
    Silence(String, PlayerId),
    Command(RoomCommand),
}

impl Item {
    /// Whether the item is one of those that a copy may precede. The room can end without handling it.
    fn may_begin_hook(&self) -> bool {
        match self {
            Self::Stop(_) | Self::Effect(_) => false,
            Self::Done(done) => {
                !matches!(done, Done::Written(..) | Done::Updated { .. } | Done::Closed { .. } | Done::Vacant(_))
            }
            Self::Timer(timer) => matches!(timer, Timer::Tick | Timer::Game | Timer::Grace),
            Self::Silence(..) => true,
            Self::Command(command) => !matches!(
                command,
                RoomCommand::Reconnect(_)
                    | RoomCommand::Return(_)
                    | RoomCommand::Settle { .. }
                    | RoomCommand::Save { .. }
                    | RoomCommand::SaveAndPause { .. }
                    | RoomCommand::MoveOut(_)
            ),
        }
    }

    fn activity(&self, hooks_before: u64) -> Activity {
        match self {
            // Not the timer of snapshots: in a quiet room it alone shows the changes of a Rust view of shared data.
            Self::Timer(Timer::Copy | Timer::Flush | Timer::Acknowledge | Timer::EarlySnapshot | Timer::Deserted)
            | Self::Effect(Effect::Copy)
            | Self::Done(Done::Written(..) | Done::Updated { .. }) => Activity::Housekeeping { hooks_before },
            _ => Activity::Play,
        }
    }
}

impl RoomActor {
    pub(crate) fn new(
        room: Box<dyn HostedRoom>,
        context: RoomContext,
        handle: RoomHandle,
        env: Arc<Environment>,
        receivers: RoomReceivers,
        watched: Arc<WatchedRoom>,
    ) -> Self {
        let core = handle.core_arc();
        // `saving` is game code and may panic.
        let saving = guard_call(HookOf(handle.room_type(), "saving"), || room.hooks().saving()).unwrap_or_default();
        let saving = saving.of_kind(core.saved_type.kind());
        if let Err(problem) = saving.check() {
            log_limited!(error, room_type = %handle.room_type(), "{problem}");
        }
        Self {
            timers: Timers::new(core.config.tick_rate, saving.snapshot_interval.unwrap_or(env.host.snapshot_interval)),
            copies: Copies::new(&env, core, saving),
            recovery: Recovery::new(&env, core),
            gate: Gate::new(core, room.is_game()),
            record: Record { is_locked: core.is_locked(), ..Record::default() },
            rollback: Rollback::default(),
            first_use: FirstUse::new(&env, core),
            seats: Seats::new(&env, core, WhenEmpty::new(core.config.auto_dispose, saving.sleep_after)),
            transfer: Transfer::default(),
            work: Background::new(SentRequests::new(&env, core), RunningWork::new(watched, Arc::clone(&env))),
            script: env.host.script_types.get(handle.room_type()).map(Scripted::new),
            view: FailingView::default(),
            in_memory: None,
            ending: PendingEnd::default(),
            saving,
            game: Game::new(room, context, Arc::clone(&env)),
            handle,
            env,
            receivers,
        }
    }

    /// Runs the room from its beginning to its end. Returns what is left to do once the room is gone.
    pub(crate) async fn run(mut self, start: Start) -> Option<Box<EndedRoom>> {
        let is_new = matches!(start, Start::Create { .. });
        let _present = self.env.host.memory.count(Stage::Present);
        // Box the start and end futures to halve a room's memory.
        let ended = match Box::pin(self.begin(start)).await {
            Ok(()) => self.serve(is_new).await.map_or_else(|ended| ended, Ended::from),
            Err(ended) => ended,
        };
        Box::pin(self.end(ended)).await
    }

    /// Runs the room's loop until a stop is requested. Returns an error if the room ends for another reason.
    async fn serve(&mut self, is_new: bool) -> Result<Stop, Ended> {
        self.timers.start(is_new, &self.env.host.tick_slots);
        if let Some((_, restarted_at)) = &mut self.transfer.retry {
            *restarted_at = Instant::now();
            self.timers.keep_snapshot_for(SNAPSHOT_KEPT);
        }
        self.timers.start_game_timers(&mut self.game.context);
        Box::pin(self.handle_undone_inputs()).await?;
        // Reuse one future: creating it on each iteration costs more than most hooks.
        let mut stop = self.receivers.stop.clone();
        let mut stopped = pin!(wait_for_stop(&mut stop));
        let mut activity = Activity::Play;
        let mut backlog_since = None;
        loop {
            self.finish_hook(activity).await?;
            if self.receivers.mailbox.is_empty() {
                backlog_since = None;
            } else if backlog_since.get_or_insert_with(Instant::now).elapsed() >= TURN_MAX {
                yield_now().await;
                backlog_since = None;
            }
            if let Some(order) = self.due_move() {
                self.copies.plan(&mut self.timers);
                Box::pin(self.move_out(order)).await;
                activity = Activity::Play;
                continue;
            }
            let item = self.next(stopped.as_mut()).await;
            if let Item::Stop(stop) = item {
                return Box::pin(self.finish(stop)).await;
            }
            self.wait_for_lease().await?;
            self.gate.close();
            activity = item.activity(self.game.context.hooks_begun);
            self.handle_item(item).await;
        }
    }

    /// Handles a stop request. If the room is to be parked, first drains the mailbox and waits for background work.
    async fn finish(&mut self, stop: Stop) -> Result<Stop, Ended> {
        if stop == Stop::Park {
            if self.env.host.lost_rooms.is_outage.load(Ordering::Relaxed) {
                self.recovery.note_waiting_state(&self.game, self.record.is_locked);
            }
            // Refuse new commands, but handle those that were queued before the stop request.
            self.receivers.mailbox.close();
            while let Some(command) = self.receivers.mailbox.recv().await {
                self.wait_for_lease().await?;
                self.gate.close();
                self.handle_item(Item::Command(command)).await;
                self.finish_hook(Activity::Play).await?;
            }
            if let Err(error) = self.wait_until_idle(Instant::now() + self.env.host.work_patience).await {
                self.ending.take()?;
                log_limited!(warn, room = %self.core().room_id, %error, "the room is parked while the work of its hooks goes on");
            }
        }
        Ok(stop)
    }

    /// Applies the last hook's effects and passes its output to the gate.
    async fn finish_hook(&mut self, activity: Activity) -> Result<(), Ended> {
        self.ending.take_before_effects()?;
        // If the hook's save fails at once, a second round runs `on_error` before any other hook. There is no third,
        // because an `on_error` that saves could fail for ever.
        for _ in 0..2 {
            self.apply_effects().await?;
            self.gate.awaits_on_error = false;
            self.pass_gate(activity).await;
            self.ending.take()?;
            if !self.gate.awaits_on_error {
                break;
            }
        }
        if let Some(update) = self.record.next_update() {
            self.work.push(send_update(&self.env, self.core().room_epoch(), update));
        }
        Ok(())
    }

    async fn next(&mut self, stopped: Pin<&mut impl Future<Output = Stop>>) -> Item {
        self.seats.plan(&mut self.timers);
        self.timers.unused = self.first_use.next_check();
        let may_go_on = !self.game.context.saves.must_pause(Instant::now, || self.gate.held_bytes());
        if self.game.context.timers.take_change() {
            self.timers.plan_game_timer(&mut self.game.context);
        }
        if may_go_on && self.timers.overdue > 0 {
            return Item::Timer(Timer::Game);
        }
        if may_go_on && self.timers.ticks.is_due() {
            return self.next_before_tick();
        }
        let paused_at = (!may_go_on).then(Instant::now);
        let RoomReceivers { mailbox, effects, stop: _ } = &mut self.receivers;
        let item = tokio::select! {
            biased;
            stop = stopped => Item::Stop(stop),
            item = async {
                // Not `biased`, so that no branch starves the others.
                tokio::select! {
                    Some(effect) = effects.recv() => Item::Effect(effect),
                    Some(done) = self.work.next(), if !self.work.is_empty() => Item::Done(done),
                    timer = self.timers.next(&self.seats.empty), if may_go_on => Item::Timer(timer),
                    (name, player) = self.game.context.silence_timers.next(), if may_go_on => Item::Silence(name, player),
                    Some(command) = mailbox.recv(), if may_go_on => Item::Command(command),
                }
            } => item,
        };
        if let Some(paused_at) = paused_at {
            self.timers.pause = paused_at.elapsed();
            self.timers.resume_after_pause();
        } else if matches!(item, Item::Timer(Timer::Game)) {
            self.timers.note_late_game_timer();
        }
        if !matches!(item, Item::Timer(Timer::Tick)) {
            return item;
        }
        if self.timers.ticks.is_overdue(Instant::now()) {
            self.env.host.tick_pacing.wait_for_turn().await;
        }
        self.timers.ticks.set_due(self.receivers.mailbox.len(), Instant::now());
        self.next_before_tick()
    }

    /// Returns the next item that arrived before the tick was due, or the tick itself once that backlog is handled.
    fn next_before_tick(&mut self) -> Item {
        let Some(backlog) = self.timers.ticks.backlog(Instant::now()) else { return Item::Timer(Timer::Tick) };
        if let Some(done) = self.work.next().now_or_never().flatten() {
            return Item::Done(done);
        }
        let Some(commands) = backlog.commands.checked_sub(1) else { return Item::Timer(Timer::Tick) };
        backlog.commands = commands;
        self.receivers.mailbox.try_recv().map_or(Item::Timer(Timer::Tick), Item::Command)
    }

    async fn tick(&mut self) {
        let tick = self.timers.ticks.begin(Instant::now());
        self.core().usage.add_tick(tick.skipped);
        let room = self.handle.id();
        let room_type = self.handle.room_type();
        if tick.skipped > 0 {
            metrics::counter!("roomraft_skipped_ticks_total", "room_type" => room_type.to_string())
                .increment(tick.skipped.into());
        }
        if tick.needs_warning {
            let tick_rate = self.core().config.tick_rate;
            let last_ms = crate::clock::millis(tick.dt);
            log_limited!(warn, %room, %room_type, tick_rate, last_ms, "a room skips ticks: its hooks take too long, or the machine is too busy");
        }
        if self.timers.has_slow_ticks() {
            lifo_slot::wake_another_worker();
        }
        self.gate.ticked();
        self.view.health.ticked();
        self.call_hook(Hook::Tick(tick.dt.as_secs_f32())).await;
        let took = self.timers.ticks.end(Instant::now());
        self.core().stats.lock().tick_ms = Some(took.as_secs_f64() * 1000.0);
    }

    async fn handle_item(&mut self, item: Item) {
        let runs_no_hook = matches!(
            item,
            Item::Timer(
                Timer::Copy
                    | Timer::Snapshot
                    | Timer::EarlySnapshot
                    | Timer::Patch
                    | Timer::Flush
                    | Timer::Acknowledge
                    | Timer::Game
                    | Timer::Sleep
                    | Timer::Unused
                    | Timer::Deserted
            ) | Item::Done(Done::Written(..))
        );
        if !runs_no_hook {
            self.copies.plan(&mut self.timers);
        }
        // Flush the batched socket writes now, because handling the item may be slow. Skip the flush if the item is a
        // player's message, which is likely to add more writes to the batch.
        if matches!(item, Item::Command(RoomCommand::Message { .. })) {
            write_batch::write_if_due();
        } else {
            write_batch::write();
        }
        if item.may_begin_hook() && self.copies.is_due_before_hook(&self.game.context, &self.timers) {
            Box::pin(self.copy_before_hook()).await;
            if self.ending.is_set() {
                if let Item::Command(RoomCommand::Message { player_id, message }) = item {
                    self.core().player(&player_id).inspect(|player| message.give_up(player));
                    message.give_back();
                }
                return;
            }
        }
        match item {
            Item::Stop(stop) => self.ending.set(stop.into()),
            Item::Effect(effect) => self.apply_effect(effect).await,
            Item::Done(done) => Box::pin(self.handle_done(done)).await,
            Item::Timer(Timer::Tick) => self.tick().await,
            Item::Timer(Timer::Snapshot) => {
                self.game.context.expire_requests();
                self.work.requests.send_receipts(&self.game.context);
                Box::pin(self.perform(self.game.context.saves.interval_passed())).await;
                let bytes = self.core().stats.lock().state_bytes;
                self.timers.group_snapshots(&self.env.host.snapshot_groups, bytes.unwrap_or(usize::MAX));
            }
            Item::Timer(Timer::EarlySnapshot) => {
                Box::pin(self.perform(self.game.context.saves.interval_passed())).await;
            }
            Item::Timer(Timer::Game) => Box::pin(self.fire_game_timer()).await,
            Item::Timer(Timer::Sleep) => Box::pin(self.try_to_sleep()).await,
            Item::Timer(Timer::Unused) => Box::pin(self.remove_if_unused()).await,
            Item::Timer(Timer::Copy) => self.copy().await,
            Item::Timer(Timer::Grace) => Box::pin(self.remove_expired()).await,
            Item::Timer(Timer::Deserted) => Box::pin(self.seats.mark_deserted()).await,
            Item::Timer(Timer::Acknowledge) => {
                self.timers.acknowledge = None;
                self.gate.inputs.is_overdue = true;
            }
            Item::Timer(Timer::Vacancy) => self.ask_vacancy(),
            // These timers only wake the loop, which sends due patches and messages after every item.
            Item::Timer(Timer::Patch | Timer::Flush) => {}
            Item::Silence(name, player_id) => {
                if self.core().player(&player_id).is_some() {
                    Box::pin(self.call_hook(Hook::Timer(&name, player_id.as_str().into()))).await;
                }
            }
            Item::Command(command) => self.handle_command(command).await,
        }
    }

    async fn handle_done(&mut self, done: Done) {
        match done {
            Done::Updated { update, answer } => match self.record.updated(update, answer) {
                Ok(()) => {}
                Err(error) if is_loss(&error) => self.ending.set(Ended::Lost(error.to_string())),
                Err(error) => log_limited!(error, room = %self.core().room_id, %error, "the room's update was refused"),
            },
            Done::Written(reason, answer) => {
                let steps = self.game.context.saves.written(reason, answer);
                self.perform(steps).await;
                if reason == Reason::Periodic {
                    self.work.requests.send_receipts(&self.game.context);
                }
            }
            Done::Checked(checked) => self.finish_admission(*checked).await,
            Done::SeatsChecked(check) => self.finish_seat_check(*check).await,
            Done::Returned(returned) => self.finish_reconnect(*returned).await,
            // Check that the connection is really closed: the player may have left and rejoined on it.
            Done::Closed { player_id, connection } if connection.is_closed() => {
                // Go through the mailbox, so that the player's last messages are handled first.
                self.handle.disconnected(&player_id, connection.id());
            }
            Done::Closed { .. } => {}
            Done::Vacant(answer) => {
                let is_unneeded = self.core().player_count() == 0 && !self.game.context.has_open_requests();
                if let Some(ended) = self.record.vacant(&answer, is_unneeded) {
                    self.ending.set(ended);
                }
            }
            Done::Worked(output) => {
                let WorkOutput { outcome, mut progress } = *output;
                self.game.context.blame.set_cause(progress.cause.take());
                progress.finish();
                self.work_done(outcome).await;
            }
            Done::Answered(open, asked) => {
                self.work.requests.receipts.closed(&open.request, &asked, self.game.context.saves.version());
                self.game.context.blame.set_cause(None);
                self.work_done(Ok(self.game.context.close_request(*open, asked.outcome))).await;
            }
        }
    }

    async fn work_done(&mut self, outcome: Result<Box<dyn Any + Send>, RoomError>) {
        match outcome {
            Ok(outcome) => self.call_hook(Hook::WorkDone(outcome)).await,
            Err(error) => self.check(Err(error)).await,
        }
    }

    async fn handle_command(&mut self, command: RoomCommand) {
        if matches!(command, RoomCommand::Leave { .. } | RoomCommand::Settle { .. }) {
            // Flush first: a player receives nothing after leaving.
            Box::pin(self.flush_events()).await;
        }
        match command {
            RoomCommand::Join(join) => Box::pin(self.admit(*join, Way::Join)).await,
            RoomCommand::Watch(join) => Box::pin(self.admit(*join, Way::Watch)).await,
            RoomCommand::Return(join) => Box::pin(self.return_to_seat(*join)).await,
            RoomCommand::Reconnect(back) => self.ask_reconnect(*back, false),
            RoomCommand::Disconnected { player_id, connection } => {
                Box::pin(self.disconnected(&player_id, connection)).await;
            }
            RoomCommand::Leave { player_id, leaver, reason, done } => {
                Box::pin(self.leave(&player_id, leaver, &reason)).await;
                // The caller may have stopped waiting.
                let _ = done.send(());
            }
            RoomCommand::Message { player_id, mut message } => {
                if let Some(player) = self.core().player(&player_id) {
                    self.handle_input(player, &mut message).await;
                }
                self.gate.inputs.report_after(self.game.context.saves.inputs(), message.set_handled());
            }
            RoomCommand::Forwarded(item) => Box::pin(self.handle_forwarded(item)).await,
            RoomCommand::Remote { message_type, data, .. }
                if message_type == REMOTE_REQUEST && !self.game.room.is_game() =>
            {
                self.game.context.reject_remote_request(data);
            }
            RoomCommand::Remote { message_type, data, player_id } => {
                if self.first_use.is_awaited() {
                    Box::pin(self.first_use.note_first_message(&mut self.receivers.stop)).await;
                }
                self.seats.empty.linger(Instant::now());
                self.call_hook(Hook::RemoteMessage(&message_type, data, player_id.as_ref())).await;
            }
            RoomCommand::Settle { done } => self.gate.settle(done),
            RoomCommand::Save { purpose, reply } => _ = reply.send(Box::pin(self.save_now(purpose)).await),
            RoomCommand::SaveAndPause { saved, over } => Box::pin(self.save_and_pause(saved, over)).await,
            RoomCommand::MoveOut(order) => Box::pin(self.move_out(*order)).await,
        }
    }

    /// Applies all effects of the last hook. On success the room is still running and the lease is valid.
    async fn apply_effects(&mut self) -> Result<(), Ended> {
        while !self.has_left()
            && let Ok(effect) = self.receivers.effects.try_recv()
        {
            self.apply_effect(effect).await;
        }
        self.ending.take()?;
        self.wait_for_lease().await
    }

    /// Whether the room has moved, fallen asleep or been lost.
    fn has_left(&mut self) -> bool {
        if let Some(reason) = self.game.context.loss.take() {
            self.ending.set(Ended::Lost(reason));
        }
        self.ending.has_left()
    }

    async fn apply_effect(&mut self, effect: Effect) {
        match effect {
            Effect::Remove { player_id, reason } => {
                notices::kick_spectator(self.core(), &player_id, &reason);
                Box::pin(self.kick_with_ending(&player_id, &reason)).await;
            }
            Effect::Dispose { reason } => self.ending.set(Ended::Disposed(reason)),
            Effect::Save => self.game.context.saves.request(),
            Effect::Report(_, error) => self.check(Err(error)).await,
            Effect::SaveAgain => Box::pin(self.save_again()).await,
            Effect::Copy => self.copies.plan(&mut self.timers),
            Effect::Inspect(reply) => _ = reply.send(self.game.next_snapshot()),
            output => self.gate.add(output),
        }
    }

    fn core(&self) -> &RoomCore {
        self.handle.core()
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
