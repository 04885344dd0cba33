//! Notices that a script needs `URL`, although a library may catch the `ReferenceError`.
//!
//! A getter takes the name, and behaves as the missing global would. Only its reads cost time.

use std::sync::Arc;

use rquickjs::{Ctx, Exception, Function, Object, Result, Value};

use super::{calls::HookScope, fault::OrFault, program::Program, url_reads::URL, walk};

/// Call this after the script's module has run, so that its polyfill is there.
pub(super) fn install<'js>(globals_js: &Object<'js>, program: Arc<Program>, scope: Arc<HookScope>) -> Result<()> {
    let js = globals_js.ctx();
    if program.url_reads.is_empty() || js.globals().contains_key(URL)? {
        return Ok(());
    }
    let read = move |js: Ctx<'js>, stack: rquickjs::String<'js>| {
        let stack = walk::text(stack)?;
        if !program.url_reads.has(&stack, &program.log.file) {
            return Ok(());
        }
        *scope.failed_url_read.lock() = Some(stack);
        Err(Exception::throw_reference(&js, "URL is not defined"))
    };
    globals_js.get::<_, Function>("watchMissing")?.call((URL, Function::new(js.clone(), read)?))
}

/// Returns the stack of a read of `URL` that has failed since the last call, unless the script has defined it by now.
pub(super) fn unanswered_read(js: &Ctx<'_>, scope: &HookScope) -> Option<String> {
    let stack = scope.failed_url_read.lock().take()?;
    js.globals().get::<_, Value>(URL).or_fault(js).ok()?.is_undefined().then_some(stack)
}
