//! Logins with the tokens of an identity provider: in the URL, and across key rotations.

use std::fs;

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256, PKCS_ED25519};
use roomraft::gateway::{Authenticator, SignedTokens};
use serde_json::{Value, json};
use tempfile::TempDir;
use test_support::{
    player::{CallError, Place, Player},
    process::Node,
    tokens::{Signer, now_seconds},
    wait::until,
};

struct Provider(KeyPair);

impl Provider {
    fn new() -> Self {
        Self(KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).expect("a key"))
    }

    fn key_set(&self) -> String {
        let [x, y] = [1..33, 33..65].map(|part| URL_SAFE_NO_PAD.encode(&self.0.public_key_raw()[part]));
        json!({ "keys": [{ "kty": "EC", "crv": "P-256", "key_ops": ["verify"], "x": x, "y": y }] }).to_string()
    }

    /// A token of 16 KB, as for a user with many roles.
    fn token(&self, subject: &str, audience: &str) -> String {
        let (expiry, roles) = (now_seconds() + 600, "r".repeat(12_000));
        let claims = json!({ "sub": subject, "aud": [audience, "account"], "exp": expiry, "roles": roles });
        Signer::Pair(&self.0).token(json!({ "alg": "ES256" }), claims)
    }

    async fn node(&self) -> (TempDir, Node) {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("keys");
        fs::write(&path, self.key_set()).expect("written");
        let flags = ["--adapter", "memory", "--jwt-audience", "game", "--jwt-key", path.to_str().expect("text")];
        let mut node = Node::new(folder.path(), "s1").with(&flags).with_variable("RUST_LOG", "trace");
        node.start();
        node.ready().await;
        (folder, node)
    }
}

fn url(node: &Node, token: &str) -> String {
    format!("ws://{}/play?v=1&token={token}", node.gateway)
}

async fn join(node: &Node, token: &str) -> Result<Place, CallError> {
    Player::join(&url(node, token), "relay").await.map(|(_, place)| place)
}

async fn logged(node: &Node, text: &str) {
    until(text, async || if node.log().contains(text) { Ok(()) } else { Err(node.log()) }).await;
}

#[tokio::test]
async fn url_token_authenticates_and_is_not_logged() {
    let provider = Provider::new();
    let (_folder, node) = provider.node().await;
    for subject in ["auth0|123", "f:6f1c2a52-7d0e-4c1b-9a57-0b8d3e4f5a61:ada@example.com", &"u".repeat(128)] {
        assert_eq!(join(&node, &provider.token(subject, "game")).await.expect("a seat").player_id, subject);
    }

    let foreign = provider.token("ada", "shop");
    let mut ada = Player::connect(&url(&node, &foreign)).await.expect("a refused token leaves the connection open");
    let refusal = ada.call("JoinRoom", json!({ "roomType": "relay" })).await.expect_err("no login");
    assert!(refusal.code() == "UNAUTHORIZED" && format!("{refusal:?}").contains("audience"), "{refusal:?}");
    ada.call("Authenticate", json!({ "token": provider.token("ada", "game") })).await.expect("a response");
    ada.call("JoinRoom", json!({ "roomType": "relay" })).await.expect("a seat");
    assert!(!node.log().contains(&foreign[..20]), "all these tokens begin alike: {}", node.log());
}

#[tokio::test]
async fn key_file_is_reloaded_unless_it_is_invalid() {
    let (old, new) = (Provider::new(), Provider::new());
    let (folder, node) = old.node().await;
    let path = folder.path().join("keys");

    fs::write(&path, "the upstream server did not respond in time, try again later").expect("written");
    logged(&node, "holds no public key").await;
    join(&node, &old.token("ada", "game")).await.expect("the old key stays");

    fs::write(&path, new.key_set()).expect("written");
    logged(&node, "reloaded the login key").await;
    join(&node, &new.token("bob", "game")).await.expect("the new key works");
    for refused in [old.token("eve", "game"), new.token("eve", "shop")] {
        assert_eq!(join(&node, &refused).await.expect_err("no login").code(), "UNAUTHORIZED");
    }
}

/// Signs a token for user `ada` with the given header.
fn with_header(header: &Value, signer: Signer<'_>) -> String {
    signer.token(header, json!({ "sub": "ada", "exp": now_seconds() + 600 }))
}

#[tokio::test]
async fn token_algorithm_may_be_named_eddsa_or_ed25519() {
    let [pair, other] = [(); 2].map(|()| KeyPair::generate_for(&PKCS_ED25519).expect("a key"));
    let x = URL_SAFE_NO_PAD.encode(pair.public_key_raw());
    for of_key in ["EdDSA", "Ed25519"] {
        let key = json!({ "kty": "OKP", "crv": "Ed25519", "alg": of_key, "x": x });
        let tokens = SignedTokens::new(&key.to_string()).expect("a key");
        for header in [json!({ "alg": "EdDSA" }), json!({ "alg": "Ed25519" })] {
            let by = |pair: &KeyPair| with_header(&header, Signer::Pair(pair));
            tokens.authenticate(&by(&pair)).await.expect("its own token");
            tokens.authenticate(&by(&other)).await.expect_err("another key's token");
        }
    }
}

#[tokio::test]
async fn token_error_names_the_invalid_header() {
    let secret = "a secret of the game's own accounts";
    let (shared, public) = (SignedTokens::from_secret(secret).expect("a key"), Provider::new());
    let key_set = SignedTokens::for_audiences(public.key_set(), ["game"]).expect("a key set");
    let signed = |header| with_header(&header, Signer::Secret(secret.as_bytes()));
    shared.authenticate(&signed(json!({ "alg": "HS256", "x": 1 }))).await.expect("it is not critical");
    let by_public_key = Signer::Secret(public.0.public_key_raw());
    for (tokens, token, words) in [
        (&shared, signed(json!({ "alg": "HS256", "crit": ["x"], "x": 1 })), "crit"),
        (&shared, signed(json!({ "alg": "HS512" })), r#"alg is "HS512", and the key is for [HS256]"#),
        (&shared, signed(json!({ "alg": "none" })), r#"alg is "none""#),
        (&key_set, with_header(&json!({ "alg": "HS256" }), by_public_key), "the key is for [ES256]"),
    ] {
        let refusal = tokens.authenticate(&token).await.expect_err(words);
        assert!(refusal.0.contains(words), "{refusal}");
    }
}

#[test]
fn http_error_page_is_no_key() {
    for page in ["<html><body><h1>502 Bad Gateway</h1></body></html>", r#"{"error":"Realm does not exist"}"#] {
        assert!(SignedTokens::new(page).expect_err(page).to_string().contains("download"));
    }
}

#[tokio::test]
async fn token_with_an_audience_needs_that_audience() {
    let provider = Provider::new();
    let tokens = SignedTokens::new(&provider.0.public_key_pem()).expect("a key");
    let token = provider.token("ada", "forum");
    assert!(tokens.authenticate(&token).await.expect_err("another application's").0.contains("--jwt-audience"));
    tokens.issued_for(["forum"]).authenticate(&token).await.expect("its own");
}

#[tokio::test]
async fn ops_listener_accepts_large_sso_cookies() {
    let (_folder, node) = Provider::new().node().await;
    let request =
        ureq::get(format!("http://{}/readyz", node.ops)).header("cookie", format!("sso={}", "x".repeat(16_000)));
    request.call().expect("a response");
}

/// Prints `[alg, PEM, JWK, token]` for each algorithm.
const SIGN_IN_NODE: &str = r#"
    const { constants, generateKeyPairSync: generate, sign } = require("node:crypto")
    const text = (data) => Buffer.from(data).toString("base64url")
    const rsa = generate("rsa", { modulusLength: 2048 })
    const pss = { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: constants.RSA_PSS_SALTLEN_DIGEST }
    const cases = [
      ["EdDSA", generate("ed25519")],
      ...[256, 384].map((bits) => [`ES${bits}`, generate("ec", { namedCurve: `P-${bits}` }), { dsaEncoding: "ieee-p1363" }]),
      ...[256, 384, 512].flatMap((bits) => [[`RS${bits}`, rsa], [`PS${bits}`, rsa, pss]]),
    ]
    console.log(JSON.stringify(cases.map(([alg, { publicKey, privateKey }, options]) => {
      const message = [{ alg }, { sub: "ada", exp: 1e11 }].map((part) => text(JSON.stringify(part))).join(".")
      const signature = sign(alg === "EdDSA" ? null : `sha${alg.slice(2)}`, Buffer.from(message), { key: privateKey, ...options })
      const keys = [publicKey.export({ type: "spki", format: "pem" }), JSON.stringify(publicKey.export({ format: "jwk" }))]
      return [alg, ...keys, `${message}.${text(signature)}`]
    })))
"#;

#[tokio::test]
#[ignore = "needs node"]
async fn every_algorithm_accepts_the_token_of_another_library_unless_it_is_changed() {
    let signed = std::process::Command::new("node").args(["-e", SIGN_IN_NODE]).output().expect("node runs");
    let cases: [[String; 4]; 9] = serde_json::from_slice(&signed.stdout).expect("nine algorithms");
    let other_claims = URL_SAFE_NO_PAD.encode(r#"{"sub":"eve","exp":100000000000}"#);
    for [algorithm, pem, jwk, token] in cases {
        let changed = token.replace(token.split('.').nth(1).expect("claims"), &other_claims);
        for key in [pem, jwk] {
            let tokens = SignedTokens::new(&key).expect(&key);
            assert_eq!(tokens.authenticate(&token).await.expect(&algorithm).player_id.as_str(), "ada");
            assert!(tokens.authenticate(&changed).await.expect_err(&algorithm).0.contains("not signed"));
        }
    }
}
