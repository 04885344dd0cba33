//! `POST /roomraft/*`: the routes of the game's web backend. `openapi.json` describes them.

mod call;
mod reply;

use std::time::Duration;

use axum::{
    http::{StatusCode, header::CONTENT_TYPE},
    response::IntoResponse,
};
use serde::Deserialize;
use serde_json::{Value, json};

use self::{call::Call, reply::Reply};
use super::rooms::find_id;
use crate::{
    adapter::Consistency,
    manager::GroupPlan,
    model::{Metadata, Preferences, Public, RoomId, RoomRegistration, RoomType},
    room::{GroupRequest, GroupSeats, JoinError},
    util::{log_limit::log_limited, task::spawn_detached},
};

/// How long an overlapping attempt gets to store its response.
const OTHER_ATTEMPT_WAIT: Duration = Duration::from_secs(2);

/// The fields of a reservation that are not part of [`GroupRequest`].
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Destination {
    room_id: Option<String>,
    preferences: Option<Vec<Preferences>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Create {
    room_type: RoomType,
    #[serde(default)]
    options: Value,
    #[serde(default)]
    metadata: Metadata,
    #[serde(default)]
    private: bool,
    preferences: Option<Vec<Preferences>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Ask {
    room_id: String,
    r#type: String,
    #[serde(default)]
    data: Value,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct End {
    room_id: String,
    reason: Option<String>,
}

pub(super) async fn openapi() -> impl IntoResponse {
    ([(CONTENT_TYPE, "application/json")], include_str!("openapi.json"))
}

pub(super) async fn reserve(mut call: Call) -> Reply {
    detached(async move {
        let request = GroupRequest { options_order: call.options_order.clone(), ..call.read()? };
        let Destination { room_id, preferences } = call.read()?;
        let not_in_request = call.ignored_by::<GroupRequest>();
        let is_unknown =
            |field: &String| not_in_request.iter().any(|other| Some(other.as_str()) == field.split('.').next());
        log_ignored("reserve", &call.ignored_by::<Destination>().into_iter().filter(is_unknown).collect::<Vec<_>>());
        let manager = &call.state.manager;
        let preferences = preferences.unwrap_or_default();
        // Some encoders write an unset string as an empty one.
        let only = match room_id.filter(|name| !name.is_empty()) {
            Some(name) => Some(resolve(&call, &name).await?),
            None if call.has_key() => None,
            None => return Ok(Reply::ok(&json!(manager.reserve_near(request, preferences).await?))),
        };
        let request = Public::parse(request).map_err(JoinError::from)?;
        let plan = call.begin(manager.plan_group(&request, &preferences, only).await?).await?;
        let seats = manager.seat_as_planned(&request, &preferences, plan, call.has_key()).await;
        call.finish(seats.map(|seats| json!(seats))).await
    })
    .await
}

pub(super) async fn create(mut call: Call) -> Reply {
    detached(async move {
        let Create { room_type, options, metadata, private, preferences } = call.read()?;
        log_ignored("create", &call.ignored_by::<Create>());
        let options_order = call.options_order.clone();
        let request =
            GroupRequest { options, metadata, private, options_order, ..GroupRequest::new(room_type, Vec::new()) };
        let request = Public::parse(request).map_err(JoinError::from)?;
        let preferences = preferences.unwrap_or_default();
        let manager = &call.state.manager;
        let (plan, seed) = call.begin(GroupPlan::New).await?;
        let body = |created: GroupSeats| json!({ "roomId": created.room_id });
        if seed != call.seed {
            if let Some(created) = manager.resume_creation(&request, seed.clone()).await.transpose() {
                return call.finish(created.map(body)).await;
            }
            // The room of an overlapping attempt may have ended already.
            wait_for_other_attempt(&call).await?;
        }
        call.finish(manager.seat_as_planned(&request, &preferences, (plan, seed), call.has_key()).await.map(body)).await
    })
    .await
}

pub(super) async fn request(mut call: Call) -> Reply {
    detached(async move {
        let Ask { room_id, r#type, data } = call.read()?;
        let manager = &call.state.manager;
        let room_id = resolve(&call, &room_id).await?;
        let room = if call.has_key() { record(&call, &room_id).await? } else { None };
        let present = room.map(|room| room.created_at);
        let (meant, seed) = call.begin(present).await?;
        // A later room of the same name would not know that the request was handled.
        if meant.is_some() && meant != present {
            return after_end(&call, &room_id).await;
        }
        let key_seed = call.has_key().then_some(&seed);
        let answer = match manager.request_once(&room_id, &r#type, &data, key_seed, meant).await {
            Err(JoinError::NotFound(_)) if meant.is_some() => return after_end(&call, &room_id).await,
            answer => answer?,
        };
        let reply = call.finish(answer.map(|answer| json!({ "answer": answer }))).await?;
        if call.has_key() {
            manager.confirm_answer(room_id, &seed);
        }
        Ok(reply)
    })
    .await
}

/// Replies to a request whose room has ended since its key's first attempt, perhaps through that attempt.
async fn after_end(call: &Call, room_id: &RoomId) -> Result<Reply, Reply> {
    wait_for_other_attempt(call).await?;
    let problem = format!("room {room_id} has ended, and may have handled an earlier attempt of this request");
    Err(Reply::error(StatusCode::NOT_FOUND, problem))
}

/// The error is the reply that another attempt has stored meanwhile.
async fn wait_for_other_attempt(call: &Call) -> Result<(), Reply> {
    tokio::time::sleep(OTHER_ATTEMPT_WAIT).await;
    call.begin(Value::Null).await.map(drop)
}

pub(super) async fn end(mut call: Call) -> Reply {
    detached(async move {
        let End { room_id, reason } = call.read()?;
        let room_id = resolve(&call, &room_id).await?;
        let room = record(&call, &room_id).await?;
        // The time of creation tells the room from a later one of the same name.
        let (meant, _) = call.begin(room.as_ref().map(|room| room.created_at)).await?;
        let meant = meant.ok_or_else(|| no_room(&room_id))?;
        let reason = reason.unwrap_or_else(|| "ended by the backend".to_owned());
        let ended = match room.filter(|room| room.created_at == meant) {
            Some(room) => call.state.manager.end_room(room, reason).await,
            None => Ok(()),
        };
        call.finish(ended.map(|()| json!({ "roomId": room_id }))).await
    })
    .await
}

fn log_ignored(route: &str, fields: &[String]) {
    if !fields.is_empty() {
        let fields: String = fields.join(", ").chars().take(256).collect();
        log_limited!(warn, route, fields, "a call of the web backend has unknown fields, which are ignored");
    }
}

/// Completes a call even if its client disconnects.
async fn detached(work: impl Future<Output = Result<Reply, Reply>> + Send + 'static) -> Reply {
    match spawn_detached(work).await {
        Ok(Ok(reply) | Err(reply)) => reply,
        Err(error) => Reply::error(StatusCode::INTERNAL_SERVER_ERROR, error),
    }
}

/// Reads a room's id, or `TYPE:KEY` for a named room.
async fn resolve(call: &Call, name: &str) -> Result<RoomId, Reply> {
    let found = find_id(&call.state, name, Consistency::Linearizable).await;
    let mut room_id = found.map_err(|(status, problem)| Reply::error(status, problem))?;
    // A request may create the room, so a key that needs encoding must be encoded before the room exists.
    if room_id.type_and_key().is_none()
        && let Some(named) = name.split_once(':').and_then(|(room_type, key)| RoomId::named(room_type, key).ok())
        && record(call, &room_id).await?.is_none()
    {
        room_id = named;
    }
    Ok(Public::parse(room_id).map_err(JoinError::from)?.into_inner())
}

async fn record(call: &Call, room_id: &RoomId) -> Result<Option<RoomRegistration>, Reply> {
    Ok(call.state.manager.adapter().room(room_id, Consistency::Linearizable).await?)
}

fn no_room(room_id: &RoomId) -> Reply {
    Reply::error(StatusCode::NOT_FOUND, format!("there is no room {room_id}"))
}
