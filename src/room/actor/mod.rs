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
//! This file has the loop. Each folder adds the methods for one job, and lists its files.
//!
//! | folder | job | mainly uses |
//! |---|---|---|
//! | `input` | commands, timers and finished futures | `receivers`, `timers`, `work` |
//! | `hooks` | runs the game's code, and handles its errors | `room`, `context`, `script` |
//! | `players` | joins, reconnects and leaves | `absent` |
//! | `gate` | holds and sends the hooks' output | `gate`, `receipts`, `view_health`, `view_problem` |
//! | `storage` | snapshots, copies and the registry's record | `context.saves`, `copying`, `record` |
//! | `ownership` | the start, the lease and moves | `transfer`, `has_state` |
//! | `end` | sleep, disposal and every other end | `empty`, `ending` |
//!
//! Futures of rare steps are boxed. A future is as large as its largest branch, and is copied on each call, so a large
//! branch would slow down every message and enlarge every room.

mod end;
mod gate;
mod hooks;
mod input;
mod ownership;
mod players;
mod storage;

use std::{
    any::Any,
    collections::{BTreeMap, BTreeSet},
    pin::{Pin, pin},
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use futures_util::FutureExt;
use tokio::{
    sync::{mpsc, watch},
    task::yield_now,
    time::Instant,
};

use super::{
    HostedRoom, RoomContext, RoomError, RoomHandle, SaveConfig, Way,
    core::{Ended, RoomCore},
    environment::Environment,
    error::is_loss,
    faults::watchdog::WatchedRoom,
    saves::Reason,
};
use crate::{
    adapter::RunOrigin,
    calls::{receipts::Receipts, reserved::REMOTE_REQUEST},
    connection::write_batch,
    health::ProblemGuard,
    host::memory::{Counted, Stage},
    model::{PlayerId, SeatId},
    room::effect::Effect,
    util::{lifo_slot, log_limit::log_limited},
};
use end::{
    empty_room::{EmptyRoom, WhenEmpty},
    ended_room::EndedRoom,
    pending_end::PendingEnd,
};
use gate::{Activity, Gate, view_health::ViewHealth};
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
    lease::{wait_for_abandon, wait_for_stop},
    move_in::FormerOwner,
};
use players::{desertion::Desertion, rollback::Rollback};
use storage::{copying::Copying, record::Record};

pub(crate) use end::disposal::unregister;
pub(crate) use hooks::hook::HOOK_LIMIT;
pub(crate) use input::{
    command::{Leaver, MAILBOX_CAPACITY, MoveOrder, MoveProgress, PlayerJoin, Purpose, RoomCommand, SeatEntry, Stop},
    mailbox::{Mailbox, WeakMailbox},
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
    pub(crate) stop: watch::Receiver<Option<Stop>>,
}

/// A room and the state of its task.
pub(crate) struct RoomActor {
    /// The game's state and hooks.
    room: Box<dyn HostedRoom>,
    /// What hooks may use, including the state of saves, requests and the game's timers.
    context: RoomContext,
    /// Leads to the [`RoomCore`], which other tasks read too.
    handle: RoomHandle,
    /// The backend, the lease and all else that the rooms of this server share.
    env: Arc<Environment>,
    /// Commands and stop requests from outside, and effects from hooks and handles.
    receivers: RoomReceivers,
    /// The deadlines of the loop, except those of `empty`.
    timers: Timers,
    /// Output that waits for the lease, a patch or a save.
    gate: Gate,
    /// Changes to the registry's record that are not stored yet.
    record: Record,
    /// Seats that wait for their players.
    absent: AbsentPlayers,
    /// Whether and when the room ends or sleeps without players.
    empty: EmptyRoom,
    /// The restore or move in progress.
    transfer: Transfer,
    /// `None` if this type makes no copies.
    copying: Option<Box<Copying>>,
    /// Calls to the registry and the hooks' futures. Their results return as items.
    work: Background,
    /// Tells other rooms which of their answers they may forget.
    receipts: Receipts,
    /// The type's settings for saves and sleep, read once.
    saving: SaveConfig,
    /// `None` unless the room runs a script.
    script: Option<Scripted>,
    /// Whether the shared view fails, and since when.
    view_health: ViewHealth,
    /// Lists a failing view in the server's status until it is dropped.
    view_problem: Option<ProblemGuard>,
    /// Whether `on_create` or `restore` has succeeded. Until then, `room` is only what its factory has returned.
    has_state: bool,
    /// Counts the room towards the server's memory from then on.
    in_memory: Option<Counted>,
    /// Any step may set it. The loop takes it after the current item, and returns.
    ending: PendingEnd,
}

/// The seats of players that are not connected.
#[derive(Default)]
struct AbsentPlayers {
    /// Each seat's grace period. In the registry these seats have no deadline, since one there cannot be extended.
    away: BTreeMap<SeatId, Countdown>,
    /// Seats of reconnecting players, while the registry verifies their session tokens.
    returning: BTreeSet<SeatId>,
    desertion: Desertion,
    /// Pending rollback notifications; `Some` if the restored state may be older than the state that players last saw.
    rollback: Option<Rollback>,
    /// Whether the room has been repaired or restored from a backup, and has had no connected player since.
    awaits_first_return: bool,
}

impl AbsentPlayers {
    /// The grace period of each seat, except seats with a reconnect in progress.
    fn grace_periods(&mut self) -> impl Iterator<Item = (&SeatId, &mut Countdown)> {
        self.away.iter_mut().filter(|(seat, _)| !self.returning.contains(seat))
    }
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
    /// What the room was restored from, and when. Only set on a backend that can lose data.
    origin: Option<(RunOrigin, Instant)>,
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
        let core = handle.core();
        // `saving` is game code and may panic.
        let saving = guard_call(HookOf(handle.room_type(), "saving"), || room.hooks().saving()).unwrap_or_default();
        let saving = saving.of_kind(core.saved_type.kind());
        if let Err(problem) = saving.check() {
            log_limited!(error, room_type = %handle.room_type(), "{problem}");
        }
        Self {
            timers: Timers::new(core.config.tick_rate, saving.snapshot_interval.unwrap_or(env.host.snapshot_interval)),
            copying: Copying::new(&env, handle.core_arc(), saving),
            gate: Gate::new(core, room.is_game()),
            record: Record { is_locked: core.is_locked(), ..Record::default() },
            absent: AbsentPlayers::default(),
            empty: EmptyRoom::new(WhenEmpty::new(core.config.auto_dispose, saving.sleep_after)),
            transfer: Transfer::default(),
            work: Background::new(RunningWork::new(watched, Arc::clone(&env))),
            receipts: Receipts::default(),
            script: env.host.script_types.get(handle.room_type()).map(Scripted::new),
            view_health: ViewHealth::default(),
            view_problem: None,
            has_state: false,
            in_memory: None,
            ending: PendingEnd::default(),
            saving,
            room,
            context,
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
        self.start_game_timers();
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
                self.copy_soon();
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
            activity = item.activity(self.context.hooks_begun);
            self.handle_item(item).await;
        }
    }

    /// Handles a stop request. If the room is to be parked, first drains the mailbox and waits for background work.
    async fn finish(&mut self, stop: Stop) -> Result<Stop, Ended> {
        if stop == Stop::Park {
            if self.env.host.lost_rooms.is_outage.load(Ordering::Relaxed) {
                self.note_waiting_state();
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
        self.push_update();
        Ok(())
    }

    async fn next(&mut self, stopped: Pin<&mut impl Future<Output = Stop>>) -> Item {
        self.empty.plan(self.core().player_count() > 0, Instant::now);
        self.timers.grace = self.absent.grace_periods().map(|(_, grace)| grace.earliest_end()).min();
        self.plan_desertion();
        let may_go_on = !self.context.saves.must_pause(Instant::now, || self.gate.held_bytes());
        if self.context.timers.take_change() {
            self.plan_game_timer();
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
                    timer = self.timers.next(&self.empty), if may_go_on => Item::Timer(timer),
                    (name, player) = self.context.silence_timers.next(), if may_go_on => Item::Silence(name, player),
                    Some(command) = mailbox.recv(), if may_go_on => Item::Command(command),
                }
            } => item,
        };
        if let Some(paused_at) = paused_at {
            self.timers.pause = paused_at.elapsed();
            self.timers.resume_after_pause();
        } else if matches!(item, Item::Timer(Timer::Game)) {
            self.note_late_game_timer();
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
        self.view_health.ticked();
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
            self.copy_soon();
        }
        // Flush the batched socket writes now, because handling the item may be slow. Skip the flush if the item is a
        // player's message, which is likely to add more writes to the batch.
        if matches!(item, Item::Command(RoomCommand::Message { .. })) {
            write_batch::write_if_due();
        } else {
            write_batch::write();
        }
        if item.may_begin_hook() && self.needs_copy_before_hook() {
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
                self.context.expire_requests();
                self.send_receipts();
                Box::pin(self.perform(self.context.saves.interval_passed())).await;
                let bytes = self.core().stats.lock().state_bytes;
                self.timers.group_snapshots(&self.env.host.snapshot_groups, bytes.unwrap_or(usize::MAX));
            }
            Item::Timer(Timer::EarlySnapshot) => Box::pin(self.perform(self.context.saves.interval_passed())).await,
            Item::Timer(Timer::Game) => Box::pin(self.fire_game_timer()).await,
            Item::Timer(Timer::Sleep) => Box::pin(self.try_to_sleep()).await,
            Item::Timer(Timer::Unused) => Box::pin(self.remove_if_unused()).await,
            Item::Timer(Timer::Copy) => self.copy().await,
            Item::Timer(Timer::Grace) => Box::pin(self.remove_expired()).await,
            Item::Timer(Timer::Deserted) => Box::pin(self.mark_deserted()).await,
            Item::Timer(Timer::Acknowledge) => {
                self.timers.acknowledge = None;
                self.gate.inputs.is_overdue = true;
            }
            Item::Timer(Timer::Vacancy) => self.ask_vacancy(),
            // These timers only wake the loop, which sends due patches and messages after every item.
            Item::Timer(Timer::Patch | Timer::Flush) => {}
            Item::Silence(name, player_id) => Box::pin(self.fire_silence_timer(&name, player_id)).await,
            Item::Command(command) => self.handle_command(command).await,
        }
    }

    async fn handle_done(&mut self, done: Done) {
        match done {
            Done::Updated { update, answer } => self.updated(update, answer),
            Done::Written(reason, answer) => {
                let steps = self.context.saves.written(reason, answer);
                self.perform(steps).await;
                if reason == Reason::Periodic {
                    self.send_receipts();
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
            Done::Vacant(answer) => self.vacant(&answer),
            Done::Worked(output) => {
                let WorkOutput { outcome, mut progress } = *output;
                self.context.blame.set_cause(progress.cause.take());
                progress.finish();
                self.work_done(outcome).await;
            }
            Done::Answered(open, asked) => self.answered(*open, asked).await,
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
                self.gate.inputs.report_after(self.context.saves.inputs(), message.set_handled());
            }
            RoomCommand::Forwarded(item) => Box::pin(self.handle_forwarded(item)).await,
            RoomCommand::Remote { message_type, data, .. }
                if message_type == REMOTE_REQUEST && !self.room.is_game() =>
            {
                self.context.reject_remote_request(data);
            }
            RoomCommand::Remote { message_type, data, player_id } => {
                if self.empty.awaits_first_use() {
                    Box::pin(self.note_first_message()).await;
                }
                self.empty.linger(Instant::now());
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
        if let Some(reason) = self.context.loss.take() {
            self.ending.set(Ended::Lost(reason));
        }
        self.ending.has_left()
    }

    async fn apply_effect(&mut self, effect: Effect) {
        match effect {
            Effect::Remove { player_id, reason } => {
                self.kick_spectator(&player_id, &reason);
                Box::pin(self.kick_with_ending(&player_id, &reason)).await;
            }
            Effect::Dispose { reason } => self.ending.set(Ended::Disposed(reason)),
            Effect::Save => self.context.saves.request(),
            Effect::Report(_, error) => self.check(Err(error)).await,
            Effect::SaveAgain => Box::pin(self.save_again()).await,
            Effect::Copy => self.copy_soon(),
            Effect::Inspect(reply) => _ = reply.send(self.next_snapshot()),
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
