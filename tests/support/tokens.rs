//! Signs tokens as a game's account service does.

use std::{fmt::Display, time::UNIX_EPOCH};

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256, PKCS_ED25519};
use ring::{
    hmac,
    rand::SystemRandom,
    signature::{ECDSA_P256_SHA256_FIXED_SIGNING, ECDSA_P384_SHA384_FIXED_SIGNING, EcdsaKeyPair, Ed25519KeyPair},
};

#[derive(Debug, Clone, Copy)]
pub enum Signer<'a> {
    /// Signs with HS256.
    Secret(&'a [u8]),
    /// Signs with the algorithm of its curve.
    Pair(&'a KeyPair),
}

impl Signer<'_> {
    pub fn token(self, header: impl Display, claims: impl Display) -> String {
        let message = [header.to_string(), claims.to_string()].map(|part| URL_SAFE_NO_PAD.encode(part)).join(".");
        format!("{message}.{}", self.signature(message.as_bytes()))
    }

    pub fn signature(self, message: &[u8]) -> String {
        match self {
            Self::Secret(secret) => {
                URL_SAFE_NO_PAD.encode(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret), message))
            }
            Self::Pair(pair) if pair.algorithm() == &PKCS_ED25519 => {
                let key = Ed25519KeyPair::from_pkcs8_maybe_unchecked(pair.serialized_der()).expect("a key");
                URL_SAFE_NO_PAD.encode(key.sign(message))
            }
            Self::Pair(pair) => {
                let is_p256 = pair.algorithm() == &PKCS_ECDSA_P256_SHA256;
                let curve = if is_p256 { &ECDSA_P256_SHA256_FIXED_SIGNING } else { &ECDSA_P384_SHA384_FIXED_SIGNING };
                let key = EcdsaKeyPair::from_pkcs8(curve, pair.serialized_der(), &SystemRandom::new()).expect("a key");
                URL_SAFE_NO_PAD.encode(key.sign(&SystemRandom::new(), message).expect("a signature"))
            }
        }
    }
}

pub fn signed_with_secret(secret: &str, claims: impl Display) -> String {
    Signer::Secret(secret.as_bytes()).token(r#"{"typ":"JWT","alg":"HS256"}"#, claims)
}

pub fn now_seconds() -> u64 {
    UNIX_EPOCH.elapsed().expect("a time after 1970").as_secs()
}
