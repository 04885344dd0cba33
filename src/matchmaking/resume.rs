//! Resume tokens: signed tokens that let a player keep the time already waited if the gateway dies.

use std::fmt;

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use ring::hmac;
use serde::{Deserialize, Serialize};

use crate::model::PlayerId;

/// Identifies a ticket. The id stays the same when the ticket is resent or resumed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct TicketId {
    pub(super) player_id: PlayerId,
    /// When the player entered the queue, in microseconds since 1970, as measured by the original gateway.
    pub(super) entered_us: u64,
}

/// How long a token is accepted. Clients get a new one every few seconds, and try to reconnect for a minute.
pub(super) const VALID_MS: u64 = 120_000;

/// The key that signs resume tokens. A queue saves no other state. The queue's owner sends the key to the other
/// servers, because the cluster may have no shared secret from which to derive a key.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ResumeKey([u8; 32]);

impl ResumeKey {
    pub(super) fn random() -> Self {
        Self(rand::random())
    }

    pub(super) fn sign(&self, id: &TicketId, has_login: bool, now_ms: u64) -> String {
        let claims = format!("{now_ms}.{}.{}", id.entered_us, id.player_id);
        let signature = hmac::sign(&self.for_hmac(), &signed_text(&claims, has_login));
        format!("{}.{claims}", URL_SAFE_NO_PAD.encode(signature))
    }

    /// Returns the token's ticket, or `None` if the token is forged, expired or belongs to another login.
    pub(super) fn verify(&self, token: &str, login: Option<&PlayerId>, now_ms: u64) -> Option<TicketId> {
        let (signature, claims) = token.split_once('.')?;
        let signature = URL_SAFE_NO_PAD.decode(signature).ok()?;
        hmac::verify(&self.for_hmac(), &signed_text(claims, login.is_some()), &signature).ok()?;
        let (signed_ms, id) = claims.split_once('.')?;
        let (entered_us, player_id) = id.split_once('.')?;
        let id = TicketId { player_id: player_id.parse().ok()?, entered_us: entered_us.parse().ok()? };
        // An anonymous player is identified by the token alone.
        let is_callers = login.is_none_or(|login| *login == id.player_id);
        (is_callers && now_ms.saturating_sub(signed_ms.parse().ok()?) <= VALID_MS).then_some(id)
    }

    fn for_hmac(&self) -> hmac::Key {
        hmac::Key::new(hmac::HMAC_SHA256, &self.0)
    }
}

/// Returns the bytes to sign: `claims`, prefixed with `login.` for a logged-in player. Claims start with a digit, so an
/// anonymous token cannot imitate the prefix.
fn signed_text(claims: &str, has_login: bool) -> Vec<u8> {
    [if has_login { "login." } else { "" }, claims].concat().into_bytes()
}

impl fmt::Debug for ResumeKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ResumeKey(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expired_or_forged_tokens_are_rejected() {
        let key = ResumeKey::random();
        let id = TicketId { player_id: "a.b".parse().unwrap(), entered_us: 777 };
        let token = key.sign(&id, false, 1_000);
        assert_eq!(key.verify(&token, None, 1_000 + VALID_MS), Some(id));
        assert_eq!(key.verify(&token, None, 1_001 + VALID_MS), None);
        assert_eq!(key.verify(&token.replace(".777.", ".7."), None, 1_000), None);
        assert_eq!(ResumeKey::random().verify(&token, None, 1_000), None);
    }

    #[test]
    fn resume_token_is_bound_to_its_login() {
        let key = ResumeKey::random();
        let id = TicketId { player_id: "ada".parse().unwrap(), entered_us: 777 };
        let token = key.sign(&id, true, 1_000);
        for (login, counts) in [(Some("ada"), true), (Some("eve"), false), (None, false)] {
            let login = login.map(|name| name.parse().unwrap());
            assert_eq!(key.verify(&token, login.as_ref(), 1_000).is_some(), counts, "{login:?}");
        }
    }
}
