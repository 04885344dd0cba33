use base64::{
    Engine,
    engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD},
};
use jsonwebtoken::{EncodingKey, crypto};
use proptest::{collection::vec, prelude::*};
use rcgen::{CertificateParams, KeyPair};
use serde_json::{Value, json};

use super::*;

const PEM: &str = "\
-----BEGIN PUBLIC KEY-----
MIIBIjANBgkqhkiG9w0BAQEFAAOCAQ8AMIIBCgKCAQEAqzBNt6XECZDO0Be3RHqW
gt+sIz0BUY2JZttkkSrxMuFE78WNelASEasZ1GHVuCBno2qPwueGR2ZeItaaIpi0
eBLU9OCmbx96htHznwW2rabvqcHKBcxnIQVriPauNjKhDKGUR9e03ti/UMOgt3wn
2h4EkTgYcSs1r7V4UPiv49PmNucwSmcZ4rMEP56wwAW1SL1qYHK+eVYLS1545R9W
do8Vf2lKBaRVflNcYf40gO3W2ZXOHmcPHPxC+DvhydnRXKnKvZ3sojgYF8Q3B7hu
gE+p9ludxYqmKVsASFb6DHR7K34Efe6f+0KEkxroXBwy2ZQ9Ysd+/Yg3iO5QHpQB
3QIDAQAB
-----END PUBLIC KEY-----
";
/// The RS256 signature of `message` for the key in `PEM`.
const SIGNATURE: &str = "\
gT7RaxEf1wIwFHnTEgR6hhQADuZ-K7FaSZfICvj7z-87QHn9IdU-ZJhV_apqchJQFt7mMmJGN02VFkf80XdCjNykTsAUlCEAIEO_pPknHnIFmj32fX\
ENGVPZsn2Md5Ve80Hu9dwBN0V9VeN4OjJO9b_VmoeF5pYvoDnzxKThb20PuKzmXSSWiuNFq44h9YZy4PU15isOB6g8mRAniD9VoX_tdScdlN1ikZP4\
2PfXdoiJNalxIjJF-cKjQB8qY17cRc9AMS46j_jcDHa37sOQklRoFxT2kKyfw0lhUsGLUDKo6jNicbBnB3l1vWTE9Moif-ouriQvITeED3aQ5zjsug";

fn bare() -> String {
    PEM.lines().filter(|line| !line.starts_with('-')).collect()
}

fn binary() -> Vec<u8> {
    STANDARD.decode(bare()).unwrap()
}

fn jwk() -> Value {
    json!({ "kty": "RSA", "kid": "1", "n": URL_SAFE_NO_PAD.encode(&binary()[33..289]), "e": "AQAB" })
}

fn assert_verifies(file: &[u8], signature: &str, algorithm: Algorithm) {
    let shown = String::from_utf8_lossy(file);
    let key = KeyFile::parse(file).expect(&shown).keys.remove(0);
    assert!(key.algorithms.contains(&algorithm), "{shown}");
    assert_eq!(key.algorithms.contains(&HS256), algorithm == HS256, "{shown}");
    assert!(crypto::verify(signature, b"message", &key.verifier, algorithm).unwrap(), "{shown}");
}

fn assert_is_secret(text: &str) {
    let signature = crypto::sign(b"message", &EncodingKey::from_secret(text.trim().as_bytes()), HS256).unwrap();
    assert_verifies(text.as_bytes(), &signature, HS256);
}

#[test]
fn public_key_parses_in_every_supported_format() {
    let forms = [
        PEM.to_owned(),
        PEM.replace('\n', "\r\n"),
        PEM.replace('\n', "\\n"),
        PEM.replace('\n', " "),
        bare(),
        STANDARD.encode(PEM),
        STANDARD.encode(&binary()[24..]),
        format!("{:02x?}", binary()).replace([',', '[', ']'], ""),
        jwk().to_string(),
        format!("{:#}", json!({ "keys": [{ "kty": "RSA", "use": "enc" }, jwk()] })),
        json!({ "1": PEM }).to_string(),
        json!({ "realm": "game", "public_key": bare() }).to_string(),
    ];
    for form in forms {
        for (before, after) in [("", ""), ("\u{feff}", "\r\n"), ("# [prod]\n", ""), ("\"", "\""), ("KEY='", "'\n")] {
            assert_verifies(format!("{before}{form}{after}").as_bytes(), SIGNATURE, RS256);
        }
        for order in [u16::to_le_bytes, u16::to_be_bytes] {
            let utf16: Vec<u8> = format!("\u{feff}{form}").encode_utf16().flat_map(order).collect();
            assert_verifies(&utf16, SIGNATURE, RS256);
        }
    }
    assert_verifies(&binary(), SIGNATURE, RS256);
}

#[test]
fn public_key_is_extracted_from_a_certificate() {
    let pair = KeyPair::generate().unwrap();
    let certificate = CertificateParams::default().self_signed(&pair).unwrap();
    let signature = crypto::sign(b"message", &EncodingKey::from_ec_der(&pair.serialize_der()), ES256).unwrap();
    assert_verifies(format!("subject=CN=accounts\n{}", certificate.pem()).as_bytes(), &signature, ES256);
    assert_verifies(certificate.der(), &signature, ES256);
}

#[test]
fn commented_out_key_is_ignored() {
    let retired = KeyPair::generate().unwrap().public_key_pem().replace('\n', "\n# ");
    assert_verifies(format!("# {retired}\n{PEM}").as_bytes(), SIGNATURE, RS256);
    assert_eq!(KeyFile::parse(format!("# {retired}").as_bytes()).err().unwrap(), DAMAGED);
}

#[test]
fn error_explains_why_a_key_is_unusable() {
    let cases = [
        (bare()[..200].to_owned(), "damaged"),
        (bare()[61..].to_owned(), "damaged"),
        (format!("# key\n{}", &PEM[..200]), "damaged"),
        (jwk().to_string()[..200].to_owned(), "not valid JSON"),
        (jwk().to_string().replace('"', "'"), "not valid JSON"),
        (json!({ "keys": [] }).to_string(), "empty"),
        (json!({ "keys": [{ "kty": "EC", "d": "AA" }] }).to_string(), "private"),
        (json!({ "kty": "RSA", "n": "AQAB", "e": "AQAB" }).to_string(), "24 bits"),
        (json!({ "kty": "EC", "crv": "P-521", "x": "AA", "y": "AA" }).to_string(), "P-384"),
        ("AAAAC3NzaC1lZDI1NTE5AAAAIAABAgMEBQYHCAkKCwwNDg8QERITFBUWFxgZGhscHR4f".to_owned(), "OpenSSH"),
        ("https://accounts.example/.well-known/jwks.json".to_owned(), "URL"),
    ];
    for (text, cause) in cases {
        let problem = KeyFile::parse(text.as_bytes()).err().expect(&text);
        assert!(problem.contains(cause), "{text}: {problem}");
    }
}

#[test]
fn a_secret_is_used_exactly_as_it_is_written() {
    assert_is_secret("\"a secret in quotes, with \\n in the middle\"\n");
    assert_is_secret("# a secret that begins like a comment");
    assert_is_secret("{\"a secret\": \"that happens to be JSON\"}");
    assert_is_secret(&STANDARD.encode(KeyPair::generate().unwrap().serialize_der()));
}

proptest! {
    #[test]
    fn random_secrets_are_not_mistaken_for_keys(bytes in vec(any::<u8>(), 24..96), password in "[!-~äß]{32,64}") {
        assert_is_secret(&STANDARD.encode(bytes));
        assert_is_secret(&password);
    }
}
