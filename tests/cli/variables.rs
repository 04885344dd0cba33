//! Settings mangled by env files, Kubernetes or editors.

use std::{fs, path::Path};

use test_support::{
    command::{ended, roomraft, run_in},
    process::Node,
    redis::RedisServer,
};

use crate::{
    configuration::assert_refused,
    secrets::{logged, refusal, started},
};

fn node(folder: &Path) -> Node {
    Node::new(folder, "s1").with_variable("ROOMRAFT_SECRET", "a-secret-of-this-test-alone")
}

#[tokio::test]
async fn new_node_rejects_malformed_variables() {
    let folder = tempfile::tempdir().expect("a folder");
    for (name, value, cause) in [
        ("ROOMRAFT_PEERS", "\"127.0.0.1:1,127.0.0.1:2\"", "quotes"),
        ("ROOMRAFT_PREFER_LOCAL", "true\r", "Windows line ending"),
        ("ROOMRAFT_CONFIG", "node.toml\r", "Windows line ending"),
        ("ROOMRAFT_OPS_TOKEN", " # sesame", "comment"),
        ("ROOMRAFT_BACKEND_KEY", "${sesame}", "not expanded"),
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
async fn new_node_only_warns_about_minor_mistakes() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut node = node(folder.path()).with_variable("RUST_LOG", "${RUST_LOG}");
    node.data_dir = folder.path().join("data-$HOSTNAME");
    let variables = [
        ("ROOMRAFT_REGION", "\"eu\"", "is in quotes"),
        ("ROOMRAFT_REDIS_USER", "${X}", "has shell syntax"),
        ("ROOMRAFT_REDIS_PREFIX", "'game:'", "is in quotes"),
        ("ROOMRAFT_REDIS_CHANNEL", "events #all", "ends with a comment"),
    ];
    for (name, value, _) in variables {
        node.set_variable(name, value);
    }
    let log = started(node).await.log();
    for (name, _, cause) in variables {
        assert!(log.contains(&format!("({name}) {cause}")), "{name}: {log}");
    }
    assert!(log.contains("RUST_LOG has shell syntax"), "{log}");
    assert!(log.contains("(ROOMRAFT_DATA_DIR) has shell syntax"), "{log}");
}

#[tokio::test]
async fn an_existing_node_keeps_its_directory_and_token() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut node = started(node(folder.path())).await;
    node.kill();
    let clean = std::mem::replace(&mut node.data_dir, folder.path().join("s1\r"));
    assert!(refusal(&mut node, 2).await.contains("carriage return"));

    fs::rename(&clean, &node.data_dir).expect("moved");
    let node = started(node.with_variable("ROOMRAFT_OPS_TOKEN", "\"sesame\"")).await;
    logged(&node, "move the directory").await;
    assert!(!clean.exists());
    let mut backup = roomraft();
    backup.current_dir(&folder).args(["backup", "--output", "backup", "--ops", &node.ops]);
    let backup = ended(backup.env("ROOMRAFT_OPS_TOKEN", "\"sesame\"").output().expect("it starts"));
    assert!(backup.code == Some(0) && backup.stderr.contains("ROOMRAFT_OPS_TOKEN is in quotes"), "{}", backup.stderr);
}

#[tokio::test]
async fn node_warns_about_ignored_and_suspicious_settings() {
    let folder = tempfile::tempdir().expect("a folder");
    let (config, key) = (folder.path().join("node.toml"), folder.path().join("key"));
    fs::write(&key, "JWT_SECRET=sesame-sesame-sesame-sesame-sesame").expect("written");
    let toml = format!("\u{feff}region = '\"eu\"'\r\njwt-key = '{}'\r\n", key.display());
    fs::write(&config, toml.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()).expect("written");
    let variables = [
        ("ROOMRAFT_CONFIG", config.to_str().expect("UTF-8")),
        ("RUST_LOG", "\"warn\" # default\r"),
        ("ROOMRAFT_PEERS", ""),
        ("ROOMRAFT_PEER", "sesame"),
        ("\u{feff}ROOMRAFT_CAPACITY", "7"),
        ("ROOMRAFT_OPS_TOKEN: sesame", ""),
        ("ROOMRAFT_PORT", "tcp://127.0.0.1:3000"),
        ("ROOMRAFT_PORT_3000_TCP_PROTO", "tcp"),
        ("ROOMRAFT_SERVICE_PORT_PLAYERS", "3000"),
        ("ROOMRAFT_PUBLIC_SERVICE_HOST", "127.0.0.1"),
        ("ROOMRAFT_PUBLIC_PORT", "tcp://127.0.0.1:3000"),
    ];
    let node = variables.iter().fold(node(folder.path()), |node, (name, value)| node.with_variable(name, value));
    let log = started(node).await.log();
    for warning in [
        "ROOMRAFT_PEER is ignored: did you mean ROOMRAFT_PEERS?",
        "ROOMRAFT_CAPACITY is ignored: its name includes a byte order mark",
        "is set but empty",
        "(ROOMRAFT_REGION) is in quotes",
        "login secret begins with a variable name",
    ] {
        assert!(log.contains(warning), "{warning}: {log}");
    }
    assert!(log.matches("unknown variable").count() == 3 && !log.contains("sesame"), "{log}");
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

#[tokio::test]
#[ignore = "needs redis-server"]
async fn malformed_redis_password_and_prefix_are_reported() {
    let (folder, redis) = (tempfile::tempdir().expect("a folder"), RedisServer::start(&["--requirepass", "sesame"]));
    let node = |name, password| {
        let node = Node::new(folder.path(), name).with(&["--redis-url", &redis.url()]);
        node.with_variable("ROOMRAFT_REDIS_PASSWORD", password)
    };
    let mut refused = node("s1", "sesame\n");
    refusal(&mut refused, 1).await;
    logged(&refused, "ROOMRAFT_REDIS_PASSWORD ends with a line break").await;

    let mut quoted = node("s2", "sesame").with_variable("ROOMRAFT_REDIS_PREFIX", "\"game:\"");
    assert!(refusal(&mut quoted, 2).await.contains("quotes"));
    let config = folder.path().join("node.toml");
    fs::write(&config, "redis-prefix = '\"game:\"'").expect("written");
    let _first = started(node("s3", "sesame").with(&["--config", &config.display().to_string()])).await;
    logged(&started(quoted).await, "old prefix").await;
}
