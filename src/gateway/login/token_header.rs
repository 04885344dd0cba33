//! The header of a signed token, and the check of its signature (RFC 7515).

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use serde::{Deserialize, de::IgnoredAny};
use serde_json::Value;

use super::key::{Algorithm, Key};

pub(super) const NO_TOKEN: &str = "this is not a token";
const NOT_SIGNED: &str = "the token is not signed with this game's key";
/// Maximum number of characters of `alg` quoted in an error.
const ALG_CHARS_MAX: usize = 16;
/// The kinds of tokens that log in (RFC 8725, 3.11): plain ones, access tokens (RFC 9068) and ID tokens. A
/// provider signs others with the same key, such as a notice of a logout.
const LOGIN_TYPES: [&str; 5] = ["jwt", "jose", "jws", "at+jwt", "id_token+jwt"];

#[derive(Deserialize)]
pub(in crate::gateway) struct TokenHeader {
    alg: String,
    kid: Option<String>,
    typ: Option<String>,
    /// Extensions that a recipient must understand. None are supported.
    crit: Option<IgnoredAny>,
}

impl TokenHeader {
    pub(in crate::gateway) fn of(token: &str) -> Option<Self> {
        let json: Value = serde_json::from_slice(&URL_SAFE_NO_PAD.decode(token.split_once('.')?.0).ok()?).ok()?;
        // Serde would also read a struct from an array.
        Some(json).filter(Value::is_object).and_then(|json| Self::deserialize(json).ok())
    }

    #[cfg(feature = "cli")]
    pub(super) fn is_for_secret(&self) -> bool {
        Algorithm::named(&self.alg) == Some(Algorithm::HS256)
    }

    /// Whether `key` matches the header's key id (`kid`). A missing id on either side counts as a match.
    pub(super) fn chooses(&self, key: &Key) -> bool {
        key.id.is_none() || self.kid.is_none() || key.id == self.kid
    }
}

/// Verifies that one of `keys` signed the token, and returns the encoded claims. The error is sent to the client.
pub(super) fn signed_payload<'t>(token: &'t str, keys: &[Key]) -> Result<&'t str, String> {
    if token.contains(char::is_whitespace) {
        return Err("the token has a space or a line break: send nothing but the token".to_owned());
    }
    let header = TokenHeader::of(token).ok_or(NO_TOKEN)?;
    let (message, signature) = token.rsplit_once('.').ok_or(NO_TOKEN)?;
    let (_, payload) = message.split_once('.').filter(|(_, payload)| !payload.contains('.')).ok_or(NO_TOKEN)?;
    if header.crit.is_some() {
        return Err("the token's crit header names an extension that is not supported".to_owned());
    }
    let kind = header.typ.as_deref().unwrap_or("JWT").to_ascii_lowercase();
    if !LOGIN_TYPES.contains(&kind.trim_start_matches("application/")) {
        return Err("the token's typ is not that of a login: use JWT or at+jwt".to_owned());
    }
    let alg: String = header.alg.chars().take(ALG_CHARS_MAX).collect();
    let chosen: Vec<&Key> = keys.iter().filter(|key| header.chooses(key)).collect();
    let Some(&first) = chosen.first() else {
        return Err(format!("the token's kid names no key of this game's key set; its alg is {alg:?}"));
    };
    let is_allowed = |used: &_| chosen.iter().any(|key| key.algorithms.contains(used));
    let Some(used) = Algorithm::named(&header.alg).filter(is_allowed) else {
        return Err(format!("{NOT_SIGNED}: its alg is {alg:?}, and the key is for {:?}", first.algorithms));
    };
    let has_signed = |key: &Key| key.has_signed(message.as_bytes(), signature, used);
    if chosen.into_iter().any(has_signed) { Ok(payload) } else { Err(NOT_SIGNED.to_owned()) }
}
