//! The signature algorithms of tokens (RFC 7518).

use ring::{
    hmac,
    signature::{self, UnparsedPublicKey, VerificationAlgorithm},
};

/// Messages show these names, which are those of `alg`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::gateway::login) enum Algorithm {
    HS256,
    ES256,
    ES384,
    EdDSA,
    RS256,
    RS384,
    RS512,
    PS256,
    PS384,
    PS512,
}

impl Algorithm {
    /// Parses an `alg` value. `Ed25519` is the fully specified name of `EdDSA` on that curve (RFC 9864).
    pub(in crate::gateway::login) fn named(name: &str) -> Option<Self> {
        Some(match name {
            "HS256" => Self::HS256,
            "ES256" => Self::ES256,
            "ES384" => Self::ES384,
            "EdDSA" | "Ed25519" => Self::EdDSA,
            "RS256" => Self::RS256,
            "RS384" => Self::RS384,
            "RS512" => Self::RS512,
            "PS256" => Self::PS256,
            "PS384" => Self::PS384,
            "PS512" => Self::PS512,
            _ => return None,
        })
    }

    pub(super) fn verifies(self, key: &[u8], message: &[u8], signed: &[u8]) -> bool {
        let public: &'static dyn VerificationAlgorithm = match self {
            Self::HS256 => return hmac::verify(&hmac::Key::new(hmac::HMAC_SHA256, key), message, signed).is_ok(),
            Self::ES256 => &signature::ECDSA_P256_SHA256_FIXED,
            Self::ES384 => &signature::ECDSA_P384_SHA384_FIXED,
            Self::EdDSA => &signature::ED25519,
            Self::RS256 => &signature::RSA_PKCS1_2048_8192_SHA256,
            Self::RS384 => &signature::RSA_PKCS1_2048_8192_SHA384,
            Self::RS512 => &signature::RSA_PKCS1_2048_8192_SHA512,
            Self::PS256 => &signature::RSA_PSS_2048_8192_SHA256,
            Self::PS384 => &signature::RSA_PSS_2048_8192_SHA384,
            Self::PS512 => &signature::RSA_PSS_2048_8192_SHA512,
        };
        UnparsedPublicKey::new(public, key).verify(message, signed).is_ok()
    }
}
