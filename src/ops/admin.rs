//! `POST /admin/*`: operator actions. Each requires the token and writes an audit log line.

use std::{io, net::SocketAddr, time::Duration};

use axum::{
    Extension, Json,
    body::Body,
    extract::{Path, Query, RawQuery, State, rejection::QueryRejection},
    http::{HeaderMap, StatusCode},
    response::{IntoResponse, Response},
};
use bytes::Bytes;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::mpsc;

use super::{
    OpsState,
    audit::{Audit, Outcome},
    backlog, failure, room_files, rooms,
    route_names::{ACTIONS, names},
    tolerance::warning_without,
};
use crate::{
    adapter::{AdapterError, Consistency},
    manager::{ImportOptions, OrderError, RoomOrder},
    model::{PlayerId, RoomFile, RoomId, RoomType, ServerId, ServerStatus},
    room::DrainReport,
    util::task::spawn_detached,
};

/// The client's socket address.
#[derive(Debug, Clone, Copy)]
pub(super) struct Caller(pub(super) SocketAddr);

/// Query parameters of an action.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(super) struct Details {
    /// The room, player or server id. A query parameter is safer than the URL path, which proxies may alter (nginx
    /// merges slashes).
    id: Option<String>,
    to: Option<ServerId>,
    reason: Option<String>,
    ban_ms: Option<u64>,
    saved: bool,
    r#type: Option<RoomType>,
    replace: bool,
    allow_unknown_fields: bool,
    request: Option<String>,
    request_type: Option<String>,
    after: Option<String>,
}

type Refused = (StatusCode, String);

/// The response to an action that was accepted.
enum Reply {
    Json(Value, Outcome),
    /// Not a `Value`, which would sort its keys.
    Room(Box<RoomFile>),
    Download(mpsc::Receiver<io::Result<Bytes>>),
}

pub(super) async fn admin(
    State(state): State<OpsState>,
    caller: Option<Extension<Caller>>,
    headers: HeaderMap,
    Path(path): Path<String>,
    RawQuery(raw): RawQuery,
    query: Result<Query<Details>, QueryRejection>,
    body: Body,
) -> Response {
    let (details, readable) = match query {
        Ok(Query(details)) if details.id.is_some() && path.contains('/') => {
            (details, Err(bad("give the id in the path or as ?id=, not both")))
        }
        Ok(Query(details)) => (details, Ok(())),
        Err(rejection) => {
            (Details::default(), Err(bad(&format!("?{}: {}", raw.unwrap_or_default(), rejection.body_text()))))
        }
    };
    let audit = Audit {
        from: caller.map_or_default(|Extension(Caller(address))| address.to_string()),
        action: details.id.as_ref().map(|id| format!("{path}/{id}")).unwrap_or(path),
        to: details.to.as_ref().map(ToString::to_string),
        reason: details.reason.clone(),
        ban_ms: details.ban_ms,
        outcome: Outcome::Interrupted,
    };
    let authorized = state.authorize_operator(&headers).map_err(|(status, problem)| {
        ::metrics::counter!("roomraft_ops_refused_total").increment(1);
        (status, problem.to_owned())
    });
    if let Err((status, problem)) = authorized.and(readable) {
        audit.finish(Outcome::Refused(problem.clone()));
        return failure(status, problem);
    }
    // Spawn a task, so that the action completes even if the client disconnects.
    let work = spawn_detached(async move { respond(act(&state, &audit.action, details, body).await, audit) });
    work.await.unwrap_or_else(|error| failure(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))
}

fn respond(reply: Result<Reply, Refused>, audit: Audit) -> Response {
    match reply {
        Ok(Reply::Json(value, outcome)) => {
            audit.finish(outcome);
            Json(value).into_response()
        }
        Ok(Reply::Room(file)) => {
            audit.finish(Outcome::Done(None));
            Json(file).into_response()
        }
        Ok(Reply::Download(pieces)) => Body::from_stream(audit.follow(pieces)).into_response(),
        Err((status, problem)) => {
            audit.finish(Outcome::Failed(problem.clone()));
            failure(status, problem)
        }
    }
}

async fn act(state: &OpsState, action: &str, details: Details, body: Body) -> Result<Reply, Refused> {
    let (verb, name) = action.split_once('/').unwrap_or((action, ""));
    let reason = details.reason.clone().unwrap_or_else(|| "ended by an operator".to_owned());
    let own = &state.manager.options().server_id;
    // Check the server id, because a load balancer may have routed the request to the wrong server.
    if matches!(verb, "drain" | "leave") && !name.is_empty() && name != own.as_str() {
        return Err(conflict(format!("this is server {own}, not {name}: use the ops address of {name}")));
    }
    match verb {
        "drain" => drain(state).await,
        "leave" => leave(state).await,
        "remove-member" => remove_member(state, name).await,
        "backup" => state.control.backup(false).await.map(Reply::Download).map_err(conflict),
        "partial-backup" => state.control.backup(true).await.map(Reply::Download).map_err(conflict),
        "lock" => order(state, name, RoomOrder::Lock).await,
        "unlock" => order(state, name, RoomOrder::Unlock).await,
        "dispose" => order(state, name, RoomOrder::Dispose { reason }).await,
        "move" => {
            let to = details.to.ok_or_else(|| bad("give the server as ?to=NAME"))?;
            order(state, name, RoomOrder::Move { to }).await
        }
        "crash" => crash(state, &room(state, name).await?).await,
        "retry" => retry(state, &room(state, name).await?).await.map_err(|error| backend(&error)),
        "state" => {
            let saved = state
                .manager
                .adapter()
                .load_snapshot(&room(state, name).await?)
                .await
                .map_err(|error| backend(&error))?;
            let saved = saved.ok_or((StatusCode::NOT_FOUND, "the room has no saved state".to_owned()))?;
            Ok(done(json!(saved), None))
        }
        "panic" => panic_report(state, &room(state, name).await?),
        "export" => {
            let file = state.manager.export_room(&room(state, name).await?, details.saved).await;
            Ok(Reply::Room(Box::new(file.map_err(|error| room_files::refusal(&error))?)))
        }
        "import" => import(state, action.contains('/').then_some(name), details, body).await,
        "kick" => kick(state, name, &reason, Duration::from_millis(details.ban_ms.unwrap_or(0))).await,
        "service-requests" | "service-retry" | "service-discard" => act_on_backlog(state, verb, name, &details).await,
        "unban" => {
            let unbanned = state.manager.unban(&player(name)?).await.map_err(|error| backend(&error))?;
            Ok(done(json!({ "playerId": name, "wasBanned": unbanned }), (!unbanned).then_some("was not banned")))
        }
        _ => Err((
            StatusCode::NOT_FOUND,
            format!("there is no administrative action {action:?}, only {}", names(&ACTIONS)),
        )),
    }
}

async fn act_on_backlog(state: &OpsState, verb: &str, service: &str, details: &Details) -> Result<Reply, Refused> {
    let request = details.request.as_deref();
    let request_type = details.request_type.as_deref();
    let selection = backlog::Selection { service, request, request_type };
    let listed = match (verb, details.after.as_deref()) {
        ("service-retry", _) => return changed(backlog::retry(state, &selection).await),
        ("service-discard", _) if request.is_none() => return Err(bad("give ?request= an id, `failed` or `waiting`")),
        ("service-discard", _) => return changed(backlog::discard(state, &selection).await),
        (_, None) if request_type.is_none() => backlog::first(state, service).await,
        (_, after) => backlog::page(state, &selection, after.unwrap_or_default()).await,
    };
    listed.map(|list| done(list, None)).map_err(|error| backend(&error))
}

async fn drain(state: &OpsState) -> Result<Reply, Refused> {
    let report = state.control.drain().await;
    if report.stayed() > 0 {
        return Ok(drained(&report, None));
    }
    // An empty list of remaining rooms does not prove success: a server that is cut off from the cluster has no rooms
    // either. Confirm that the registry has recorded the drain.
    let problem = match state.manager.adapter().server(&state.manager.options().server_id).await {
        Ok(Some(server)) if server.status == ServerStatus::Online => "it still lists this server as online".to_owned(),
        Ok(_) => return Ok(drained(&report, None)),
        Err(error) => error.to_string(),
    };
    Err((StatusCode::SERVICE_UNAVAILABLE, format!("the cluster has not confirmed the drain ({problem}): drain again")))
}

async fn leave(state: &OpsState) -> Result<Reply, Refused> {
    // A node that has left learns nothing more of the members.
    let cluster = state.node.cluster().await;
    let report = state.control.leave().await.map_err(conflict)?;
    Ok(drained(&report, cluster.node_id.and_then(|own| warning_without(&cluster.members, &own))))
}

fn drained(report: &DrainReport, warning: Option<String>) -> Reply {
    let moved = report.moved();
    let parked = report.parked();
    let disposed = report.disposed();
    let stayed = report.stayed();
    let result = format!("{moved} rooms moved, {parked} parked, {disposed} disposed of, {stayed} stayed");
    Reply::Json(
        with_warning(json!(report), warning),
        if stayed == 0 { Outcome::Done(Some(result)) } else { Outcome::Failed(result) },
    )
}

async fn remove_member(state: &OpsState, name: &str) -> Result<Reply, Refused> {
    if name.is_empty() {
        return Err(bad("give the member as ?id=SERVER"));
    }
    let was_member = state.control.remove_member(name).await.map_err(conflict)?;
    let warning = warning_without(&state.node.cluster().await.members, name).filter(|_| was_member);
    let answer = with_warning(json!({ "member": name, "wasMember": was_member }), warning);
    Ok(done(answer, (!was_member).then_some("was not a member")))
}

fn with_warning(mut answer: Value, warning: Option<String>) -> Value {
    if let Some(warning) = warning {
        answer["warning"] = warning.into();
    }
    answer
}

async fn retry(state: &OpsState, room_id: &RoomId) -> Result<Reply, AdapterError> {
    let adapter = state.manager.adapter();
    let had_failed = adapter.room(room_id, Consistency::Linearizable).await?.is_some_and(|room| room.failure.is_some());
    adapter.retry_room(room_id).await?;
    Ok(done(json!({ "roomId": room_id, "hadFailed": had_failed }), (!had_failed).then_some("had not failed")))
}

async fn import(state: &OpsState, room: Option<&str>, details: Details, body: Body) -> Result<Reply, Refused> {
    let options = ImportOptions {
        room: room.map(str::to_owned),
        room_type: details.r#type,
        may_replace: details.replace,
        allows_unknown_fields: details.allow_unknown_fields,
    };
    let imported = state.manager.import_room(room_files::read(body).await?, &options).await;
    let imported = imported.map_err(|error| room_files::refusal(&error))?;
    let result = format!("{} {}", if imported.replaced { "replaced" } else { "created" }, imported.room_id);
    Ok(done(json!(imported), Some(&result)))
}

async fn order(state: &OpsState, name: &str, order: RoomOrder) -> Result<Reply, Refused> {
    let room_id = room(state, name).await?;
    ordered(&room_id, state.manager.order(&room_id, &order).await)
}

async fn crash(state: &OpsState, room_id: &RoomId) -> Result<Reply, Refused> {
    if !state.manager.is_dev() {
        return Err(conflict("only a server that was started with `dev` crashes rooms".to_owned()));
    }
    ordered(room_id, state.manager.crash(room_id).await)
}

fn panic_report(state: &OpsState, room_id: &RoomId) -> Result<Reply, Refused> {
    let missing = || format!("this server has no report for room {room_id}: ask the server that has logged the panic");
    let report = state.manager.panic_report(room_id).ok_or_else(|| (StatusCode::NOT_FOUND, missing()))?;
    Ok(done(report, None))
}

fn ordered(room_id: &RoomId, outcome: Result<(), OrderError>) -> Result<Reply, Refused> {
    match outcome {
        Ok(()) => Ok(done(json!({ "roomId": room_id }), None)),
        Err(OrderError::Backend(error)) => Err(backend(&error)),
        Err(error @ OrderError::RoomUnknown(_)) => Err((StatusCode::NOT_FOUND, error.to_string())),
        Err(error) => Err((StatusCode::GATEWAY_TIMEOUT, error.to_string())),
    }
}

async fn kick(state: &OpsState, name: &str, reason: &str, ban: Duration) -> Result<Reply, Refused> {
    let player_id = player(name)?;
    // Ban before kicking, so that the player cannot rejoin in between.
    if !ban.is_zero() {
        state.manager.ban(&player_id, ban).await.map_err(|error| backend(&error))?;
    }
    let room_id = state.manager.kick(&player_id, reason).await.map_err(|error| {
        let (status, problem) = backend(&error);
        (status, if ban.is_zero() { problem } else { format!("the ban is set, but the kick failed: {problem}") })
    })?;
    if room_id.is_none() && ban.is_zero() {
        return Err((StatusCode::NOT_FOUND, format!("player {player_id} is in no room whose server answers")));
    }
    let result = room_id.as_ref().map_or_else(|| "nobody has left".to_owned(), |room_id| format!("has left {room_id}"));
    Ok(done(json!({ "playerId": player_id, "roomId": room_id, "bannedMs": ban.as_millis() }), Some(&result)))
}

fn done(answer: Value, result: Option<&str>) -> Reply {
    Reply::Json(answer, Outcome::Done(result.map(str::to_owned)))
}

/// Repeats the answer in the audit log.
fn changed(answer: Result<Value, AdapterError>) -> Result<Reply, Refused> {
    let answer = answer.map_err(|error| backend(&error))?;
    let result = answer.to_string();
    Ok(done(answer, Some(&result)))
}

fn bad(problem: &str) -> Refused {
    (StatusCode::BAD_REQUEST, problem.to_owned())
}

fn conflict(problem: String) -> Refused {
    (StatusCode::CONFLICT, problem)
}

async fn room(state: &OpsState, name: &str) -> Result<RoomId, Refused> {
    rooms::find_id(state, name, Consistency::Linearizable).await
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
