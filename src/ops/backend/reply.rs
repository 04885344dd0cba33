//! The response to a web backend's call, in a form that can be stored.

use std::fmt::Display;

use axum::{
    http::{StatusCode, header::CONTENT_TYPE},
    response::{IntoResponse, Response},
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::{
    adapter::AdapterError,
    manager::KeyError,
    room::{JoinError, RequestError},
};

#[derive(Serialize, Deserialize)]
pub(in crate::ops) struct Reply {
    status: u16,
    /// JSON as text, so that storing it adds no nesting.
    body: String,
}

impl Reply {
    pub(super) fn ok(body: &Value) -> Self {
        Self { status: StatusCode::OK.as_u16(), body: body.to_string() }
    }

    pub(super) fn error(status: StatusCode, problem: impl Display) -> Self {
        Self { status: status.as_u16(), body: json!({ "error": problem.to_string() }).to_string() }
    }

    /// Whether repetitions get this reply. A 404 is not final: a concurrent attempt may have ended the room.
    pub(super) fn is_final(&self) -> bool {
        self.status == StatusCode::OK || self.status == StatusCode::BAD_REQUEST
    }
}

impl IntoResponse for Reply {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        (status, [(CONTENT_TYPE, "application/json")], self.body).into_response()
    }
}

impl From<JoinError> for Reply {
    fn from(error: JoinError) -> Self {
        let status = match &error {
            JoinError::NotFound(_) => StatusCode::NOT_FOUND,
            JoinError::Invalid(_) | JoinError::Refused { .. } => StatusCode::BAD_REQUEST,
            JoinError::Unavailable(_) => StatusCode::SERVICE_UNAVAILABLE,
            JoinError::Internal(_) => StatusCode::INTERNAL_SERVER_ERROR,
        };
        Self::error(status, error)
    }
}

impl From<RequestError> for Reply {
    fn from(error: RequestError) -> Self {
        match error {
            RequestError::Refused(reason) => Self::error(StatusCode::BAD_REQUEST, reason),
            RequestError::NotHandled(_) => Self::error(StatusCode::SERVICE_UNAVAILABLE, error),
            RequestError::TimedOut(_) => Self::error(StatusCode::GATEWAY_TIMEOUT, error),
            RequestError::BadAnswer(_) => Self::error(StatusCode::INTERNAL_SERVER_ERROR, error),
        }
    }
}

impl From<KeyError> for Reply {
    fn from(error: KeyError) -> Self {
        let status = match error {
            KeyError::OtherCall => StatusCode::UNPROCESSABLE_ENTITY,
            KeyError::Damaged => StatusCode::INTERNAL_SERVER_ERROR,
            KeyError::Full | KeyError::Backend(_) => StatusCode::SERVICE_UNAVAILABLE,
        };
        Self::error(status, error)
    }
}

impl From<AdapterError> for Reply {
    fn from(error: AdapterError) -> Self {
        Self::error(StatusCode::SERVICE_UNAVAILABLE, error)
    }
}
