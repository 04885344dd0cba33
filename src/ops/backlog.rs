//! Shows operators the requests to services, and lets them retry or discard those.

use axum::{
    Json,
    extract::State,
    http::StatusCode,
    response::{IntoResponse, Response},
};
use serde_json::{Value, json};

use super::{OpsState, failure};
use crate::{
    adapter::{AdapterResult, InternalRegistry},
    model::RoomId,
    registry::{CallChange, CallUpdate, Rejection, StoredCall},
    room::ServiceRequest,
};

/// How many requests are listed, or changed by one command.
const PAGE: u32 = 100;

/// `GET /services`.
pub(super) async fn services(State(state): State<OpsState>) -> Response {
    match async { registry(&state)?.backlogs().await }.await {
        Ok(services) => Json(json!({ "services": services })).into_response(),
        Err(error) => failure(StatusCode::SERVICE_UNAVAILABLE, error.to_string()),
    }
}

pub(super) async fn list(state: &OpsState, service: &str) -> AdapterResult<Value> {
    let (registry, service) = (registry(state)?, RoomId::new(service)?);
    let mut lists = json!({});
    for (name, failed) in [("waiting", false), ("failed", true)] {
        lists[name] = registry.list_calls(&service, failed, PAGE).await?.iter().map(describe).collect();
    }
    Ok(lists)
}

pub(super) async fn retry(state: &OpsState, service: &str) -> AdapterResult<Value> {
    let retried = change_all(state, service, true, |stored| CallChange::Postpone(0, stored.error.clone())).await?;
    Ok(json!({ "retried": retried }))
}

/// Discards the request with this id, or all that have `failed`, or all that are `waiting`.
pub(super) async fn discard(state: &OpsState, service: &str, request: &str) -> AdapterResult<Value> {
    if matches!(request, "failed" | "waiting") {
        let discarded = change_all(state, service, request == "failed", |_| CallChange::Remove).await?;
        return Ok(json!({ "discarded": discarded }));
    }
    let removal = CallUpdate { id: request.into(), attempts: 0, change: CallChange::Remove };
    registry(state)?.update_calls(&RoomId::new(service)?, vec![removal]).await?;
    Ok(json!({ "request": request }))
}

async fn change_all(
    state: &OpsState,
    service: &str,
    failed: bool,
    change: fn(&StoredCall) -> CallChange,
) -> AdapterResult<u64> {
    let (registry, service) = (registry(state)?, RoomId::new(service)?);
    let mut page = registry.list_calls(&service, failed, PAGE).await?;
    // Stop at the number that there is now, because retried requests may fail again at once.
    let summary = registry.backlogs().await?.remove(&service).unwrap_or_default();
    let (total, mut changed) = (if failed { summary.failed } else { summary.waiting }, 0);
    while !page.is_empty() {
        registry.update_calls(&service, page.iter().map(|stored| stored.update(change(stored))).collect()).await?;
        changed += page.len() as u64;
        let limit = u32::try_from(total.saturating_sub(changed)).unwrap_or(PAGE).min(PAGE);
        page = registry.list_calls(&service, failed, limit).await?;
    }
    Ok(changed)
}

fn registry(state: &OpsState) -> AdapterResult<&dyn InternalRegistry> {
    let missing = || Rejection::Invalid("this needs the memory, Raft or Redis backend".to_owned()).into();
    state.manager.adapter().internal().ok_or_else(missing)
}

fn describe(stored: &StoredCall) -> Value {
    let request = ServiceRequest::new(&stored.call, stored.attempts);
    json!({
        "id": request.id(),
        "roomId": request.sender(),
        "type": request.request_type(),
        "data": request.data(),
        "createdAt": request.created_ms(),
        "attempts": stored.attempts,
        "unfinishedAttempts": stored.unfinished,
        "error": stored.error,
    })
}
