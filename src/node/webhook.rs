//! `--webhook`: services that post their requests to a URL, as Standard Webhooks specifies.

use std::{
    env,
    io::{self, Read},
    sync::Arc,
    time::{Duration, Instant, UNIX_EPOCH},
};

use base64::{Engine, engine::general_purpose::STANDARD};
use parking_lot::Mutex;
use ring::hmac;
use serde::Deserialize;
use serde_json::{Value, json};
use ureq::{
    Agent,
    http::{HeaderMap, StatusCode},
};

use super::{config::WebhookConfig, key_download::tls_config, key_proxy::proxy_for};
use crate::{
    calls::durable::{Envelope, Response, TO_WEBHOOK},
    clock::Clock,
    manager::DistributedRoomManager,
    protocol::lenient,
    room::{InvalidRoomType, ServiceError, ServiceRequest},
    util::{log_limit::log_limited, threads},
};

pub(super) const SERVICE: &str = "webhook";
/// Shorter than the limit of a service's call, which cannot cancel a blocked thread.
const POST_MAX: Duration = Duration::from_secs(15);
/// The largest answer. Any response is read up to this size, so that its connection can be used again.
const RESPONSE_BYTES_MAX: usize = 64 * 1024;
/// The longest pause that `Retry-After` can ask for.
const PAUSE_MAX: Duration = Duration::from_mins(5);
const GONE: &str = "the webhook responded with 410 Gone";

struct Webhook {
    config: WebhookConfig,
    agent: Agent,
    clock: Clock,
    paused_until: Mutex<Instant>,
}

/// Defines the service, and has the end of each room reported to it. Scripts get a second one, which returns responses.
pub(super) fn define(
    manager: &DistributedRoomManager,
    config: &WebhookConfig,
    has_scripts: bool,
) -> Result<(), InvalidRoomType> {
    let mut agent = Agent::config_builder().timeout_global(Some(POST_MAX)).max_redirects(0).proxy(None);
    if config.url.scheme_str() == Some("https") {
        agent = agent.tls_config(tls_config()).proxy(proxy_for(&config.url.to_string(), &|name| env::var(name).ok()));
    }
    let agent = agent.http_status_as_error(false).build().into();
    let webhook = Arc::new(Webhook {
        config: config.clone(),
        agent,
        clock: manager.options().clock.clone(),
        paused_until: Mutex::new(Instant::now()),
    });
    if has_scripts {
        let webhook = Arc::clone(&webhook);
        let ask = move |request| async move { threads::blocking(move || webhook.ask(&request)).await? };
        manager.define_built_in_service(TO_WEBHOOK, ask)?;
    }
    manager.report_room_ends_to(SERVICE);
    manager.define_service(
        SERVICE,
        move |request| async move { threads::blocking(move || webhook.notify(&request)).await? },
    )
}

impl Webhook {
    /// The status alone decides.
    fn notify(&self, request: &ServiceRequest) -> Result<(), ServiceError> {
        self.post(request, request.data())?.map(drop).ok_or_else(|| ServiceError::permanent(GONE))
    }

    fn ask(&self, request: &ServiceRequest) -> Result<Response, ServiceError> {
        let Envelope { data, .. } = Envelope::deserialize(request.data()).map_err(ServiceError::permanent)?;
        let Some(body) = self.post(request, &data)?.transpose()? else { return Ok(Response::Refusal(GONE.to_owned())) };
        Ok(answer(request, &body))
    }

    /// Returns the start of a successful response's body; `None` after status 410.
    fn post(&self, request: &ServiceRequest, data: &Value) -> Result<Option<io::Result<Vec<u8>>>, ServiceError> {
        if Instant::now() < *self.paused_until.lock() {
            return Err("the webhook has asked for a pause with Retry-After".into());
        }
        let id = request.id();
        let seconds = self.clock.wall_ms() / 1000;
        let body = event(request, data).to_string();
        let signed = format!("{id}.{seconds}.{body}");
        let sign = |key| format!("v1,{}", STANDARD.encode(hmac::sign(key, signed.as_bytes())));
        let mut post = self.agent.post(&self.config.url);
        if let Some(authorization) = &self.config.authorization {
            post = post.header("authorization", authorization);
        }
        let mut response = post
            .content_type("application/json")
            .header("webhook-id", id)
            .header("webhook-timestamp", seconds)
            .header("webhook-signature", self.config.keys.iter().map(sign).collect::<Vec<_>>().join(" "))
            .send(&body)?;
        let mut body = Vec::new();
        let read = response.body_mut().as_reader().take(RESPONSE_BYTES_MAX as u64 + 1).read_to_end(&mut body);
        match response.status() {
            status if status.is_success() => Ok(Some(read.map(|_| body))),
            StatusCode::GONE => Ok(None),
            status => {
                if let Some(pause) = retry_after(response.headers(), self.clock.wall_ms()) {
                    let mut paused_until = self.paused_until.lock();
                    *paused_until = (Instant::now() + pause.min(PAUSE_MAX)).max(*paused_until);
                }
                Err(format!("the webhook responded with {status}").into())
            }
        }
    }
}

/// Reads `Retry-After`, as seconds or as a date. A date is by the receiver's clock, which `Date` tells.
fn retry_after(headers: &HeaderMap, now_ms: u64) -> Option<Duration> {
    let text = |name| headers.get(name)?.to_str().ok();
    let date = |name| httpdate::parse_http_date(text(name)?).ok();
    if let Ok(seconds) = text("retry-after")?.parse() {
        return Some(Duration::from_secs(seconds));
    }
    let now = date("date").unwrap_or(UNIX_EPOCH + Duration::from_millis(now_ms));
    date("retry-after")?.duration_since(now).ok()
}

/// Builds the body of a post.
pub(super) fn event(request: &ServiceRequest, data: &Value) -> Value {
    json!({
        "type": request.request_type(),
        "timestamp": iso_8601(request.created_ms()),
        "roomId": request.sender(),
        "data": data,
    })
}

/// Reads the body of a successful response as the answer to a script.
pub(super) fn answer(request: &ServiceRequest, body: &[u8]) -> Response {
    let answer = (body.len() <= RESPONSE_BYTES_MAX).then(|| lenient::parse(body).ok()).flatten();
    if answer.is_none() && !body.is_empty() {
        let request_type = request.request_type();
        log_limited!(warn, request_type, "a script gets null: the webhook's response is not JSON of at most 64 KiB");
    }
    Response::Answer(answer.unwrap_or_default().to_string())
}

fn iso_8601(wall_ms: u64) -> String {
    let time = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_millis(wall_ms);
    format!("{}T{:02}:{:02}:{:02}.{:03}Z", time.date(), time.hour(), time.minute(), time.second(), time.millisecond())
}
