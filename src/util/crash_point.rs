//! Crash points: named places in the code where tests pause this process and then kill it.
//!
//! Built on the `fail` crate. Without its `failpoints` feature, as in every release build, this module does nothing.

use fail::FailScenario;

use crate::util::threads;

/// Activates the crash points that the variable `FAILPOINTS` lists, until the returned value is dropped.
pub(crate) fn arm() -> Option<FailScenario<'static>> {
    fail::has_failpoints().then(FailScenario::setup)
}

/// Runs the action that a test has configured for the crash point `name`, if any.
pub(crate) async fn crash_point(name: &'static str) {
    if !fail::has_failpoints() {
        return;
    }
    if fail::list().iter().any(|(armed, _)| armed == name) {
        tracing::info!("crash point {name}");
    }
    // The action may block, so keep it off the runtime's worker threads.
    let _ = threads::blocking(move || fail::fail_point!(name)).await;
}
