//! Polls for a condition with a deadline.

use std::{fmt::Debug, ops::RangeInclusive, time::Duration};

use tokio::time::Instant;

/// Generous timeout that allows for loaded machines.
pub const DEADLINE: Duration = Duration::from_secs(30);

const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(100);

/// Polls `ask` until it returns `Ok`, and returns the value. Polling costs the nodes CPU, so each pause is a tenth of
/// the wait so far, from 10 to 100 ms.
///
/// # Panics
/// After [`DEADLINE`], with the last error.
pub async fn until<T, E: Debug>(what: &str, ask: impl AsyncFnMut() -> Result<T, E>) -> T {
    poll_with_pauses(what, DEADLINE, PAUSE_MIN..=PAUSE_MAX, ask).await
}

/// Like [`until`], but every 10 ms: for a brief state, or if `ask` itself does the work that it waits for.
pub async fn until_promptly<T, E: Debug>(what: &str, ask: impl AsyncFnMut() -> Result<T, E>) -> T {
    poll_with_pauses(what, DEADLINE, PAUSE_MIN..=PAUSE_MIN, ask).await
}

/// Like [`until`], with another time limit and interval.
pub async fn poll<T, E: Debug>(
    what: &str,
    limit: Duration,
    interval: Duration,
    ask: impl AsyncFnMut() -> Result<T, E>,
) -> T {
    poll_with_pauses(what, limit, interval..=interval, ask).await
}

async fn poll_with_pauses<T, E: Debug>(
    what: &str,
    limit: Duration,
    pauses: RangeInclusive<Duration>,
    mut ask: impl AsyncFnMut() -> Result<T, E>,
) -> T {
    let began = Instant::now();
    let deadline = began + limit;
    let mut last = "no answer".to_owned();
    while let Ok(answer) = tokio::time::timeout_at(deadline, ask()).await {
        match answer {
            Ok(answer) => return answer,
            Err(problem) => last = format!("{problem:?}"),
        }
        if Instant::now() >= deadline {
            break;
        }
        tokio::time::sleep((began.elapsed() / 10).clamp(*pauses.start(), *pauses.end())).await;
    }
    panic!("{what} did not come true in {limit:?}; last seen: {last}")
}
