//! Waits that outlast a starved machine, and add little to its load.

use std::{fmt::Debug, time::Duration};

pub const DEADLINE: Duration = Duration::from_mins(2);

pub async fn until<T, E: Debug>(what: &str, ask: impl AsyncFnMut() -> Result<T, E>) -> T {
    test_support::wait::poll(what, DEADLINE, Duration::from_millis(40), ask).await
}
