//! The answer to a request from another room or from code outside rooms.

use serde::{Deserialize, Serialize};

use crate::{model::ServerId, protocol::RequestError};

/// Size limit of an answer. It fits into an event on every backend, even if each byte is escaped.
const ANSWER_BYTES_MAX: usize = 256 * 1024;

/// An answer as JSON text, or the error. Text is cheap to measure and copy, and adds no nesting depth to a snapshot.
pub(crate) type Outcome = Result<String, RequestError>;

pub(crate) fn outcome_bytes(outcome: &Outcome) -> usize {
    match outcome {
        Ok(text)
        | Err(
            RequestError::Refused(text)
            | RequestError::TimedOut(text)
            | RequestError::NotHandled(text)
            | RequestError::BadAnswer(text),
        ) => text.len(),
    }
}

/// Identifies the caller that waits for an answer.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct ReturnAddress {
    pub(crate) server: ServerId,
    pub(crate) ticket: u64,
    /// Set by the target of a durable request. Such a caller repeats it until the target has saved and answered.
    #[serde(skip)]
    pub(crate) is_durable: bool,
}

/// An answer with its destination.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RemoteAnswer {
    pub(crate) address: ReturnAddress,
    pub(crate) outcome: Outcome,
    #[serde(default, rename = "wantsReceipt")]
    pub(crate) wants_receipt: bool,
}

/// The final result of a request.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each caller needs other facts")]
pub(crate) struct Asked {
    pub(crate) outcome: Outcome,
    /// Whether the outcome has come from the target room.
    pub(crate) is_answered: bool,
    /// Whether an attempt may still be in flight.
    pub(crate) may_arrive_again: bool,
    pub(crate) wants_receipt: bool,
    /// Whether the room did not exist, and no attempt has reached it.
    pub(crate) found_no_room: bool,
}

impl Asked {
    pub(crate) fn of_service(outcome: Outcome) -> Self {
        Self { outcome, is_answered: false, may_arrive_again: false, wants_receipt: false, found_no_room: false }
    }

    pub(crate) fn unanswered(may_have_arrived: bool, cause: String) -> Self {
        let outcome = Err(RequestError::unanswered(may_have_arrived, cause));
        Self {
            outcome,
            is_answered: false,
            may_arrive_again: may_have_arrived,
            wants_receipt: false,
            found_no_room: false,
        }
    }
}

/// Replaces an answer that is too large for an event.
pub(crate) fn limit_answer(outcome: Outcome) -> Outcome {
    match outcome_bytes(&outcome) {
        0..=ANSWER_BYTES_MAX => outcome,
        bytes => Err(RequestError::BadAnswer(format!("it has {bytes} bytes, at most {ANSWER_BYTES_MAX} are allowed"))),
    }
}
