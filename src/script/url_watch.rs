//! Notices that a script needs `URL`, although a library may catch the `ReferenceError`.
//!
//! A getter for the name would change what `"URL" in globalThis` says, and could not tell a use from `typeof URL`. So
//! this looks at each new error through `Error.prepareStackTrace`, and must then write the error's stack as well.

use std::sync::Arc;

use rquickjs::{Coerced, Ctx, Function, IntoJs, Object, Result, Undefined, Value, function::FuncArg, object::Property};

use super::{
    calls::HookScope,
    fault::{FRAMES, OrFault},
};

pub(super) const NOT_DEFINED: &str = "URL is not defined";
const PREPARE: &str = "prepareStackTrace";
const STACK_TEXT: &str = "stackText";

/// Whether a script has the word `URL`. Other scripts are not watched, since that makes errors slower.
pub(super) fn is_mentioned(text: &str) -> bool {
    let is_in_name = |letter: char| letter.is_alphanumeric() || letter == '_';
    text.match_indices("URL")
        .any(|(at, word)| !text[..at].ends_with(is_in_name) && !text[at + word.len()..].starts_with(is_in_name))
}

/// Call this after the script's module has run, so that its polyfill is there.
pub(super) fn install<'js>(js: &Ctx<'js>, scope: Arc<HookScope>) -> Result<()> {
    let errors: Object = js.globals().get("Error")?;
    if js.globals().contains_key("URL")? || errors.get::<_, Value>(PREPARE)?.is_function() {
        return Ok(());
    }
    let prepare = move |FuncArg(prepare): FuncArg<Object<'js>>, error: Value<'js>, frames: Object<'js>| {
        // An assignment would fail if the script has frozen the prototypes.
        frames.prop("toString", Property::from(prepare.get::<_, Value>(STACK_TEXT)?))?;
        stack_of(&error, frames.into_value(), &scope)
    };
    // The engine would not collect a value that the closure holds.
    let prepare = Function::new(js.clone(), prepare)?;
    prepare.set(STACK_TEXT, js.eval::<Function, _>(include_str!("stack_text.js"))?)?;
    errors.set(PREPARE, prepare)
}

/// Returns the stack of a read of `URL` that has failed since the last call, unless the script has defined it by now.
pub(super) fn unanswered_read(js: &Ctx<'_>, scope: &HookScope) -> Option<String> {
    let stack = scope.failed_url_read.lock().take()?;
    let is_defined = js.globals().contains_key("URL").or_fault(js).ok()?;
    (!is_defined).then_some(stack)
}

/// Runs at any depth of a hook, so it must not use `Function::call`: see the module `web`.
fn stack_of<'js>(error: &Value<'js>, frames: Value<'js>, scope: &HookScope) -> Result<Value<'js>> {
    let js = error.ctx();
    // The engine drops an interrupt that comes during this call, so a loop of errors might never be stopped.
    if scope.must_stop() {
        js.globals().get::<_, Object>("Error")?.set(PREPARE, Undefined)?;
    }
    let Ok(Coerced(stack)) = frames.get::<Coerced<rquickjs::String>>().inspect_err(|_| drop(js.catch())) else {
        // At a stack overflow, no JavaScript can run. The script gets an empty stack, and the log reads the frames later.
        if let Some(error) = error.as_object() {
            error.prop(FRAMES, Property::from(frames).configurable())?;
        }
        return "".into_js(js);
    };
    if is_about_url(error)? {
        *scope.failed_url_read.lock() = Some(stack.to_string_lossy()?);
    }
    Ok(stack.into_value())
}

fn is_about_url(error: &Value<'_>) -> Result<bool> {
    let Some(error) = error.as_exception() else { return Ok(false) };
    // Other errors may compute their message.
    let class: Function = error.ctx().globals().get("ReferenceError")?;
    Ok(error.is_instance_of(class) && error.message().is_some_and(|message| message == NOT_DEFINED))
}
