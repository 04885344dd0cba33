//! Crash points: named places in the code where tests pause this process and then kill it.
//!
//! They use the crate `fail`. Without its feature `failpoints`, as in every release build, this
//! module does nothing.

#[cfg(feature = "cli")]
use fail::FailScenario;

use crate::util::threads;

/// Activates the crash points that the variable `FAILPOINTS` lists, until the returned value is dropped.
#[cfg(feature = "cli")]
pub(crate) fn arm() -> Option<FailScenario<'static>> {
    fail::has_failpoints().then(FailScenario::setup)
}

/// Marks a place between two steps: does what tests have set for the point `name`, if anything.
pub(crate) async fn crash_point(name: &'static str) {
    if !fail::has_failpoints() {
        return;
    }
    if fail::list().iter().any(|(armed, _)| armed == name) {
        tracing::info!("crash point {name}");
    }
    // The point may block. That must not stop a worker of the runtime, so that everything else goes on.
    let _ = threads::blocking(move || fail::fail_point!(name)).await;
}
