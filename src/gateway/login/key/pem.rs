//! Public keys and certificates in PEM.

use rustls::pki_types::alg_id::{ECDSA_P256, ECDSA_P384, ED25519, RSA_ENCRYPTION};

use super::{
    Algorithm::{ES256, ES384, EdDSA},
    Key, KeyFile, MODULUS_BYTES, NO_KEY, PRIVATE, RSA, UNSUPPORTED,
};
use crate::util::saved_text::pem::DAMAGED;

/// Reads every block, except further certificates: in a chain they are the issuers', who must not sign tokens.
pub(super) fn keys(text: &str) -> Result<KeyFile, String> {
    if text.contains("PRIVATE KEY-----") {
        return Err(PRIVATE.to_owned());
    }
    let blocks = pem::parse_many(text).unwrap_or_default();
    if blocks.len() != text.matches("-----BEGIN").count() {
        return Err(DAMAGED.to_owned());
    }
    let mut file = KeyFile { keys: Vec::new(), is_set: false, warning: None, why_empty: None };
    for block in blocks {
        let key = match block.tag() {
            "CERTIFICATE" if !file.keys.is_empty() => {
                file.warning =
                    Some("the login key's further certificates are skipped: to use one, give its public key");
                continue;
            }
            "CERTIFICATE" => key_of_certificate(block.contents()),
            "RSA PUBLIC KEY" => rsa_key(block.contents()),
            _ => public_key(block.contents()),
        };
        file.keys.push(key.ok_or(UNSUPPORTED)?);
    }
    if file.keys.is_empty() { Err(NO_KEY.to_owned()) } else { Ok(file) }
}

/// Reads it as an authority's, since those may have version 1, as Keycloak's do.
fn key_of_certificate(der: &[u8]) -> Option<Key> {
    let fields = webpki::anchor_from_trusted_cert(&der.into()).ok()?.subject_public_key_info.to_vec();
    public_key(&yasna::construct_der(|writer| writer.write_sequence(|writer| writer.next().write_der(&fields))))
}

/// Reads a `SubjectPublicKeyInfo` (RFC 5280).
fn public_key(der: &[u8]) -> Option<Key> {
    let (algorithm, (key, _)) = yasna::parse_der(der, |reader| {
        reader.read_sequence(|fields| Ok((fields.next().read_tagged_der()?, fields.next().read_bitvec_bytes()?)))
    })
    .ok()?;
    // ring reads only uncompressed points.
    match (algorithm.value(), key.len()) {
        (id, 65) if *id == *ECDSA_P256 => Some(Key::new(&key, &[ES256])),
        (id, 97) if *id == *ECDSA_P384 => Some(Key::new(&key, &[ES384])),
        (id, 32) if *id == *ED25519 => Some(Key::new(&key, &[EdDSA])),
        (id, _) if *id == *RSA_ENCRYPTION => rsa_key(&key),
        _ => None,
    }
}

/// Reads an `RSAPublicKey` (RFC 8017).
fn rsa_key(der: &[u8]) -> Option<Key> {
    let (modulus, _exponent) = yasna::parse_der(der, |reader| {
        reader.read_sequence(|fields| Ok((fields.next().read_tagged_der()?, fields.next().read_tagged_der()?)))
    })
    .ok()?;
    let bytes = modulus.value().iter().skip_while(|byte| **byte == 0).count();
    MODULUS_BYTES.contains(&bytes).then(|| Key::new(der, RSA))
}
