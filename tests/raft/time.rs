//! Lets virtual time pass in tests that otherwise run in real time. They need a single-threaded runtime.

use std::time::Duration;

use tokio::time::{advance, pause, resume, sleep};

pub(crate) const DAY: Duration = Duration::from_hours(24);

/// Lets the background tasks run for ten seconds.
pub(crate) async fn idle() {
    idle_after(Duration::ZERO).await;
}

/// Like [`idle`], after the clock has jumped forward.
pub(crate) async fn idle_after(jump: Duration) {
    pause();
    advance(jump).await;
    sleep(Duration::from_secs(10)).await;
    resume();
}
