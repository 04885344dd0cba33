//! An authorized call of the web backend, and its idempotency key.

use axum::{
    body::Bytes,
    extract::{FromRequest, Request},
    http::{
        HeaderMap, HeaderValue, StatusCode,
        header::{CONTENT_ENCODING, CONTENT_TYPE},
    },
};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;
use tokio::time::timeout;

use super::reply::Reply;
use crate::{
    manager::{Begun, CallKey, Seed},
    ops::{ANSWER_TIME, OpsState, token::authorize},
    protocol::lenient,
    util::{crash_point::crash_point, ignored_fields::ignored_fields, key_order::KeyOrder},
};

const KEY_BYTES_MAX: usize = 255;

pub(in crate::ops) struct Call {
    pub(super) state: OpsState,
    body: Value,
    /// The order of the keys in `options`.
    pub(super) options_order: KeyOrder,
    key: Option<CallKey>,
    /// The seed that this attempt proposes.
    pub(super) seed: Seed,
}

impl FromRequest<OpsState> for Call {
    type Rejection = Reply;

    async fn from_request(request: Request, state: &OpsState) -> Result<Self, Reply> {
        let headers = request.headers();
        // Accept either the backend key or the operator token.
        if authorize(state.backend_key.as_ref(), headers).is_err()
            && let Err((status, problem)) = state.authorize_operator(headers)
        {
            ::metrics::counter!("roomraft_ops_refused_total").increment(1);
            return Err(Reply::error(status, format!("{problem}: name that or ROOMRAFT_BACKEND_KEY")));
        }
        let key = read_key(headers);
        let path = request.uri().path().to_owned();
        // Read the body only after authorization, and with a timeout.
        let late = |_| Reply::error(StatusCode::REQUEST_TIMEOUT, "the body did not arrive in time: send it again");
        let (mut body, options_order) = timeout(ANSWER_TIME, read_body(request)).await.map_err(late)?.map_err(bad)?;
        let key = key.map_err(bad)?.map(|key| {
            body.sort_all_objects();
            CallKey::new(key.as_bytes(), Some(&format!("{path} {body}")))
        });
        Ok(Self { state: state.clone(), body, options_order, key, seed: Seed::random() })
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

    /// Returns the plan and the seed of the key's first attempt. If the call has finished, its reply is the error.
    pub(super) async fn begin<P: Serialize + DeserializeOwned>(&self, plan: P) -> Result<(P, Seed), Reply> {
        let Some(key) = &self.key else { return Ok((plan, self.seed.clone())) };
        match self.state.manager.begin_call(key, (plan, self.seed.clone())).await? {
            Begun::Planned(planned) => Ok(planned),
            Begun::Finished(reply) => Err(reply),
        }
    }

    /// Stores the call's reply, and returns the one that was stored first. A reply that is not final is the error.
    pub(super) async fn finish(&self, outcome: Result<Value, impl Into<Reply>>) -> Result<Reply, Reply> {
        let reply = outcome.map_or_else(Into::into, |body| Reply::ok(&body));
        if !reply.is_final() {
            return Err(reply);
        }
        let Some(key) = &self.key else { return Ok(reply) };
        crash_point("backend::done").await;
        Ok(self.state.manager.finish_call(key, reply).await?)
    }
}

fn read_key(headers: &HeaderMap) -> Result<Option<HeaderValue>, String> {
    let Some(key) = headers.get("idempotency-key") else { return Ok(None) };
    if !(1..=KEY_BYTES_MAX).contains(&key.len()) {
        return Err(format!("an Idempotency-Key has 1 to {KEY_BYTES_MAX} bytes"));
    }
    Ok(Some(key.clone()))
}

async fn read_body(request: Request) -> Result<(Value, KeyOrder), String> {
    // Require JSON to prevent CSRF: other sites can send form content types without a CORS preflight.
    let content_type = request.headers().get(CONTENT_TYPE).and_then(|value| value.to_str().ok()?.split(';').next());
    if !content_type.is_some_and(|name| name.trim().to_ascii_lowercase().ends_with("json")) {
        return Err("the request needs `Content-Type: application/json`".to_owned());
    }
    let encoding = request.headers().get(CONTENT_ENCODING).filter(|encoding| *encoding != "identity").cloned();
    let body = Bytes::from_request(request, &()).await.map_err(|problem| problem.body_text())?;
    let value = lenient::parse(&body).map_err(|error| match encoding {
        Some(encoding) => format!("Content-Encoding {encoding:?} is not supported: send the JSON uncompressed"),
        None => format!("the body is not JSON: {error}"),
    })?;
    let order = KeyOrder::matters_for(&value["options"]).then(|| lenient::key_order(&body).into_member("options"));
    Ok((value, order.unwrap_or_default()))
}

fn bad(problem: String) -> Reply {
    Reply::error(StatusCode::BAD_REQUEST, problem)
}
