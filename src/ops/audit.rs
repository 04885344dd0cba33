//! Audit log of operator requests: the client, the action and its outcome.

use std::io;

use bytes::Bytes;
use futures_util::{Stream, stream::poll_fn};
use tokio::sync::mpsc;

/// The audit record of one operator request. Logged on drop, so that interrupted actions are logged too.
#[derive(Debug)]
pub(super) struct Audit {
    pub(super) from: String,
    /// The requested action, as `VERB` or `VERB/ID`.
    pub(super) action: String,
    pub(super) to: Option<String>,
    pub(super) reason: Option<String>,
    pub(super) ban_ms: Option<u64>,
    pub(super) outcome: Outcome,
}

#[derive(Debug)]
pub(super) enum Outcome {
    Interrupted,
    Refused(String),
    Failed(String),
    /// The action succeeded, with optional details of the result.
    Done(Option<String>),
}

impl Audit {
    pub(super) fn finish(mut self, outcome: Outcome) {
        self.outcome = outcome;
    }

    /// Wraps a download stream, and logs the outcome when the stream ends or fails.
    pub(super) fn follow(self, mut pieces: mpsc::Receiver<io::Result<Bytes>>) -> impl Stream<Item = io::Result<Bytes>> {
        let mut audit = Some(self);
        poll_fn(move |context| {
            pieces.poll_recv(context).map(|piece| {
                let outcome = match &piece {
                    Some(Ok(_)) => return piece,
                    Some(Err(error)) => Outcome::Failed(error.to_string()),
                    None => Outcome::Done(None),
                };
                if let Some(audit) = audit.take() {
                    audit.finish(outcome);
                }
                piece
            })
        })
    }
}

impl Drop for Audit {
    fn drop(&mut self) {
        let Self { from, action, to, reason, ban_ms, outcome } = &*self;
        let (problem, message) = match outcome {
            Outcome::Done(result) => {
                let message = "an operator's action was carried out";
                return tracing::info!(target: "roomraft::audit", from, action, to, reason, ban_ms, result, "{message}");
            }
            Outcome::Refused(problem) => (problem.as_str(), "an operator's request was refused"),
            Outcome::Failed(problem) => (problem.as_str(), "an operator's action failed"),
            Outcome::Interrupted => ("it was interrupted", "an operator's action failed"),
        };
        tracing::warn!(target: "roomraft::audit", from, action, to, reason, ban_ms, problem, "{message}");
    }
}
