//! Secrets with stray text, which every node and every embedded server refuses.

use std::{fs, path::Path};

use roomraft::{
    ops::OpsToken,
    quic::ClusterSecret,
    server::{OpsOptions, Server},
};
use test_support::{
    command::{Ended, run_in},
    process::Node,
    wait::until,
};

const COMMENT: &str = "# cluster secret of production";
const SECRET: &str = "a-secret-of-this-test-alone";

fn write(folder: &Path, lines: &[&str]) {
    fs::write(folder.join("secret"), lines.join("\n")).expect("a secret file");
}

fn node(folder: &Path, server_id: &str) -> Node {
    Node::new(folder, server_id).with(&["--secret-file", &folder.join("secret").display().to_string()])
}

pub(crate) async fn started(mut node: Node) -> Node {
    node.start();
    logged(&node, "ready server=").await;
    node.ready().await;
    node
}

pub(crate) async fn logged(node: &Node, text: &str) {
    until(text, async || if node.log().contains(text) { Ok(()) } else { Err(node.log()) }).await;
}

/// Starts a node, asserts that it exits with `code`, and returns the last line of its output.
pub(crate) async fn refusal(node: &mut Node, code: i32) -> String {
    node.start();
    assert_eq!(node.exit().await.code(), Some(code));
    node.log().lines().last().expect("a message").to_owned()
}

async fn assert_refuses(node: &mut Node) {
    assert!(refusal(node, 2).await.contains("line 1 of the cluster secret is a comment"));
    let log = node.log();
    assert!(!log.contains(COMMENT) && !log.contains(SECRET));
}

fn backup(folder: &Path, node: &Node) -> Ended {
    run_in(folder, &["backup", "--output", "backup", "--secret-file", "secret", "--ops", &node.ops])
}

#[tokio::test]
async fn comment_is_refused_at_the_first_start_while_running_and_at_a_restart() {
    let folder = tempfile::tempdir().expect("a folder");
    let folder = folder.path();
    let mut node = node(folder, "s1");
    for comment in [COMMENT, "# short"] {
        write(folder, &[comment, SECRET]);
        assert_refuses(&mut node).await;
    }

    write(folder, &[SECRET]);
    let mut node = started(node).await;
    write(folder, &[COMMENT, SECRET]);
    logged(&node, "the former one stays").await;
    let refused = backup(folder, &node).stderr;
    assert!(refused.contains("is a comment"), "{refused}");
    node.kill();
    assert_refuses(&mut node).await;
}

#[tokio::test]
async fn embedded_server_refuses_guessable_secrets() {
    let refused = ClusterSecret::parse(&format!("{COMMENT}\n{SECRET}")).expect_err("a comment");
    assert!(refused.to_string().contains("is a comment"), "{refused}");
    let ops = || OpsOptions::new(([127, 0, 0, 1], 0).into());
    for (ops, cause) in [
        (ops().token(OpsToken::new("${OPS_TOKEN}")), "not expanded"),
        (ops().backend_key(OpsToken::new("")), "backend_key` is empty"),
    ] {
        let built = Server::builder().bind_address([127, 0, 0, 1].into()).port(0).ops(ops).build().await;
        assert!(built.is_err_and(|error| error.to_string().contains(cause)), "{cause}");
    }
}
