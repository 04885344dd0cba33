//! A `Game` as a task of an application that has its own log, metrics recorder and adapter.

use std::sync::Arc;

use metrics_exporter_prometheus::PrometheusBuilder;
use nix::sys::signal::Signal;
use roomraft::{
    axum::{Router, routing::get},
    internals::{OpsListener, OpsState},
    prelude::*,
};
use tempfile::TempDir;
use test_support::{
    player::Player,
    ports::free_address,
    process::{ARGUMENTS, Node, http},
    wait::until,
    web_backend::{BACKEND_KEY, call},
};
use tokio_util::sync::CancellationToken;

use self::wrapper::Wrapper;

#[expect(unreachable_pub, reason = "its own suite allows this")]
#[path = "../adapter_contract/wrapper.rs"]
mod wrapper;

const SCRIPT: &str = "export default {
    settings: { named: true },
    state: () => ({ outcome: null }),
    onRemoteRequest(room, type, target) {
        if (type === 'send') room.request(target, 'pay')
        return type === 'pay' ? 'paid' : room.state.outcome
    },
    onAnswer(room, { answer, error }) { room.state.outcome = error ?? answer },
}";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a child process of other tests"]
async fn serve() {
    if std::env::var_os(ARGUMENTS).is_none() {
        return;
    }
    tracing_subscriber::fmt().with_ansi(false).init();
    let metrics = PrometheusBuilder::new().install_recorder().expect("the first recorder");
    let exported = metrics.clone();
    let routes = Router::new().route("/metrics", get(async move || exported.render()));
    let game = Game::from_env().expect("valid settings").routes(|_| routes).server(|server| {
        let adapter = match std::env::var("ADAPTER").expect("a variable").as_str() {
            "configured" => return server,
            "forwarding" => Wrapper::new(MemoryAdapter::default()),
            _ => Wrapper { forwards: false, ..Wrapper::new(MemoryAdapter::default()) },
        };
        server.adapter(Arc::new(adapter))
    });
    tokio::spawn(game.serve()).await.expect("no panic").expect("the game serves");
    println!("{}", metrics.render());
}

async fn application(adapter: &str, flags: &[&str]) -> (TempDir, Node) {
    let folder = tempfile::tempdir().expect("a folder");
    std::fs::write(folder.path().join("purse.js"), SCRIPT).expect("written");
    let mut node = Node::new(folder.path(), "s1").with(&["--adapter", "memory"]).with(flags);
    node.run_in(folder.path());
    node.serve_by("application::serve");
    node.set_flags_as_variables();
    node.set_variable("ADAPTER", adapter);
    node.set_variable("ROOMRAFT_BACKEND_KEY", BACKEND_KEY);
    node.set_variable("ROOMRAFT_WEBHOOK_SECRET", "whsec_aaaabbbbccccddddeeeeffffgggghhhh");
    node.start();
    node.ready().await;
    (folder, node)
}

#[expect(dead_code, reason = "the compiler checks this")]
fn futures_that_start_or_stop_something_are_send(
    game: Game,
    server: &Server,
    raft: &RaftAdapter,
    listener: OpsListener,
    state: OpsState,
) {
    fn are_send(_: impl Send) {}
    let manager = server.manager();
    are_send(game.serve());
    are_send((Server::builder().build(), server.start(), server.drain(), server.ended(), server.stop(true)));
    are_send((manager.start(), manager.drain(), manager.stop(true)));
    are_send((raft.connect(), raft.leave(), raft.disconnect()));
    are_send((OpsListener::bind(free_address()), listener.serve(state, CancellationToken::new())));
}

#[tokio::test]
async fn own_recorder_gets_the_gauges_without_a_scrape_of_the_ops_listener() {
    let (_folder, mut node) = application("configured", &["--room", "chat=relay"]).await;
    let _player = Player::join(&node.gateway, "chat").await.expect("a seat");
    let wanted = ["quorum 1", "ready 1", r#"players{scope="server"} 1"#, "unsavable_states_total 0"];
    until("the gauges", async || {
        let page = http(&node.gateway, "/metrics").await?.as_str().unwrap_or_default().to_owned();
        wanted.iter().all(|line| page.contains(&format!("\nroomraft_{line}\n"))).then_some(()).ok_or(page)
    })
    .await;
    node.signal(Signal::SIGTERM);
    assert!(node.exit().await.success() && node.log().contains("\nroomraft_ready 0\n"), "{}", node.log());
}

#[tokio::test]
async fn log_names_only_the_backend_in_use() {
    for (adapter, name) in [("configured", "the memory backend"), ("custom", "the game's own adapter")] {
        let (_folder, node) = application(adapter, &[]).await;
        let log = node.log();
        let named: Vec<_> = log.split("starting on ").skip(1).collect();
        assert!(matches!(named[..], [only] if only.starts_with(name)), "{log}");
    }
}

/// Returns what `onAnswer` gets for a request to `target`.
async fn outcome(adapter: &str, target: &str, flags: &[&str]) -> Value {
    let (_folder, node) = application(adapter, &[&["--room", "purse=purse.js"], flags].concat()).await;
    let ask = async |request_type| {
        let request = json!({ "roomId": "purse:ada", "type": request_type, "data": target });
        let (status, mut response) = call(&node.ops, "request", None, &request).await;
        assert_eq!(status, 200, "{response}");
        response["answer"].take()
    };
    ask("send").await;
    until("an outcome", async || Some(ask("read").await).filter(|outcome| !outcome.is_null()).ok_or("none")).await
}

#[tokio::test]
async fn scripts_request_to_a_room_is_not_handled_on_a_custom_adapter() {
    let error = outcome("custom", "purse:bob", &[]).await;
    assert_eq!(error["code"], "NOT_HANDLED");
    assert!(error["message"].to_string().contains("memory, Raft or Redis"), "{error}");
}

#[tokio::test]
async fn scripts_request_to_a_room_arrives_behind_a_forwarding_wrapper() {
    assert_eq!(outcome("forwarding", "purse:bob", &[]).await, "paid");
}

#[tokio::test]
async fn scripts_request_to_the_webhook_arrives_on_a_custom_adapter() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let url = format!("http://{}/", listener.local_addr().expect("an address"));
    let backend = Router::new().fallback(async |_: String| axum::Json("booked"));
    tokio::spawn(axum::serve(listener, backend).into_future());
    assert_eq!(outcome("custom", "webhook", &["--webhook", &url]).await, "booked");
}
