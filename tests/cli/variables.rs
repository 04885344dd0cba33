//! Settings mangled by env files, Kubernetes or editors.

use std::{fs, path::Path};

use test_support::{command::run_in, player::Player, process::Node};

use crate::{
    configuration::assert_refused,
    secrets::{refusal, started},
};

fn node(folder: &Path) -> Node {
    Node::new(folder, "s1").with_variable("ROOMRAFT_SECRET", "a-secret-of-this-test-alone")
}

#[tokio::test]
async fn malformed_variables_are_refused() {
    let folder = tempfile::tempdir().expect("a folder");
    for (name, value, cause) in [
        ("ROOMRAFT_PEERS", "\"127.0.0.1:1,127.0.0.1:2\"", "quotes"),
        ("ROOMRAFT_PREFER_LOCAL", "true\r", "Windows line ending"),
        ("ROOMRAFT_CONFIG", "node.toml\r", "Windows line ending"),
        ("ROOMRAFT_OPS_TOKEN", " # sesame", "comment"),
        ("ROOMRAFT_BACKEND_KEY", "${sesame}", "not expanded"),
        ("ROOMRAFT_REGION", "\"eu\"", "quotes"),
        ("ROOMRAFT_REDIS_USER", "${sesame}", "not expanded"),
        ("ROOMRAFT_PEER", "sesame", "correct it to ROOMRAFT_PEERS"),
        ("ROOMRAFT_REPO", "sesame", "If it is your own"),
        ("ROOMRAFT_NAME", "sesame", "is unknown"),
        ("TOKIO_WORKER_THREADS", "\"2\"", "whole number"),
    ] {
        let mut node = node(folder.path()).with_variable(name, value);
        let line = refusal(&mut node, 2).await;
        assert!(line.contains(name) && line.contains(cause) && !line.contains("sesame"), "{line}");
        assert!(!node.data_dir.exists());
    }
    let restore = run_in(folder.path(), &["restore", "--input", "backup", "--data-dir", "\"data\""]);
    assert_refused("restore", &restore, &["--data-dir", "quotes"]);
}

#[tokio::test]
async fn variable_with_a_mangled_name_is_refused_without_its_value() {
    let folder = tempfile::tempdir().expect("a folder");
    for name in ["\u{feff}ROOMRAFT_CAPACITY", "ROOMRAFT_OPS_TOKEN: sesame"] {
        let line = refusal(&mut node(folder.path()).with_variable(name, "sesame"), 2).await;
        assert!(line.contains("extra characters") && !line.contains("sesame"), "{line}");
    }
}

#[tokio::test]
async fn node_accepts_service_links_and_values_that_may_be_meant() {
    let folder = tempfile::tempdir().expect("a folder");
    let config = folder.path().join("node.toml");
    let toml = "\u{feff}region = 'eu'\r\n";
    fs::write(&config, toml.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()).expect("written");
    let mut node = node(folder.path());
    node.data_dir = folder.path().join("data-$HOSTNAME");
    for (name, value) in [
        ("ROOMRAFT_CONFIG", config.to_str().expect("UTF-8")),
        ("RUST_LOG", "${RUST_LOG}"),
        ("ROOMRAFT_OPS_TOKEN", "#x$Y9\n"),
        ("ROOMRAFT_PORT", "tcp://127.0.0.1:3000"),
        ("ROOMRAFT_PORT_3000_TCP_PROTO", "tcp"),
        ("ROOMRAFT_SERVICE_HOST", "127.0.0.1"),
        ("ROOMRAFT_VERSION", "1"),
        ("ROOMRAFT_NAME", "/web/roomraft"),
        ("ROOMRAFT_ENV_ROOMRAFT_REGION", "eu"),
        ("ROOMRAFT_SERVICE_PORT_PLAYERS", "3000"),
        ("ROOMRAFT_PUBLIC_SERVICE_HOST", "127.0.0.1"),
        ("ROOMRAFT_PUBLIC_PORT", "tcp://127.0.0.1:3000"),
    ] {
        node.set_variable(name, value);
    }
    let log = started(node).await.log();
    assert!(log.contains("RUST_LOG has shell syntax"), "{log}");
}

#[tokio::test]
async fn node_without_a_name_finds_its_rooms_after_its_host_was_renamed() {
    let folder = tempfile::tempdir().expect("a folder");
    let root = folder.path().join("roomraft-data");
    let mut former = node(folder.path()).with(&["--room", "world=sync,auto_dispose=false"]);
    former.set_variable("ROOMRAFT_OPS_TOKEN", "sesame");
    former.data_dir = root.join("former-host");
    let mut node = started(former).await;
    let (_player, place) = Player::join(&node.gateway, "world").await.expect("a seat");
    node.kill();

    node.server_id.clear();
    node.data_dir.clear();
    node.run_in(folder.path());
    let mut node = started(node).await;
    assert_eq!(node.rooms().await.expect("rooms")[0]["roomId"], place.room_id.as_str());
    node.kill();

    fs::create_dir(root.join("another-host")).expect("created");
    fs::write(root.join("another-host/identity.json"), "").expect("written");
    assert!(refusal(&mut node, 2).await.contains("has several nodes"));
}

#[test]
fn config_errors_never_print_a_password() {
    let folder = tempfile::tempdir().expect("a folder");
    let fill = |text: &str| text.replace("URL", "redis://:sesame@127.0.0.1:1");
    let check = |arguments: &str, word| {
        let told = run_in(folder.path(), &fill(arguments).split(' ').collect::<Vec<_>>());
        assert_refused(arguments, &told, &[word]);
        assert!(!told.stderr.contains("sesame"), "{}", told.stderr);
    };
    for (text, word) in [
        ("redis-url: URL", "line 1, key redis-url"),
        ("redis-url = [\n'URL'\n'URL'\n]", "line 3"),
        ("redis-password: sesame", "line 1"),
        ("redis-shards = 'URL'", "redis-shards"),
        ("redis-url = “URL”", "U+201C"),
    ] {
        fs::write(folder.path().join("node.toml"), fill(text)).expect("written");
        check("node --config node.toml", word);
    }
    check("node --redis-url URL URL", "unexpected");
    check("node --redis-url:URL", "--redis-url");
    check("node --redis-url:redis://:sesame=@127.0.0.1:1", "--redis-url");
    check("node --redis-url\tredis://:sesame=@127.0.0.1:1", "two arguments");
    check("node --adapter URL", "--adapter");
    check("status --ops URL", "--ops");
    check("node --secret-file sesame-0123456789-0123456789", "content");
    check("node --secret-file /sesame0123456789/ABCDEF=", "content");
    check("node --secret-file secrets/node-1/cluster-secret", "secrets/node-1/cluster-secret");
    fs::create_dir(folder.path().join("Keys")).expect("created");
    check("node --secret-file Keys/node-1/cluster-secret", "Keys/node-1/cluster-secret");
}
