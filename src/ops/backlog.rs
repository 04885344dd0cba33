//! Shows operators the requests to services, and lets them retry or discard those.

use std::collections::BTreeSet;

use axum::{
    Json,
    extract::State,
    http::StatusCode,
    response::{IntoResponse, Response},
};
use serde_json::{Value, json};

use super::{OpsState, failure};
use crate::{
    adapter::AdapterResult,
    calls::durable,
    model::RoomId,
    registry::{CALL_PAGE, CallChange, Rejection, StoredCall},
    room::ServiceRequest,
};

/// The requests of one service that an action is about.
pub(super) struct Selection<'a> {
    pub(super) service: &'a str,
    /// An id, `waiting` or `failed`.
    pub(super) request: Option<&'a str>,
    pub(super) request_type: Option<&'a str>,
}

impl Selection<'_> {
    /// Whether the selected requests have failed. The waiting ones come first, since a retry makes the others wait.
    fn states(&self) -> &'static [bool] {
        match self.request {
            Some("waiting") => &[false],
            Some("failed") => &[true],
            _ => &[false, true],
        }
    }

    fn id(&self) -> Option<&str> {
        self.request.filter(|request| !matches!(*request, "waiting" | "failed"))
    }

    fn has(&self, stored: &StoredCall) -> bool {
        self.id().is_none_or(|id| *stored.call.id == *id)
            && self.request_type.is_none_or(|wanted| stored.call.request_type() == wanted)
    }
}

/// `GET /services`.
pub(super) async fn services(State(state): State<OpsState>) -> Response {
    match state.manager.adapter().backlogs().await {
        Ok(services) => Json(json!({ "services": services })).into_response(),
        Err(error) => failure(StatusCode::SERVICE_UNAVAILABLE, error.to_string()),
    }
}

/// Lists the requests that are due first.
pub(super) async fn first(state: &OpsState, service: &str) -> AdapterResult<Value> {
    let registry = state.manager.adapter();
    let service = RoomId::new(service)?;
    let mut lists = json!({});
    for (name, failed) in [("waiting", false), ("failed", true)] {
        lists[name] = registry.list_calls(&service, failed, CALL_PAGE).await?.iter().map(describe).collect();
    }
    Ok(lists)
}

/// Lists about a page of requests, and in `next` the value of `after` for the following ones.
pub(super) async fn page(state: &OpsState, selection: &Selection<'_>, after: &str) -> AdapterResult<Value> {
    let registry = state.manager.adapter();
    let service = RoomId::new(selection.service)?;
    let mut requests = Vec::new();
    let mut next = Some(Position::parse(after, selection.states())?);
    while let Some(position) = next.take_if(|_| requests.len() < CALL_PAGE as usize) {
        let (calls, cursor) = registry.scan_calls(&service, position.failed, &position.cursor).await?;
        requests.extend(calls.iter().filter(|stored| selection.has(stored)).map(describe));
        next = position.followed_by(cursor, selection.states());
    }
    Ok(json!({ "requests": requests, "next": next.map(|next| format!("{}.{}", state_name(next.failed), next.cursor)) }))
}

pub(super) async fn retry(state: &OpsState, selection: &Selection<'_>) -> AdapterResult<Value> {
    let change = |stored: &StoredCall| match durable::renewed(stored, state.manager.options().clock.wall_ms()) {
        Some(renewed) => (CallChange::Remove, Some(renewed)),
        None => (CallChange::Postpone(0, stored.error.clone()), None),
    };
    Ok(json!({ "retried": change_all(state, selection, &change).await? }))
}

pub(super) async fn discard(state: &OpsState, selection: &Selection<'_>) -> AdapterResult<Value> {
    let mut answer = json!({ "discarded": change_all(state, selection, &|_| (CallChange::Remove, None)).await? });
    if let Some(id) = selection.id() {
        answer["request"] = id.into();
    }
    Ok(answer)
}

/// `change` also returns the call that replaces the changed one, if any.
async fn change_all(
    state: &OpsState,
    selection: &Selection<'_>,
    change: &(dyn Fn(&StoredCall) -> (CallChange, Option<StoredCall>) + Sync),
) -> AdapterResult<usize> {
    let registry = state.manager.adapter();
    let service = RoomId::new(selection.service)?;
    // A retried request may fail again at once, and so be found twice.
    let mut seen = BTreeSet::new();
    let mut count = 0;
    let mut next = Some(Position::first(selection.states()));
    while let Some(position) = next {
        let (calls, cursor) = registry.scan_calls(&service, position.failed, &position.cursor).await?;
        let mut updates = Vec::new();
        let mut replacements = Vec::new();
        for stored in calls.iter().filter(|stored| selection.has(stored)) {
            if seen.insert(stored.call.id.clone()) {
                let (change, replacement) = change(stored);
                updates.push(stored.update(change));
                replacements.extend(replacement);
            }
        }
        count += updates.len();
        seen.extend(replacements.iter().map(|stored| stored.call.id.clone()));
        if !replacements.is_empty() {
            registry.add_calls(replacements).await?;
        }
        if !updates.is_empty() {
            registry.update_calls(&service, updates).await?;
        }
        next = position.followed_by(cursor, selection.states());
    }
    Ok(count)
}

struct Position {
    failed: bool,
    cursor: String,
}

impl Position {
    fn first(states: &[bool]) -> Self {
        Self { failed: states == [true], cursor: String::new() }
    }

    fn parse(text: &str, states: &[bool]) -> Result<Self, Rejection> {
        if text.is_empty() {
            return Ok(Self::first(states));
        }
        let in_state = |&failed| {
            Some(Self { failed, cursor: text.strip_prefix(state_name(failed))?.strip_prefix('.')?.to_owned() })
        };
        states
            .iter()
            .find_map(in_state)
            .ok_or_else(|| Rejection::Invalid(format!("{text:?} is not a position in this list")))
    }

    fn followed_by(self, cursor: Option<String>, states: &[bool]) -> Option<Self> {
        let first_failed =
            || (!self.failed && states.contains(&true)).then(|| Self { failed: true, cursor: String::new() });
        cursor.map(|cursor| Self { failed: self.failed, cursor }).or_else(first_failed)
    }
}

fn state_name(has_failed: bool) -> &'static str {
    if has_failed { "failed" } else { "waiting" }
}

fn describe(stored: &StoredCall) -> Value {
    let request = ServiceRequest::new(&stored.call, stored.attempts);
    json!({
        "id": request.id(),
        "state": state_name(stored.has_failed),
        "roomId": request.sender(),
        "type": request.request_type(),
        "data": request.data(),
        "createdAt": request.created_ms(),
        "attempts": stored.attempts,
        "unfinishedAttempts": stored.unfinished,
        "error": stored.error,
    })
}
