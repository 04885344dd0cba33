//! Schedules downloads of the login keys: periodically, and (rate-limited) when a token has an unknown key id.

use std::time::Duration;

use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, sleep_until},
};

/// Refresh interval after a successful download. A revoked key may be accepted for this long.
const PERIOD: Duration = Duration::from_mins(5);
/// Retry delay after a failed download. Also the minimum interval between downloads for unknown key ids, because anyone
/// can send a token with a made-up key id.
const PAUSE: Duration = Duration::from_secs(10);

/// A refresh request. The answer is whether the last download succeeded.
type Request = oneshot::Sender<bool>;

#[derive(Debug)]
pub(super) struct KeyRefresh(mpsc::Sender<Request>);

impl KeyRefresh {
    /// Returns the handle and its background task, which runs forever. `download` returns `true` on success. `has_keys`
    /// is whether the initial download succeeded.
    pub(super) fn new<F: Future<Output = bool>>(
        has_keys: bool,
        download: impl FnMut() -> F,
    ) -> (Self, impl Future<Output = ()>) {
        let (sender, requests) = mpsc::channel(1);
        (Self(sender), run(requests, has_keys, download))
    }

    /// Triggers a download and waits for it, unless rate-limited. Returns whether the last download succeeded.
    pub(super) async fn request(&self) -> bool {
        let (request, answer) = oneshot::channel();
        self.0.send(request).await.is_ok() && answer.await == Ok(true)
    }
}

async fn run<F: Future<Output = bool>>(
    mut requests: mpsc::Receiver<Request>,
    mut has_succeeded: bool,
    mut download: impl FnMut() -> F,
) {
    let mut due = next_download(has_succeeded);
    let mut refuses_until = Instant::now();
    loop {
        let request = tokio::select! {
            biased;
            () = sleep_until(due) => None,
            Some(request) = requests.recv() => Some(request),
        };
        if request.is_none() || Instant::now() >= refuses_until {
            if request.is_some() {
                refuses_until = Instant::now() + PAUSE;
            }
            has_succeeded = download().await;
            due = next_download(has_succeeded);
        }
        if let Some(request) = request {
            // The login may have timed out meanwhile.
            let _ = request.send(has_succeeded);
        }
    }
}

fn next_download(has_succeeded: bool) -> Instant {
    Instant::now() + if has_succeeded { PERIOD } else { PAUSE }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    const DOWNLOAD: Duration = Duration::from_secs(1);

    /// Starts a refresh task with a fake download. `fails` receives a download's start time in seconds, and decides
    /// whether the download fails. The returned receiver yields the start time of each finished download.
    fn start(has_keys: bool, fails: fn(u64) -> bool) -> (KeyRefresh, mpsc::UnboundedReceiver<u64>) {
        let began = Instant::now();
        let (log, downloads) = mpsc::unbounded_channel();
        let (refresh, task) = KeyRefresh::new(has_keys, move || {
            let log = log.clone();
            let second = began.elapsed().as_secs();
            async move {
                sleep(DOWNLOAD).await;
                log.send(second).is_ok() && !fails(second)
            }
        });
        tokio::spawn(task);
        (refresh, downloads)
    }

    #[tokio::test(start_paused = true)]
    async fn keys_are_downloaded_periodically_and_failed_downloads_are_retried() {
        let (_refresh, mut downloads) = start(false, |second| (300..330).contains(&second));
        for second in [10, 311, 322, 333, 634] {
            assert_eq!(downloads.recv().await, Some(second));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn refresh_requests_are_coalesced_and_rate_limited() {
        let (refresh, mut downloads) = start(true, |_| false);
        let began = Instant::now();
        let wait = async || {
            refresh.request().await;
            began.elapsed()
        };
        assert_eq!(tokio::join!(wait(), wait(), wait()), (DOWNLOAD, DOWNLOAD, DOWNLOAD));
        while began.elapsed() < Duration::from_secs(25) {
            sleep(Duration::from_millis(100)).await;
            refresh.request().await;
        }
        assert_eq!(std::iter::from_fn(|| downloads.try_recv().ok()).collect::<Vec<_>>(), [0, 10, 20]);
    }
}
