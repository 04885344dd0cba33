//! Coalesces concurrent requests into *rounds*. Callers that arrive during a round share the next one.
//!
//! The next round does not wait for a slow round to finish; otherwise a distant leader would cost each caller up to two
//! round trips. A round's result is valid only for callers that arrived before it started.

use tokio::{
    sync::{mpsc, oneshot},
    time::timeout,
};

use crate::{raft::timing::LOCAL_MAX, util::task::spawn};

type Outcome<T> = Result<T, String>;

/// Coalesces one kind of request. Dropping this handle stops its task.
pub(in crate::raft) struct Rounds<T> {
    callers: mpsc::UnboundedSender<oneshot::Sender<Outcome<T>>>,
}

impl<T: Clone + Send + 'static> Rounds<T> {
    /// Starts a task on the current runtime that runs `round` whenever callers wait.
    pub(in crate::raft) fn start<F>(round: impl Fn() -> F + Send + 'static) -> Self
    where
        F: Future<Output = Outcome<T>> + Send + 'static,
    {
        let (callers, inbox) = mpsc::unbounded_channel();
        spawn(run(round, inbox));
        Self { callers }
    }

    /// Waits for a round that begins after this call, and returns its outcome.
    pub(in crate::raft) async fn join(&self) -> Outcome<T> {
        let (sender, outcome) = oneshot::channel();
        let stopped = || "the node is stopping".to_owned();
        self.callers.send(sender).map_err(|_| stopped())?;
        outcome.await.map_err(|_| stopped())?
    }
}

async fn run<T: Clone + Send + 'static, F: Future<Output = Outcome<T>> + Send + 'static>(
    round: impl Fn() -> F,
    mut inbox: mpsc::UnboundedReceiver<oneshot::Sender<Outcome<T>>>,
) {
    let mut callers = Vec::new();
    while inbox.recv_many(&mut callers, usize::MAX).await > 0 {
        let outcome = round();
        let callers = std::mem::take(&mut callers);
        let mut answered = Box::pin(async move {
            let outcome = outcome.await;
            for caller in callers {
                // The caller may have timed out.
                let _ = caller.send(outcome.clone());
            }
        });
        if timeout(LOCAL_MAX, &mut answered).await.is_err() {
            spawn(answered);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    };

    use futures_util::future::join_all;

    use super::*;

    #[tokio::test]
    async fn only_concurrent_callers_share_one_request() {
        let begun = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&begun);
        let rounds = Rounds::start(move || {
            let number = counter.fetch_add(1, Ordering::SeqCst) + 1;
            async move { Ok(number) }
        });
        let together = join_all((0..50).map(|_| rounds.join())).await;
        assert!(together.iter().all(|outcome| *outcome == Ok(1)), "{together:?}");
        assert_eq!(rounds.join().await, Ok(2));
        assert_eq!(begun.load(Ordering::SeqCst), 2);
    }
}
