//! `POST /roomraft/reserve`: lets the game's backend service reserve seats for a group.

use axum::{
    Json,
    body::Bytes,
    extract::{FromRequest, Request, State},
    http::{StatusCode, header::CONTENT_TYPE},
    response::{IntoResponse, Response},
};
use serde::Deserialize;
use tokio::time::timeout;

use super::{
    ANSWER_TIME, OpsState, failure,
    token::{authorize, authorize_operator},
};
use crate::{
    model::Preferences,
    protocol::lenient,
    room::{GroupRequest, JoinError},
};

/// The body's `preferences` field, which is not part of [`GroupRequest`].
#[derive(Deserialize)]
struct Near {
    preferences: Option<Vec<Preferences>>,
}

pub(super) async fn reserve(State(state): State<OpsState>, request: Request) -> Response {
    let headers = request.headers();
    // Accept either the backend key or the operator token.
    if authorize(state.backend_key.as_ref(), headers).is_err()
        && let Err((status, problem)) = authorize_operator(&state, headers)
    {
        ::metrics::counter!("roomraft_ops_refused_total").increment(1);
        return failure(status, format!("{problem}: name that or ROOMRAFT_BACKEND_KEY"));
    }
    // Read the body only after authorization, and with a timeout.
    let (request, preferences) = match timeout(ANSWER_TIME, read_body(request)).await {
        Ok(Ok(request)) => request,
        Ok(Err(problem)) => return failure(StatusCode::BAD_REQUEST, problem),
        Err(_) => return failure(StatusCode::REQUEST_TIMEOUT, "the body did not arrive in time: send it again"),
    };
    match state.manager.reserve_near(request, preferences).await {
        Ok(seats) => Json(seats).into_response(),
        Err(error) => {
            let status = match &error {
                JoinError::NotFound(_) => StatusCode::NOT_FOUND,
                JoinError::Invalid(_) | JoinError::Refused { .. } => StatusCode::BAD_REQUEST,
                JoinError::Unavailable(_) => StatusCode::SERVICE_UNAVAILABLE,
                JoinError::Internal(_) => StatusCode::INTERNAL_SERVER_ERROR,
            };
            failure(status, error.to_string())
        }
    }
}

async fn read_body(request: Request) -> Result<(GroupRequest, Vec<Preferences>), String> {
    // Require JSON to prevent CSRF: other sites can send form content types without a CORS preflight.
    let content_type = request.headers().get(CONTENT_TYPE).and_then(|value| value.to_str().ok()?.split(';').next());
    if !content_type.is_some_and(|name| name.trim().to_ascii_lowercase().ends_with("json")) {
        return Err("the request needs `Content-Type: application/json`".to_owned());
    }
    let body = Bytes::from_request(request, &()).await.map_err(|problem| problem.body_text())?;
    let mut body = lenient::parse(&body).map_err(|error| format!("the body is not JSON: {error}"))?;
    let request = lenient::read(&mut body)?;
    Ok((request, lenient::read::<Near>(&mut body)?.preferences.unwrap_or_default()))
}
