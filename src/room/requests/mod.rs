//! Requests: messages that are answered, and handled once however often they are sent.
//!
//! A sender retries a request until it has the answer. The room keeps recent answers as a part of its saved state, so
//! they are copied, moved and rolled back together with the requests' effects. Answers are output like any other: they
//! wait for a requested save.
//!
//! | to understand | read |
//! |---|---|
//! | which requests a room has handled | `handled`, `history`, `id_set` |
//! | from a request to its answer | `incoming` |
//! | a room's own requests | `outgoing`, `writes`, `refusals`, `actor::gate::requests` |

mod handled;
mod history;
mod id_set;
mod incoming;
mod outgoing;
mod refusals;
mod writes;

use std::{sync::Arc, time::Duration};

use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::Value;

use super::{RoomContext, RoomError};
use crate::{
    calls::{
        answer::Outcome,
        services::{PendingCalls, Unlisted},
    },
    protocol::{RequestError, read_answer},
};
use handled::HandledRequests;
use refusals::Refusals;

pub use incoming::Reply;
pub(crate) use incoming::reject;
pub(crate) use outgoing::RestoredAnswer;
pub(crate) use refusals::Refused;
pub(crate) use writes::NoAnswer;

/// The request state of one room. Allocated on the first request.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Requests {
    #[serde(default)]
    handled: HandledRequests,
    #[serde(default)]
    sent: outgoing::Sent,
    #[serde(default, skip_serializing_if = "PendingCalls::is_empty")]
    calls: PendingCalls,
    #[serde(default, skip_serializing_if = "Refusals::is_empty")]
    refusals: Refusals,
    /// Only set in a snapshot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    unlisted: Option<Unlisted>,
    #[serde(skip)]
    hook: incoming::CurrentHook,
    /// When a durable request may next repeat a save that has failed.
    #[serde(skip)]
    next_save_attempt: Duration,
}

impl Requests {
    /// Adapts the requests of an exported room. None is sent again, because its target may have forgotten it since.
    pub(crate) fn prepare_import(&mut self, is_copy: bool) {
        self.sent.time_out();
        self.calls.time_out();
        self.unlisted = None;
        if is_copy {
            self.handled = HandledRequests::default();
        }
    }
}

impl RoomContext {
    /// Calls `read` with the request state to save, or with `None` if it is empty.
    pub(crate) fn with_saved_requests<T>(&self, read: impl FnOnce(Option<&Requests>) -> T) -> T {
        let requests = self.requests.lock();
        read(requests.as_deref().filter(|requests| {
            !requests.handled.is_empty()
                || !requests.sent.is_empty()
                || !requests.calls.is_empty()
                || !requests.refusals.is_empty()
                || requests.unlisted.is_some()
        }))
    }

    /// Returns how many bytes the refused requests take in a snapshot.
    pub(super) fn refusal_bytes(&self) -> usize {
        let requests = self.requests.lock();
        let refusals = requests.as_ref().map(|requests| &requests.refusals).filter(|refusals| !refusals.is_empty());
        refusals.and_then(|refusals| serde_json::to_vec(refusals).ok()).map_or(0, |text| text.len())
    }

    /// Calls `save` while the list of calls is [shortened](PendingCalls::shortened), and the refusals are left out.
    pub(super) fn with_fewer_calls<T>(
        &self,
        listed: PendingCalls,
        unlisted: Option<Unlisted>,
        save: impl FnOnce() -> T,
    ) -> T {
        let (all, refusals) = self.with_requests(|requests| {
            requests.unlisted = Unlisted::with_more(unlisted, requests.refusals.0.len());
            (std::mem::replace(&mut requests.calls, listed), std::mem::take(&mut requests.refusals))
        });
        let saved = save();
        self.with_requests(|requests| {
            requests.calls = all;
            requests.refusals = refusals;
            requests.unlisted = None;
        });
        saved
    }

    /// Restores the saved request state and resends the unanswered requests.
    pub(crate) fn restore_requests(&self, saved: Value) -> Result<(), RoomError> {
        let mut requests: Requests = serde_json::from_value(saved)?;
        requests.handled.restart(self.clock().boot());
        self.send_again(&requests.sent);
        self.call_again(&requests.calls);
        for refusal in &requests.refusals.0 {
            self.send_outcome(Box::new(Refused { refusal: Arc::clone(refusal), then: None }));
        }
        if let Some(unlisted) = requests.unlisted.take() {
            self.report_unlisted(&unlisted);
        }
        *self.requests.lock() = Some(Box::new(requests));
        Ok(())
    }

    /// Gives access to the room's unanswered requests to services.
    pub(super) fn with_calls<T>(&self, access: impl FnOnce(&mut PendingCalls) -> T) -> T {
        match self.requests.lock().as_mut() {
            Some(requests) => access(&mut requests.calls),
            None => access(&mut PendingCalls::default()),
        }
    }

    fn with_requests<T>(&self, change: impl FnOnce(&mut Requests) -> T) -> T {
        change(self.requests.lock().get_or_insert_default())
    }
}

/// Reads an outcome as the type that the caller expects.
pub(crate) fn read_outcome<T: DeserializeOwned>(outcome: Outcome) -> Result<T, RequestError> {
    read_answer(&serde_json::from_str(&outcome?).map_err(|error| RequestError::BadAnswer(error.to_string()))?)
}
