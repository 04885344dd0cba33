//! `--guests`: a secret that a device keeps gives its player a lasting id. Nothing is stored.

use async_trait::async_trait;
use serde_json::json;

use super::login::ReloadingLogin;
use crate::{
    gateway::{AuthError, AuthRequest, Authenticator, User},
    model::PlayerId,
    util::hash::sha256_hex,
};

const TOKEN_PREFIX: &str = "guest:";
const SECRET_CHARS_MIN: usize = 32;
const ID_PREFIX: &str = "guest-";
const ID_DIGITS: usize = 32;

#[derive(Debug)]
pub(super) struct Guests {
    /// Checks all other tokens.
    pub(super) accounts: Option<ReloadingLogin>,
}

#[async_trait]
impl Authenticator for Guests {
    async fn connect(&self, request: &AuthRequest) -> Result<Option<User>, AuthError> {
        let has_secret = request.url_tokens().any(|token| token.starts_with(TOKEN_PREFIX));
        if has_secret { Err(AuthError::guest_in_url()) } else { Ok(None) }
    }

    async fn authenticate(&self, token: &str) -> Result<User, AuthError> {
        let Some(accounts) = self.accounts.as_ref().filter(|_| !token.starts_with(TOKEN_PREFIX)) else {
            return guest(token);
        };
        let user = accounts.authenticate(token).await?;
        if is_guest_id(&user.player_id) {
            return Err(AuthError("the token's sub has the form of a guest's id".to_owned()));
        }
        Ok(user)
    }

    fn accepts_url_token(&self) -> bool {
        self.accounts.as_ref().is_some_and(ReloadingLogin::accepts_url_token)
    }
}

/// The hash leaves out the cluster's secret, or replacing that would change every id.
fn guest(token: &str) -> Result<User, AuthError> {
    if token.strip_prefix(TOKEN_PREFIX).is_none_or(|secret| secret.chars().count() < SECRET_CHARS_MIN) {
        let form = format!("a guest's token is {TOKEN_PREFIX:?} and at least {SECRET_CHARS_MIN} random characters");
        return Err(AuthError(form));
    }
    let hash = sha256_hex(token);
    let player_id = PlayerId::new([ID_PREFIX, &hash[..ID_DIGITS]].concat());
    Ok(User { player_id: player_id.map_err(|error| AuthError(error.to_string()))?, profile: json!({ "guest": true }) })
}

fn is_guest_id(id: &PlayerId) -> bool {
    let digits = id.as_str().strip_prefix(ID_PREFIX).unwrap_or_default();
    digits.len() == ID_DIGITS && digits.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'))
}
