//! The HTTP side of the WebSocket handshake (RFC 6455, section 4.2).

use axum::{
    body::Body,
    extract::Request,
    http::{HeaderMap, HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use tokio_tungstenite::tungstenite::{
    Error,
    error::ProtocolError,
    handshake::{derive_accept_key, server::create_response_with_body},
};

/// The length of 16 bytes in Base64.
const KEY_LENGTH: usize = 24;

/// Subprotocols that the gateway selects first if the client offers them.
const PREFERRED_SUBPROTOCOLS: [&str; 2] = ["roomraft", "json"];

/// The result of parsing a request as a WebSocket handshake.
pub(in crate::gateway) enum Handshake {
    /// A valid handshake, with the response that accepts it.
    Valid(Response),
    /// A malformed handshake.
    Invalid(StatusCode, &'static str),
    /// An ordinary HTTP request.
    PlainHttp,
}

impl Handshake {
    pub(in crate::gateway) fn of(request: &mut Request) -> Self {
        join_connection_lines(request.headers_mut());
        // tungstenite refuses a key whose padding bits are set, as in RFC 6455's example, so it checks another one.
        let key = request.headers_mut().get_mut(header::SEC_WEBSOCKET_KEY).filter(|key| key.len() == KEY_LENGTH);
        let key = key.map(|key| std::mem::replace(key, HeaderValue::from_static("AAAAAAAAAAAAAAAAAAAAAA==")));
        match create_response_with_body(request, Body::empty) {
            Ok(mut response) => {
                if let Some(accept) = key.and_then(|key| derive_accept_key(key.as_bytes()).parse().ok()) {
                    response.headers_mut().insert(header::SEC_WEBSOCKET_ACCEPT, accept);
                }
                if let Some(name) = subprotocol(request.headers()) {
                    response.headers_mut().insert(header::SEC_WEBSOCKET_PROTOCOL, name);
                }
                Self::Valid(response)
            }
            Err(Error::Protocol(ProtocolError::MissingSecWebSocketVersionHeader)) => {
                Self::Invalid(StatusCode::UPGRADE_REQUIRED, "Sec-WebSocket-Version must be 13")
            }
            Err(Error::Protocol(ProtocolError::MissingSecWebSocketKey)) => {
                Self::Invalid(StatusCode::BAD_REQUEST, "the header Sec-WebSocket-Key is missing")
            }
            Err(Error::Protocol(ProtocolError::InvalidSecWebSocketKey)) => {
                Self::Invalid(StatusCode::BAD_REQUEST, "the header Sec-WebSocket-Key must have 16 bytes in Base64")
            }
            Err(_) => Self::PlainHttp,
        }
    }
}

/// Several `Connection` lines are one list (RFC 9110, 5.3), but tungstenite reads only the first.
fn join_connection_lines(headers: &mut HeaderMap) {
    let lines: Vec<_> = headers.get_all(header::CONNECTION).iter().map(HeaderValue::as_bytes).collect();
    if lines.len() > 1
        && let Ok(joined) = HeaderValue::from_bytes(&lines.join(&b","[..]))
    {
        headers.insert(header::CONNECTION, joined);
    }
}

/// Builds an error response that closes the connection. Adds the headers that RFC 9110 requires for `status`.
pub(in crate::gateway) fn refusal(status: StatusCode, text: &str) -> Response {
    let body = format!("{text}\n");
    match status {
        StatusCode::UPGRADE_REQUIRED => {
            let headers = [
                (header::CONNECTION, "upgrade, close"),
                (header::UPGRADE, "websocket"),
                (header::SEC_WEBSOCKET_VERSION, "13"),
            ];
            (status, headers, body).into_response()
        }
        StatusCode::UNAUTHORIZED => {
            let challenge = (header::WWW_AUTHENTICATE, "Bearer realm=\"roomraft\"");
            (status, [(header::CONNECTION, "close"), challenge], body).into_response()
        }
        _ => (status, [(header::CONNECTION, "close")], body).into_response(),
    }
}

/// Selects one of the subprotocols that the client offers. Browsers fail the connection if none is selected, and some
/// game engines always offer one.
fn subprotocol(headers: &HeaderMap) -> Option<HeaderValue> {
    let lines = headers.get_all(header::SEC_WEBSOCKET_PROTOCOL).iter().filter_map(|line| line.to_str().ok());
    let names = lines.flat_map(|line| line.split(',')).map(str::trim).filter(|name| !name.is_empty());
    names.min_by_key(|name| !PREFERRED_SUBPROTOCOLS.contains(name))?.parse().ok()
}
