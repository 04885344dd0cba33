//! Secret files that start with a comment. New nodes reject them; existing clusters keep the comment as their secret.

use std::{fs, path::Path};

use test_support::{
    command::{Ended, run_in},
    process::Node,
    redis::RedisServer,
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
async fn new_cluster_rejects_a_comment_as_its_secret() {
    let folder = tempfile::tempdir().expect("a folder");
    let folder = folder.path();
    let mut node = node(folder, "s1");
    for comment in [COMMENT, COMMENT, "# short"] {
        write(folder, &[comment, SECRET]);
        assert_refuses(&mut node).await;
    }

    write(folder, &[SECRET]);
    let mut node = started(node).await;
    write(folder, &[COMMENT, SECRET]);
    logged(&node, "the former one stays").await;
    let refused = backup(folder, &node).stderr;
    assert!(refused.contains("is a comment") && refused.contains("401"), "{refused}");
    node.kill();
    assert_refuses(&mut node).await;
}

#[tokio::test]
async fn existing_cluster_can_use_and_rotate_a_secret_that_is_a_comment_line() {
    let folder = tempfile::tempdir().expect("a folder");
    let folder = folder.path();
    write(folder, &[COMMENT, SECRET]);
    started(node(folder, "s1").with(&["--secret-verbatim", "true"])).await.kill();
    let node = started(node(folder, "s1")).await;
    assert_eq!(node.log().matches("swap the two lines").count(), 2, "one warning at each start");
    assert_eq!(backup(folder, &node).code, Some(0));
    write(folder, &[SECRET, COMMENT]);
    logged(&node, "the cluster secret has changed").await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn only_an_existing_redis_cluster_accepts_a_comment_as_its_secret() {
    let (folder, redis) = (tempfile::tempdir().expect("a folder"), RedisServer::start(&[]));
    write(folder.path(), &[COMMENT, SECRET]);
    let node = |server_id| node(folder.path(), server_id).with(&["--redis-url", &redis.url()]);
    for _ in 0..2 {
        assert_refuses(&mut node("s1")).await;
    }
    let _first = started(node("s1").with(&["--secret-verbatim", "true"])).await;
    assert!(started(node("s2")).await.log().contains("swap the two lines"));
}
