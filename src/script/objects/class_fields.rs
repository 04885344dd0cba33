//! Finds the fields that each class gives a new instance. Its constructor runs in an engine that no room uses.

use std::sync::Arc;

use serde_json::Value;

use super::notes::ClassFields;
use crate::{
    script::{
        engine::{Argument::Text, Engine},
        fault::Fault,
        program::Program,
        warnings::Warning,
    },
    util::test_mode,
};

/// Leaves out a class whose constructor fails, and warns of it.
pub(in crate::script) fn find(program: &Arc<Program>, classes: &[String]) -> ClassFields {
    let mut found = ClassFields::new();
    for (class, answer) in ask_each(program, classes, "classFields") {
        match answer {
            Ok(fields) => _ = found.insert(class.clone(), serde_json::from_value(fields).unwrap_or_default()),
            // In a test it would fail the start, although the class works.
            Err(_) if test_mode::is_on() => {}
            Err(fault) => program.log.warn_once(&fault.stack, Warning::of_unknown_fields(class, &fault.message)),
        }
    }
    found
}

/// Lists the classes whose constructor makes the instance a key of a `WeakMap` or a `WeakSet`. Compilers write `#private`
/// members so for older targets.
pub(in crate::script) fn hiding(program: &Arc<Program>, classes: &[String]) -> Vec<String> {
    let answers = ask_each(program, classes, "hidesFields");
    answers.filter(|(_, answer)| matches!(answer, Ok(Value::Bool(true)))).map(|(class, _)| class.clone()).collect()
}

fn ask_each<'a>(
    program: &Arc<Program>,
    classes: &'a [String],
    question: &'static str,
) -> impl Iterator<Item = (&'a String, Result<Value, Fault>)> {
    let mut engine = None;
    classes.iter().map_while(move |class| {
        let running = engine.take().or_else(|| Engine::start(program, None).ok())?;
        let answer = running.answer(question, &[Text(class)], "fields");
        engine = (!answer.as_ref().is_err_and(Fault::is_fatal)).then_some(running);
        Some((class, answer))
    })
}
