//! `POST /admin/*`: the operators' actions. Each needs the token and leaves a line in the log.

use std::{net::SocketAddr, time::Duration};

use axum::{
    Extension, Json,
    body::Body,
    extract::{Path, Query, State, rejection::QueryRejection},
    http::{HeaderMap, StatusCode},
    response::{IntoResponse, Response},
};
use futures_util::stream::poll_fn;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{OpsState, failure, token::authorize};
use crate::{
    adapter::AdapterError,
    model::{PlayerId, RoomId, ServerId},
    room::{OrderError, RoomOrder},
};

/// From where a request comes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Caller(pub(super) SocketAddr);

/// What an action needs beside its path.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(super) struct Details {
    to: Option<ServerId>,
    reason: Option<String>,
    ban_ms: u64,
}

type Refused = (StatusCode, String);

pub(super) async fn admin(
    State(state): State<OpsState>,
    caller: Option<Extension<Caller>>,
    headers: HeaderMap,
    Path(action): Path<String>,
    details: Result<Query<Details>, QueryRejection>,
) -> Response {
    let from = caller.map(|Extension(Caller(address))| address.to_string()).unwrap_or_default();
    if let Err((status, problem)) = authorize(state.token.as_ref(), &headers) {
        ::metrics::counter!("roomraft_ops_refused_total").increment(1);
        tracing::warn!(target: "roomraft::audit", from, action, problem, "an operator's request was refused");
        return failure(status, problem);
    }
    let details = match details {
        Ok(Query(details)) => details,
        Err(rejection) => return failure(StatusCode::BAD_REQUEST, rejection.body_text()),
    };
    // A task of its own: the action is finished even if the client disconnects.
    let work = tokio::spawn(async move {
        let outcome = act(&state, &action, details).await;
        match &outcome {
            Ok(_) => tracing::info!(target: "roomraft::audit", from, action, "an operator's action was carried out"),
            Err((_, problem)) => {
                tracing::warn!(target: "roomraft::audit", from, action, problem, "an operator's action failed");
            }
        }
        outcome
    });
    match work.await {
        Ok(Ok(answer)) => answer,
        Ok(Err((status, problem))) => failure(status, problem),
        Err(error) => failure(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()),
    }
}

async fn act(state: &OpsState, action: &str, details: Details) -> Result<Response, Refused> {
    let (verb, name) = action.split_once('/').unwrap_or((action, ""));
    let reason = details.reason.unwrap_or_else(|| "ended by an operator".to_owned());
    match verb {
        "drain" => Ok(answer(&state.control.drain().await)),
        "leave" => state.control.leave().await.map(|report| answer(&report)).map_err(conflict),
        "backup" => {
            let mut pieces = state.control.backup().await.map_err(conflict)?;
            Ok(Body::from_stream(poll_fn(move |context| pieces.poll_recv(context))).into_response())
        }
        "lock" => order(state, name, RoomOrder::Lock).await,
        "unlock" => order(state, name, RoomOrder::Unlock).await,
        "dispose" => order(state, name, RoomOrder::Dispose { reason }).await,
        "move" => {
            let to = details.to.ok_or_else(|| bad("give the server as ?to=NAME"))?;
            order(state, name, RoomOrder::Move { to }).await
        }
        "retry" => {
            let room_id = room(name)?;
            state.manager.adapter().retry_room(&room_id).await.map_err(|error| backend(&error))?;
            Ok(answer(&json!({ "roomId": room_id })))
        }
        "state" => {
            let saved = state.manager.adapter().load_snapshot(&room(name)?).await.map_err(|error| backend(&error))?;
            saved.map(|saved| answer(&saved)).ok_or((StatusCode::NOT_FOUND, "the room has no saved state".to_owned()))
        }
        "kick" => kick(state, name, &reason, Duration::from_millis(details.ban_ms)).await,
        "unban" => {
            let unbanned = state.manager.unban(&player(name)?).await.map_err(|error| backend(&error))?;
            Ok(answer(&json!({ "playerId": name, "wasBanned": unbanned })))
        }
        _ => Err((StatusCode::NOT_FOUND, format!("there is no administrative action {action:?}"))),
    }
}

async fn order(state: &OpsState, name: &str, order: RoomOrder) -> Result<Response, Refused> {
    let room_id = room(name)?;
    match state.manager.order(&room_id, &order).await {
        Ok(()) => Ok(answer(&json!({ "roomId": room_id }))),
        Err(OrderError::Backend(error)) => Err(backend(&error)),
        Err(error @ OrderError::RoomUnknown(_)) => Err((StatusCode::NOT_FOUND, error.to_string())),
        Err(error) => Err((StatusCode::GATEWAY_TIMEOUT, error.to_string())),
    }
}

async fn kick(state: &OpsState, name: &str, reason: &str, ban: Duration) -> Result<Response, Refused> {
    let player_id = player(name)?;
    // First the ban: otherwise the player could come back in between.
    if !ban.is_zero() {
        state.manager.ban(&player_id, ban).await.map_err(|error| backend(&error))?;
    }
    let room_id = state.manager.kick(&player_id, reason).await.map_err(|error| backend(&error))?;
    if room_id.is_none() && ban.is_zero() {
        return Err((StatusCode::NOT_FOUND, format!("player {player_id} is in no room")));
    }
    Ok(answer(&json!({ "playerId": player_id, "roomId": room_id, "bannedMs": ban.as_millis() })))
}

fn answer<T: Serialize + ?Sized>(value: &T) -> Response {
    Json(serde_json::to_value(value).unwrap_or(Value::Null)).into_response()
}

fn bad(problem: &str) -> Refused {
    (StatusCode::BAD_REQUEST, problem.to_owned())
}

fn conflict(problem: String) -> Refused {
    (StatusCode::CONFLICT, problem)
}

fn room(name: &str) -> Result<RoomId, Refused> {
    RoomId::new(name).map_err(|error| bad(&error.to_string()))
}

fn player(name: &str) -> Result<PlayerId, Refused> {
    PlayerId::new(name).map_err(|error| bad(&error.to_string()))
}

fn backend(error: &AdapterError) -> Refused {
    let status = if matches!(error, AdapterError::Rejected(_)) {
        StatusCode::NOT_FOUND
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    };
    (status, error.to_string())
}
