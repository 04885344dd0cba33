//! The clients that every gateway serves: `GET /roomraft.js` with its types, `GET /roomraft.d.ts`, and `GET /Roomraft.cs`.
//!
//! This folder is also the npm package `roomraft`. Pages of any origin may load it: who may connect is decided elsewhere.
//! `build.mjs` generates `roomraft.js` from the modules in `src`, and `Roomraft.cs` from the files in `csharp`. The results
//! are committed, so the crate builds without Node.

use std::{io::Write, sync::LazyLock};

use axum::{
    body::Bytes,
    extract::Request,
    http::{HeaderMap, HeaderName, Method, StatusCode, header},
    response::{IntoResponse, Response},
};
use flate2::{Compression, write::GzEncoder};

/// The client for browsers.
pub(crate) const CLIENT: &str = include_str!("roomraft.js");

static FILES: LazyLock<[File; 3]> = LazyLock::new(|| {
    [
        File::new("/roomraft.js", "text/javascript; charset=utf-8", CLIENT),
        File::new("/roomraft.d.ts", "application/typescript; charset=utf-8", include_str!("roomraft.d.ts")),
        File::new("/Roomraft.cs", "text/plain; charset=utf-8", include_str!("Roomraft.cs")),
    ]
});

struct File {
    path: &'static str,
    kind: &'static str,
    content: &'static str,
    compressed: Bytes,
}

impl File {
    fn new(path: &'static str, kind: &'static str, content: &'static str) -> Self {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
        // Nothing fails in memory; an empty file would be sent uncompressed.
        let compressed = encoder.write_all(content.as_bytes()).and_then(|()| encoder.finish()).unwrap_or_default();
        Self { path, kind, content, compressed: compressed.into() }
    }
}

/// The answer to a request for one of the files; `None` if it asks for something else.
pub(super) fn file(request: &Request) -> Option<Response> {
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        return None;
    }
    let file = FILES.iter().find(|file| file.path == request.uri().path())?;
    let compressed = has(request.headers(), header::ACCEPT_ENCODING, "gzip") && !file.compressed.is_empty();
    let tag = format!("\"{:08x}{}\"", crc32fast::hash(file.content.as_bytes()), if compressed { "-gzip" } else { "" });
    let headers = [
        (header::CONTENT_TYPE, file.kind),
        (header::ACCESS_CONTROL_ALLOW_ORIGIN, "*"),
        // Browsers ask each time whether it is still the same, so that a page never has the client of an older server.
        (header::CACHE_CONTROL, "no-cache"),
        (header::VARY, "accept-encoding"),
        (header::ETAG, &tag),
        (header::CONNECTION, "close"),
    ];
    Some(if has(request.headers(), header::IF_NONE_MATCH, &tag) {
        (StatusCode::NOT_MODIFIED, headers).into_response()
    } else if compressed {
        (headers, [(header::CONTENT_ENCODING, "gzip")], file.compressed.clone()).into_response()
    } else {
        (headers, file.content).into_response()
    })
}

/// Whether a header names this value.
fn has(headers: &HeaderMap, name: HeaderName, value: &str) -> bool {
    headers.get(name).and_then(|text| text.to_str().ok()).is_some_and(|text| text.contains(value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_client_is_small() {
        let [client, ..] = &*FILES;
        assert!(client.compressed.len() <= 15 * 1024, "a page loads {} bytes", client.compressed.len());
    }
}
