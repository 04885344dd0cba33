//! An authorized call of the web backend, and its idempotency key.
//!
//! Before an attempt changes anything, it stores its plan and a seed under the key. The first write wins, so all
//! attempts take the same repeatable steps, and none waits for a server that has died. The response is stored last.

use axum::{
    body::Bytes,
    extract::{FromRequest, Request},
    http::{
        HeaderMap, StatusCode,
        header::{CONTENT_ENCODING, CONTENT_TYPE},
    },
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tokio::time::timeout;

use super::reply::Reply;
use crate::{
    adapter::{AdapterError, InternalRegistry},
    ops::{
        ANSWER_TIME, OpsState,
        token::{authorize, authorize_operator},
    },
    protocol::lenient,
    registry::{KeyEntry, Rejection},
    room::Seed,
    util::{crash_point::crash_point, ignored_fields::ignored_fields, log_limit::log_limited},
};

const KEY_BYTES_MAX: usize = 255;

pub(in crate::ops) struct Call {
    pub(super) state: OpsState,
    body: Value,
    key: Option<Key>,
}

struct Key {
    hash: String,
    /// The hash of the call's path and body.
    fingerprint: String,
}

impl FromRequest<OpsState> for Call {
    type Rejection = Reply;

    async fn from_request(request: Request, state: &OpsState) -> Result<Self, Reply> {
        let headers = request.headers();
        // Accept either the backend key or the operator token.
        if authorize(state.backend_key.as_ref(), headers).is_err()
            && let Err((status, problem)) = authorize_operator(state, headers)
        {
            ::metrics::counter!("roomraft_ops_refused_total").increment(1);
            return Err(Reply::error(status, format!("{problem}: name that or ROOMRAFT_BACKEND_KEY")));
        }
        let key = key_hash(headers);
        let path = request.uri().path().to_owned();
        // Read the body only after authorization, and with a timeout.
        let late = |_| Reply::error(StatusCode::REQUEST_TIMEOUT, "the body did not arrive in time: send it again");
        let mut body = timeout(ANSWER_TIME, read_body(request)).await.map_err(late)?.map_err(bad)?;
        let key = key.map_err(bad)?.map(|key| {
            body.sort_all_objects();
            Key { hash: key, fingerprint: hash(format!("{path} {body}").as_bytes()) }
        });
        Ok(Self { state: state.clone(), body, key })
    }
}

impl Call {
    pub(super) fn read<T: DeserializeOwned>(&mut self) -> Result<T, Reply> {
        lenient::read(&mut self.body).map_err(bad)
    }

    pub(super) fn ignored_by<T: DeserializeOwned>(&self) -> Vec<String> {
        ignored_fields::<T>(&self.body)
    }

    pub(super) fn has_key(&self) -> bool {
        self.key.is_some()
    }

    pub(super) async fn ignore_unsupported_key(&mut self) -> Result<(), Reply> {
        if self.has_key() && self.registry().await?.is_none() {
            self.key = None;
        }
        Ok(())
    }

    /// Returns the plan and the seed of the key's first attempt. If the call has finished, its reply is the error.
    pub(super) async fn begin<P: Serialize + DeserializeOwned>(&self, plan: P) -> Result<(P, Seed), Reply> {
        let Some(key) = &self.key else { return Ok((plan, Seed::random())) };
        let (is_final, stored) = self.store(key, false, json!((plan, Seed::random()))).await?;
        if is_final { Err(decode(stored)?) } else { decode(stored) }
    }

    /// Stores the call's reply, and returns the one that was stored first. A reply that is not final is the error.
    pub(super) async fn finish(&self, outcome: Result<Value, impl Into<Reply>>) -> Result<Reply, Reply> {
        let reply = outcome.map_or_else(Into::into, |body| Reply::ok(&body));
        if !reply.is_final() {
            return Err(reply);
        }
        let Some(key) = &self.key else { return Ok(reply) };
        crash_point("backend::done").await;
        decode(self.store(key, true, json!(reply)).await?.1)
    }

    async fn store(&self, key: &Key, is_final: bool, content: Value) -> Result<(bool, Value), Reply> {
        let unavailable = |problem| Reply::error(StatusCode::SERVICE_UNAVAILABLE, problem);
        let Some(registry) = self.registry().await? else {
            return Err(unavailable("idempotency keys need a built-in backend, and on Raft data format 8"));
        };
        let entry = KeyEntry { is_final, text: json!((&key.fingerprint, content)).to_string().into() };
        let stored = registry.store_key(&key.hash, entry).await.map_err(|error| match error {
            AdapterError::Rejected(Rejection::StoreFull) => {
                log_limited!(error, "calls of the backend are refused: their idempotency keys need a larger quota");
                unavailable("there is no space for more idempotency keys")
            }
            error => error.into(),
        })?;
        let (fingerprint, content): (String, _) = decode(serde_json::from_str(&stored.text).unwrap_or_default())?;
        if fingerprint != key.fingerprint {
            let problem = "this Idempotency-Key was used for another call: give each call its own";
            return Err(Reply::error(StatusCode::UNPROCESSABLE_ENTITY, problem));
        }
        Ok((stored.is_final, content))
    }

    /// Returns the registry if it can store keys.
    async fn registry(&self) -> Result<Option<&dyn InternalRegistry>, Reply> {
        let adapter = self.state.manager.adapter();
        if adapter.writable().await?.is_none() {
            // A node that has just started may not know the format yet. This read brings it up to date.
            self.state.manager.servers().await?;
        }
        Ok(adapter.writable().await?)
    }
}

fn key_hash(headers: &HeaderMap) -> Result<Option<String>, String> {
    let Some(key) = headers.get("idempotency-key") else { return Ok(None) };
    if !(1..=KEY_BYTES_MAX).contains(&key.len()) {
        return Err(format!("an Idempotency-Key has 1 to {KEY_BYTES_MAX} bytes"));
    }
    Ok(Some(hash(key.as_bytes())))
}

async fn read_body(request: Request) -> Result<Value, String> {
    // Require JSON to prevent CSRF: other sites can send form content types without a CORS preflight.
    let content_type = request.headers().get(CONTENT_TYPE).and_then(|value| value.to_str().ok()?.split(';').next());
    if !content_type.is_some_and(|name| name.trim().to_ascii_lowercase().ends_with("json")) {
        return Err("the request needs `Content-Type: application/json`".to_owned());
    }
    let encoding = request.headers().get(CONTENT_ENCODING).filter(|encoding| *encoding != "identity").cloned();
    let body = Bytes::from_request(request, &()).await.map_err(|problem| problem.body_text())?;
    lenient::parse(&body).map_err(|error| match encoding {
        Some(encoding) => format!("Content-Encoding {encoding:?} is not supported: send the JSON uncompressed"),
        None => format!("the body is not JSON: {error}"),
    })
}

fn hash(bytes: &[u8]) -> String {
    URL_SAFE_NO_PAD.encode(Sha256::digest(bytes))
}

fn decode<T: DeserializeOwned>(stored: Value) -> Result<T, Reply> {
    let damaged =
        |_| Reply::error(StatusCode::INTERNAL_SERVER_ERROR, "the record of this Idempotency-Key cannot be read");
    serde_json::from_value(stored).map_err(damaged)
}

fn bad(problem: String) -> Reply {
    Reply::error(StatusCode::BAD_REQUEST, problem)
}
