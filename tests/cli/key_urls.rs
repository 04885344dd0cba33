//! Tests downloading the keys that verify login tokens from an identity provider.

use std::{fs, io, sync::Arc};

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use jsonwebtoken::{Algorithm::ES256, EncodingKey, Header, encode, get_current_timestamp};
use parking_lot::Mutex;
use rcgen::{KeyPair, generate_simple_self_signed};
use rustls::{ServerConfig, pki_types::PrivateKeyDer};
use serde_json::json;
use tempfile::TempDir;
use test_support::{player::Player, process::Node, wait::until};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    net::{TcpListener, TcpStream},
};
use tokio_rustls::TlsAcceptor;

struct Key(&'static str, KeyPair);

impl Key {
    fn new(kid: &'static str) -> Self {
        Self(kid, KeyPair::generate().expect("a key"))
    }

    fn set(&self) -> String {
        let [x, y] = [1..33, 33..65].map(|part| URL_SAFE_NO_PAD.encode(&self.1.public_key_raw()[part]));
        json!({ "keys": [{ "kty": "EC", "crv": "P-256", "kid": self.0, "x": x, "y": y }] }).to_string()
    }

    /// Logs in to `node` with a token signed by this key. On failure, returns the reason for the rejection.
    async fn log_in(&self, node: &Node, audience: &str) -> Result<(), String> {
        let header = Header { kid: Some(self.0.to_owned()), ..Header::new(ES256) };
        let claims = json!({ "sub": "ada", "aud": audience, "exp": get_current_timestamp() + 600 });
        let token = encode(&header, &claims, &EncodingKey::from_ec_der(&self.1.serialize_der())).expect("a token");
        let mut player = Player::connect(&node.gateway).await.expect("a connection");
        let answer = player.call("Authenticate", json!({ "token": token })).await.expect("an answer");
        if answer["success"] == true { Ok(()) } else { Err(answer["error"].to_string()) }
    }
}

#[derive(Default)]
struct Site {
    response: String,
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
        let tls = ServerConfig::builder().with_no_client_auth().with_single_cert(vec![own.cert.der().clone()], key);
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
        self.site.lock().response = format!("HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    }

    /// A started node that trusts the certificate of `trusted`.
    fn node(&self, trusted: &Self) -> Node {
        let url = format!("https://127.0.0.1:{}/keys/token@example.com", self.port);
        let mut node = Node::new(self.folder.path(), "s1")
            .with(&["--adapter", "memory", "--jwt-audience", "game", "--jwt-key", &url])
            .with_variable("SSL_CERT_FILE", trusted.folder.path().join("ca.pem").to_str().expect("text"))
            .with_variable("NO_PROXY", "127.0.0.1");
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
    stream.write_all(response.as_bytes()).await?;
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
async fn a_failed_download_keeps_the_keys() {
    let key = Key::new("old");
    for (status, body) in [("503 Unavailable", ""), ("200 OK", "a text that is long enough to be a shared secret")] {
        let provider = Provider::start("200 OK", &key.set()).await;
        let node = provider.ready_node().await;
        provider.answer(status, body);
        Key::new("new").log_in(&node, "game").await.expect_err("no such key");
        assert_eq!(key.log_in(&node, "game").await, Ok(()));
        let warning = "the previous ones stay in use";
        until(warning, async || if node.log().contains(warning) { Ok(()) } else { Err(node.log()) }).await;
    }
}

#[tokio::test]
async fn key_download_is_retried_after_startup_outage() {
    let (key, provider) = (Key::new("only"), Provider::start("503 Unavailable", "").await);
    let node = provider.ready_node().await;
    assert!(key.log_in(&node, "game").await.is_err_and(|reason| reason.contains("could not download")));

    provider.answer("200 OK", &key.set());
    let before = provider.site.lock().requests;
    until("a download", async || if provider.site.lock().requests > before { Ok(()) } else { Err(before) }).await;
    until("a login", || key.log_in(&node, "game")).await;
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
