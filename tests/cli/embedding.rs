//! Embedded servers, and `examples/embed.rs`.

use std::{path::Path, sync::Arc, time::Duration};

use roomraft::{
    adapter::{EventFilter, EventItem},
    clock::Clock,
    internals::shifted,
    model::DistributedEvent,
    prelude::*,
};
use test_support::{
    ports::{free_address, free_port},
    redis::RedisServer,
    wait::{DEADLINE, until},
};
use tokio::time::timeout;

#[expect(dead_code, reason = "an example has a main function")]
#[path = "../../examples/embed.rs"]
mod example;

#[tokio::test]
async fn an_embedded_room_outlives_its_servers_on_the_in_memory_backend() {
    assert_eq!(example::run(None).await.expect("every step works"), json!({ "count": 2 }));
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn an_embedded_room_outlives_its_servers_on_redis() {
    let redis = RedisServer::start(&[]);
    assert_eq!(example::run(Some(&redis.url())).await.expect("every step works"), json!({ "count": 2 }));
}

async fn server(adapter: impl DistributedAdapter) -> Server {
    let options = ManagerOptions::new("s1", "127.0.0.1", 0).expect("options");
    let builder = Server::builder().port(0).adapter(Arc::new(adapter)).distributed(options).wait_for_cluster(true);
    builder.build().await.expect("a server")
}

fn raft(folder: &Path, listen: std::net::SocketAddr, clock: Clock) -> RaftAdapter {
    let security = ClusterSecurity::Secret(ClusterSecret::parse("a secret of these tests alone").expect("a secret"));
    let mut options = RaftOptions::new(RaftConfig::new("s1".parse().expect("an id"), folder.into(), security));
    (options.node.listen, options.clock) = (listen, clock);
    RaftAdapter::new(options)
}

/// Subscribes before the start, and ends the server as a crash would.
async fn first_event(server: Server) -> Arc<DistributedEvent> {
    let adapter = server.manager().adapter();
    let mut events = adapter.subscribe(EventFilter::from_pattern("server:online"), None).await.expect("a stream");
    timeout(DEADLINE, server.start()).await.expect("no long wait").expect("a start");
    let event = loop {
        if let EventItem::Event(event) = timeout(DEADLINE, events.next()).await.expect("an event").expect("no end") {
            break event;
        }
    };
    adapter.disconnect().await.expect("a disconnect");
    server.stop(false).await.expect_err("it cannot unregister");
    event
}

#[tokio::test]
async fn event_on_raft_has_the_time_of_day_after_a_downtime() {
    let (folder, listen) = (tempfile::tempdir().expect("a folder"), free_address());
    first_event(server(raft(folder.path(), listen, Clock::system())).await).await;
    let (clock, shift) = shifted(Clock::system());
    shift(3_600_000);
    let server = server(raft(folder.path(), listen, clock.clone())).await;
    server.define("relay", RoomConfig::default(), RelayRoom::default).expect("a type");
    let manager = server.manager();
    let mut events =
        manager.adapter().subscribe(EventFilter::from_pattern("room:created"), None).await.expect("a stream");
    server.start().await.expect("a start");
    manager.create(&"relay".parse().expect("a type"), Value::Null).await.expect("a room");
    let Some(EventItem::Event(event)) = events.next().await else { panic!("no event") };
    assert!(event.timestamp.abs_diff(clock.wall_ms()) < 60_000, "{event:?}");
    manager.adapter().disconnect().await.expect("a disconnect");
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn server_with_a_data_directory_restarts_at_once_on_redis() {
    let (redis, folder) = (RedisServer::start(&[]), tempfile::tempdir().expect("a folder"));
    let mut options = RedisOptions::new([redis.url()]);
    options.server_ttl = Duration::from_mins(10);
    for _ in 0..2 {
        let open = || RedisAdapter::with_data_dir(options.clone(), folder.path());
        let adapter = until("the last server to release the directory", async || open()).await;
        assert!(open().is_err(), "two live servers never share an id");
        first_event(server(adapter).await).await;
    }
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn start_waits_for_a_redis_that_comes_later() {
    let port = free_port().to_string();
    let server = server(RedisAdapter::new(RedisOptions::new([format!("redis://127.0.0.1:{port}")]))).await;
    let late_redis = async {
        until("word that it waits", async || {
            let problems = server.manager().health().await;
            problems.iter().any(|problem| problem.message.contains("waits for Redis")).then_some(()).ok_or("none")
        })
        .await;
        let mut redis = tokio::process::Command::new("redis-server");
        redis.args(["--bind", "127.0.0.1", "--port", &port, "--save", ""]).stdout(std::process::Stdio::null());
        redis.kill_on_drop(true).spawn().expect("redis-server starts")
    };
    let (started, _redis) = tokio::join!(server.start(), late_redis);
    started.expect("a start");
}
