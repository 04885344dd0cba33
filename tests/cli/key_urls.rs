//! Tests downloading the keys that verify login tokens from an identity provider.

use std::{
    fs,
    io::{self, Read},
    sync::Arc,
};

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use flate2::{
    Compression,
    read::{GzEncoder, ZlibEncoder},
};
use parking_lot::Mutex;
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256, generate_simple_self_signed};
use roomraft::client::{Client, ClientConfig};
use rustls::{ServerConfig, pki_types::PrivateKeyDer};
use serde_json::json;
use tempfile::TempDir;
use test_support::{
    player::Player,
    process::{Cluster, Node, http},
    redis::RedisServer,
    tokens::{Signer, now_seconds, signed_with_secret},
    wait::until,
};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::{TcpListener, TcpStream},
};
use tokio_rustls::TlsAcceptor;

use crate::health::until_check_gives;

struct Key(&'static str, KeyPair);

impl Key {
    fn new(kid: &'static str) -> Self {
        Self(kid, KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).expect("a key"))
    }

    fn set(&self) -> String {
        let [x, y] = [1..33, 33..65].map(|part| URL_SAFE_NO_PAD.encode(&self.1.public_key_raw()[part]));
        json!({ "keys": [{ "kty": "EC", "crv": "P-256", "kid": self.0, "x": x, "y": y }] }).to_string()
    }

    fn token(&self, audience: &str) -> String {
        let header = json!({ "alg": "ES256", "kid": self.0 });
        let claims = json!({ "sub": "ada", "aud": audience, "exp": now_seconds() + 600 });
        Signer::Pair(&self.1).token(header, claims)
    }

    /// Logs in to `node` with a token signed by this key. On failure, returns the error code or the reason.
    async fn log_in(&self, node: &Node, audience: &str) -> Result<(), String> {
        let mut player = Player::connect(&node.gateway).await.expect("a connection");
        let answer = player.call("Authenticate", json!({ "token": self.token(audience) })).await;
        let answer = answer.map_err(|error| error.code().to_owned())?;
        if answer["success"] == true { Ok(()) } else { Err(answer["error"].to_string()) }
    }
}

#[derive(Default)]
struct Site {
    response: Vec<u8>,
    requests: usize,
}

/// A mock identity provider that serves its keys over HTTPS on loopback.
struct Provider {
    site: Arc<Mutex<Site>>,
    port: u16,
    folder: TempDir,
}

impl Provider {
    async fn start(status: &str, body: &str) -> Self {
        let own = generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a certificate");
        let folder = tempfile::tempdir().expect("a folder");
        fs::write(folder.path().join("ca.pem"), own.cert.pem()).expect("written");
        let key = PrivateKeyDer::Pkcs8(own.signing_key.serialize_der().into());
        let tls =
            ServerConfig::builder_with_provider(test_support::tls::provider()).with_safe_default_protocol_versions();
        let tls = tls.expect("versions").with_no_client_auth().with_single_cert(vec![own.cert.der().clone()], key);
        let tls = TlsAcceptor::from(Arc::new(tls.expect("its key")));
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let provider = Self { site: Arc::default(), port: listener.local_addr().expect("bound").port(), folder };
        provider.answer(status, body);
        let site = Arc::clone(&provider.site);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(respond(tls.clone(), stream, Arc::clone(&site)));
            }
        });
        provider
    }

    fn answer(&self, status: &str, body: &str) {
        self.answer_bytes(status, body.as_bytes());
    }

    fn answer_bytes(&self, status: &str, mut reader: impl Read) {
        let mut body = Vec::new();
        reader.read_to_end(&mut body).expect("a body");
        let head = format!("HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n", body.len());
        self.site.lock().response = [head.into_bytes(), body].concat();
    }

    /// Makes a node download its keys from `port`, and trust this provider's certificate.
    fn configure(&self, node: Node, port: u16) -> Node {
        let url = format!("https://127.0.0.1:{port}/keys/token@example.com");
        node.with(&["--jwt-audience", "game", "--jwt-key", &url])
            .with_variable("SSL_CERT_FILE", self.folder.path().join("ca.pem").to_str().expect("text"))
            .with_variable("no_proxy", "127.0.0.1")
    }

    fn memory_node(&self) -> Node {
        Node::new(self.folder.path(), "s1").with(&["--adapter", "memory"])
    }

    /// A started node that trusts the certificate of `trusted`.
    fn node(&self, trusted: &Self) -> Node {
        let mut node = trusted.configure(self.memory_node(), self.port);
        node.start();
        node
    }

    async fn ready_node(&self) -> Node {
        let node = self.node(self);
        node.ready().await;
        node
    }
}

async fn respond(tls: TlsAcceptor, stream: TcpStream, site: Arc<Mutex<Site>>) -> io::Result<()> {
    let mut stream = BufReader::new(tls.accept(stream).await?);
    while stream.read_line(&mut String::new()).await? > "\r\n".len() {}
    let response = {
        let mut site = site.lock();
        site.requests += 1;
        site.response.clone()
    };
    stream.write_all(&response).await?;
    stream.shutdown().await
}

#[tokio::test]
async fn unknown_key_id_triggers_a_rate_limited_download() {
    let (old, new) = (Key::new("old"), Key::new("new"));
    let provider = Provider::start("200 OK", &old.set()).await;
    let node = provider.ready_node().await;
    assert_eq!(old.log_in(&node, "game").await, Ok(()));
    assert!(old.log_in(&node, "shop").await.is_err_and(|reason| reason.contains("audience")));
    assert_eq!(provider.site.lock().requests, 1);

    provider.answer("200 OK", &new.set());
    let began = std::time::Instant::now();
    assert_eq!(new.log_in(&node, "game").await, Ok(()));
    for _ in 0..20 {
        assert!(old.log_in(&node, "game").await.is_err_and(|reason| reason.contains("kid")), "it was withdrawn");
    }
    let requests = provider.site.lock().requests as u64;
    assert!(requests <= 2 + began.elapsed().as_secs() / 10, "{requests} downloads");
}

#[tokio::test]
async fn empty_key_set_revokes_the_keys_and_leaves_the_secret() {
    const SECRET: &str = "the secret that the provider returns to";
    let key = Key::new("leaked");
    let provider = Provider::start("200 OK", &key.set()).await;
    let secret = provider.folder.path().join("secret");
    fs::write(&secret, SECRET).expect("written");
    let mut node = provider.configure(provider.memory_node(), provider.port);
    node.set_variable("ROOMRAFT_JWT_SECRET_FILE", secret.to_str().expect("text"));
    node.start();
    node.ready().await;
    let logs_in_by_secret = async |secret: &str| {
        let token = signed_with_secret(secret, json!({ "sub": "ben", "aud": "game", "exp": now_seconds() + 600 }));
        let mut player = Player::connect(&node.gateway).await.expect("a connection");
        player.call("Authenticate", json!({ "token": token })).await.expect("an answer")["success"] == true
    };
    assert_eq!(key.log_in(&node, "game").await, Ok(()));
    assert!(logs_in_by_secret(SECRET).await && !logs_in_by_secret(&key.set()).await);

    provider.answer("200 OK", r#"{"keys": []}"#);
    for key in [&Key::new("unknown"), &key] {
        assert!(key.log_in(&node, "game").await.is_err_and(|reason| reason.contains("kid")), "{}", key.0);
    }
    assert!(logs_in_by_secret(SECRET).await);
}

#[tokio::test]
async fn a_failed_download_keeps_the_keys() {
    let key = Key::new("old");
    for (status, body) in [("503 Unavailable", ""), ("200 OK", "a text that is long enough to be a shared secret")] {
        let provider = Provider::start("200 OK", &key.set()).await;
        let node = provider.ready_node().await;
        provider.answer(status, body);
        assert_eq!(Key::new("new").log_in(&node, "game").await, Err("UNAVAILABLE".to_owned()));
        assert_eq!(key.log_in(&node, "game").await, Ok(()));
        let warning = "the previous ones stay in use";
        until(warning, async || if node.log().contains(warning) { Ok(()) } else { Err(node.log()) }).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keyless_node_is_reported_and_avoided_until_it_has_keys() {
    keyless_node(&["--bootstrap-expect", "2"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn keyless_node_is_reported_and_avoided_on_redis() {
    let redis = RedisServer::start(&[]);
    keyless_node(&["--adapter", "redis", "--redis-url", &redis.url()]).await;
}

async fn keyless_node(arguments: &[&str]) {
    let (key, mut cluster) = (Key::new("only"), Cluster::new(2, arguments));
    let providers = [Provider::start("503 Unavailable", "").await, Provider::start("200 OK", &key.set()).await];
    let [keyless, other] = providers.each_ref().map(|provider| {
        let mut node = provider.configure(cluster.nodes.remove(0), provider.port);
        node.start();
        node
    });
    other.ready().await;
    until_check_gives(&other, 3, "no_login_keys [on s1]").await;
    assert!(keyless.http("/readyz").await.is_err() && keyless.http("/healthz").await.is_ok());
    assert!(http(&keyless.gateway, "/readyz").await.is_err_and(|refused| refused.contains("503")));
    assert_eq!(http(&other.gateway, "/readyz").await, Ok(json!({ "ready": true })));
    let by_url = Player::connect(&format!("ws://{}/?token={}", keyless.gateway, key.token("game"))).await;
    let refused = by_url.expect("a connection").join_with(json!({ "roomType": "relay" })).await.err();
    assert_eq!(refused.expect("no login").code(), "UNAVAILABLE");
    let addresses = [keyless.gateway.clone(), other.gateway.clone()];
    let (client, _events) = Client::connect(addresses, ClientConfig::default()).await.expect("a connection");
    assert!(client.authenticate(key.token("game")).await.expect("the other node answers").success);

    providers[0].answer("200 OK", &key.set());
    keyless.ready().await;
    assert_eq!(key.log_in(&keyless, "game").await, Ok(()));
    until_check_gives(&other, 0, "").await;
}

#[tokio::test]
async fn compressed_keys_are_read_up_to_the_size_limit() {
    let (key, provider, level) = (Key::new("only"), Provider::start("200 OK", "").await, Compression::fast());
    provider.answer_bytes("200 OK\r\ncontent-encoding: gzip", GzEncoder::new(key.set().as_bytes(), level));
    assert_eq!(key.log_in(&provider.ready_node().await, "game").await, Ok(()));
    provider.answer_bytes("200 OK\r\ncontent-encoding: deflate", ZlibEncoder::new(key.set().as_bytes(), level));
    assert_eq!(key.log_in(&provider.ready_node().await, "game").await, Ok(()));

    let large = key.set() + &" ".repeat(1024 * 1024);
    provider.answer_bytes("200 OK\r\ncontent-encoding: gzip", GzEncoder::new(large.as_bytes(), level));
    let mut node = provider.node(&provider);
    assert!(node.exit().await.code() == Some(2) && node.log().contains("larger"), "{}", node.log());
}

/// Starts a TCP server that answers everything with `reply`. Returns its port.
async fn always_answering(reply: &'static [u8]) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let port = listener.local_addr().expect("bound").port();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            while stream.read(&mut [0; 4096]).await.is_ok_and(|length| length > 0) {
                let _ = stream.write_all(reply).await;
            }
        }
    });
    port
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_starts_despite_a_tls_alert_or_a_damaged_response() {
    const INTERNAL_ERROR_ALERT: &[u8] = &[21, 3, 3, 0, 2, 2, 80];
    let provider = Provider::start("no status", "").await;
    for port in [always_answering(INTERNAL_ERROR_ALERT).await, provider.port] {
        let mut node = provider.configure(provider.memory_node(), port);
        node.start();
        until_check_gives(&node, 3, "no_login_keys").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn https_proxy_is_used_unless_no_proxy_covers_the_host() {
    let provider = Provider::start("200 OK", &Key::new("only").set()).await;
    let proxy = format!("127.0.0.1:{}", always_answering(b"HTTP/1.1 502 Bad Gateway\r\n\r\n").await);
    for (exceptions, is_direct) in [("127.1.0.0/16", false), ("localhost, 127.0.0.0/8", true), ("*", true)] {
        let mut node = provider.configure(provider.memory_node(), provider.port);
        node.set_variable("https_proxy", "");
        node.set_variable("HTTPS_PROXY", &format!("http://{proxy}"));
        node.set_variable("all_proxy", &format!("socks5://{proxy}"));
        node.set_variable("no_proxy", exceptions);
        node.start();
        until_check_gives(&node, if is_direct { 0 } else { 3 }, "").await;
        assert!(is_direct || node.log().contains("502"), "{}", node.log());
    }
}

#[tokio::test]
async fn invalid_or_untrusted_key_url_fails_startup() {
    let (keys, other) = (Key::new("only").set(), Provider::start("200 OK", "").await);
    let to_plain_http = format!("302 Found\r\nlocation: http://127.0.0.1:{}/", other.port);
    for (status, body, is_trusted, words) in [
        ("200 OK", keys.as_str(), false, "certificate"),
        ("404 Not Found", "", true, "404"),
        (&to_plain_http, "", true, "https only"),
        ("200 OK", "a text that is long enough to be a shared secret", true, "no public key"),
        ("200 OK", r#"{"issuer":"a","jwks_uri":"b"}"#, true, "jwks_uri"),
        ("200 OK", r#"{"keys":[]}"#, true, "empty"),
        ("200 OK", &(keys.clone() + &" ".repeat(1024 * 1024)), true, "larger"),
    ] {
        let provider = Provider::start(status, body).await;
        let mut node = provider.node(if is_trusted { &provider } else { &other });
        assert_eq!(node.exit().await.code(), Some(2), "{words}");
        assert!(node.log().contains("--jwt-key") && node.log().contains(words), "{words}");
    }
}
