use base64::{
    Engine,
    engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD},
};
use rcgen::{CertificateParams, KeyPair, PKCS_ECDSA_P256_SHA256};
use serde_json::{Value, json};
use test_support::tokens::Signer;

use super::{Algorithm::ES256, *};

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

fn verifies(file: &KeyFile, signature: &str, algorithm: Algorithm) -> bool {
    file.keys.iter().any(|key| key.has_signed(b"message", signature, algorithm))
}

fn public(text: &str) -> KeyFile {
    KeyFile::public(text.as_bytes()).expect(text)
}

fn signature(pair: &KeyPair) -> String {
    Signer::Pair(pair).signature(b"message")
}

fn block(label: &str, der: &[u8]) -> String {
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", STANDARD.encode(der))
}

#[test]
fn public_key_is_read_from_pem_and_jwk() {
    let padded = json!({ "kty": "RSA", "n": STANDARD.encode(&binary()[32..289]), "e": STANDARD.encode([0, 1, 0, 1]) });
    for form in [
        PEM.to_owned(),
        PEM.replace('\n', "\r\n"),
        PEM.replace('\n', " "),
        block("RSA PUBLIC KEY", &binary()[24..]),
        jwk().to_string(),
        padded.to_string(),
        format!("{:#}", json!({ "keys": [{ "kty": "RSA", "use": "enc" }, jwk()] })),
        json!({ "1": PEM }).to_string(),
    ] {
        assert!(verifies(&public(&form), SIGNATURE, RS256), "{form}");
        let utf16: Vec<u8> = format!("\u{feff}{form}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert!(verifies(&KeyFile::public(&utf16).expect(&form), SIGNATURE, RS256), "{form}");
    }
}

#[test]
fn every_public_key_of_a_file_counts_unless_it_is_commented_out() {
    let other = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap();
    let both = public(&(other.public_key_pem() + PEM));
    assert!(verifies(&both, SIGNATURE, RS256) && verifies(&both, &signature(&other), ES256));
    let one = public(&format!("# {}\n{PEM}", other.public_key_pem().replace('\n', "\n# ")));
    assert!(verifies(&one, SIGNATURE, RS256) && !verifies(&one, &signature(&other), ES256));
}

#[test]
fn only_the_first_certificate_of_a_chain_counts() {
    let [own, issuer] = [(); 2].map(|()| KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap());
    let chain = [&own, &issuer].map(|pair| CertificateParams::default().self_signed(pair).unwrap().pem());
    let file = public(&format!("subject=CN=accounts\n{}", chain.concat()));
    assert!(verifies(&file, &signature(&own), ES256) && !verifies(&file, &signature(&issuer), ES256));
    assert!(file.warning.is_some());
}

#[test]
fn error_explains_why_a_key_is_unusable() {
    let short_rsa = [&[0x30, 0x81, 0x89, 0x02, 0x81, 0x81, 0][..], &[0xab; 128], &[0x02, 0x03, 1, 0, 1]].concat();
    for (text, cause) in [
        (bare(), "convert it to PEM"),
        ("ab".repeat(32), "convert it to PEM"),
        ("the upstream server closed the connection".to_owned(), "check its download"),
        (json!({ "detail": "This request needs an API key" }).to_string(), "check its download"),
        (PEM[..200].to_owned(), "damaged"),
        (PEM.replace('\n', "\\n"), "a line of its own"),
        (PEM.to_owned() + &PEM[..200], "damaged"),
        (block("RSA PUBLIC KEY", &short_rsa), "2048"),
        (KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap().serialize_pem(), "private"),
        (jwk().to_string()[..200].to_owned(), "not valid JSON"),
        (json!({ "keys": [] }).to_string(), "empty"),
        (json!({ "kty": "EC", "key_ops": ["deriveKey"] }).to_string(), "not for signatures"),
        (json!({ "keys": [{ "kty": "EC", "d": "AA" }] }).to_string(), "private"),
        (json!({ "kty": "RSA", "n": "AQAB", "e": "AQAB" }).to_string(), "2048"),
        (json!({ "kty": "EC", "crv": "P-521", "x": "AA", "y": "AA" }).to_string(), "P-384"),
        (json!({ "kty": "oct", "k": "AA" }).to_string(), "--jwt-secret-file"),
    ] {
        let problem = KeyFile::public(text.as_bytes()).map_or_else(Some, |file| file.why_empty).expect(&text);
        assert!(problem.contains(cause), "{text}: {problem}");
    }
}

#[test]
fn coordinate_may_have_a_byte_for_its_sign() {
    let pair = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap();
    let [x, y] = [1..33, 33..65].map(|part| URL_SAFE_NO_PAD.encode([&[0], &pair.public_key_raw()[part]].concat()));
    let file = public(&json!({ "kty": "EC", "crv": "P-256", "x": x, "y": y }).to_string());
    assert!(verifies(&file, &signature(&pair), ES256));
}

#[test]
fn secret_is_used_as_it_is_written() {
    for text in ["a secret with \\n in the middle of it\n", "{\"a phrase\": \"that happens to be JSON\"}", &bare()] {
        let signature = Signer::Secret(text.trim().as_bytes()).signature(b"message");
        assert!(verifies(&KeyFile::secret(text.as_bytes()).expect(text), &signature, HS256), "{text}");
    }
}

#[test]
fn keys_and_stray_text_are_refused_as_a_secret() {
    let comment = "# the secret of the game's own accounts";
    for (text, cause) in [(PEM, "--jwt-key"), (&jwk().to_string(), "--jwt-key"), (comment, "comment"), ("k3y", "32")] {
        assert!(KeyFile::secret(text.as_bytes()).is_err_and(|problem| problem.contains(cause)), "{text}");
    }
}
