//! Authentication with tokens signed by the game's account service (JWT, RFC 7519).

use std::{fmt, sync::Once, time::Duration};

use async_trait::async_trait;
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use serde_json::Value;

use super::{
    claims::RegisteredClaims,
    key::{Key, KeyFile},
    token_header::{NO_TOKEN, signed_payload},
};
use crate::{
    clock::Clock,
    gateway::{AuthError, Authenticator, User},
    model::PlayerId,
    protocol::lenient,
};

/// Authenticates players by a JWT from the game's account service, passed to `Authenticate` or as `?token=…` in the
/// URL.
///
/// The `sub` claim is the player's id. `exp` is required, and checked with one minute of leeway. A player stays logged
/// in after the token expires. All claims are returned in the `Authenticate` response.
///
/// Unless [audiences](Self::issued_for) are given, a token with an `aud` claim is refused: it is for another
/// application (RFC 7519, 4.1.3).
#[derive(Clone)]
pub struct SignedTokens {
    keys: Vec<Key>,
    /// Whether the key is a secret for HS256. A reload never changes that.
    is_secret: bool,
    audiences: Vec<String>,
    issuers: Vec<String>,
    key_warning: Option<&'static str>,
    /// Why the provider's latest key set has no key for this server.
    why_empty: Option<String>,
}

/// Why a key cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidKey(String);

impl SignedTokens {
    /// Checks tokens with public keys of RSA, ECDSA (P-256, P-384) or Ed25519. `key` is a JWK, or PEM with public keys
    /// or a certificate.
    ///
    /// # Errors
    /// [`InvalidKey`] for any other text, for a key that is private, damaged or unsupported, and for a key set.
    pub fn new(key: &str) -> Result<Self, InvalidKey> {
        Self::for_audiences(key, None::<String>)
    }

    /// Like [`new`](Self::new) with [`issued_for`](Self::issued_for), but `key` may also be a key set (JWKS). In a key
    /// set, the token's `kid` selects the key.
    ///
    /// # Errors
    /// [`InvalidKey`] for a key that cannot be used, or a key set without an audience.
    pub fn for_audiences(
        key: impl AsRef<[u8]>,
        audiences: impl IntoIterator<Item = impl Into<String>>,
    ) -> Result<Self, InvalidKey> {
        let tokens = Self::without_keys(Vec::new()).issued_for(audiences).with_key(key.as_ref())?;
        tokens.why_empty.clone().map_or(Ok(tokens), |problem| Err(InvalidKey(problem)))
    }

    /// Checks tokens that are signed with HS256. Whoever knows `secret` can sign them. It is UTF-8 text of 32 bytes or
    /// more, and white space around it is ignored.
    ///
    /// # Errors
    /// [`InvalidKey`] for a secret that is short, is a PEM key or a JWK, or has stray text such as a comment or quotes.
    pub fn from_secret(secret: impl AsRef<[u8]>) -> Result<Self, InvalidKey> {
        Self { is_secret: true, ..Self::without_keys(Vec::new()) }.with_key(secret.as_ref())
    }

    /// Accepts only tokens whose `aud` is one of `audiences`; an empty list accepts only tokens without `aud`.
    #[must_use]
    pub fn issued_for(self, audiences: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self { audiences: audiences.into_iter().map(Into::into).collect(), ..self }
    }

    /// Accepts only tokens whose `iss` is exactly one of `issuers`; an empty list accepts any.
    #[must_use]
    pub fn issued_by(self, issuers: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self { issuers: issuers.into_iter().map(Into::into).collect(), ..self }
    }

    /// Returns warnings about possible misconfiguration. A node logs them at startup.
    pub fn warnings(&self) -> impl Iterator<Item = &str> {
        self.why_empty.as_deref().or(self.key_warning).into_iter()
    }

    /// Creates an authenticator that rejects every token until [public keys are added](Self::with_key).
    pub(crate) fn without_keys(audiences: Vec<String>) -> Self {
        Self { keys: Vec::new(), is_secret: false, audiences, issuers: Vec::new(), key_warning: None, why_empty: None }
    }

    /// Returns a copy that uses `key`, which must be of the same kind: public keys, or a secret.
    pub(crate) fn with_key(&self, key: &[u8]) -> Result<Self, InvalidKey> {
        let file = if self.is_secret { KeyFile::secret(key) } else { KeyFile::public(key) }.map_err(InvalidKey)?;
        if file.is_set && self.audiences.is_empty() {
            let problem = "a key set needs an audience, or tokens for other applications of the provider would be accepted: \
                           set --jwt-audience (in Rust, use SignedTokens::for_audiences)";
            return Err(InvalidKey(problem.to_owned()));
        }
        Ok(Self { keys: file.keys, key_warning: file.warning, why_empty: file.why_empty, ..self.clone() })
    }

    pub(crate) fn has_keys(&self) -> bool {
        !self.keys.is_empty()
    }

    /// Why the latest key set lets nobody log in.
    #[cfg(feature = "cli")]
    pub(crate) fn why_empty(&self) -> Option<&str> {
        self.why_empty.as_deref()
    }

    /// Whether only a secret can have signed this token.
    #[cfg(feature = "cli")]
    pub(crate) fn needs_secret(token: &str) -> bool {
        super::token_header::TokenHeader::of(token).is_some_and(|header| header.is_for_secret())
    }

    /// Whether the token's `kid` refers to an unknown key.
    #[cfg(feature = "cli")]
    pub(crate) fn lacks_key_of(&self, token: &str) -> bool {
        let header = super::token_header::TokenHeader::of(token);
        header.is_some_and(|header| !self.keys.iter().any(|key| header.chooses(key)))
    }

    fn user(&self, token: &str) -> Result<User, AuthError> {
        if !self.has_keys() && self.why_empty.is_none() {
            return Err(AuthError::without_keys());
        }
        let no_token = || AuthError(NO_TOKEN.to_owned());
        let payload = signed_payload(token, &self.keys).map_err(AuthError)?;
        let payload = URL_SAFE_NO_PAD.decode(payload).map_err(|_| no_token())?;
        let registered: RegisteredClaims = serde_json::from_slice(&payload).map_err(|_| no_token())?;
        let now_seconds = Duration::from_millis(Clock::default().wall_ms()).as_secs_f64();
        let subject = registered.check(&self.audiences, &self.issuers, now_seconds).map_err(AuthError)?;
        // A user's name may end in a lone UTF-16 surrogate.
        let profile = lenient::parse(&payload).ok().filter(Value::is_object).ok_or_else(no_token)?;
        if self.audiences.is_empty() && !profile["aud"].is_null() {
            return Err(unexpected_audience(&profile["aud"]));
        }
        let player_id = PlayerId::new(subject);
        let player_id = player_id.map_err(|error| AuthError(format!("the token's sub is not a player id: {error}")))?;
        Ok(User { player_id, profile })
    }
}

/// The operator hears of it too, because all logins fail if the audience is this game's and the setting is missing.
fn unexpected_audience(audience: &Value) -> AuthError {
    static WARNING: Once = Once::new();
    WARNING.call_once(|| {
        tracing::warn!(
            %audience,
            "refusing tokens that have an aud: if this one is your game's, set --jwt-audience"
        );
    });
    AuthError("the token has an aud, and this server has no --jwt-audience".to_owned())
}

#[async_trait]
impl Authenticator for SignedTokens {
    async fn authenticate(&self, token: &str) -> Result<User, AuthError> {
        self.user(token)
    }

    fn accepts_url_token(&self) -> bool {
        true
    }
}

impl fmt::Debug for SignedTokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SignedTokens")
            .field("audiences", &self.audiences)
            .field("issuers", &self.issuers)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256, PKCS_ECDSA_P384_SHA384, PKCS_ED25519};
    use serde_json::json;
    use test_support::tokens::{Signer, now_seconds, signed_with_secret};

    use super::*;

    const SECRET: &str = "a secret of the game's own accounts";

    fn signed(claims: &Value) -> String {
        signed_with_secret(SECRET, claims)
    }

    #[test]
    fn valid_token_yields_player_id_and_claims() {
        let tokens = SignedTokens::from_secret(SECRET).expect("a key");
        let end = now_seconds() + 60;
        let claims = json!({ "sub": "ada", "exp": end, "name": "Ada" });
        let user = tokens.user(&signed(&claims)).expect("she may come in");
        assert_eq!((user.player_id.as_str(), user.profile), ("ada", claims));
    }

    #[test]
    fn invalid_tokens_are_rejected_with_a_reason() {
        let tokens = SignedTokens::from_secret(SECRET).expect("a key");
        let now = now_seconds();
        let unsigned = "eyJhbGciOiJub25lIn0.eyJzdWIiOiJhZGEiLCJleHAiOjk5OTk5OTk5OTl9.";
        let foreign = signed_with_secret("another secret", json!({ "sub": "ada", "exp": now + 60 }));
        let with_header =
            |header| Signer::Secret(SECRET.as_bytes()).token(header, json!({ "sub": "ada", "exp": now + 60 }));
        assert!(tokens.user(&with_header(json!({ "alg": "HS256", "typ": "application/at+JWT" }))).is_ok());
        let cases = [
            (signed(&json!({ "sub": "ada", "exp": now - 120 })), "has expired"),
            (signed(&json!({ "sub": "ada" })), "no exp"),
            (signed(&json!({ "sub": "ada", "exp": "never" })), "exp must be a number"),
            (signed(&json!({ "sub": 7, "exp": now + 60 })), "sub must be a string"),
            (signed(&json!({ "sub": "ada", "exp": now + 60 })) + "\n", "line break"),
            (with_header(json!({ "alg": "HS256", "typ": "logout+jwt" })), "typ"),
            (with_header(json!(["HS256", null, null, null])), "not a token"),
            (signed(&json!({ "exp": now + 60 })), "no sub"),
            (signed(&json!({ "sub": "", "exp": now + 60 })), "player id"),
            (signed(&json!({ "sub": "ada", "exp": now + 600, "nbf": now + 300 })), "not valid yet"),
            (signed(&json!({ "sub": "ada", "exp": now + 600, "nbf": "later" })), "nbf"),
            (signed(&json!({ "sub": "ada", "exp": now + 60, "aud": "forum" })), "--jwt-audience"),
            (foreign, "not signed"),
            (unsigned.to_owned(), "its alg is \"none\""),
            ("hello".to_owned(), "not a token"),
        ];
        for (token, reason) in cases {
            let refused = tokens.user(&token).expect_err(&token);
            assert!(refused.0.contains(reason), "{token}: {refused}");
        }
    }

    #[test]
    fn configured_audience_and_issuer_are_enforced() {
        let tokens = SignedTokens::from_secret(SECRET).expect("a key").issued_for(["game"]).issued_by(["accounts"]);
        let good = json!({ "sub": "ada", "exp": now_seconds() + 60, "aud": ["shop", "game"], "iss": "accounts" });
        assert!(tokens.user(&signed(&good)).is_ok());
        for claim in ["aud", "iss"] {
            for wrong in [json!("other"), json!([]), Value::Null] {
                let mut claims = good.clone();
                claims[claim] = wrong;
                assert!(tokens.user(&signed(&claims)).unwrap_err().0.contains(claim), "{claims}");
            }
        }
    }

    #[test]
    fn key_set_requires_an_audience_and_selects_the_key_by_id() {
        let [old, new] = [(); 2].map(|()| KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).expect("a key"));
        let jwk = |kid, pair: &KeyPair| {
            let [x, y] = [1..33, 33..65].map(|part| URL_SAFE_NO_PAD.encode(&pair.public_key_raw()[part]));
            json!({ "kty": "EC", "crv": "P-256", "kid": kid, "x": x, "y": y })
        };
        let set = json!({ "keys": [jwk("old", &old), jwk("new", &new)] }).to_string();
        assert!(SignedTokens::new(&set).unwrap_err().0.contains("--jwt-audience"));
        let tokens = SignedTokens::for_audiences(set, ["game"]).expect("a key set");
        let login = |kid: Option<&str>, pair: &KeyPair| {
            let header = json!({ "alg": "ES256", "kid": kid });
            let claims = json!({ "sub": "ada", "exp": now_seconds() + 60, "aud": "game" });
            tokens.user(&Signer::Pair(pair).token(header, claims))
        };
        assert!(login(Some("old"), &old).is_ok() && login(Some("new"), &new).is_ok() && login(None, &new).is_ok());
        assert!(login(Some("old"), &new).unwrap_err().0.contains("not signed"));
        assert!(login(Some("next"), &new).unwrap_err().0.contains("kid"));
    }

    #[test]
    fn public_key_accepts_only_genuine_signatures() {
        let claims = json!({ "sub": "ada", "exp": now_seconds() + 60 });
        let kinds = [(&PKCS_ECDSA_P256_SHA256, "ES256"), (&PKCS_ECDSA_P384_SHA384, "ES384"), (&PKCS_ED25519, "EdDSA")];
        for (kind, algorithm) in kinds {
            let pair = KeyPair::generate_for(kind).expect("a key");
            let tokens = SignedTokens::new(&pair.public_key_pem()).expect("a public key");
            let token = Signer::Pair(&pair).token(json!({ "alg": algorithm }), &claims);
            assert_eq!(tokens.user(&token).map(|user| user.player_id.to_string()), Ok("ada".to_owned()));
            // A token that uses the public key as its HS256 secret must be rejected.
            let forged = signed_with_secret(&pair.public_key_pem(), &claims);
            assert!(tokens.user(&forged).is_err());
            let refused = SignedTokens::new(&pair.serialize_pem()).expect_err("a private key");
            assert!(refused.to_string().contains("private"));
        }
        assert!(SignedTokens::from_secret("short").is_err());
        assert!(SignedTokens::new("-----BEGIN PUBLIC KEY-----\nbm8=\n-----END PUBLIC KEY-----").is_err());
    }
}
