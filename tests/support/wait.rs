//! Polls for a condition with a deadline.

use std::{fmt::Debug, time::Duration};

use tokio::time::Instant;

/// Generous timeout that allows for loaded machines.
pub const DEADLINE: Duration = Duration::from_secs(30);

/// Polls `ask` until it returns `Ok`, and returns the value.
///
/// # Panics
/// After [`DEADLINE`], with the last error.
pub async fn until<T, E: Debug>(what: &str, mut ask: impl AsyncFnMut() -> Result<T, E>) -> T {
    let (deadline, mut last) = (Instant::now() + DEADLINE, "no answer".to_owned());
    while let Ok(answer) = tokio::time::timeout_at(deadline, ask()).await {
        match answer {
            Ok(answer) => return answer,
            Err(problem) => last = format!("{problem:?}"),
        }
        if Instant::now() >= deadline {
            break;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("{what} did not come true in {DEADLINE:?}; last seen: {last}")
}
