//! Operator-supplied certificates for peer and player connections.

use std::path::Path;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use serde_json::json;
use test_support::{player::Player, process::Node, tls::trust, wait::until};
use tokio_tungstenite::Connector;

/// A CA whose certificate is stored in `{name}.pem`.
struct Authority {
    issuer: CertifiedIssuer<'static, KeyPair>,
    name: &'static str,
}

impl Authority {
    fn new(folder: &Path, name: &'static str) -> Self {
        let mut params = CertificateParams::new([]).expect("no names");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let issuer = CertifiedIssuer::self_signed(params, KeyPair::generate().expect("a key")).expect("a certificate");
        std::fs::write(folder.join(format!("{name}.pem")), issuer.pem()).expect("written");
        Self { issuer, name }
    }

    /// Issues a certificate with these names; its files are `{to}.pem` and `{to}.key`.
    fn issue(&self, folder: &Path, to: &str, names: &[&str]) {
        let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        let key = KeyPair::generate().expect("a key");
        let certificate = CertificateParams::new(names).expect("names").signed_by(&key, &self.issuer);
        std::fs::write(folder.join(format!("{to}.pem")), certificate.expect("issued").pem()).expect("written");
        std::fs::write(folder.join(format!("{to}.key")), key.serialize_pem()).expect("written");
    }

    /// Issues a certificate for `node` and sets its TLS flags and `--peers`.
    fn node(&self, folder: &Path, node: Node, peers: &str) -> Node {
        self.issue(folder, &node.server_id, &["roomraft", &node.server_id]);
        let path = |file: &str| folder.join(file).display().to_string();
        let (ca, cert) = (path(&format!("{}.pem", self.name)), path(&format!("{}.pem", node.server_id)));
        let key = path(&format!("{}.key", node.server_id));
        node.with(&["--ca", &ca, "--cert", &cert, "--key", &key, "--peers", peers])
    }

    /// A TLS connector that trusts this CA.
    fn trust(&self) -> Connector {
        trust(self.issuer.der().to_vec())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn custom_certificates_secure_peers_and_players() {
    let folder = tempfile::tempdir().expect("a folder");
    let (ours, foreign) = (Authority::new(folder.path(), "ours"), Authority::new(folder.path(), "foreign"));
    ours.issue(folder.path(), "gateway", &["localhost"]);
    let gateway = |file: &str| folder.path().join(file).display().to_string();
    let (cert, key) = (gateway("gateway.pem"), gateway("gateway.key"));
    let nodes: Vec<_> = ["s1", "s2", "s3"].map(|name| Node::new(folder.path(), name)).into();
    let peers = nodes.iter().map(|node| node.listen.as_str()).collect::<Vec<_>>().join(",");
    let secure = ["--gateway-tls-cert", &cert, "--gateway-tls-key", &key, "--public-address", "wss://localhost"];
    let start = |node: Node| {
        let mut node = ours.node(folder.path(), node, &peers).with(&secure);
        node.start();
        node
    };
    let nodes: Vec<_> = nodes.into_iter().map(start).collect();
    for node in &nodes {
        node.ready().await;
    }

    let mut redirects = 0;
    for node in &nodes {
        let address = node.gateway.replace("127.0.0.1", "wss://localhost");
        let player = Player::connect_by(&address, Some(ours.trust()), None).await.expect("a secure connection");
        let joined = player.join_with(json!({ "roomType": "relay", "reservations": true })).await;
        redirects += joined.expect("a seat").0.redirects;
        assert!(Player::connect(&node.gateway).await.is_err(), "there is no way in without TLS");
    }
    assert!(redirects > 0, "all are in one room, so somebody was led to it");

    let mut stranger = foreign.node(folder.path(), Node::new(folder.path(), "s4"), &peers);
    stranger.start();
    assert_eq!(stranger.exit().await.code(), Some(1));
    let said = stranger.log();
    assert!(said.lines().any(|line| line.contains("refuse")), "it says who refuses it: {said}");
}

/// Waits until every node has reloaded the certificates of its Raft and relay sockets `times` times.
async fn until_reloaded(nodes: &[Node], times: usize) {
    for node in nodes {
        until(&format!("{} to take up its files", node.server_id), || async {
            let taken = node.log().matches("new certificates are used").count();
            if taken >= 2 * times { Ok(()) } else { Err(node.log()) }
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ca_can_be_rotated_without_a_restart() {
    let folder = tempfile::tempdir().expect("a folder");
    let (old, new) = (Authority::new(folder.path(), "ours"), Authority::new(folder.path(), "new"));
    let nodes = ["s1", "s2", "s3"].map(|name| Node::new(folder.path(), name));
    let peers = nodes.each_ref().map(|node| node.listen.clone()).join(",");
    let mut nodes = nodes.map(|node| old.node(folder.path(), node, &peers));
    nodes.iter_mut().for_each(Node::start);
    for node in &nodes {
        node.ready().await;
    }

    let accepted = folder.path().join("ours.pem");
    std::fs::write(&accepted, old.issuer.pem() + &new.issuer.pem()).expect("written");
    until_reloaded(&nodes, 1).await;
    for node in &nodes {
        new.issue(folder.path(), &node.server_id, &["roomraft", &node.server_id]);
    }
    until_reloaded(&nodes, 2).await;
    std::fs::write(&accepted, new.issuer.pem()).expect("written");
    until_reloaded(&nodes, 3).await;

    let mut former = old.node(folder.path(), Node::new(folder.path(), "s4"), &peers);
    former.start();
    assert_eq!(former.exit().await.code(), Some(1), "{}", former.log());
    nodes[0].kill();
    nodes[0].start();
    for node in &nodes {
        node.ready().await;
    }
}
