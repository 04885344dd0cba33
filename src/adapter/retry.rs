//! Repeats a call of the backend during an outage.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::AdapterError;
use crate::util::backoff::Backoff;

const PAUSES: Backoff = Backoff { first: Duration::from_millis(50), max: Duration::from_millis(500) };

/// An error that may be over at the next attempt.
pub(crate) trait Retryable {
    fn is_retryable(&self) -> bool;
}

impl Retryable for AdapterError {
    fn is_retryable(&self) -> bool {
        self.is_temporary()
    }
}

/// Repeats an idempotent call while its error is temporary. To stop earlier, drop the future.
pub(crate) fn retry<T, E: Retryable, F: Future<Output = Result<T, E>>>(
    call: impl FnMut() -> F,
) -> impl Future<Output = Result<T, E>> {
    retry_for(Duration::MAX, call)
}

/// Like [`retry`], but returns the first error after `limit`.
pub(crate) async fn retry_for<T, E: Retryable, F: Future<Output = Result<T, E>>>(
    limit: Duration,
    mut call: impl FnMut() -> F,
) -> Result<T, E> {
    let began = Instant::now();
    let mut pauses = Pauses::default();
    loop {
        match call().await {
            Err(error) if error.is_retryable() && began.elapsed() < limit => {}
            outcome => return outcome,
        }
        pauses.wait().await;
    }
}

/// The pauses of [`retry`], for a call that borrows its caller mutably.
#[derive(Debug, Default)]
pub(crate) struct Pauses(u32);

impl Pauses {
    /// The jitter keeps thousands of rooms from retrying at the same moment.
    pub(crate) async fn wait(&mut self) {
        let pause = PAUSES.pause(self.0).mul_f64(rand::random_range(0.5..=1.0));
        self.0 = self.0.saturating_add(1);
        sleep(pause).await;
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;

    fn outage() -> AdapterError {
        AdapterError::Unavailable("no quorum".to_owned())
    }

    #[tokio::test(start_paused = true)]
    async fn only_temporary_errors_are_retried() {
        let mut outcomes = [Err(outage()), Err(AdapterError::Disconnected), Ok(())].into_iter();
        assert!(matches!(retry(|| ready(outcomes.next().unwrap())).await, Err(AdapterError::Disconnected)));
    }

    #[tokio::test(start_paused = true)]
    async fn pauses_vary_up_to_half_a_second_until_the_limit() {
        let limit = Duration::from_mins(1);
        let mut times = Vec::new();
        let call = || {
            times.push(Instant::now());
            ready(Err::<(), _>(outage()))
        };
        retry_for(limit, call).await.unwrap_err();
        assert!((limit..limit + PAUSES.max).contains(&times[0].elapsed()));
        let mut late: Vec<_> = times[5..].windows(2).map(|pair| (pair[1] - pair[0]).as_millis()).collect();
        late.sort_unstable();
        assert!((250..350).contains(&late[0]) && (400..=501).contains(&late[late.len() - 1]), "{late:?}");
    }
}
