//! Runs one room without a server or a real clock, for testing game rules.

use std::{
    collections::BTreeMap,
    fmt,
    ops::{Deref, DerefMut},
    sync::Arc,
    time::Duration,
};

use futures_util::FutureExt;
use serde_json::Value;

use super::{requests::TestRequests, seen::Seen, warnings::Warnings, work::TestWork};
use crate::{
    clock::Clock,
    game::{Room, definition::Settings, hosted::Hosted, saved},
    host::SharedValues,
    model::{KeptLogin, Login, Metadata, PlayerId, SavedLogins},
    protocol::message::MISSED,
    room::{
        Connection, DisconnectCause, Effect, HostedRoom, Outgoing, Player, Problem, Received, ReliableTypes,
        RoomContext, RoomError, RoomHooks, SavedPlayer, SendQueue, Stage, connect, left_message,
    },
};

/// The time at which a test begins.
pub(super) const START_MS: u64 = 1_000_000;

/// Runs a room and its players without a server. Time passes only in [`advance`](Self::advance).
///
/// Dereferences to the game's room, so `room.score` reads the room's field. Hooks, messages and state updates work as
/// on a server. An operation that is impossible on a server fails the test.
///
/// ```
/// # use std::time::Duration;
/// # use roomraft::{game::TestRoom, prelude::*};
/// #[derive(Default, Serialize, Deserialize)]
/// struct Countdown {
///     left: f32,
/// }
///
/// impl Room for Countdown {
///     type Input = ();
///     const CONFIG: RoomConfig = RoomConfig::new().tick_rate(20);
///
///     fn on_create(&mut self, _: &mut RoomContext, _: Value) -> Result<(), RoomError> {
///         self.left = 10.0;
///         Ok(())
///     }
///
///     fn on_tick(&mut self, ctx: &mut RoomContext, dt: f32) {
///         self.left -= dt;
///         if self.left <= 0.0 {
///             ctx.dispose("the time is over");
///         }
///     }
/// }
///
/// let mut room = TestRoom::<Countdown>::new().strict();
/// let ada = room.join("ada");
/// room.advance(Duration::from_secs(9));
/// assert!(room.left < 1.1 && room.ended().is_none());
/// assert!(room.sees(&ada)["left"].as_f64() < Some(1.1));
/// room.advance(Duration::from_secs(2));
/// assert_eq!(room.ended(), Some("the time is over"));
/// ```
pub struct TestRoom<R: Room> {
    hosted: Hosted<R>,
    pub(super) stage: Stage,
    clock: Clock,
    shared: Arc<SharedValues>,
    pub(in crate::game) players: BTreeMap<PlayerId, Seen>,
    /// What each player gets who was away when it was kicked, or when the room ended.
    endings: BTreeMap<PlayerId, Vec<Outgoing>>,
    /// The login that each player gets on joining, by player name.
    logins: BTreeMap<String, Login>,
    pub(in crate::game) requests: TestRequests,
    work: TestWork,
    /// The rooms that [`restart`](Self::restart) has replaced, while their work goes on.
    predecessors: Vec<(Hosted<R>, Stage, TestWork)>,
    since_tick: Duration,
    /// The sub-millisecond remainder of the elapsed time, which the clock cannot represent.
    ahead_of_clock: Duration,
    ended: Option<String>,
    warnings: Warnings,
}

impl<R: Room> Default for TestRoom<R> {
    fn default() -> Self {
        Self::new()
    }
}

impl<R: Room> TestRoom<R> {
    /// Creates a room without options.
    ///
    /// # Panics
    /// If the room's `CONFIG` is not valid, or `on_create` refuses.
    pub fn new() -> Self {
        Self::create(Value::Null)
    }

    /// Creates a room and passes `options` to its `on_create`.
    ///
    /// # Panics
    /// As [`new`](Self::new).
    pub fn create(options: Value) -> Self {
        Self::builder().create(options)
    }

    /// Creates a [named room](crate::guide::lasting_rooms#named-rooms) with this key.
    ///
    /// # Panics
    /// As [`new`](Self::new), and if the key is not valid.
    pub fn named(key: &str) -> Self {
        Self::builder().named(key)
    }

    /// Creates a room as a [queue](crate::guide::matchmaking) would for these teams. Add the players with
    /// [`try_join_team`](Self::try_join_team).
    ///
    /// # Panics
    /// As [`new`](Self::new).
    pub fn of_queue(queue: &str, teams: &[&[&str]]) -> Self {
        Self::builder().of_queue(queue, teams)
    }

    pub(super) fn create_with(
        shared: Arc<SharedValues>,
        key: Option<&str>,
        options: Value,
        match_label: Option<Value>,
    ) -> Self {
        let mut room = Self::bare(key, shared, Clock::manual(START_MS));
        room.stage.set_metadata(room.stage.context.metadata().with_match_label(match_label));
        let created = room.call(|hosted, ctx| now(hosted.on_create(ctx, options)));
        assert!(created.is_ok(), "on_create refused: {created:?}");
        room
    }

    pub(super) fn bare(key: Option<&str>, shared: Arc<SharedValues>, clock: Clock) -> Self {
        let problem = R::CONFIG.problem();
        assert_eq!(problem, None, "the room's CONFIG is not valid");
        let mut stage =
            Stage::new(R::CONFIG, key, clock.clone(), Arc::clone(&shared)).unwrap_or_else(|error| panic!("{error}"));
        stage.context.orders_steps_by_id = true;
        Self {
            hosted: Hosted::default(),
            stage,
            clock,
            shared,
            players: BTreeMap::new(),
            endings: BTreeMap::new(),
            logins: BTreeMap::new(),
            requests: TestRequests::default(),
            work: TestWork::default(),
            predecessors: Vec::new(),
            since_tick: Duration::ZERO,
            ahead_of_clock: Duration::ZERO,
            ended: None,
            warnings: Warnings::default(),
        }
    }

    /// Makes every [warning](Self::warnings) fail the test, for example when a server could not save the state.
    ///
    /// # Panics
    /// If the room already has a warning.
    #[must_use]
    pub fn strict(mut self) -> Self {
        self.warnings.make_strict();
        self
    }

    /// Shares a value with the room, like [`share`](crate::room::DistributedRoomManager::share) on a server. For
    /// `on_create` and `on_restore`, use the [`builder`](Self::builder).
    pub fn share<T: Send + Sync + 'static>(&mut self, value: T) {
        self.shared.insert(value);
    }

    /// Sets the [login](Player::login) for this player's future joins. Default: anonymous.
    pub fn set_login(&mut self, name: &str, login: Login) {
        self.logins.insert(name.to_owned(), login);
    }

    /// Joins a player to the room.
    ///
    /// # Panics
    /// If the room rejects the player: see [`try_join`](Self::try_join).
    pub fn join(&mut self, name: &str) -> PlayerId {
        match self.try_join(name, Value::Null) {
            Ok(id) => id,
            Err(error) => panic!("{name} was refused: {error}"),
        }
    }

    /// Tries to join a player with the given data. One that is in the room already [reconnects](Self::reconnect).
    ///
    /// # Errors
    /// Fails if the room is full or locked, or if `admit`, `check_join` or `on_join` returns an error.
    ///
    /// # Panics
    /// If the name is not a valid player id.
    pub fn try_join(&mut self, name: &str, data: Value) -> Result<PlayerId, RoomError> {
        self.enter(name, data, None)
    }

    /// Tries to join a player that a [queue](crate::guide::matchmaking) has assigned to `team`. See
    /// [`try_join`](Self::try_join).
    pub fn try_join_team(&mut self, name: &str, data: Value, team: usize) -> Result<PlayerId, RoomError> {
        self.enter(name, data, Some(team))
    }

    fn enter(&mut self, name: &str, data: Value, team: Option<usize>) -> Result<PlayerId, RoomError> {
        let Ok(id) = PlayerId::new(name) else { panic!("{name:?} is not a valid player id") };
        if self.stage.context.player(&id).is_some() {
            self.reconnect(&id);
            return Ok(id);
        }
        if self.stage.context.is_full() {
            return Err("the room is full".into());
        }
        if self.stage.context.is_locked() {
            return Err("the room is locked".into());
        }
        let login = match self.logins.get(name) {
            Some(Login::User(profile)) => KeptLogin::user(&id, profile),
            Some(Login::Anonymous) | None => KeptLogin::Anonymous,
            Some(Login::Unknown) => KeptLogin::Unknown,
        };
        let admission = self.run_admission(&id, &data, &login, team).map_err(|error| error.to_string())?;
        let (player, queue) = self.stage.enter(id.clone(), data, team);
        player.set_login(login);
        player.set_admission(Some(admission));
        self.players.insert(id.clone(), Seen::new(queue));
        self.endings.remove(&id);
        assert_eq!(self.ended, None, "the room has ended");
        let before = self.fingerprint();
        let joined = self.stage.join(|ctx| now(self.hosted.on_join(ctx, &player)));
        player.set_admission(None);
        if joined.is_err() {
            self.stage.remove(&id);
            self.players.remove(&id);
            if self.fingerprint() != before {
                let advice = "the change stays and `on_leave` is not called, so refuse in `check_join`";
                self.warnings.add(format!("`on_join` changed the state and then refused the player: {advice}"));
            }
        }
        self.settle_and_check();
        joined.map(|()| id)
    }

    /// Sends an input from a player. If `on_input` returns an error, the player [receives](Self::heard) it as `$error`.
    pub fn say(&mut self, player: &PlayerId, input: R::Input) {
        let player = self.player(player);
        self.call(|hosted, ctx| hosted.take_input(ctx, &player, Ok(input)));
    }

    /// Makes a player leave the room.
    pub fn leave(&mut self, player: &PlayerId) {
        if let Some(seen) = self.players.get_mut(player) {
            seen.leave();
        }
        self.run_on_leave(player, "left");
        self.settle_and_check();
    }

    /// Disconnects a player. The seat is kept, and never expires in a test room.
    pub fn disconnect(&mut self, player: &PlayerId) {
        let player = self.player(player);
        player.disconnect(DisconnectCause::Broken);
        self.report(|hosted, ctx| now(hosted.on_player_disconnected(ctx, &player)));
    }

    /// Reconnects a player. It then [hears](Self::heard) the [reliable messages](Room::RELIABLE_MESSAGES) that it has missed.
    /// If it was kicked meanwhile, or the room has ended, it also gets the last state and `$left`, and no hook runs.
    pub fn reconnect(&mut self, id: &PlayerId) {
        if let Some(packets) = self.endings.remove(id) {
            let (connection, queue) = Connection::new(packets.len());
            for packet in packets {
                connection.send(packet);
            }
            return self.set_queue(id, queue);
        }
        let player = self.player(id);
        let queue = connect(&player);
        self.set_queue(id, queue);
        self.report(|hosted, ctx| now(hosted.on_player_reconnected(ctx, &player)));
    }

    /// Of the messages that the test has not asked for yet, only reliable ones outlast a connection.
    fn set_queue(&mut self, id: &PlayerId, queue: SendQueue) {
        let Some(seen) = self.players.get_mut(id) else {
            self.players.insert(id.clone(), Seen::new(queue));
            return;
        };
        seen.read();
        seen.heard.retain(|(heard, _)| heard == MISSED || ReliableTypes::of(R::RELIABLE_MESSAGES).has(heard));
        seen.reconnect(queue);
    }

    /// Advances the clock, running all ticks, timers and retries of services that become due.
    pub fn advance(&mut self, time: Duration) {
        let mut left = time;
        while let Some(step) = self.next_retry_in().filter(|step| *step < left) {
            self.run_for(step);
            left -= step;
        }
        self.run_for(left);
    }

    fn run_for(&mut self, time: Duration) {
        let mut left = time;
        let period = Duration::from_secs(1).checked_div(R::CONFIG.tick_rate);
        while self.ended.is_none() {
            let tick = period.map(|period| period.saturating_sub(self.since_tick));
            let timer = self.stage.context.next_timer_in().map(|wait| wait.saturating_sub(self.ahead_of_clock));
            let Some(step) = tick.into_iter().chain(timer).min().filter(|step| *step <= left) else { break };
            self.pass(step);
            left -= step;
            if let Some((name, data)) = self.stage.context.take_due_timer() {
                self.hosted.room.on_timer(&mut self.stage.context, &name, data);
            } else if let Some(period) = period {
                self.since_tick = Duration::ZERO;
                self.hosted.tick(&mut self.stage.context, period.as_secs_f32());
            }
            self.settle();
            self.call_services();
            self.time_out_requests();
        }
        self.pass(left);
        self.time_out_requests();
        self.settle_and_check();
    }

    fn pass(&mut self, time: Duration) {
        let passed = self.ahead_of_clock + time;
        self.clock.advance(passed);
        self.ahead_of_clock = Duration::new(0, passed.subsec_nanos() % 1_000_000);
        self.since_tick += time;
    }

    /// Simulates a migration: saves and restores the room, then reconnects its players.
    ///
    /// # Panics
    /// If the state cannot be saved or restored.
    pub fn restart(&mut self) {
        let context = self.context();
        let saved = context.as_last_save(|| saved::as_text(&self.hosted.room, None, self.hosted.versions(), context));
        let saved = saved.unwrap_or_else(|error| panic!("the state cannot be saved: {error}")).value;
        let mut next = Self::bare(self.context().key().as_deref(), Arc::clone(&self.shared), self.clock.clone());
        self.warnings.check_saving(&self.hosted.room);
        next.warnings = std::mem::take(&mut self.warnings);
        self.collect_responses();
        next.requests = self.requests.restarted();
        next.stage.set_metadata(self.stage.context.metadata());
        if self.stage.context.is_locked() {
            next.stage.context.lock();
        }
        next.logins = std::mem::take(&mut self.logins);
        let players = self.stage.context.players();
        next.players.extend(players.iter().filter_map(|player| self.players.remove_entry(player.id())));
        next.endings = std::mem::take(&mut self.endings);
        next.players.extend(next.endings.keys().filter_map(|id| self.players.remove_entry(id)));
        next.restore(
            &saved,
            players.iter().map(|player| SavedPlayer::of(player, true)).collect(),
            &Player::logins(&players),
        );
        let Self { hosted, stage, work, predecessors, .. } = std::mem::replace(self, next);
        self.predecessors = predecessors;
        self.predecessors.push((hosted, stage, work));
        self.continue_work_after_end();
    }

    /// Restores a saved state and reconnects the players.
    pub(in crate::game) fn restore(&mut self, saved: &str, players: Vec<SavedPlayer>, logins: &SavedLogins) {
        for SavedPlayer { id, seat_id, data, counts } in players {
            let (player, queue) = self.stage.enter(id.clone(), data, seat_id.team());
            self.set_queue(&id, queue);
            player.set_login(logins.on_seat(seat_id));
            player.disconnect(DisconnectCause::RoomRestored);
            player.set_counts(counts.unwrap_or_default());
            player.await_return();
        }
        let players = self.stage.context.players();
        let restored = self.call(|hosted, ctx| now(hosted.restore_text(ctx, saved)));
        restored.unwrap_or_else(|error| panic!("the saved state cannot be restored: {error}"));
        for player in &players {
            self.reconnect(player.id());
        }
    }

    /// Returns the type and data of each message that a player has received since the last call, except state updates.
    pub fn heard(&mut self, player: &PlayerId) -> Vec<(String, Value)> {
        self.collect_responses();
        let Some(seen) = self.players.get_mut(player) else { return Vec::new() };
        seen.read();
        std::mem::take(&mut seen.heard)
    }

    /// Returns the binary messages that a player has received since the last call.
    pub fn heard_binary(&mut self, player: &PlayerId) -> Vec<Vec<u8>> {
        let Some(seen) = self.players.get_mut(player) else { return Vec::new() };
        seen.read();
        std::mem::take(&mut seen.binary)
    }

    /// Returns the room's state as a player sees it; null if the player has not joined, or has [left](Self::leave).
    pub fn sees(&mut self, player: &PlayerId) -> &Value {
        self.seen(player, |seen| &seen.shown.state)
    }

    /// Returns the player's private view, from [`view_for`](Room::view_for).
    pub fn sees_alone(&mut self, player: &PlayerId) -> &Value {
        self.seen(player, |seen| &seen.shown.own)
    }

    /// Returns the problems that would occur on a server or in a browser: a rejected join that changed the state, an
    /// integer that JavaScript rounds, a NaN, a state that cannot be saved, an exceeded limit. Each warning is also
    /// printed to standard error, and fails a [`strict`](Self::strict) test.
    pub fn warnings(&self) -> &[String] {
        &self.warnings.texts
    }

    /// Why the room has ended, if it has.
    pub fn ended(&self) -> Option<&str> {
        self.ended.as_deref()
    }

    /// The context that hooks receive, with the room's players, metadata and lock state.
    pub fn context(&self) -> &RoomContext {
        &self.stage.context
    }

    fn seen(&mut self, player: &PlayerId, part: fn(&Seen) -> &Value) -> &Value {
        static NOTHING: Value = Value::Null;
        let Some(seen) = self.players.get_mut(player) else { return &NOTHING };
        seen.read();
        part(seen)
    }

    pub(in crate::game) fn player(&self, id: &PlayerId) -> Player {
        match self.stage.context.player(id) {
            Some(player) => player,
            None => panic!("{id} is not in the room"),
        }
    }

    /// Calls a hook, then applies its effects.
    pub(super) fn call<T>(&mut self, hook: impl FnOnce(&mut Hosted<R>, &mut RoomContext) -> T) -> T {
        assert_eq!(self.ended, None, "the room has ended");
        let outcome = hook(&mut self.hosted, &mut self.stage.context);
        self.settle_and_check();
        outcome
    }

    /// Like `call`, but asserts that the hook succeeds.
    pub(in crate::game) fn report(
        &mut self,
        hook: impl FnOnce(&mut Hosted<R>, &mut RoomContext) -> Result<(), RoomError>,
    ) {
        let outcome = self.call(hook);
        assert!(outcome.is_ok(), "a hook has failed: {outcome:?}");
    }

    /// Captures the room's state, lock and metadata, to detect whether a rejected join changed them.
    fn fingerprint(&self) -> (Option<Value>, bool, Metadata) {
        (serde_json::to_value(&self.hosted.room).ok(), self.context().is_locked(), self.context().metadata())
    }

    fn settle_and_check(&mut self) {
        self.settle();
        self.call_services();
        self.warnings.check_saving(&self.hosted.room);
    }

    fn settle(&mut self) {
        self.continue_work_after_end();
        if self.ended.is_some() {
            return;
        }
        self.stage.context.answers_queued();
        self.stage.context.writes.begin_hook(false);
        while let Some(effect) = self.stage.effect() {
            match effect {
                Effect::Remove { player_id, reason } => {
                    self.send_ending(&player_id, &reason);
                    self.run_on_leave(&player_id, &reason);
                }
                Effect::Dispose { reason } => {
                    self.run_disposal(reason);
                    return;
                }
                Effect::Save => {
                    let saved = saved::saved(&self.hosted.room, self.hosted.versions()).map(|saved| saved.value);
                    let restored = saved.and_then(|saved| saved::restored::<R>(&Settings::of::<R>(), saved)).map(drop);
                    assert!(restored.is_ok(), "the state cannot be saved and restored: {restored:?}");
                }
                Effect::Work(work) => self.work.push(work),
                Effect::Request(_) | Effect::Answer(_) => self.requests.add(effect, self.clock.boot()),
                // A test need not define every service of its game.
                Effect::Report(problem, error) if problem != Problem::MissingService => {
                    self.warnings.add(error.to_string());
                    self.stage.context.writes.begin_hook(true);
                    self.hosted.room.on_error(&mut self.stage.context, &error);
                    self.stage.context.writes.begin_hook(false);
                }
                // Nothing to do: updates are already applied to the context, and a test has no other room to send to.
                Effect::Report(..)
                | Effect::Update(_)
                | Effect::SendToRoom(_)
                | Effect::Inspect(_)
                | Effect::SaveAgain
                | Effect::Copy => {}
            }
        }
        if self.do_work() {
            return self.settle();
        }
        self.show();
        if self.stage.has_effects() {
            self.settle();
        }
    }

    fn show(&mut self) {
        let shown = self.hosted.show_state(&mut self.stage.context, false);
        assert!(shown.is_ok(), "the state cannot be shown: {shown:?}");
    }

    fn run_disposal(&mut self, reason: String) {
        self.stage.set_disposed(&reason);
        self.show();
        let players = self.stage.context.players();
        for player in &players {
            self.send_ending(player.id(), &reason);
        }
        for player in &players {
            self.run_on_leave(player.id(), &reason);
        }
        let ended = now(self.hosted.on_dispose(&mut self.stage.context));
        assert!(ended.is_ok(), "on_dispose has failed: {ended:?}");
        while let Some(effect) = self.stage.effect() {
            match effect {
                Effect::Work(work) => self.work.push(work),
                other => self.requests.add(other, self.clock.boot()),
            }
        }
        self.ended = Some(reason);
        self.continue_work_after_end();
    }

    /// Polls the futures that hooks have started. Returns whether any completed.
    fn do_work(&mut self) -> bool {
        let outputs = self.work.poll();
        let is_done = !outputs.is_empty();
        for output in outputs {
            let done = self.hosted.on_work_done(&mut self.stage.context, output);
            assert!(done.is_ok(), "{done:?}");
        }
        is_done
    }

    fn continue_work_after_end(&mut self) {
        self.predecessors.retain_mut(|(hosted, stage, work)| {
            work.continue_after_end(hosted, stage, false, &mut self.warnings);
            !work.is_empty()
        });
        if self.ended.is_some() {
            for effect in self.work.continue_after_end(&mut self.hosted, &mut self.stage, true, &mut self.warnings) {
                self.requests.add(effect, self.clock.boot());
            }
        }
    }

    /// Sends a player the last state and `$left`, or keeps them for its return.
    fn send_ending(&mut self, id: &PlayerId, reason: &str) {
        // Otherwise the views would count as unchanged since they were last shown.
        self.stage.context.hooks_begun += 1;
        let ctx = &self.stage.context;
        let Some(player) = ctx.player(id) else { return };
        let [state, own] = [None, Some(&player)].map(|of| self.hosted.last_view(ctx, of));
        let views = state.packet().into_iter().chain(own.packet()).filter(|_| own.received != Received::Nothing);
        let (recent, left) = (player.last_recent().unless_empty(), left_message(player.room_id(), reason, false));
        if player.connected() {
            for packet in views.chain([&left]) {
                player.send_outgoing(packet);
            }
        } else {
            self.endings.insert(id.clone(), views.cloned().chain(recent).chain([left]).collect());
        }
    }

    fn run_on_leave(&mut self, id: &PlayerId, reason: &str) {
        if let Some(player) = self.stage.remove(id) {
            let left = now(self.hosted.on_leave(&mut self.stage.context, &player, reason));
            assert!(left.is_ok(), "on_leave has failed: {left:?}");
        }
    }
}

/// Polls a hook's future once and returns the result. The hooks of a `Room` are synchronous.
pub(super) fn now<T>(hook: impl Future<Output = T>) -> T {
    match hook.now_or_never() {
        Some(outcome) => outcome,
        None => unreachable!("the hooks of a game's room do not wait"),
    }
}

impl<R: Room> Deref for TestRoom<R> {
    type Target = R;

    fn deref(&self) -> &R {
        &self.hosted.room
    }
}

impl<R: Room> DerefMut for TestRoom<R> {
    fn deref_mut(&mut self) -> &mut R {
        &mut self.hosted.room
    }
}

impl<R: Room + fmt::Debug> fmt::Debug for TestRoom<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TestRoom").field("room", &self.hosted.room).field("ended", &self.ended).finish_non_exhaustive()
    }
}

#[cfg(test)]
#[path = "room_tests.rs"]
mod tests;
