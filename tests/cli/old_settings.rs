//! Settings of the last release that are now refused. Each refusal gives the step, and needs no Redis and no peer.

use std::fs;

use test_support::{
    command::{ended, roomraft},
    process::Node,
};

use crate::{configuration::assert_refused, secrets::refusal};

const FILES: [(&str, &str); 5] = [
    ("secret", "a-secret-of-this-test-alone"),
    ("commented", "# the secret of production\na-secret-of-this-test-alone"),
    ("hs256", "a secret of the game's own accounts"),
    ("quoted", "'a secret of the accounts, in quotes'"),
    ("base64", "MCowBQYDK2VwAyEAGb9ECWmEzf6FQbrBZ9w7lshQhqowtrbLDFw4rXAxZuE="),
];
const RAFT: &str = "--secret-file secret";
const REDIS: &str = "--secret-file secret --redis-url redis://127.0.0.1:1";

/// The flags of a node that would start, its old setting, the name in the refusal, and the step.
const OLD: &[(&str, &str, &str, &str)] = &[
    (RAFT, "ROOMRAFT_JWT_KEY_FILE=hs256", "ROOMRAFT_JWT_KEY_FILE", "remove it"),
    (RAFT, "ROOMRAFT_REDIS_URI=redis://127.0.0.1:1", "ROOMRAFT_REDIS_URI", "correct it to ROOMRAFT_REDIS_URL"),
    (RAFT, "ROOMRAFT_PEERS=", "--peers", "list the nodes, or remove the setting"),
    (RAFT, "ROOMRAFT_REDIS_URL=", "--redis-url", "remove the setting"),
    ("", "--redis-url=redis://127.0.0.1:1", "--secret-file", "roomraft cert secret"),
    ("", "--secret-file=commented", "--secret-file", "three steps"),
    ("", "ROOMRAFT_SECRET=${THE_CLUSTER_SECRET}", "ROOMRAFT_SECRET", "three steps"),
    (RAFT, "--secret-verbatim=true", "--secret-verbatim", "remove it"),
    (RAFT, "ROOMRAFT_SECRET_VERBATIM=true", "ROOMRAFT_SECRET_VERBATIM", "remove it"),
    (RAFT, "ROOMRAFT_OPS_TOKEN=${OPS_TOKEN}", "ROOMRAFT_OPS_TOKEN", "give nothing but the value"),
    (RAFT, "ROOMRAFT_BACKEND_KEY='sesame'", "ROOMRAFT_BACKEND_KEY", "give nothing but the value"),
    (REDIS, "ROOMRAFT_REDIS_PASSWORD=sesame\n", "ROOMRAFT_REDIS_PASSWORD", "give nothing but the password"),
    (RAFT, "ROOMRAFT_DATA_DIR=data\r", "--data-dir", "move its directory"),
    (RAFT, "ROOMRAFT_SERVER_ID='s1'", "--server-id", "set --data-dir to its present directory"),
    (REDIS, "ROOMRAFT_REDIS_PREFIX='game:'", "--redis-prefix", "as a string in the --config file"),
    (RAFT, "--jwt-key=hs256", "--jwt-key", "--jwt-secret-file"),
    (RAFT, "--jwt-key=base64", "--jwt-key", "convert it to PEM"),
    (RAFT, "--jwt-secret-file=quoted", "--jwt-secret-file", "give nothing but the secret"),
];

#[test]
fn node_refuses_each_old_setting_with_its_step() {
    let folder = tempfile::tempdir().expect("a folder");
    for (name, text) in FILES {
        fs::write(folder.path().join(name), text).expect("written");
    }
    // A node that accepts a setting must end too. This address is taken, which gives another exit code.
    let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let ops = taken.local_addr().expect("an address").to_string();
    for (flags, old, name, step) in OLD {
        let mut node = roomraft();
        node.current_dir(&folder).args(["node", "--ops", &ops]).args(flags.split_whitespace());
        match old.split_once('=').filter(|_| !old.starts_with("--")) {
            Some((variable, value)) => node.env(variable, value),
            None => node.arg(old),
        };
        assert_refused(old, &ended(node.output().expect("it starts")), &[name, step]);
    }
    assert_eq!(fs::read_dir(&folder).expect("a folder").count(), FILES.len(), "a refused node writes nothing");
}

#[tokio::test]
async fn game_with_a_data_directory_and_no_secret_is_refused() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut game = Node::new(folder.path(), "s1");
    game.serve_by("sleep::serve");
    refusal(&mut game, 101).await;
    let log = game.log();
    assert!(
        ["--data-dir", "roomraft cert secret", "--adapter memory"].iter().all(|words| log.contains(words)),
        "{log}"
    );
}
