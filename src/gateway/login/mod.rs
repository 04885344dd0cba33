//! Authentication of players.

mod claims;
mod key;
pub(super) mod signed_tokens;
mod token_header;

use std::{fmt, net::SocketAddr};

use async_trait::async_trait;
use axum::{extract::Query, http::Uri};
use serde_json::Value;

use crate::{model::PlayerId, protocol::is_reserved};

/// A player that the game's [`Authenticator`] has accepted.
#[derive(Debug, Clone, PartialEq)]
pub struct User {
    /// The player's id in every room.
    pub player_id: PlayerId,
    /// Data about the player, sent to the client in the `Authenticate` response. Rooms read it with
    /// [`Player::login`](crate::room::Player::login).
    pub profile: Value,
}

/// The HTTP request of a WebSocket handshake.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct AuthRequest {
    /// The path and query of the request, such as `/play?token=…`.
    pub target: String,
    /// The headers with UTF-8 values. Names are in lower case.
    pub headers: Vec<(String, String)>,
    /// The client's network address, as in [`ConnectionInfo`](super::ConnectionInfo).
    pub remote: SocketAddr,
}

impl AuthRequest {
    /// Returns the value of a header. `name` must be in lower case.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    /// Returns the value of each parameter `token`.
    pub(crate) fn url_tokens(&self) -> impl Iterator<Item = String> {
        let target: Uri = self.target.parse().unwrap_or_default();
        let Query(parameters) = Query::<Vec<(String, String)>>::try_from_uri(&target).unwrap_or_default();
        parameters.into_iter().filter_map(|(name, value)| (name == "token").then_some(value))
    }
}

/// Why a player was refused; the text is sent to the client.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct AuthError(pub String);

impl User {
    /// Rejects reserved ids, which games could not store as map keys.
    pub(super) fn checked(self) -> Result<Self, AuthError> {
        if is_reserved(self.player_id.as_str().as_bytes()) {
            return Err(AuthError("this player id cannot be kept: choose another one".to_owned()));
        }
        Ok(self)
    }
}

impl AuthError {
    /// The error for an [`Authenticator`] that exceeds the handshake timeout.
    pub(super) fn late() -> Self {
        Self("the login took too long: try again".to_owned())
    }

    /// The error of a server that lacks the keys to check a token.
    pub(crate) fn without_keys() -> Self {
        Self("this server could not download the login's keys yet: try again later".to_owned())
    }

    /// Refuses the URL's token, but not the connection.
    pub(crate) fn guest_in_url() -> Self {
        Self("a guest's token never expires, and proxies log URLs: give it to the client as its token".to_owned())
    }

    /// Whether the fault is this server's, so that the same token may work later or on another server.
    pub(super) fn is_temporary(&self) -> bool {
        *self == Self::without_keys()
    }
}

/// Authenticates players. Implement this trait to give a game its own login.
#[async_trait]
pub trait Authenticator: Send + Sync + fmt::Debug + 'static {
    /// Checks a connection before the WebSocket is opened. Return `None` if the user is not known yet, or an error to
    /// reject the connection.
    async fn connect(&self, _request: &AuthRequest) -> Result<Option<User>, AuthError> {
        Ok(None)
    }

    /// Checks the token of an `Authenticate` call. Times out after
    /// [`handshake_timeout`](super::GatewayConfig::handshake_timeout).
    async fn authenticate(&self, token: &str) -> Result<User, AuthError>;

    /// Whether to fall back to the URL's `?token=…` when [`connect`](Self::connect) finds no user. The token is passed
    /// to [`authenticate`](Self::authenticate). If it is rejected, the connection stays open without a login. Default
    /// `false`.
    fn accepts_url_token(&self) -> bool {
        false
    }

    /// Whether players must log in before joining. If so, anonymous joins fail with `UNAUTHORIZED`. Default `true`.
    fn is_required(&self) -> bool {
        true
    }
}

/// No login: every player may join, under a random id.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct NoLogin;

#[async_trait]
impl Authenticator for NoLogin {
    async fn authenticate(&self, _token: &str) -> Result<User, AuthError> {
        Err(AuthError("this server has no login: join without one".to_owned()))
    }

    fn is_required(&self) -> bool {
        false
    }
}
