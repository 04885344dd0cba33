//! The operator token and the authorization of requests.

use std::sync::Arc;

use axum::http::{HeaderMap, StatusCode, header};
use parking_lot::RwLock;
use sha2::{Digest, Sha256};

use crate::util::saved_text::flaw;

/// Alternative header for the token, for use behind a proxy that needs `Authorization` for its own login.
const TOKEN_HEADER: &str = "x-roomraft-token";
const FROM_ANOTHER_PAGE: (StatusCode, &str) = (StatusCode::FORBIDDEN, "requests from other web pages are refused");

/// The token that authorizes operators' requests, sent as `Authorization: Bearer …`. Stored as a hash and never printed.
/// Clones share their state, so the token can be replaced while the listener runs.
///
/// A value that is empty or has stray text, such as a comment or an unexpanded `${NAME}`, could be guessed. It is never
/// accepted, and no server is [built](crate::server::ServerBuilder::build) with it.
#[derive(Clone)]
pub struct OpsToken(Arc<RwLock<Vec<Accepted>>>);

/// A value's hash, or why it cannot be used.
type Accepted = Result<[u8; 32], &'static str>;

impl OpsToken {
    /// Creates a token that accepts `text`.
    pub fn new(text: &str) -> Self {
        Self::any_of(&[text])
    }

    /// Creates a token that accepts any of `texts`, such as the old and new value during a secret rotation.
    pub fn any_of(texts: &[impl AsRef<str>]) -> Self {
        Self(Arc::new(RwLock::new(hashes(texts))))
    }

    /// Replaces the accepted values in this token and all its clones.
    pub fn replace(&self, texts: &[impl AsRef<str>]) {
        *self.0.write() = hashes(texts);
    }

    /// Why one of the values cannot be used, if so.
    pub(crate) fn flaw(&self) -> Option<&'static str> {
        self.0.read().iter().find_map(|accepted| accepted.err())
    }

    /// Whether `text` is an accepted token. Compares in constant time to prevent timing attacks.
    fn is(&self, text: &str) -> bool {
        let given = hash(text);
        let differs = |ours: &[u8; 32]| ours.iter().zip(given).fold(0, |found, (ours, theirs)| found | (ours ^ theirs));
        self.0.read().iter().flatten().fold(false, |known, ours| known | (differs(ours) == 0))
    }
}

fn hashes(texts: &[impl AsRef<str>]) -> Vec<Accepted> {
    texts.iter().map(|text| accepted(text.as_ref())).collect()
}

fn accepted(text: &str) -> Accepted {
    let flaw = if text.trim().is_empty() { Some("is empty") } else { flaw::of_secret(text).map(|(_, flaw)| flaw) };
    let Some(flaw) = flaw else { return Ok(hash(text)) };
    tracing::error!("a token of the ops listener {flaw}, so it is not accepted");
    Err(flaw)
}

fn hash(text: &str) -> [u8; 32] {
    Sha256::digest(text.as_bytes()).into()
}

impl std::fmt::Debug for OpsToken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("OpsToken(…)")
    }
}

/// `dev` requires no token, so its cross-origin check is stricter and does not tolerate
/// proxies that rewrite headers.
pub(super) fn authorize_in_dev(headers: &HeaderMap) -> Result<(), (StatusCode, &'static str)> {
    let is_from_another_site = headers.get("sec-fetch-site").is_some_and(|site| site != "same-origin");
    if is_from_another_site || origin_differs_from_host(headers) { Err(FROM_ANOTHER_PAGE) } else { Ok(()) }
}

pub(super) fn authorize(token: Option<&OpsToken>, headers: &HeaderMap) -> Result<(), (StatusCode, &'static str)> {
    if is_from_another_page(headers) {
        return Err(FROM_ANOTHER_PAGE);
    }
    let Some(token) = token else {
        return Err((StatusCode::FORBIDDEN, "this node has no operators' token: set ROOMRAFT_OPS_TOKEN"));
    };
    let text = |name: &str| str::from_utf8(headers.get(name)?.as_bytes()).ok();
    let credentials = text("authorization").and_then(|value| value.split_once(' '));
    let bearer = credentials.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer")).map(|(_, token)| token);
    let own = text(TOKEN_HEADER);
    // Accept the token in either header, since a login proxy may add it.
    if own.into_iter().chain(bearer).any(|given| token.is(given.trim())) {
        return Ok(());
    }
    // Respond with 403 to the operator page, which uses `TOKEN_HEADER`. A 401 would make the browser assume that a
    // login proxy had rejected the user's password.
    let status = if own.is_some() { StatusCode::FORBIDDEN } else { StatusCode::UNAUTHORIZED };
    Err((status, "the operators' token is missing or wrong"))
}

/// Detects cross-origin browser requests. Comparing `Origin` with `Host` is not enough, because proxies rewrite `Host`.
fn is_from_another_page(headers: &HeaderMap) -> bool {
    let is_same_origin = match headers.get("sec-fetch-site") {
        Some(site) => site == "same-origin",
        // Browsers omit `Sec-Fetch-Site` over plain HTTP, so check for the token header instead. A page from another
        // origin can send the token header only after a CORS preflight. This listener never approves a preflight.
        None => headers.contains_key(TOKEN_HEADER),
    };
    !is_same_origin && origin_differs_from_host(headers)
}

fn origin_differs_from_host(headers: &HeaderMap) -> bool {
    let Some(origin) = headers.get(header::ORIGIN) else { return false };
    let Some(host) = headers.get(header::HOST) else { return true };
    // Accept both schemes, since a proxy may terminate TLS.
    let page = [&b"http://"[..], b"https://"].into_iter().find_map(|scheme| origin.as_bytes().strip_prefix(scheme));
    page.is_none_or(|page| !page.eq_ignore_ascii_case(host.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(token: Option<&OpsToken>, headers: &[(header::HeaderName, &str)]) -> Option<StatusCode> {
        let headers = headers.iter().map(|(name, value)| (name.clone(), value.parse().unwrap())).collect();
        authorize(token, &headers).err().map(|(status, _)| status)
    }

    #[test]
    fn authorization_requires_token_and_same_origin() {
        let token = OpsToken::new("right");
        let bearer = |text| (header::AUTHORIZATION, text);
        assert_eq!(status(Some(&token), &[bearer("Bearer right")]), None);
        assert_eq!(status(Some(&token), &[bearer("bearer right")]), None);
        for wrong in ["Bearer wrong", "Bearer righ", "right", "Bearer "] {
            assert_eq!(status(Some(&token), &[bearer(wrong)]), Some(StatusCode::UNAUTHORIZED), "{wrong}");
        }
        assert_eq!(status(Some(&token), &[]), Some(StatusCode::UNAUTHORIZED));
        assert_eq!(status(None, &[bearer("Bearer right")]), Some(StatusCode::FORBIDDEN));
        let from = |page| (header::ORIGIN, page);
        let host = || (header::HOST, "localhost:9400");
        assert_eq!(status(Some(&token), &[bearer("Bearer right"), host(), from("http://localhost:9400")]), None);
        assert_eq!(status(Some(&token), &[bearer("Bearer right"), host(), from("https://localhost:9400")]), None);
        for other in ["http://localhost:9401", "https://localhost", "http://evil.example", "null"] {
            let refused = status(Some(&token), &[bearer("Bearer right"), host(), from(other)]);
            assert_eq!(refused, Some(StatusCode::FORBIDDEN), "{other}");
        }
        assert_eq!(status(Some(&token), &[bearer("Bearer right"), from("http://a")]), Some(StatusCode::FORBIDDEN));
    }

    #[test]
    fn token_header_works_behind_an_auth_proxy() {
        let proxied = |given, site: Option<&'static str>| {
            let mut headers = vec![
                (header::HOST, "127.0.0.1:9400"),
                (header::ORIGIN, "http://ops.example"),
                (header::AUTHORIZATION, "Basic b3A6dGVzdA=="),
                (header::HeaderName::from_static(TOKEN_HEADER), given),
            ];
            headers.extend(site.map(|site| (header::HeaderName::from_static("sec-fetch-site"), site)));
            status(Some(&OpsToken::new("right")), &headers)
        };
        assert_eq!(proxied("right", None), None);
        assert_eq!(proxied("right", Some("same-origin")), None);
        for (given, site) in [("wrong", "same-origin"), ("right", "same-site"), ("right", "cross-site")] {
            assert_eq!(proxied(given, Some(site)), Some(StatusCode::FORBIDDEN), "{given}, {site}");
        }
    }

    #[test]
    fn both_tokens_are_accepted_during_rotation() {
        let token = OpsToken::any_of(&["new", "old"]);
        let clone = token.clone();
        assert!(clone.is("old") && clone.is("new"));
        token.replace(&["new"]);
        assert!(!clone.is("old") && clone.is("new"));
    }

    #[test]
    fn guessable_token_is_never_accepted() {
        for text in ["", "${OPS_TOKEN}", "# the token"] {
            let token = OpsToken::any_of(&[text, "right"]);
            assert!(!token.is(text) && token.is("right") && token.flaw().is_some(), "{text}");
        }
    }
}
