//! Decides when a login's keys are downloaded again: periodically, and at a limited rate for tokens with an unknown key.

use std::time::Duration;

use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, sleep_until},
};

/// The time after a successful download. So long a key that its provider has withdrawn may stay in use.
const PERIOD: Duration = Duration::from_mins(5);
/// The time after a failed download, and after one that a token has caused: anybody can make up a `kid`.
const PAUSE: Duration = Duration::from_secs(10);

/// Asks for a download. It is dropped when the keys are as new as they will get for now.
type Request = oneshot::Sender<()>;

#[derive(Debug)]
pub(super) struct KeyRefresh(mpsc::Sender<Request>);

impl KeyRefresh {
    /// Also returns the task, which never ends. `download` gives whether it has succeeded; `has_keys` is that of the first.
    pub(super) fn new<F: Future<Output = bool>>(
        has_keys: bool,
        download: impl FnMut() -> F,
    ) -> (Self, impl Future<Output = ()>) {
        let (sender, requests) = mpsc::channel(1);
        (Self(sender), run(requests, next_download(has_keys), download))
    }

    /// Returns after a download, or at once if a request has just caused one.
    pub(super) async fn request(&self) {
        let (request, dropped) = oneshot::channel();
        if self.0.send(request).await.is_ok() {
            let _ = dropped.await;
        }
    }
}

async fn run<F: Future<Output = bool>>(
    mut requests: mpsc::Receiver<Request>,
    mut due: Instant,
    mut download: impl FnMut() -> F,
) {
    let mut refuses_until = Instant::now();
    loop {
        let request = tokio::select! {
            biased;
            () = sleep_until(due) => None,
            Some(request) = requests.recv() => Some(request),
        };
        if request.is_some() {
            if Instant::now() < refuses_until {
                continue;
            }
            refuses_until = Instant::now() + PAUSE;
        }
        due = next_download(download().await);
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

    /// Downloads fail while `fails` holds for the second in which they begin. The receiver gets that second at their end.
    fn start(has_keys: bool, fails: fn(u64) -> bool) -> (KeyRefresh, mpsc::UnboundedReceiver<u64>) {
        let (began, (log, downloads)) = (Instant::now(), mpsc::unbounded_channel());
        let (refresh, task) = KeyRefresh::new(has_keys, move || {
            let (log, second) = (log.clone(), began.elapsed().as_secs());
            async move {
                sleep(DOWNLOAD).await;
                log.send(second).is_ok() && !fails(second)
            }
        });
        tokio::spawn(task);
        (refresh, downloads)
    }

    #[tokio::test(start_paused = true)]
    async fn keys_are_refreshed_every_five_minutes_and_every_ten_seconds_in_an_outage() {
        let (_refresh, mut downloads) = start(false, |second| (300..330).contains(&second));
        for second in [10, 311, 322, 333, 634] {
            assert_eq!(downloads.recv().await, Some(second));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn requests_wait_for_a_download_and_cause_one_in_ten_seconds() {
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
