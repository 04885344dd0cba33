//! Plays a test of `roomraft/testing` a second time, with a restart between any two of its calls.
//!
//! Each room has a second engine, which repeats each hook with the same arguments, time and random numbers. Nothing
//! that it does reaches the room, so the test and its webhook cannot tell that it is there.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
    sync::Once,
};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{
    engine::{
        Argument::{self, IsConnected, Json, Text, Undefined},
        Engine,
    },
    entry::Entry,
    fault::{Fault, FaultKind},
    hook::Hook,
    rules::Rules,
    transcript::{self, Output},
};
use crate::{model::PlayerId, room::RoomContext, util::test_mode};

const ADVICE: &str = "A restart keeps only room.state. Move the module's variables into the state, or build them again \
    in onRestore. List an object of the module that the state refers to in `constants`, and one that counts, such as a \
    library's ids, in `counters`. If the game is meant to differ, give testGame the option `secondPlay: false`.";

pub(super) struct SecondPlay {
    /// None before the first restart, and after a difference.
    engine: RefCell<Option<Engine>>,
    /// The order of the test in which the last restart was.
    order: Cell<u64>,
    /// As of the last save. When a hook begins, the room's own list is a step ahead of the script's.
    seats: RefCell<Vec<Seat>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Seat {
    id: PlayerId,
    /// Those of `addPlayer`, as JSON. None stands for its function.
    arguments: Vec<Option<String>>,
    is_connected: bool,
}

impl SecondPlay {
    /// Returns one only in a test that wants it.
    pub(super) fn begin() -> Option<Box<Self>> {
        let order = Cell::new(test_mode::order_of_second_play()?);
        Some(Box::new(Self { engine: RefCell::default(), order, seats: RefCell::default() }))
    }

    /// Replaces the second engine at the first hook of a test's call. `fields` are those that `state()` had.
    pub(super) fn restart_if_due(
        &self,
        first: &Engine,
        rules: &Rules,
        fields: &BTreeSet<String>,
        ctx: &mut RoomContext,
    ) {
        let Some(order) = test_mode::order_of_second_play().filter(|order| *order > self.order.get()) else { return };
        self.order.set(order);
        transcript::take();
        match test_mode::in_second_play(order, || self.restarted(first, rules, fields, ctx)) {
            Ok(Some(second)) => drop(self.engine.replace(Some(second))),
            Ok(None) => {}
            // An exceeded limit may be due to the machine, and would cost its time at each call.
            Err(fault) if fault.is_fatal() => self.order.set(u64::MAX),
            Err(fault) => self.report(&format!("the restart throws {}", fault.message)),
        }
    }

    /// Runs `call` in the first engine, and then in the second.
    pub(super) fn play<T: Serialize>(
        &self,
        first: &Engine,
        rules: &Rules,
        entry: Entry,
        mut call: impl FnMut(&Engine) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        let random_state = test_mode::random_state().unwrap_or_default();
        transcript::take();
        let outcome = call(first);
        let Some(second) = self.engine.take().filter(|_| !outcome.as_ref().is_err_and(Fault::is_fatal)) else {
            return outcome;
        };
        let repeated = test_mode::in_second_play(random_state, || call(&second));
        if repeated.as_ref().is_err_and(Fault::is_fatal) {
            return outcome;
        }
        let [mut outputs, mut repeated_outputs] = transcript::take();
        outputs.push(output_of(&outcome));
        repeated_outputs.push(output_of(&repeated));
        let difference = match &repeated {
            Err(fault) if fault.kind == FaultKind::Thrown && outcome.is_ok() => {
                Some(format!("{entry} throws {}", fault.message))
            }
            _ => output_difference(&second, &outputs, &repeated_outputs)
                .map(|output| state_difference(first, &second, rules).unwrap_or(output))
                .map(|difference| format!("after {entry}, {difference}")),
        };
        self.keep_unless(difference, second);
        outcome
    }

    /// Called at each save, and so after each call of the test that has reached the script.
    pub(super) fn compare_states(&self, first: &Engine, rules: &Rules) {
        let seats = first.answer("seats", &[], "").ok().and_then(|seats| Vec::deserialize(seats).ok());
        self.seats.replace(seats.unwrap_or_default());
        if let Some(second) = self.engine.take() {
            self.keep_unless(state_difference(first, &second, rules), second);
        }
    }

    /// Returns `None` if the plays are meant to differ: `onRestore` changes the state, or what it or a class's `load`
    /// rebuilds has drawn a random number, as a yjs document does for its id.
    fn restarted(
        &self,
        first: &Engine,
        rules: &Rules,
        fields: &BTreeSet<String>,
        ctx: &mut RoomContext,
    ) -> Result<Option<Engine>, Fault> {
        let Ok(saved) = saved_state(first, rules) else { return Ok(None) };
        let second = Engine::start_at(&rules.program, first.room.clone(), first.saved_clock())?;
        let seats = self.seats.borrow();
        for Seat { id, arguments, .. } in &*seats {
            let player = ctx.player(id);
            let is_connected = player.as_ref().map_or(Undefined, IsConnected);
            let arguments: Vec<_> = arguments.iter().map(|json| json.as_deref().map_or(is_connected, Json)).collect();
            second.run("addPlayer", &arguments)?;
        }
        let connected: Vec<_> = seats.iter().filter(|seat| seat.is_connected).map(|seat| &seat.id).collect();
        let loan = second.scope.borrow(ctx);
        let (json, notes) = &saved;
        let arguments = [json, &json!(fields).to_string(), notes, &json!(rules.class_fields).to_string()];
        second.run("restore", &arguments.map(|json| Json(json)))?;
        let is_same = saved_state(&second, rules)? == saved && second.answer("isRebuiltByChance", &[], "")? == false;
        if is_same {
            second.run("endRestart", &[Json(&json!(connected).to_string())])?;
        } else if !rules.has(Hook::OnRestore)
            && let Some(difference) = state_difference(first, &second, rules)
        {
            self.report(&difference);
        } else {
            tell_of_skip();
        }
        drop(loan);
        let is_same = is_same && (!rules.has(Hook::OnReconnect) || saved_state(&second, rules)? == saved);
        Ok(is_same.then_some(second))
    }

    fn keep_unless(&self, difference: Option<String>, second: Engine) {
        match difference {
            Some(difference) => self.report(&difference),
            None => drop(self.engine.replace(Some(second))),
        }
    }

    fn report(&self, difference: &str) {
        self.engine.take();
        let problem = "a restart before this call changes the match";
        tracing::error!(target: "roomraft::script", "{problem}: {difference}. {ADVICE}");
    }
}

fn tell_of_skip() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        tracing::info!(
            target: "roomraft::script",
            "roomraft: the second play skips restarts after which onRestore has changed the state, or has drawn a random \
             number, as a class's load may too: test this game with game.restart()"
        );
    });
}

fn output_of<T: Serialize>(outcome: &Result<T, Fault>) -> Output {
    let (name, value) = match outcome {
        Ok(answer) => ("answer", json!(answer)),
        Err(fault) if fault.kind == FaultKind::Refused => ("refusal", json!(fault.message)),
        // The test fails by the exception itself.
        Err(_) => ("exception", Value::Null),
    };
    Output { name: name.to_owned(), json: value.to_string() }
}

/// Both lists end with the hook's outcome, so they differ somewhere if their lengths do.
fn output_difference(second: &Engine, outputs: &[Output], repeated: &[Output]) -> Option<String> {
    outputs.iter().zip(repeated).filter(|(output, again)| output != again).find_map(|(output, again)| {
        if output.name == again.name {
            text(second, "jsonDifference", &[Text(&output.name), Text(&output.json), Text(&again.json)])
        } else {
            Some(format!("there is {again} instead of {output}"))
        }
    })
}

/// The saved texts also differ if only one state has an object twice, which need not change the match.
fn state_difference(first: &Engine, second: &Engine, rules: &Rules) -> Option<String> {
    test_mode::in_second_play(0, || {
        if saved_state(first, rules).ok()? == saved_state(second, rules).ok()? {
            return None;
        }
        text(second, "stateDifference", &[Text(&text(first, "stateGraph", &[])?)])
    })
}

/// Returns the state and its notes, as JSON.
fn saved_state(engine: &Engine, rules: &Rules) -> Result<(String, String), Fault> {
    let (json, notes) = engine.state_text()?;
    Ok((json, notes.finish(&rules.class_fields).map_or(Value::Null, |notes| notes.json).to_string()))
}

fn text(engine: &Engine, function: &str, arguments: &[Argument]) -> Option<String> {
    String::deserialize(engine.answer(function, arguments, "").ok()?).ok()
}
