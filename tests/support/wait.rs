//! Waiting for a condition, with a deadline and without guessing how long it takes.

use std::{fmt::Debug, time::Duration};

use tokio::time::Instant;

/// How long a condition may take before a test gives up; far above what is normal, for loaded machines.
pub const DEADLINE: Duration = Duration::from_secs(30);

/// Asks until the answer is `Ok`, and gives its content.
///
/// # Panics
/// After [`DEADLINE`], with the last answer that was not `Ok`.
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
