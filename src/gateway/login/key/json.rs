//! Public keys in JSON: a JWK or a key set (RFC 7517), or PEM texts by key id, as Firebase publishes them.

use base64::{
    Engine,
    alphabet::URL_SAFE,
    engine::{GeneralPurpose, general_purpose::NO_PAD},
};
use serde_json::{Map, Value};

use super::{
    Algorithm::{self, ES256, ES384, EdDSA},
    Key, KeyFile, MODULUS_BYTES, NO_KEY, PRIVATE, RSA, UNSUPPORTED, pem,
};

/// The first byte of a point that is given by both coordinates (SEC 1).
const UNCOMPRESSED: u8 = 4;
const BASE64: GeneralPurpose = GeneralPurpose::new(&URL_SAFE, NO_PAD.with_decode_allow_trailing_bits(true));

pub(super) fn keys(text: &str) -> Result<KeyFile, String> {
    let value: Value = serde_json::from_str(text).map_err(|error| format!("it is not valid JSON ({error})"))?;
    match value.get("keys").unwrap_or(&value) {
        Value::Array(keys) if keys.iter().any(is_private) => Err(PRIVATE.to_owned()),
        Value::Array(keys) => Ok(set(keys.iter().map(jwk))),
        key if is_private(key) => Err(PRIVATE.to_owned()),
        key if key["kty"].is_string() => jwk(key).map(KeyFile::single),
        key if key["jwks_uri"].is_string() => {
            Err("it is an OpenID configuration: use the key set that its jwks_uri names".to_owned())
        }
        other => other.as_object().and_then(pem_by_id).ok_or_else(|| NO_KEY.to_owned()),
    }
}

fn pem_by_id(object: &Map<String, Value>) -> Option<KeyFile> {
    let is_pem = |value: &Value| value.as_str().is_some_and(|text| text.starts_with("-----BEGIN"));
    let key = |(id, text): (&String, &Value)| {
        let key = pem::keys(text.as_str().unwrap_or_default())?.keys.into_iter().next().ok_or(NO_KEY)?;
        Ok(Key { id: Some(id.clone()), ..key })
    };
    (!object.is_empty() && object.values().all(is_pem)).then(|| set(object.iter().map(key)))
}

/// Builds a key set. Skips unusable keys (RFC 7517, section 5), because providers also list their encryption keys.
fn set(entries: impl Iterator<Item = Result<Key, String>>) -> KeyFile {
    let mut keys = Vec::new();
    let mut problem = None;
    for entry in entries {
        match entry {
            Ok(key) => keys.push(key),
            Err(error) => problem = Some(error),
        }
    }
    let none = keys
        .is_empty()
        .then(|| format!("the key set has no usable key: {}", problem.as_deref().unwrap_or("it is empty")));
    let warning =
        problem.map(|_| "some keys of the login's key set are skipped: for encryption, unsupported or damaged");
    KeyFile { keys, is_set: true, warning, why_empty: none }
}

fn is_private(jwk: &Value) -> bool {
    jwk["d"].is_string()
}

fn jwk(jwk: &Value) -> Result<Key, String> {
    if jwk["use"] == "enc" || jwk["key_ops"].as_array().is_some_and(|uses| !uses.contains(&"verify".into())) {
        return Err("the JWK is for encryption, not for signatures".to_owned());
    }
    let field = |name| jwk[name].as_str().ok_or_else(|| format!("the JWK has no {name:?}"));
    // Some providers publish padding, the standard alphabet, or leading zeros.
    let bytes = |name| {
        let text = field(name)?.trim_end_matches('=').replace('+', "-").replace('/', "_");
        let bytes = BASE64.decode(text).map_err(|_| format!("the JWK's {name:?} is not base64"))?;
        Ok::<Vec<_>, String>(bytes.into_iter().skip_while(|byte| jwk["kty"] == "RSA" && *byte == 0).collect())
    };
    let key = match (field("kty")?, jwk["crv"].as_str()) {
        ("RSA", _) => rsa_key(&bytes("n")?, &bytes("e")?),
        ("EC", Some("P-256")) => point(&bytes("x")?, &bytes("y")?, 32, ES256),
        ("EC", Some("P-384")) => point(&bytes("x")?, &bytes("y")?, 48, ES384),
        ("OKP", Some("Ed25519")) => Some(bytes("x")?).filter(|x| x.len() == 32).map(|x| Key::new(&x, &[EdDSA])),
        ("oct", _) => return Err("the JWK holds a shared secret: give it as text to --jwt-secret-file".to_owned()),
        _ => None,
    };
    let mut key = key.ok_or(UNSUPPORTED)?;
    if let Ok(name) = field("alg") {
        let named = Algorithm::named(name).filter(|algorithm| key.algorithms.contains(algorithm));
        key.algorithms = vec![named.ok_or("the JWK's \"alg\" is not a supported signature algorithm for its key")?];
    }
    Ok(Key { id: field("kid").ok().map(str::to_owned), ..key })
}

fn rsa_key(modulus: &[u8], exponent: &[u8]) -> Option<Key> {
    (MODULUS_BYTES.contains(&modulus.len()) && !exponent.is_empty()).then(|| {
        let der = yasna::construct_der(|writer| {
            writer.write_sequence(|fields| {
                fields.next().write_bigint_bytes(modulus, true);
                fields.next().write_bigint_bytes(exponent, true);
            });
        });
        Key::new(&der, RSA)
    })
}

fn point(x: &[u8], y: &[u8], length: usize, algorithm: Algorithm) -> Option<Key> {
    // Java's big integers add a zero for the sign.
    let coordinate = |bytes: &[u8]| {
        let (sign, digits) = bytes.split_at(bytes.len().checked_sub(length)?);
        matches!(sign, [] | [0]).then(|| digits.to_vec())
    };
    Some(Key::new(&[vec![UNCOMPRESSED], coordinate(x)?, coordinate(y)?].concat(), &[algorithm]))
}
