//! Public keys in DER: `SubjectPublicKeyInfo`, PKCS #1 and X.509 certificates.

use simple_asn1::{
    ASN1Block::{self, BitString, Integer, ObjectIdentifier, Sequence},
    from_der, oid,
};

use super::{DAMAGED, Key, UNSUPPORTED, contains};

/// Byte sequences typical of DER keys, each too long to occur by chance in a secret.
const TRACES: &[&[u8]] = &[
    // The beginnings of the object identifiers for RSA, for ECDSA and DSA, and for Edwards curves.
    &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d],
    &[0x06, 0x07, 0x2a, 0x86, 0x48, 0xce],
    &[0x06, 0x08, 0x2a, 0x86, 0x48, 0xce],
    &[0x30, 0x05, 0x06, 0x03, 0x2b, 0x65],
    // PKCS #1 has no object identifier. Match the header of a 2048-, 3072- or 4096-bit modulus, or the exponent 65537.
    &[0x02, 0x82, 0x01, 0x01, 0x00],
    &[0x02, 0x82, 0x01, 0x81, 0x00],
    &[0x02, 0x82, 0x02, 0x01, 0x00],
    &[0x02, 0x03, 0x01, 0x00, 0x01],
];

/// Whether the bytes hold a key, or a part of one.
pub(super) fn has_trace(bytes: &[u8]) -> bool {
    TRACES.iter().any(|trace| contains(bytes, trace))
}

/// Whether the bytes are a DER private key, which is recognized by its leading version number.
pub(super) fn is_private_key(bytes: &[u8]) -> bool {
    matches!(fields(bytes).as_deref(), Some([Integer(_, version), _, _, ..]) if version.bits() <= 1)
}

/// Parses a public key or certificate. Returns `None` if the bytes are neither.
pub(super) fn public_key(bytes: &[u8]) -> Option<Result<Key, String>> {
    match fields(bytes)?.as_slice() {
        [Sequence(_, certificate), Sequence(..), BitString(..)] => certificate.iter().find_map(|field| match field {
            Sequence(_, fields) => key_info(fields),
            _ => None,
        }),
        fields => key_info(fields).or_else(|| rsa(fields)),
    }
}

fn fields(bytes: &[u8]) -> Option<Vec<ASN1Block>> {
    if !has_trace(bytes) {
        return None;
    }
    match from_der(bytes).ok()?.into_iter().next()? {
        Sequence(_, fields) => Some(fields),
        _ => None,
    }
}

fn key_info(info: &[ASN1Block]) -> Option<Result<Key, String>> {
    let [Sequence(_, algorithm), BitString(_, _, key)] = info else { return None };
    let names = |wanted| algorithm.iter().any(|field| matches!(field, ObjectIdentifier(_, id) if *id == wanted));
    let has_explicit_curve = names(oid!(1, 2, 840, 10_045, 2, 1)) && matches!(algorithm.last(), Some(Sequence(..)));
    Some(if names(oid!(1, 2, 840, 113_549, 1, 1, 1)) {
        fields(key).and_then(|fields| rsa(&fields)).unwrap_or_else(|| Err(DAMAGED.to_owned()))
    } else if names(oid!(1, 2, 840, 10_045, 3, 1, 7)) || (has_explicit_curve && key.len() == 65) {
        Key::on_curve("P-256", key)
    } else if names(oid!(1, 3, 132, 0, 34)) || (has_explicit_curve && key.len() == 97) {
        Key::on_curve("P-384", key)
    } else if names(oid!(1, 3, 101, 112)) {
        Key::on_curve("Ed25519", key)
    } else {
        Err(UNSUPPORTED.to_owned())
    })
}

fn rsa(fields: &[ASN1Block]) -> Option<Result<Key, String>> {
    let [Integer(_, modulus), Integer(_, exponent)] = fields else { return None };
    Some(Key::rsa(&modulus.to_bytes_be().1, &exponent.to_bytes_be().1))
}
