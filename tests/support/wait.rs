//! Polls for a condition with a deadline.

use std::{fmt::Debug, time::Duration};

use tokio::time::Instant;

/// Generous timeout that allows for loaded machines.
pub const DEADLINE: Duration = Duration::from_secs(30);

/// Polls `ask` until it returns `Ok`, and returns the value.
///
/// # Panics
/// After [`DEADLINE`], with the last error.
pub async fn until<T, E: Debug>(what: &str, ask: impl AsyncFnMut() -> Result<T, E>) -> T {
    poll(what, DEADLINE, Duration::from_millis(10), ask).await
}

/// Like [`until`], with another time limit and interval.
pub async fn poll<T, E: Debug>(
    what: &str,
    limit: Duration,
    interval: Duration,
    mut ask: impl AsyncFnMut() -> Result<T, E>,
) -> T {
    let (deadline, mut last) = (Instant::now() + limit, "no answer".to_owned());
    while let Ok(answer) = tokio::time::timeout_at(deadline, ask()).await {
        match answer {
            Ok(answer) => return answer,
            Err(problem) => last = format!("{problem:?}"),
        }
        if Instant::now() >= deadline {
            break;
        }
        tokio::time::sleep(interval).await;
    }
    panic!("{what} did not come true in {limit:?}; last seen: {last}")
}
