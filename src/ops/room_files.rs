//! The ops listener's side of export and import.

use std::time::Duration;

use axum::{
    body::{Body, to_bytes},
    http::StatusCode,
};
use tokio::time::timeout;

use crate::{
    adapter::AdapterError,
    model::RoomFile,
    registry::{Rejection, SNAPSHOT_BYTES_MAX},
    util::{saved_text::text_file, threads::blocking},
};

/// Size limit of an imported file. It leaves space for indentation and UTF-16.
const FILE_BYTES_MAX: usize = 4 * SNAPSHOT_BYTES_MAX;
const UPLOAD_TIME: Duration = Duration::from_mins(5);

/// Reads the file in a request's body. Call this only for an authorized request.
pub(super) async fn read(body: Body) -> Result<RoomFile, (StatusCode, String)> {
    let late = |_| (StatusCode::REQUEST_TIMEOUT, "the file did not arrive in time: send it again".to_owned());
    let bytes = timeout(UPLOAD_TIME, to_bytes(body, FILE_BYTES_MAX)).await.map_err(late)?.map_err(|error| {
        (StatusCode::PAYLOAD_TOO_LARGE, format!("cannot read the file ({error}): it may have {FILE_BYTES_MAX} bytes"))
    })?;
    let parsed = blocking(move || RoomFile::parse(&text_file::decode(&bytes).ok_or("it is not saved as UTF-8")?));
    let parsed = parsed.await.unwrap_or_else(|error| Err(error.to_string()));
    parsed.map_err(|problem| (StatusCode::BAD_REQUEST, format!("the body is not an exported room: {problem}")))
}

/// Converts the error of an export or an import to a response.
pub(super) fn refusal(error: &AdapterError) -> (StatusCode, String) {
    match error {
        AdapterError::Rejected(Rejection::RoomExists(room_id)) => (
            StatusCode::CONFLICT,
            format!("room {room_id} exists: overwrite its state with --replace, or make a copy with --as"),
        ),
        AdapterError::TooLarge { bytes, limit, .. } => (
            StatusCode::PAYLOAD_TOO_LARGE,
            format!("the snapshot has {bytes} bytes: reduce it to {limit}, or raise --room-snapshot-bytes-max"),
        ),
        AdapterError::Rejected(Rejection::RoomUnknown(_)) => (StatusCode::NOT_FOUND, error.to_string()),
        AdapterError::Rejected(Rejection::StoreFull) => (StatusCode::INSUFFICIENT_STORAGE, error.to_string()),
        AdapterError::Rejected(_) => (StatusCode::UNPROCESSABLE_ENTITY, error.to_string()),
        _ => (StatusCode::SERVICE_UNAVAILABLE, error.to_string()),
    }
}
