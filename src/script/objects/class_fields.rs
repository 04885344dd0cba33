//! Finds the fields that each class gives a new instance. Its constructor runs in an engine that no room uses.

use std::sync::Arc;

use super::notes::ClassFields;
use crate::{
    script::{
        engine::{Argument::Text, Engine},
        program::Program,
        warnings::Warning,
    },
    util::test_mode,
};

/// Leaves out a class whose constructor fails, and warns of it.
pub(in crate::script) fn find(program: &Arc<Program>, classes: &[String]) -> ClassFields {
    let mut found = ClassFields::new();
    let mut engine = None;
    for class in classes {
        engine = engine.or_else(|| Engine::start(program, None).ok());
        let Some(running) = &engine else { break };
        match running.answer("classFields", &[Text(class)], "fields") {
            Ok(fields) => _ = found.insert(class.clone(), serde_json::from_value(fields).unwrap_or_default()),
            Err(fault) => {
                // In a test it would fail the start, although the class works.
                if !test_mode::is_on() {
                    program.log.warn_once(&fault.stack, Warning::of_unknown_fields(class, &fault.message));
                }
                engine = engine.filter(|_| !fault.is_fatal());
            }
        }
    }
    found
}

/// Lists the classes whose constructor makes the instance a key of a `WeakMap` or a `WeakSet`. Compilers write `#private`
/// members so for older targets.
pub(in crate::script) fn hiding(program: &Arc<Program>, classes: &[String]) -> Vec<String> {
    let mut engine = None;
    let is_hiding = |class: &&String| {
        engine = engine.take().or_else(|| Engine::start(program, None).ok());
        let answer = engine.as_ref().map(|engine| engine.answer("hidesFields", &[Text(class)], "fields"));
        engine = engine.take().filter(|_| matches!(answer, Some(Ok(_))));
        matches!(answer, Some(Ok(serde_json::Value::Bool(true))))
    };
    classes.iter().filter(is_hiding).cloned().collect()
}
