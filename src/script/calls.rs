//! Carries out a script's calls of `room`.
//!
//! The engine's functions cannot borrow, so the room's context is moved to them while a hook runs.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use rquickjs::{Ctx, Exception, IntoJs, Result, Value};
use serde_json::value::RawValue;

use super::{
    fault::{FaultKind, INTERRUPTED},
    limits::HookUsage,
    memory::Memory,
    program::Program,
    walk::{self, Audience},
    warnings::Warning,
};
use crate::{
    calls::durable::{Envelope, TO_ROOMS, TO_WEBHOOK},
    clock::millis,
    model::{PlayerId, RoomId},
    room::RoomContext,
};

/// About what a call keeps in memory beside its arguments, and a broadcast for each player.
const CALL_BYTES: usize = 256;
const RECEIVER_BYTES: usize = 8;
/// The calls whose third argument is their data. Any further one would be lost.
const TAKE_DATA: [&str; 5] = ["send", "setTimer", "sendToRoom", "sendToService", "request"];
const ARGUMENTS_MAX: usize = 3;

/// What the running hook can reach. No lock is held while the script runs.
#[derive(Default)]
pub(super) struct HookScope {
    context: Mutex<Option<RoomContext>>,
    pub(super) usage: Mutex<HookUsage>,
    pub(super) memory: Arc<Memory>,
    /// The hook's calls of `room.request`, with their types. The room sends them, since it gets the answers.
    pub(super) requests: Mutex<Vec<(String, Envelope)>>,
    /// The stack of the hook's last read of the missing `URL`.
    pub(super) failed_url_read: Mutex<Option<String>>,
}

/// Gives the context back, also after a panic.
pub(super) struct Loan<'a> {
    scope: &'a HookScope,
    owner: &'a mut RoomContext,
}

impl HookScope {
    /// Whether the running hook has exceeded a limit.
    pub(super) fn must_stop(&self) -> bool {
        self.memory.must_stop() || self.usage.lock().must_stop()
    }

    /// Interrupts the running hook if it has exceeded a limit.
    pub(super) fn check_limits(&self, js: &Ctx<'_>) -> Result<()> {
        if self.must_stop() { Err(Exception::throw_internal(js, INTERRUPTED)) } else { Ok(()) }
    }

    pub(super) fn borrow<'a>(&'a self, owner: &'a mut RoomContext) -> Loan<'a> {
        *self.context.lock() = Some(owner.take());
        Loan { scope: self, owner }
    }

    /// Reads the property `name` of `room`, or calls that method.
    pub(super) fn call<'js>(
        &self,
        program: &Program,
        js: &Ctx<'js>,
        name: &str,
        arguments: &[Value<'js>],
    ) -> Result<Value<'js>> {
        let call = Call { scope: self, program, js, name, arguments };
        match name {
            "id" => call.with(|ctx| ctx.id().to_string())?.into_js(js),
            "key" => call.with(|ctx| ctx.key())?.into_js(js),
            "locked" => call.with(|ctx| ctx.is_locked())?.into_js(js),
            "tick" => call.with(|ctx| ctx.tick())?.into_js(js),
            "metadata" => js.json_parse(call.with(|ctx| serde_json::json!(ctx.metadata()).to_string())?),
            "timeLeft" => {
                let name = call.text(0, "name")?;
                call.with(|ctx| ctx.time_left(&name).map(millis))?.into_js(js)
            }
            "cancelTimer" => {
                let name = call.text(0, "name")?;
                call.with(|ctx| ctx.cancel_timer(&name))?.into_js(js)
            }
            _ => call.act()?.into_js(js),
        }
    }
}

impl Drop for Loan<'_> {
    fn drop(&mut self) {
        if let Some(context) = self.scope.context.lock().take() {
            *self.owner = context;
        }
    }
}

struct Call<'a, 'js> {
    scope: &'a HookScope,
    js: &'a Ctx<'js>,
    program: &'a Program,
    name: &'a str,
    arguments: &'a [Value<'js>],
}

impl<'js> Call<'_, 'js> {
    fn act(&self) -> Result<()> {
        self.charge(CALL_BYTES)?;
        if self.arguments.iter().skip(ARGUMENTS_MAX).any(|argument| !argument.is_undefined())
            && TAKE_DATA.contains(&self.name)
        {
            return Err(self.wrong("it takes one value as its data: put several into an object or an array"));
        }
        match self.name {
            "send" => {
                let to = self.player_id(0, "playerId")?;
                let (kind, data) = self.message(1)?;
                // A player may have left, but no player's id is a word of the script.
                if let Some(to) =
                    to.as_ref().filter(|to| self.arguments.len() == 2 && self.program.names.contains(to.as_str()))
                    && self.with(|ctx| ctx.player(to).is_none())?
                {
                    self.program.log.warn_once("", Warning::of_missing_receiver(to.as_str()));
                }
                self.with(|ctx| _ = to.map(|to| ctx.send(&to, &kind, &data)))
            }
            "broadcast" => {
                let (kind, data) = self.message(0)?;
                let except = self.player_id(2, "except")?;
                self.charge(RECEIVER_BYTES * self.with(|ctx| ctx.player_count())?)?;
                self.with(|ctx| ctx.broadcast(&kind, &data, except.as_ref()))
            }
            "kick" => {
                let id = self.player_id(0, "playerId")?;
                let reason = self.text(1, "reason")?;
                self.with(|ctx| _ = id.inspect(|id| ctx.kick(id, &reason)))
            }
            "lock" => self.with(|ctx| ctx.lock()),
            "unlock" => self.with(|ctx| ctx.unlock()),
            "save" => self.with(|ctx| ctx.save()),
            "dispose" => self.text(0, "reason").and_then(|reason| self.with(|ctx| ctx.dispose(&reason))),
            "setMetadata" => {
                let entries = serde_json::from_str::<serde_json::Map<_, _>>(&self.json(0, "metadata")?);
                let entries = entries.map_err(|_| self.wrong("metadata must be an object"))?;
                self.with(|ctx| ctx.set_metadata(entries.into_iter().collect()))
            }
            "setTimer" => {
                let name = self.text(0, "name")?;
                let after = self.duration(1)?;
                // As text, the data keeps the order of its keys.
                let data = self.json(2, "data")?;
                self.with(|ctx| ctx.set_timer(&name, after, &data))
            }
            "sendToRoom" => {
                let to = self.room_id(&self.text(0, "roomId")?)?;
                let (kind, data) = self.message(1)?;
                self.with(|ctx| ctx.send_to_room(&to, &kind, &data))
            }
            "sendToService" => {
                let service = self.text(0, "service")?;
                if [TO_ROOMS, TO_WEBHOOK].contains(&service.as_str()) {
                    return Err(self.wrong("this service is reserved for room.request"));
                }
                let (kind, data) = self.message(1)?;
                self.with(|ctx| ctx.send_to_service(&service, &kind, &data))
            }
            "request" => self.request(),
            _ => Err(self.wrong("there is no such call")),
        }
    }

    fn request(&self) -> Result<()> {
        let to = self.text(0, "to")?;
        self.room_id(&to)?;
        let (kind, data) = self.message(1)?;
        let data = serde_json::from_str(data.get()).map_err(|error| self.wrong(&error.to_string()))?;
        self.with(|_| self.scope.requests.lock().push((kind, Envelope { to, data })))
    }

    fn room_id(&self, text: &str) -> Result<RoomId> {
        RoomId::addressed(text).map_err(|error| self.wrong(&error.to_string()))
    }

    fn with<T>(&self, action: impl FnOnce(&mut RoomContext) -> T) -> Result<T> {
        let outcome = self.scope.context.lock().as_mut().map(action);
        outcome.ok_or_else(|| self.wrong("only a hook that gets `room` can use it"))
    }

    fn argument(&self, index: usize) -> Value<'js> {
        self.arguments.get(index).cloned().unwrap_or_else(|| Value::new_undefined(self.js.clone()))
    }

    fn text(&self, index: usize, name: &str) -> Result<String> {
        let string = self.argument(index).into_string().ok_or_else(|| self.wrong(&format!("{name} must be a string")));
        let text = walk::text(string?)?;
        self.charge(text.len()).map(|()| text)
    }

    /// `None` for a string that no player can have as its id.
    fn player_id(&self, index: usize, name: &str) -> Result<Option<PlayerId>> {
        Ok(PlayerId::new(self.text(index, name)?).ok())
    }

    /// A time in the past counts as none.
    fn duration(&self, index: usize) -> Result<Duration> {
        let ms = self.argument(index).as_number().filter(|ms| ms.is_finite());
        let time = ms.and_then(|ms| Duration::try_from_secs_f64(ms.max(0.0) / 1000.0).ok());
        time.ok_or_else(|| self.wrong("the second argument must be a number of milliseconds"))
    }

    fn json(&self, index: usize, name: &str) -> Result<String> {
        let audience = if matches!(self.name, "send" | "broadcast") { Audience::Players } else { Audience::Servers };
        let json = walk::json(&self.argument(index), name, audience).map_err(|fault| match fault.kind {
            FaultKind::OutOfMemory => Exception::throw_internal(self.js, "out of memory"),
            FaultKind::Stopped if let Err(interruption) = self.scope.check_limits(self.js) => interruption,
            _ => self.wrong(&fault.message),
        })?;
        self.charge(json.len()).map(|()| json)
    }

    /// Reads a type, and the data after it.
    fn message(&self, index: usize) -> Result<(String, Box<RawValue>)> {
        // Clients take the members of a numeric enum too.
        let number = self.argument(index).as_number().filter(|number| number.is_finite());
        let kind = number.map_or_else(|| self.text(index, "type"), |number| Ok((number + 0.0).to_string()))?;
        // A script that passes on its players' types would let them forge the state.
        if kind.starts_with('$') {
            return Err(self.wrong("types that begin with $ are reserved"));
        }
        let data = RawValue::from_string(self.json(index + 1, "data")?);
        Ok((kind, data.map_err(|error| self.wrong(&error.to_string()))?))
    }

    fn charge(&self, bytes: usize) -> Result<()> {
        let charged = self.scope.usage.lock().add_output(bytes);
        charged.map_err(|problem| Exception::throw_range(self.js, problem))
    }

    fn wrong(&self, problem: &str) -> rquickjs::Error {
        Exception::throw_type(self.js, &format!("room.{}: {problem}", self.name))
    }
}
