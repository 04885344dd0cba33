//! Certificate files that are malformed, lack a name or key usage, or expire soon.

use std::{
    fs,
    time::{Duration, UNIX_EPOCH},
};

use test_support::{ports::free_address, process::Node, redis::RedisServer};

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer,
    ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth},
    IsCa, KeyPair, date_time_ymd,
};

use crate::secrets::{logged, refusal, started};

/// A temporary directory with the PEM files `ca`, `cert` and `key`.
struct Files {
    folder: tempfile::TempDir,
    issuer: CertifiedIssuer<'static, KeyPair>,
    key: KeyPair,
}

impl Files {
    fn new() -> Self {
        let (folder, key) = (tempfile::tempdir().expect("a folder"), KeyPair::generate().expect("a key"));
        let files = Self { folder, issuer: authority(), key };
        files.write("ca", &format!("\u{feff}{}{}", authority().pem(), files.issuer.pem()));
        files.write("key", &format!("\u{feff}{}", files.key.serialize_pem()));
        files
    }

    fn path(&self, name: &str) -> String {
        self.folder.path().join(name).display().to_string()
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).expect("written");
    }

    fn issue(&self, names: &str, change: impl FnOnce(&mut CertificateParams)) {
        let names: Vec<_> = names.split_whitespace().map(str::to_owned).collect();
        let mut params = CertificateParams::new(names).expect("names");
        change(&mut params);
        self.write("cert", &params.signed_by(&self.key, &self.issuer).expect("issued").pem());
    }

    /// Creates a node with `flags`. Each flag's suffix selects its file: `--redis-ca` gets `ca`.
    fn node(&self, flags: &str) -> Node {
        flags.split(' ').fold(Node::new(self.folder.path(), "s1"), |node, flag| {
            node.with(&[flag, &self.path(flag.rsplit('-').next().expect("a word"))])
        })
    }
}

const CLUSTER: &str = "--ca --cert --key";
const GATEWAY: &str = "--gateway-tls-cert --gateway-tls-key";
const REDIS: &str = "--redis-ca --redis-cert --redis-key";

fn authority() -> CertifiedIssuer<'static, KeyPair> {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(rcgen::DnType::CommonName, format!("authority {}", rand::random::<u64>()));
    CertifiedIssuer::self_signed(params, KeyPair::generate().expect("a key")).expect("a certificate")
}

fn tomorrow() -> Duration {
    UNIX_EPOCH.elapsed().expect("after 1970") + Duration::from_hours(24)
}

async fn assert_metric(node: &Node, name: &str, setting: &str, value: u64) {
    let metrics = node.http("/metrics").await.expect("metrics");
    let line = format!("roomraft_certificate_{name}{{setting=\"{setting}\"}} {value}\n");
    assert!(metrics.as_str().is_some_and(|text| text.contains(&line)), "{line}: {metrics}");
}

#[tokio::test]
async fn expiry_is_reported_for_the_certificate_in_use() {
    let (files, end) = (Files::new(), tomorrow());
    files.issue("roomraft s1", |params| params.not_after = date_time_ymd(1970, 1, 1) + end);
    let node = started(files.node(&format!("{CLUSTER} {GATEWAY}")).with(&["--public-address", "localhost"])).await;
    for setting in ["cert", "gateway-tls-cert"] {
        logged(&node, &format!("--{setting} {}: certificate 1 expires soon", files.path("cert"))).await;
        assert_metric(&node, "expiry_timestamp_seconds", setting, end.as_secs()).await;
        assert_metric(&node, "expiring", setting, 1).await;
    }
    assert_eq!(node.log().matches("expires soon").count(), 2, "once for each setting");
    assert_metric(&node, "expiring", "ca", 0).await;
    logged(&node, "lacks the name localhost").await;
    assert!(!node.log().contains("--ca "), "the second authority counts");

    // The gateway accepts a certificate without names; the cluster rejects it.
    files.issue("", |_| ());
    for line in ["the former ones stay", "has no subjectAltName", "players get the renewed"] {
        logged(&node, line).await;
    }
    assert_metric(&node, "expiring", "cert", 1).await;
    assert_metric(&node, "expiring", "gateway-tls-cert", 0).await;
}

#[tokio::test]
async fn certificate_without_a_required_field_is_fatal_only_on_first_join() {
    let files = Files::new();
    let mut node = files.node(CLUSTER).with(&["--peers", &free_address().to_string()]);
    for (names, usages, missing) in [
        ("s1", vec![], "name roomraft"),
        ("roomraft s2", vec![], "server id s1"),
        ("roomraft s1", vec![ClientAuth], "extended key usage serverAuth"),
        ("roomraft s1", vec![ServerAuth], "extended key usage clientAuth"),
    ] {
        files.issue(names, |params| params.extended_key_usages = usages);
        assert!(refusal(&mut node, 2).await.contains(&format!("{} lacks the {missing}", files.path("cert"))));
    }
    started(files.node(CLUSTER)).await.kill();
    files.write("s1.log", "");
    assert_eq!(started(node).await.log().matches("lacks the extended key usage clientAuth").count(), 1);
}

#[tokio::test]
async fn error_for_an_unusable_key_includes_the_file_and_the_cause() {
    let (files, other) = (Files::new(), KeyPair::generate().expect("a key").serialize_pem());
    files.issue("roomraft s1", |_| ());
    for (key, cause) in
        [(other.replace("PRIVATE", "ENCRYPTED PRIVATE"), "the key is protected"), (other, "it is not the key")]
    {
        files.write("key", &key);
        for (mut node, code) in [
            (files.node(CLUSTER), 1),
            (files.node(GATEWAY).with(&["--adapter", "memory"]), 1),
            (files.node(REDIS).with(&["--redis-url", &format!("rediss://{}", free_address())]), 2),
        ] {
            let line = refusal(&mut node, code).await;
            assert!(line.contains(&format!("{}: {cause}", files.path("key"))) && !line.contains("--relay"), "{line}");
        }
    }
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn redis_pem_files_are_read_and_monitored() {
    let files = Files::new();
    files.issue("127.0.0.1", |params| params.not_after = date_time_ymd(1970, 1, 1) + tomorrow());
    files.write("clean", &(files.issuer.pem() + &files.key.serialize_pem()));
    let (cert, clean) = (files.path("cert"), files.path("clean"));
    let redis = RedisServer::start_with(|_, port| {
        let tls = ["--tls-cert-file", &cert, "--tls-key-file", &clean, "--tls-ca-cert-file", &clean];
        ["--port", "0", "--tls-port", &port.to_string(), "--tls-auth-clients", "no"]
            .into_iter()
            .chain(tls)
            .map(str::to_owned)
            .collect()
    });
    assert_eq!(redis.cli(&["config", "set", "tls-auth-clients", "yes"]).trim(), "OK");
    let node = started(files.node(REDIS).with(&["--redis-url", &format!("rediss://127.0.0.1:{}", redis.port)])).await;
    assert_metric(&node, "expiring", "redis-cert", 1).await;
}
