//! The `Room` that passes each hook to a script.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use serde::{Deserialize, Deserializer, Serialize, de};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{
    built_ins::SavedClock,
    engine::{
        Argument::{self, Flag, IsConnected, Json, Number, Text, Undefined},
        Engine,
    },
    entry::Entry,
    fault::{Fault, FaultKind},
    hook::Hook,
    limits::{self, DEPTH_MAX, from_player},
    request,
    rules::Rules,
    second_play::SecondPlay,
    type_metrics::MemoryShare,
};
use crate::{
    adapter::AdapterError,
    game::{Room, Step, definition::ScriptNotes},
    model::{Login, PlayerId},
    platform::process::thread_cpu_time,
    room::{Player, RequestError, RoomContext, RoomError, RoomRequest},
    util::{json_nesting::depth_of, rate::Budget, test_mode},
};

/// The search for a value that cannot be saved takes at most a tenth of a room's time, and 100 ms at once.
const CHECK_PAUSE_FACTOR: u32 = 10;
const CHECK_BURST: Duration = Duration::from_secs(1);

/// Serde sees only the data: a running room is first [`written`](Self::written). Deserializing starts no engine, because
/// each save does it as a check.
#[derive(Default, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct ScriptRoom {
    /// Without `json` once there is an engine.
    pub(super) saved: SavedRoom,
    /// The notes of `saved.json`, until the restore.
    #[serde(skip)]
    pub(super) notes: Value,
    #[serde(skip)]
    pub(super) rules: Option<Arc<Rules>>,
    #[serde(skip)]
    engine: Option<Engine>,
    #[serde(skip)]
    memory: Option<MemoryShare>,
    #[serde(skip)]
    checks: Budget,
    #[serde(skip)]
    second_play: Option<Box<SecondPlay>>,
}

#[derive(Default, Clone, Serialize, Deserialize)]
pub(super) struct SavedRoom {
    /// The top-level names that `state()` had. A restore fills in only others, so a deleted field stays deleted.
    pub(super) fields: BTreeSet<String>,
    /// In the order of joining.
    pub(super) players: Vec<PlayerId>,
    /// `room.state`. As text, it keeps the order of its keys wherever a snapshot becomes a `Value`.
    #[serde(deserialize_with = "object_text")]
    pub(super) json: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) clock: Option<SavedClock>,
}

#[derive(Deserialize)]
pub(crate) struct Input {
    #[serde(rename = "type")]
    name: String,
    data: Value,
}

impl Room for ScriptRoom {
    type Input = Input;

    fn on_create(&mut self, ctx: &mut RoomContext, options: Value) -> Result<(), RoomError> {
        self.start(ctx, Hook::OnCreate, None)?;
        let options = ctx.key_order.write(&options)?;
        self.run(ctx, Hook::OnCreate.into(), |engine| engine.run("create", &[Json(&options)]))
    }

    fn on_restore(&mut self, ctx: &mut RoomContext) -> Result<(), RoomError> {
        let SavedRoom { fields, players, json, clock } = std::mem::take(&mut self.saved);
        self.start(ctx, Hook::OnRestore, clock)?;
        // An imported room may have other players than its state names.
        let mut present = ctx.players();
        present.sort_by_cached_key(|player| players.iter().position(|id| id == player.id()).unwrap_or(usize::MAX));
        for player in &present {
            self.add_player(ctx, Hook::OnRestore, player, &serde_json::to_string(&player.ordered_data())?)?;
        }
        let known = json!(fields).to_string();
        if ctx.release.carried.is_some() {
            self.saved.fields.extend(fields);
        }
        let notes = self.notes.take().to_string();
        let class_fields = json!(self.rules.as_ref().map(|rules| &rules.class_fields)).to_string();
        let arguments = [Json(&json), Json(&known), Json(&notes), Json(&class_fields)];
        self.run(ctx, Hook::OnRestore.into(), |engine| engine.run_restore(Hook::OnRestore, "restore", &arguments))
    }

    // `check_join` cannot lend the context, so `checkJoin` runs here.
    fn on_join(&mut self, ctx: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        self.add_player(ctx, Hook::OnJoin, player, &from_player("playerData", player.ordered_data().in_order())?)?;
        self.player_hook(ctx, Hook::CheckJoin, player, None)?;
        let profile = player.admission().filter(Value::is_object).map(|profile| profile.to_string());
        self.player_hook(ctx, Hook::OnJoin, player, profile.as_deref().map(Json))
    }

    fn on_leave(&mut self, ctx: &mut RoomContext, player: &Player, reason: &str) {
        self.saved.players.retain(|id| id != player.id());
        _ = self.run(ctx, Hook::OnLeave.into(), |engine| engine.run("leave", &[id(player), Text(reason)]));
    }

    fn on_disconnect(&mut self, ctx: &mut RoomContext, player: &Player) {
        _ = self.player_hook(ctx, Hook::OnDisconnect, player, None);
    }

    fn on_reconnect(&mut self, ctx: &mut RoomContext, player: &Player) {
        // A login that the snapshot lacked is known again.
        let login = claims(&player.login());
        _ = self.run(ctx, Hook::OnReconnect.into(), |engine| engine.run("reconnect", &[id(player), Json(&login)]));
    }

    fn on_input(&mut self, ctx: &mut RoomContext, player: &Player, input: Input) -> Result<(), RoomError> {
        let arguments = [id(player), Text(&input.name), Json(&self.input_json(ctx, &input)?)];
        self.run(ctx, Entry::Input(&input.name), |engine| engine.run("input", &arguments))
    }

    fn on_request(&mut self, ctx: &mut RoomContext, player: &Player, input: Input) -> Result<Value, RoomError> {
        let arguments = [id(player), Text(&input.name), Json(&self.input_json(ctx, &input)?)];
        self.run(ctx, Entry::Input(&input.name), |engine| engine.answer("input", &arguments, "answer"))
    }

    fn on_remote_request(&mut self, ctx: &mut RoomContext, request: RoomRequest) -> Result<Value, RoomError> {
        let hook = Hook::OnRemoteRequest;
        if !self.has(hook) {
            let problem = "takes no requests of rooms or programs: it has no `onRemoteRequest`";
            return Err(request.failure(format!("room {} {problem}", ctx.id()).into()));
        }
        let sender = request.sender().map_or(Undefined, |sender| Text(sender.as_str()));
        let arguments = [Text(hook.name()), Text(request.request_type()), Json(&request.data().to_string()), sender];
        let mut is_refused = false;
        let answer = self.run(ctx, hook.into(), |engine| {
            engine
                .answer("hook", &arguments, "answer")
                .inspect_err(|fault| is_refused = fault.kind == FaultKind::Refused)
        });
        answer.map_err(|error| if is_refused { error } else { request.failure(error) })
    }

    fn on_restored_answer(&mut self, ctx: &mut RoomContext, sent: RoomRequest, result: Result<Value, RequestError>) {
        self.on_answer(ctx, &request::outcome(sent.request_type(), sent.data(), result));
    }

    fn on_step(&mut self, ctx: &mut RoomContext, player: &Player, step: Step) -> Result<(), RoomError> {
        let input = from_player("step", step.input.order.apply(&step.read()?))?;
        let arguments = [id(player), Json(&input), Number(step.seen()), Flag(step.is_repeated())];
        self.run(ctx, Hook::OnStep.into(), |engine| engine.run("step", &arguments))
    }

    fn on_missed_step(&mut self, ctx: &mut RoomContext, player: &Player) {
        _ = self.player_hook(ctx, Hook::OnMissedStep, player, None);
    }

    fn on_tick(&mut self, ctx: &mut RoomContext, dt: f32) {
        if !self.has(Hook::OnTick) {
            return self.find_unsavable(ctx, Hook::OnStep.into());
        }
        // A page that predicts computes the fixed step as a double.
        let dt = if ctx.tick() > 0 { 1.0 / f64::from(ctx.tick_rate()) } else { dt.into() };
        self.hook(ctx, Hook::OnTick, &[Number(dt)]);
    }

    fn on_timer(&mut self, ctx: &mut RoomContext, name: &str, data: Value) {
        // Only a timer that an operator has imported can have its data in another form than text.
        let data = if let Value::String(json) = data { json } else { data.to_string() };
        self.hook(ctx, Hook::OnTimer, &[Text(name), Json(&data)]);
    }

    fn on_remote_message(&mut self, ctx: &mut RoomContext, message_type: &str, data: Value) {
        self.hook(ctx, Hook::OnRemoteMessage, &[Text(message_type), Json(&data.to_string())]);
    }

    fn on_dispose(&mut self, ctx: &mut RoomContext) {
        self.hook(ctx, Hook::OnDispose, &[]);
    }

    fn on_error(&mut self, ctx: &mut RoomContext, error: &RoomError) {
        let is_refused = matches!(error, RoomError::Save(AdapterError::TooLarge { .. } | AdapterError::Rejected(_)));
        let error = json!({ "message": error.to_string(), "isRefusedSave": is_refused });
        self.hook(ctx, Hook::OnError, &[Json(&error.to_string())]);
    }

    // `direct` writes the views. The default would be the whole state, with all that is hidden.
    fn view(&self) -> impl Serialize {}
}

impl ScriptRoom {
    /// Returns a room without an engine that has this one's state, and the notes of that.
    pub(super) fn written(&self) -> Result<(Self, Option<ScriptNotes>), RoomError> {
        self.with_engine(Entry::Saving, |engine, rules| {
            let (json, notes) = engine.state_text()?;
            if let Some(second_play) = &self.second_play {
                second_play.compare_states(engine, rules);
            }
            let room = Self { saved: SavedRoom { json, clock: self.clock(), ..self.saved.clone() }, ..Self::default() };
            Ok((room, notes.finish(&rules.class_fields)))
        })
    }

    fn start(&mut self, ctx: &RoomContext, hook: Hook, clock: Option<SavedClock>) -> Result<(), RoomError> {
        let rules = self.rules.as_ref().ok_or(RoomError::Ended)?;
        let engine = Engine::start_at(&rules.program, Some(ctx.id().clone()), clock);
        self.engine = Some(engine.map_err(|fault| rules.report(Some(ctx.id()), hook.into(), fault))?);
        self.second_play = SecondPlay::begin();
        self.memory = Some(rules.metrics.memory_share());
        self.saved.fields.clone_from(&rules.fields);
        Ok(())
    }

    fn add_player(&mut self, ctx: &mut RoomContext, hook: Hook, player: &Player, data: &str) -> Result<(), RoomError> {
        self.saved.players.retain(|id| id != player.id());
        self.saved.players.push(player.id().clone());
        let login = claims(&player.login());
        let team = json!(player.team()).to_string();
        let arguments = [id(player), Json(data), Json(&login), Json(&team), IsConnected(player)];
        self.run(ctx, hook.into(), |engine| engine.run("addPlayer", &arguments))
    }

    pub(super) fn check_spectator(&mut self, ctx: &mut RoomContext, spectator: &Player) -> Result<(), RoomError> {
        if !self.has(Hook::CheckJoin) {
            return Ok(());
        }
        let data = from_player("playerData", spectator.ordered_data().in_order())?;
        let login = claims(&spectator.login());
        let arguments = [id(spectator), Json(&data), Json(&login)];
        self.run(ctx, Hook::CheckJoin.into(), |engine| engine.run("checkSpectator", &arguments))
    }

    fn on_answer(&mut self, ctx: &mut RoomContext, outcome: &str) {
        self.hook(ctx, Hook::OnAnswer, &[Json(outcome)]);
        // Also without the hook, because a restore repeats each request that the snapshot lists.
        ctx.save();
    }

    fn input_json(&self, ctx: &RoomContext, input: &Input) -> Result<String, RoomError> {
        limits::input(ctx.key_order.apply(&input.data), self.rules.as_ref().and_then(|rules| rules.max_input_bytes))
    }

    pub(super) fn clock(&self) -> Option<SavedClock> {
        self.engine.as_ref()?.saved_clock()
    }

    fn has(&self, hook: Hook) -> bool {
        self.rules.as_ref().is_some_and(|rules| rules.has(hook))
    }

    /// For a hook whose error is only logged.
    fn hook(&mut self, ctx: &mut RoomContext, hook: Hook, arguments: &[Argument]) {
        if self.has(hook) {
            _ = self.run(ctx, hook.into(), |engine| engine.run("hook", &[&[Text(hook.name())], arguments].concat()));
        }
    }

    fn player_hook(
        &mut self,
        ctx: &mut RoomContext,
        hook: Hook,
        player: &Player,
        more: Option<Argument>,
    ) -> Result<(), RoomError> {
        if !self.has(hook) {
            return Ok(());
        }
        let arguments = [&[Text(hook.name()), id(player)], more.as_slice()].concat();
        self.run(ctx, hook.into(), |engine| engine.run("playerHook", &arguments))
    }

    /// Calls the script, which may use `room` meanwhile.
    fn run<T: Serialize>(
        &mut self,
        ctx: &mut RoomContext,
        entry: Entry,
        mut call: impl FnMut(&Engine) -> Result<T, Fault>,
    ) -> Result<T, RoomError> {
        test_mode::note_call(ctx.id().as_str());
        self.restart_second_play(ctx);
        self.remove_absent_players(ctx, entry)?;
        let outcome = self.with_engine(entry, |engine, rules| {
            let outcome = self.play(engine, entry, |engine| {
                let _loan = engine.scope.borrow(ctx);
                call(engine)
            });
            for (request_type, envelope) in std::mem::take(&mut *engine.scope.requests.lock()) {
                request::send(ctx, &request_type, &envelope, rules.has(Hook::OnAnswer), Self::on_answer);
            }
            Ok(outcome)
        });
        let outcome = outcome?.map_err(|fault| {
            let Some(rules) = &self.rules else { return RoomError::Ended };
            rules.report_or_panic(Some(&ctx.id().clone()), Some(ctx), entry, fault)
        });
        // Steps are checked together, after their tick. No save follows the room's end, or the `onError` of a panic.
        if !matches!(entry, Entry::Hook(Hook::OnStep | Hook::OnMissedStep | Hook::OnError | Hook::OnDispose)) {
            self.find_unsavable(ctx, entry);
        }
        outcome
    }

    /// In a test, `call` runs in the second play too.
    pub(super) fn play<T: Serialize>(
        &self,
        engine: &Engine,
        entry: Entry,
        mut call: impl FnMut(&Engine) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        match self.second_play.as_ref().zip(self.rules.as_ref()) {
            Some((second_play, rules)) => second_play.play(engine, rules, entry, call),
            None => call(engine),
        }
    }

    fn restart_second_play(&self, ctx: &mut RoomContext) {
        if let (Some(second_play), Some(first), Some(rules)) = (&self.second_play, &self.engine, &self.rules) {
            second_play.restart_if_due(first, rules, &self.saved.fields, ctx);
        }
    }

    /// Makes the hook panic that has left a value which cannot be saved. Otherwise the next save would panic, and be
    /// charged to the sender of another input. Outside `dev`, only a room that has panicked recently pays for this, and
    /// only if its script has had such a value.
    fn find_unsavable(&mut self, ctx: &mut RoomContext, entry: Entry) {
        let is_wanted = self.rules.as_ref().is_some_and(|rules| {
            (rules.has_had_unsavable() && ctx.blame.has_recent_panic())
                || (rules.program.log.is_dev && !test_mode::is_on())
        });
        if !is_wanted || !self.checks.debt(Instant::now(), CHECK_BURST).is_zero() {
            return;
        }
        let began = thread_cpu_time();
        _ = self.with_engine(entry, |engine, _| engine.state_text());
        self.checks.spend(Instant::now(), thread_cpu_time().saturating_sub(began) * CHECK_PAUSE_FACTOR);
    }

    /// There is no `on_leave` for a refused player, nor for one whose leave has caused panics.
    fn remove_absent_players(&mut self, ctx: &RoomContext, entry: Entry) -> Result<(), RoomError> {
        if self.saved.players.len() > ctx.player_count() {
            for id in self.saved.players.extract_if(.., |id| ctx.player(id).is_none()).collect::<Vec<_>>() {
                let remove = |engine: &Engine| engine.run("removePlayer", &[Text(id.as_str())]);
                self.with_engine(entry, |engine, _| self.play(engine, entry, remove))?;
            }
        }
        Ok(())
    }

    pub(super) fn with_engine<T>(
        &self,
        entry: Entry,
        call: impl FnOnce(&Engine, &Rules) -> Result<T, Fault>,
    ) -> Result<T, RoomError> {
        let (engine, rules) = self.engine.as_ref().zip(self.rules.as_ref()).ok_or(RoomError::Ended)?;
        let outcome = call(engine, rules);
        if let Some(memory) = &self.memory {
            memory.set(engine.scope.memory.bytes());
        }
        outcome.map_err(|fault| rules.report_or_panic(engine.room.as_ref(), None, entry, fault))
    }
}

/// Returns a user's profile as JSON, or null.
pub(super) fn claims(login: &Login) -> String {
    match login {
        Login::User(Value::Null) => "{}".to_owned(),
        Login::User(profile) => profile.to_string(),
        Login::Anonymous | Login::Unknown => "null".to_owned(),
    }
}

fn id(player: &Player) -> Argument<'_> {
    Text(player.id().as_str())
}

/// Refuses a text that an operator has broken, before an import stores it.
fn object_text<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    let text = String::deserialize(deserializer)?;
    serde_json::from_str::<de::IgnoredAny>(&text).map_err(|error| de::Error::custom(format!("not JSON ({error})")))?;
    let is_state = text.trim_start().starts_with('{') && depth_of(text.as_bytes()) <= DEPTH_MAX;
    is_state.then_some(text).ok_or_else(|| de::Error::custom(format!("not an object of at most {DEPTH_MAX} levels")))
}
