//! Notices that a script needs `URL`, although a library may catch the `ReferenceError`.
//!
//! A getter takes the name, and behaves as the missing global would. Only its reads cost time.

use std::sync::Arc;

use rquickjs::{
    Ctx, Exception, Result, Value,
    object::{Accessor, Property},
};

use super::{
    calls::HookScope,
    fault::OrFault,
    mentions::Access,
    program::{Program, URL},
};

/// Call this after the script's module has run, so that its polyfill is there.
pub(super) fn install<'js>(js: &Ctx<'js>, program: Arc<Program>, scope: Arc<HookScope>) -> Result<()> {
    let mentions = &program.mentions[URL];
    if !mentions.is_read() || mentions.is_looked_up || js.globals().contains_key(URL)? {
        return Ok(());
    }
    let get = move |js: Ctx<'js>| {
        let (access, stack) = program.mentions[URL].current_access(&js, &program.log.file)?;
        if access == Access::Test {
            return Ok(());
        }
        *scope.failed_url_read.lock() = Some(stack);
        Err(Exception::throw_reference(&js, "URL is not defined"))
    };
    let set = |js: Ctx<'js>, own: Value<'js>| {
        js.globals().remove(URL)?;
        js.globals().prop(URL, Property::from(own).writable().enumerable().configurable())
    };
    js.globals().prop(URL, Accessor::new(get, set).configurable())
}

/// Returns the stack of a read of `URL` that has failed since the last call, unless the script has defined it by now.
pub(super) fn unanswered_read(js: &Ctx<'_>, scope: &HookScope) -> Option<String> {
    let stack = scope.failed_url_read.lock().take()?;
    js.globals().get::<_, Value>(URL).or_fault(js).ok()?.is_undefined().then_some(stack)
}
