//! `--webhook`: a service that posts its requests to a URL, as Standard Webhooks specifies.

use std::{env, io, sync::Arc, time::Duration};

use base64::{Engine, engine::general_purpose::STANDARD};
use ring::hmac;
use serde_json::json;
use ureq::{Agent, http::StatusCode};

use super::{config::WebhookConfig, key_download::tls_config, key_proxy::proxy_for};
use crate::{
    clock::Clock,
    room::{DistributedRoomManager, InvalidRoomType, ServiceError, ServiceRequest},
    util::threads,
};

const SERVICE: &str = "webhook";
/// Shorter than the limit of a service's call, which cannot cancel a blocked thread.
const POST_MAX: Duration = Duration::from_secs(15);
/// A response is read up to this size, so that its connection can be used again.
const RESPONSE_BYTES_MAX: u64 = 64 * 1024;

struct Webhook {
    config: WebhookConfig,
    agent: Agent,
    clock: Clock,
}

/// Defines the service, and has the end of each room reported to it.
pub(super) fn define(manager: &DistributedRoomManager, config: &WebhookConfig) -> Result<(), InvalidRoomType> {
    let mut agent = Agent::config_builder().timeout_global(Some(POST_MAX)).max_redirects(0).proxy(None);
    if config.url.scheme_str() == Some("https") {
        agent = agent.tls_config(tls_config()).proxy(proxy_for(&config.url.to_string(), &|name| env::var(name).ok()));
    }
    let agent = agent.http_status_as_error(false).build().into();
    let webhook = Arc::new(Webhook { config: config.clone(), agent, clock: manager.options().clock.clone() });
    manager.report_room_ends_to(SERVICE);
    manager
        .define_service(SERVICE, move |request| async move { threads::blocking(move || webhook.post(&request)).await? })
}

impl Webhook {
    fn post(&self, request: &ServiceRequest) -> Result<(), ServiceError> {
        let body = json!({
            "type": request.request_type(),
            "timestamp": iso_8601(request.created_ms()),
            "roomId": request.sender(),
            "data": request.data(),
        });
        let id = request.id();
        let seconds = self.clock.wall_ms() / 1000;
        let body = body.to_string();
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
        // The status alone decides.
        let _ = io::copy(&mut response.body_mut().with_config().limit(RESPONSE_BYTES_MAX).reader(), &mut io::sink());
        match response.status() {
            status if status.is_success() => Ok(()),
            StatusCode::GONE => Err(ServiceError::permanent("the webhook responded with 410 Gone")),
            status => Err(format!("the webhook responded with {status}").into()),
        }
    }
}

fn iso_8601(wall_ms: u64) -> String {
    let time = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_millis(wall_ms);
    format!("{}T{:02}:{:02}:{:02}.{:03}Z", time.date(), time.hour(), time.minute(), time.second(), time.millisecond())
}
