//! Reads the keys that verify players' tokens: public keys, or a shared secret.
//!
//! The caller says which of the two it has. If public text were taken for a secret, anybody could sign tokens.

mod algorithm;
mod json;
mod pem;
#[cfg(test)]
mod tests;

use Algorithm::{HS256, PS256, PS384, PS512, RS256, RS384, RS512};
pub(super) use algorithm::Algorithm;
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};

use crate::util::saved_text::{self, flaw};

/// Minimum length of an HS256 secret, which is the size of a SHA-256 hash (RFC 7518, 3.2).
const SECRET_BYTES_MIN: usize = 32;
/// The lengths of an RSA modulus that ring verifies: 2048 to 8192 bits.
const MODULUS_BYTES: std::ops::RangeInclusive<usize> = 256..=1024;
const RSA: &[Algorithm] = &[RS256, RS384, RS512, PS256, PS384, PS512];

const PRIVATE: &str = "it is a private key: give the public one, and keep this where tokens are signed";
const UNSUPPORTED: &str = "it is not a public key of RSA (2048 to 8192 bits), ECDSA (P-256, P-384) or Ed25519";
const NO_KEY: &str = "it holds no public key as PEM or JWK: check its download, or convert it to PEM. Only a secret for \
                      HS256, which nobody else knows, goes to --jwt-secret-file";

/// A parsed key file.
pub(in crate::gateway) struct KeyFile {
    pub(super) keys: Vec<Key>,
    /// Whether the file is a key set. A key set requires an audience, because providers sign the tokens of many
    /// applications with the same keys.
    pub(super) is_set: bool,
    /// A warning about a possible misconfiguration.
    pub(super) warning: Option<&'static str>,
    /// Set for a well-formed key set without a usable key.
    pub(super) why_empty: Option<String>,
}

/// One key, and the algorithms that it may verify.
#[derive(Clone)]
pub(in crate::gateway) struct Key {
    /// The key's `kid` in a key set.
    pub(in crate::gateway) id: Option<String>,
    /// The secret, the point on the curve, or the DER of an `RSAPublicKey`.
    bytes: Vec<u8>,
    pub(super) algorithms: Vec<Algorithm>,
}

/// Errors name the cause and never quote the file.
impl KeyFile {
    pub(super) fn public(bytes: &[u8]) -> Result<Self, String> {
        let text = saved_text::pem::text(bytes)?;
        if text.trim_start().starts_with(['{', '[']) { json::keys(&text) } else { pem::keys(&text) }
    }

    pub(super) fn secret(bytes: &[u8]) -> Result<Self, String> {
        let secret = str::from_utf8(bytes).map_err(|_| "a secret for HS256 must be UTF-8 text")?.trim();
        if secret.contains("-----BEGIN") || secret.contains("\"kty\"") {
            return Err("it is a key, not a secret: give the public key to --jwt-key".into());
        }
        if let Some((line, problem)) = flaw::of_secret(secret) {
            return Err(format!(
                "line {line} {problem}: give nothing but the secret, here and where tokens are signed"
            ));
        }
        if secret.len() < SECRET_BYTES_MIN {
            return Err("a secret for HS256 must have 32 bytes or more".to_owned());
        }
        Ok(Self::single(Key::new(secret.as_bytes(), &[HS256])))
    }

    fn single(key: Key) -> Self {
        Self { keys: vec![Key { id: None, ..key }], is_set: false, warning: None, why_empty: None }
    }
}

impl Key {
    fn new(bytes: &[u8], algorithms: &[Algorithm]) -> Self {
        Self { id: None, bytes: bytes.to_vec(), algorithms: algorithms.to_vec() }
    }

    /// False for another algorithm than the key's, or a public key would serve as a secret for HS256.
    pub(super) fn has_signed(&self, message: &[u8], signature: &str, algorithm: Algorithm) -> bool {
        self.algorithms.contains(&algorithm)
            && URL_SAFE_NO_PAD.decode(signature).is_ok_and(|signed| algorithm.verifies(&self.bytes, message, &signed))
    }
}
