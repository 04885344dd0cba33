//! Configuration of the webhook. Errors never show its URL, which may contain a password.

use base64::{
    Engine,
    engine::general_purpose::{STANDARD, STANDARD_NO_PAD},
};
use percent_encoding::percent_decode_str;
use ring::hmac;
use ureq::http::Uri;

use super::{
    ConfigError,
    secret::{WEBHOOK_SECRET_VARIABLE, variable},
};

/// The minimum that Standard Webhooks specifies.
const SECRET_BYTES_MIN: usize = 24;

#[derive(Debug, Clone)]
pub(crate) struct WebhookConfig {
    pub(crate) url: Uri,
    /// The header for the URL's user and password. The HTTP client would not decode them.
    pub(crate) authorization: Option<String>,
    /// Each key adds a signature, so that a secret can be replaced without an outage.
    pub(crate) keys: Vec<hmac::Key>,
}

pub(super) fn webhook(url: Option<&str>) -> Result<Option<WebhookConfig>, ConfigError> {
    let Some(url) = url else { return Ok(None) };
    if url.is_empty() {
        return Err(ConfigError::flag(
            "webhook",
            "empty, which would drop all results",
            "give its URL, or remove the setting",
        ));
    }
    let url = url.parse::<Uri>().ok().filter(|url| matches!(url.scheme_str(), Some("http" | "https")));
    let url =
        url.ok_or_else(|| ConfigError::flag("webhook", "not a URL", "give one that begins with https:// or http://"))?;
    let refuse = |problem| {
        let fix = "set it to whsec_ followed by the output of `openssl rand -base64 32`";
        ConfigError::flag("webhook", format!("{WEBHOOK_SECRET_VARIABLE} {problem}"), fix)
    };
    let secrets = variable(WEBHOOK_SECRET_VARIABLE).ok_or_else(|| refuse("is missing"))?;
    let keys: Option<_> = secrets.split_whitespace().map(key).collect();
    Ok(Some(WebhookConfig {
        authorization: authorization(&url),
        url,
        keys: keys.ok_or_else(|| refuse("is not base64 of at least 24 bytes"))?,
    }))
}

fn authorization(url: &Uri) -> Option<String> {
    let (credentials, _) = url.authority()?.as_str().rsplit_once('@')?;
    let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
    let decoded: Vec<u8> = percent_decode_str(&format!("{user}:{password}")).collect();
    Some(format!("Basic {}", STANDARD.encode(decoded)))
}

fn key(secret: &str) -> Option<hmac::Key> {
    let bytes = STANDARD_NO_PAD.decode(secret.strip_prefix("whsec_").unwrap_or(secret).trim_end_matches('=')).ok()?;
    (bytes.len() >= SECRET_BYTES_MIN).then(|| hmac::Key::new(hmac::HMAC_SHA256, &bytes))
}
