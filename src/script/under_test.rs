//! Adapts an engine to `roomraft/testing`. Only a test's node compiles [`SOURCES`].

use std::sync::atomic::{AtomicU64, Ordering};

use rquickjs::{Ctx, Exception, Function, Module, Object, Result, Value};
use serde_json::json;

use super::{
    transcript::{self, Output},
    walk::{self, Audience},
};
use crate::util::test_mode::{self, HOOKS_AT_ONE_TIME_MAX};

const UNDER_TEST: &str = "roomraft:under_test";
const SECOND_PLAY: &str = "roomraft:second_play";
pub(super) const SOURCES: [(&str, &str); 2] =
    [(UNDER_TEST, include_str!("under_test.js")), (SECOND_PLAY, include_str!("second_play.js"))];

static ENGINES: AtomicU64 = AtomicU64::new(0);

/// Returns what the engine calls instead of `host`.
pub(super) fn install<'js>(js: &Ctx<'js>, host: Object<'js>, file: &str) -> Result<Object<'js>> {
    let is_second = test_mode::is_in_second_play();
    let natives = Object::new(js.clone())?;
    natives.set("now", Function::new(js.clone(), test_mode::now_ms)?)?;
    natives.set("countHook", Function::new(js.clone(), count_hook)?)?;
    let random_state = || test_mode::random_state().map(|state| state.to_string());
    natives.set("randomState", Function::new(js.clone(), random_state)?)?;
    if test_mode::is_recording() && !is_second {
        let engine = json!({ "number": ENGINES.fetch_add(1, Ordering::Relaxed), "file": file });
        let record = move |call: String| println!(r#"["call",{engine},{call}]"#);
        natives.set("record", Function::new(js.clone(), record)?)?;
    }
    let host = wrap(js, UNDER_TEST, host, natives.clone())?;
    if test_mode::order_of_second_play().is_none() {
        return Ok(host);
    }
    natives.set("isSecond", is_second)?;
    let add_output = move |name: String, value: Value<'js>| {
        // The room reports a value that it cannot write.
        let json = walk::json(&value, &name, Audience::Players).unwrap_or_else(|_| "null".to_owned());
        transcript::add_output(is_second, Output { name, json });
    };
    natives.set("addOutput", Function::new(js.clone(), add_output)?)?;
    let keep_result = |question: rquickjs::String<'js>, result: String| {
        walk::text(question).map(|question| transcript::keep_result(question, result))
    };
    natives.set("keepResult", Function::new(js.clone(), keep_result)?)?;
    let recall_result = |question: rquickjs::String<'js>| walk::text(question).map(transcript::recall_result);
    natives.set("recallResult", Function::new(js.clone(), recall_result)?)?;
    wrap(js, SECOND_PLAY, host, natives)
}

fn wrap<'js>(js: &Ctx<'js>, module: &str, host: Object<'js>, natives: Object<'js>) -> Result<Object<'js>> {
    Module::import(js, module)?.finish::<Object>()?.get::<_, Function>("install")?.call((host, natives))
}

#[expect(clippy::needless_pass_by_value, reason = "the engine passes its context by value")]
fn count_hook(js: Ctx<'_>) -> Result<()> {
    if test_mode::is_in_second_play() || test_mode::admit_hook() {
        return Ok(());
    }
    let cause = "an endless loop of messages or requests between rooms";
    Err(Exception::throw_range(&js, &format!("{HOOKS_AT_ONE_TIME_MAX} hooks have run with no time passing: {cause}")))
}
