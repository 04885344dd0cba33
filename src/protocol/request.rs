//! The content of a `$request`, and the ways in which a request fails.

use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

use crate::util::key_order::InOrder;

/// The content of a `$request`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct RequestMessage {
    /// Distinguishes this client's request ids from those of an earlier client on the same seat.
    #[serde(default)]
    pub(crate) client: String,
    pub(crate) id: u64,
    /// The id of the client's oldest unanswered request.
    #[serde(default)]
    pub(crate) oldest: u64,
    #[serde(rename = "type")]
    pub(crate) request_type: String,
    #[serde(default)]
    pub(crate) data: Value,
}

/// Why a [request](crate::guide::messages) failed. Each variant documents whether the room handled the request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(tag = "code", content = "message")]
#[non_exhaustive]
pub enum RequestError {
    /// The room rejected the request with this message: the hook returned an error, or the type or data was invalid.
    #[error("{0}")]
    #[serde(rename = "REFUSED")]
    Refused(String),
    /// No answer arrived in time, or none can arrive any more. The room may or may not have handled the request.
    #[error("the request may or may not have been handled: {0}")]
    #[serde(rename = "TIMEOUT")]
    TimedOut(String),
    /// The room has not handled the request, and never will.
    #[error("the request was not handled: {0}")]
    #[serde(rename = "INVALID_REQUEST")]
    NotHandled(String),
    /// The room handled the request, but the answer is too large or does not have the expected type.
    #[error("the request was handled, but its answer cannot be read: {0}")]
    #[serde(rename = "BAD_ANSWER")]
    BadAnswer(String),
}

impl RequestError {
    /// The error for a request that is abandoned without an answer.
    pub(crate) fn unanswered(may_have_arrived: bool, cause: String) -> Self {
        if may_have_arrived { Self::TimedOut(cause) } else { Self::NotHandled(cause) }
    }
}

/// Builds the data of a `$response` which says that the request was not handled.
pub(crate) fn not_handled(client: &str, id: &Value, problem: &str) -> Value {
    json!({ "client": client, "id": id, "error": RequestError::NotHandled(problem.to_owned()) })
}

/// Reads an answer as the type that the caller expects.
pub(crate) fn read_answer<T: DeserializeOwned>(answer: &Value) -> Result<T, RequestError> {
    InOrder::from(answer)
        .read(serde_path_to_error::deserialize)
        .map_err(|error| RequestError::BadAnswer(error.to_string()))
}

/// Extracts the result from the data of a `$response`.
pub(crate) fn read_response(mut response: Value) -> Result<Value, RequestError> {
    let mut field = |name| response.get_mut(name).map(Value::take);
    match field("error") {
        // A newer server may send error codes that this release does not know.
        Some(error) => {
            Err(RequestError::deserialize(&error).unwrap_or_else(|_| RequestError::TimedOut(error.to_string())))
        }
        None => Ok(field("data").unwrap_or_default()),
    }
}
