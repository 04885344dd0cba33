//! Serves the folder of `--serve`. tower-http sends each file; this module chooses it, and decides on caching.
//!
//! | file | has |
//! |---|---|
//! | `lookup` | which file a path names, if any may be served |
//! | `tags` | the `ETag` of a file |

mod lookup;
mod tags;

use std::{io, path::PathBuf, sync::Arc};

use axum::{
    Router,
    body::Body,
    extract::{Request, State},
    http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use tokio::sync::Semaphore;
use tower_http::services::ServeFile;

pub(super) use self::lookup::would_serve;
use self::{
    lookup::{Found, ServedFile, Wanted},
    tags::Tags,
};
use crate::{
    gateway::accepts_encoding,
    util::{log_limit::log_limited, threads},
};

/// How many files are looked up and read for their tags at once. The others then find those tags.
const LOOKUPS_MAX: usize = 4;

struct Folder {
    /// Resolved for each request, so that a release can replace a link.
    root: PathBuf,
    tags: Tags,
    lookups: Semaphore,
}

/// Answers requests of the methods `GET` and `HEAD`.
pub(super) fn router(root: PathBuf) -> Router {
    let folder = Folder { root, tags: Tags::default(), lookups: Semaphore::new(LOOKUPS_MAX) };
    Router::new().fallback(answer).with_state(Arc::new(folder))
}

async fn answer(State(folder): State<Arc<Folder>>, request: Request) -> Response {
    let path = request.uri().path().to_owned();
    try_to_answer(folder, request).await.unwrap_or_else(|error| {
        if lookup::is_missing(&error) {
            return StatusCode::NOT_FOUND.into_response();
        }
        log_limited!(warn, path, %error, "a file of --serve cannot be read");
        StatusCode::INTERNAL_SERVER_ERROR.into_response()
    })
}

async fn try_to_answer(folder: Arc<Folder>, request: Request) -> io::Result<Response> {
    let wanted = Wanted {
        path: request.uri().path().to_owned(),
        encodings: text(request.headers(), &header::ACCEPT_ENCODING).to_owned(),
        // Both headers are lists with weights.
        is_page: accepts_encoding(text(request.headers(), &header::ACCEPT), "text/html"),
    };
    let found = {
        let _turn = folder.lookups.acquire().await;
        let folder = Arc::clone(&folder);
        threads::blocking(move || lookup::find(&folder.root, &wanted, &folder.tags)).await??
    };
    match found {
        Found::File(file) => send(file, request).await,
        Found::Fallback(file) => {
            let mut response = send(file, request).await?;
            // A cache must not give this page to a request for an asset.
            response.headers_mut().append(header::VARY, HeaderValue::from_static("accept"));
            Ok(response)
        }
        Found::Directory => {
            // Relative, since a proxy may have removed a prefix.
            let name = request.uri().path().rsplit('/').next().unwrap_or_default();
            let query = request.uri().query().map_or_default(|query| format!("?{query}"));
            Ok((StatusCode::TEMPORARY_REDIRECT, [(header::LOCATION, format!("./{name}/{query}"))]).into_response())
        }
    }
}

async fn send(
    ServedFile { path, size, kind, encoding, tag }: ServedFile,
    mut request: Request,
) -> io::Result<Response> {
    let caching = [(header::ETAG, &*tag), (header::CACHE_CONTROL, "no-cache"), (header::VARY, "accept-encoding")];
    let asked = request.headers_mut();
    if text(asked, &header::IF_NONE_MATCH).contains(&tag) {
        return Ok((StatusCode::NOT_MODIFIED, caching).into_response());
    }
    // Times would hide a rollback, and a second change within one second.
    asked.remove(header::IF_MODIFIED_SINCE);
    asked.remove(header::IF_UNMODIFIED_SINCE);
    // tower-http knows no `If-Range`, and refuses several ranges or a suffix longer than the file. The whole file is
    // always a valid answer.
    let range = text(asked, &header::RANGE);
    let suffix = range.strip_prefix("bytes=-").and_then(|length| length.parse().ok());
    if asked.get(header::IF_RANGE).is_some_and(|known| *known != *tag) || range.contains(',') || suffix > Some(size) {
        asked.remove(header::RANGE);
    }
    let mut response = ServeFile::new(path).try_call(request).await?.map(Body::new);
    response.headers_mut().remove(header::LAST_MODIFIED);
    if !response.status().is_success() {
        return Ok(response);
    }
    response.headers_mut().extend(encoding.map(|name| (header::CONTENT_ENCODING, HeaderValue::from_static(name))));
    Ok((caching, [(header::CONTENT_TYPE, kind)], response).into_response())
}

fn text<'h>(headers: &'h HeaderMap, name: &HeaderName) -> &'h str {
    headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}
