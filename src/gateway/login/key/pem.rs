//! Public keys and certificates in PEM.

use base64::{Engine, engine::general_purpose::STANDARD};
use jsonwebtoken::{
    Algorithm::{ES256, ES384, EdDSA},
    DecodingKey,
};

use super::{Key, KeyFile, MODULUS_BYTES, NO_KEY, PRIVATE, RSA, UNSUPPORTED};
use crate::util::saved_text::pem::repair;

const DAMAGED: &str = "its PEM text is damaged or incomplete";

// `jsonwebtoken` reads a key of any curve or size, which then verifies no token. So the DER is searched for these: a
// curve's object identifier, and the header of an uncompressed point (RFC 5480).
const P256: &[u8] = &[0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07, 0x03, 0x42, 0x00, 0x04];
const P384: &[u8] = &[0x2b, 0x81, 0x04, 0x00, 0x22, 0x03, 0x62, 0x00, 0x04];
const ED25519: &[u8] = &[0x2b, 0x65, 0x70, 0x03, 0x21, 0x00];

/// Reads every block, except further certificates: in a chain they are the issuers', who must not sign tokens.
pub(super) fn keys(bytes: &[u8]) -> Result<KeyFile, String> {
    let text = format!("\n{}", repair(bytes));
    if text.contains("PRIVATE KEY-----") {
        return Err(PRIVATE.to_owned());
    }
    let mut file = KeyFile { keys: Vec::new(), is_set: false, warning: None };
    for block in text.split("\n-----BEGIN ").skip(1) {
        let (label, rest) = block.split_once("-----").ok_or(DAMAGED)?;
        if label == "CERTIFICATE" && !file.keys.is_empty() {
            file.warning = Some("the login key's further certificates are skipped: to use one, give its public key");
        } else {
            file.keys.push(key(label, rest.split_once("-----END").ok_or(DAMAGED)?.0)?);
        }
    }
    if file.keys.is_empty() { Err(NO_KEY.to_owned()) } else { Ok(file) }
}

fn key(label: &str, body: &str) -> Result<Key, &'static str> {
    let body: String = body.split_whitespace().collect();
    let der = STANDARD.decode(&body).map_err(|_| DAMAGED)?;
    let has = |part: &[u8]| der.windows(part.len()).any(|window| window == part);
    let pem = format!("-----BEGIN {label}-----\n{body}\n-----END {label}-----\n").into_bytes();
    let (verifier, algorithms) = if has(P256) {
        (DecodingKey::from_ec_pem(&pem), &[ES256][..])
    } else if has(P384) {
        (DecodingKey::from_ec_pem(&pem), &[ES384][..])
    } else if has(ED25519) {
        (DecodingKey::from_ed_pem(&pem), &[EdDSA][..])
    } else if der.windows(4).any(is_modulus_header) {
        (DecodingKey::from_rsa_pem(&pem), RSA)
    } else {
        return Err(UNSUPPORTED);
    };
    verifier.map(|verifier| Key::new(verifier, algorithms)).map_err(|_| UNSUPPORTED)
}

/// Whether a DER integer of a supported length begins here. Its first byte is the sign.
fn is_modulus_header(bytes: &[u8]) -> bool {
    let &[0x02, 0x82, high, low] = bytes else { return false };
    MODULUS_BYTES.contains(&usize::from(u16::from_be_bytes([high, low]).saturating_sub(1)))
}
