//! `GET /rooms`: the rooms as this node knows them; `GET /rooms/ID`: one of them, with its players.

use std::{collections::BTreeSet, time::Duration};

use axum::{
    Json,
    extract::{Path, Query, State, rejection::QueryRejection},
    http::StatusCode,
    response::{IntoResponse, Response},
};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use tokio::time::timeout;

use super::{OpsState, failure};
use crate::{
    adapter::{AdapterResult, Backend, Consistency},
    model::{IdSearch, PlayerId, RoomFilter, RoomId, RoomKind, RoomQuery, RoomRegistration, RoomType, ServerId},
    util::{gather::Gather, task::try_join_all},
};

/// How long to wait for a room's live state; the operators' page asks every second.
const LIVE_STATE_MAX: Duration = Duration::from_secs(1);
/// How many rooms one request may name by their ids.
const IDS_MAX: usize = 200;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RoomsQuery {
    r#type: Option<RoomType>,
    server: Option<ServerId>,
    player: Option<PlayerId>,
    /// Filters for the rooms with these ids, which are separated by line feeds.
    ids: Option<String>,
    /// Filters for the room with this id or `TYPE:KEY`, or else for those whose id or key contains this text in any
    /// case; and for rooms that have a player with this id.
    search: Option<String>,
    /// Filters for sleeping rooms if `true`, and excludes them if `false`.
    asleep: Option<bool>,
    /// The same for rooms that have no owner after a failed restore.
    failed: Option<bool>,
    limit: Option<usize>,
    offset: Option<usize>,
}

pub(super) async fn rooms(State(state): State<OpsState>, query: Result<Query<RoomsQuery>, QueryRejection>) -> Response {
    let asked = match query {
        Ok(Query(query)) => query,
        Err(rejection) => return failure(StatusCode::BAD_REQUEST, rejection.body_text()),
    };
    let ids = match asked.ids.as_deref().map(parse_ids).transpose() {
        Ok(ids) => ids,
        Err(problem) => return failure(StatusCode::BAD_REQUEST, problem),
    };
    state.manager.adapter().fetch_batch().await;
    match find_rooms(state.manager.adapter().as_ref(), asked, ids).await {
        Ok(rooms) => {
            let running =
                rooms.iter().filter_map(|room| Some((room.room_id.to_string(), stats_of(&state, &room.room_id)?)));
            let figures: Map<String, Value> = running.gather();
            let rooms: Vec<_> = rooms.into_iter().map(|room| shown(&state, room)).collect();
            Json(json!({ "rooms": rooms, "stats": figures })).into_response()
        }
        Err(error) => failure(StatusCode::SERVICE_UNAVAILABLE, error.to_string()),
    }
}

fn parse_ids(lines: &str) -> Result<BTreeSet<RoomId>, String> {
    if lines.lines().count() > IDS_MAX {
        return Err(format!("ids: at most {IDS_MAX} are allowed"));
    }
    lines.lines().map(|line| RoomId::new(line).map_err(|error| format!("ids: {error}"))).collect()
}

/// Reads a page of the rooms that match, oldest first. It looks rooms up by their ids where it can.
async fn find_rooms(
    adapter: &Backend,
    asked: RoomsQuery,
    mut ids: Option<BTreeSet<RoomId>>,
) -> AdapterResult<Vec<RoomRegistration>> {
    let RoomsQuery { r#type, server, player, search, asleep, failed, limit, offset, .. } = asked;
    let query = RoomQuery { room_type: r#type, server_id: server, limit, offset, ..RoomQuery::default() };
    let mut filter = RoomFilter { is_asleep: asleep, has_failed: failed, ..RoomFilter::default() };
    if player.is_some() {
        let mut seated = ids_of_rooms(adapter, player).await?;
        seated.retain(|room_id| ids.as_ref().is_none_or(|ids| ids.contains(room_id)));
        ids = Some(seated);
    }
    if let Some(text) = search {
        let seated = ids_of_rooms(adapter, PlayerId::new(&text).ok()).await?;
        if let (None, Ok((first, mut meant))) = (&ids, RoomId::meanings(&text)) {
            meant.push(first);
            let rooms = look_up(adapter, &query, &filter, &meant.iter().chain(&seated).cloned().gather()).await?;
            if rooms.iter().any(|room| meant.contains(&room.room_id)) {
                return Ok(query.page_of(rooms).collect());
            }
        }
        filter.search = Some(IdSearch::new(&text, seated));
    }
    match ids {
        Some(ids) => Ok(query.page_of(look_up(adapter, &query, &filter, &ids).await?).collect()),
        None => read_rooms(adapter, &query, &filter).await,
    }
}

/// Reads only these rooms, and returns all that match, oldest first.
async fn look_up(
    adapter: &Backend,
    query: &RoomQuery,
    filter: &RoomFilter,
    ids: &BTreeSet<RoomId>,
) -> AdapterResult<Vec<RoomRegistration>> {
    let reads: Vec<_> = ids.iter().map(|room_id| adapter.room(room_id, Consistency::Local)).collect();
    let mut rooms: Vec<_> = try_join_all(reads).await?.into_iter().flatten().collect();
    rooms.retain(|room| {
        query.room_type.as_ref().is_none_or(|name| room.room_type.defined() == name.defined())
            && (query.server_id.is_none() || room.server_id == query.server_id)
            && filter.matches(room)
    });
    rooms.sort_by_key(|room| room.created_at);
    Ok(rooms)
}

async fn ids_of_rooms(adapter: &Backend, player: Option<PlayerId>) -> AdapterResult<BTreeSet<RoomId>> {
    let Some(player_id) = player else { return Ok(BTreeSet::new()) };
    Ok(adapter.rooms_of_player(&player_id).await?.into_iter().collect())
}

/// Reads the rooms that match `query`, oldest first. Its type also matches the private, single and named rooms of that
/// name, whether or not a server runs them.
async fn read_rooms(adapter: &Backend, query: &RoomQuery, filter: &RoomFilter) -> AdapterResult<Vec<RoomRegistration>> {
    let Some(name) = &query.room_type else { return adapter.filtered_rooms(query, filter).await };
    let mut rooms = Vec::new();
    let limit = query.limit.map(|limit| limit.saturating_add(query.offset.unwrap_or(0)));
    for form in name.registered_forms() {
        let of_form = RoomQuery { room_type: Some(form), limit, offset: None, ..query.clone() };
        rooms.extend(adapter.filtered_rooms(&of_form, filter).await?);
    }
    rooms.sort_by_key(|room| room.created_at);
    Ok(query.page_of(rooms).collect())
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct IdQuery {
    id: String,
}

/// Handles `GET /room?id=ID`. This form exists because proxies may rewrite some ids in a URL path.
pub(super) async fn room_by_query(state: State<OpsState>, query: Result<Query<IdQuery>, QueryRejection>) -> Response {
    match query {
        Ok(Query(IdQuery { id })) => room(state, Path(id)).await,
        Err(rejection) => failure(StatusCode::BAD_REQUEST, rejection.body_text()),
    }
}

pub(super) async fn room(State(state): State<OpsState>, Path(name): Path<String>) -> Response {
    state.manager.adapter().fetch_batch().await;
    let room_id = match find_id(&state, &name, Consistency::Local).await {
        Ok(room_id) => room_id,
        Err((status, problem)) => return failure(status, problem),
    };
    let adapter = state.manager.adapter();
    let found = match adapter.room(&room_id, Consistency::Local).await {
        Ok(Some(room)) => adapter.players(&room_id).await.map(|players| (shown(&state, room), players)),
        Ok(None) => return failure(StatusCode::NOT_FOUND, format!("there is no room {room_id}")),
        Err(error) => Err(error),
    };
    match found {
        Ok((room, players)) => {
            let figures = stats_of(&state, &room_id);
            let mut body = json!({ "room": room, "players": players, "runsHere": figures.is_some(), "stats": figures });
            // This endpoint needs no token, so only a development server may expose state that is hidden from players.
            if state.manager.is_dev() && figures.is_some() {
                body["live"] = live_state(&state, &room_id).await;
            }
            Json(body).into_response()
        }
        Err(error) => failure(StatusCode::SERVICE_UNAVAILABLE, error.to_string()),
    }
}

/// Returns the id that an operator means with an exact id or `TYPE:KEY`. The room need not exist.
pub(super) async fn find_id(
    state: &OpsState,
    typed: &str,
    consistency: Consistency,
) -> Result<RoomId, (StatusCode, String)> {
    let (first, others) = RoomId::meanings(typed).map_err(|error| (StatusCode::BAD_REQUEST, error.to_string()))?;
    if others.is_empty() {
        return Ok(first);
    }
    for room_id in [vec![first.clone()], others].concat() {
        let found = state.manager.adapter().room(&room_id, consistency).await;
        if found.map_err(|error| (StatusCode::SERVICE_UNAVAILABLE, error.to_string()))?.is_some() {
            return Ok(room_id);
        }
    }
    Ok(first)
}

/// Fetches a running room's state as `{"state": …}`, or returns `{"error": …}`.
async fn live_state(state: &OpsState, room_id: &RoomId) -> Value {
    match timeout(LIVE_STATE_MAX, state.manager.live_state(room_id)).await {
        Ok(Ok(live)) => json!({ "state": live }),
        Ok(Err(error)) => json!({ "error": error.to_string() }),
        Err(_) => json!({ "error": "the room does not answer: one of its hooks may still be running" }),
    }
}

/// Returns a room's statistics as JSON; `None` unless the room runs on this server.
fn stats_of(state: &OpsState, room_id: &RoomId) -> Option<Value> {
    state.manager.room(room_id).map(|room| json!(*room.core().stats.lock()))
}

/// A room as the ops listener reports it: the registry record with wall-clock times, and the facts encoded in it.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ShownRoom {
    #[serde(flatten)]
    record: RoomRegistration,
    is_asleep: bool,
    kind: RoomKind,
    defined_type: RoomType,
    key: Option<String>,
}

fn shown(state: &OpsState, mut room: RoomRegistration) -> ShownRoom {
    let deadline = room.migration.as_mut().map(|migration| &mut migration.deadline_ms).filter(|time| **time > 0);
    for time in [&mut room.created_at, &mut room.updated_at].into_iter().chain(deadline) {
        *time = state.manager.adapter().display_time_ms(*time);
    }
    ShownRoom {
        is_asleep: room.is_asleep(),
        kind: room.kind(),
        defined_type: room.room_type.defined(),
        key: key_of(&room),
        record: room,
    }
}

fn key_of(room: &RoomRegistration) -> Option<String> {
    (room.room_type.kind() == RoomKind::Named).then(|| room.room_id.type_and_key())?.map(|(_, key)| key)
}
