//! Plays `examples/own_sockets.rs` with three servers and two clients, each a process.

use std::{collections::BTreeMap, path::Path};

use nix::sys::signal::Signal;
use test_support::{ports::free_address, process::ARGUMENTS, redis::RedisServer, wait::DEADLINE};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::{TcpListener, TcpStream},
    time::timeout,
};

use crate::example_process::Program;

#[expect(dead_code, reason = "an example has a main function")]
#[path = "../../examples/own_sockets.rs"]
mod example;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a child process of the other tests"]
async fn program() {
    let Ok(arguments) = std::env::var(ARGUMENTS) else { return };
    example::run(&arguments.split(' ').map(String::from).collect::<Vec<_>>()).await.expect("no error");
}

fn start(folder: &Path, arguments: &str) -> Program {
    Program::start("own_sockets::program", folder, arguments)
}

/// Both players add 1, and both see the sum.
async fn add_up_to(sum: u32, players: &mut [Program; 2]) {
    for player in &mut *players {
        player.types("1").await;
    }
    for player in players {
        player.shows(&format!(r#"{{"sum":{sum}}}"#)).await;
    }
}

async fn common_server([ada, bob]: &mut [Program; 2]) -> String {
    let address = ada.shows("playing at ").await;
    assert_eq!(bob.shows("playing at ").await, address);
    address
}

async fn play(redis: Option<&RedisServer>) {
    let folder = tempfile::tempdir().expect("a folder");
    std::fs::write(folder.path().join("secret"), "a secret of these tests alone").expect("a file");
    let [first, second, third] = [(); 3].map(|()| free_address().to_string());
    let all = format!("{first},{second},{third}");
    let backend = redis.map_or(format!("raft {all}"), |redis| format!("redis {}", redis.url()));
    let serve = |address: &str| {
        let name = address.replace(['.', ':'], "-");
        start(folder.path(), &format!("serve {name} {address} {backend}"))
    };
    let mut servers = BTreeMap::from([&first, &second, &third].map(|address| (address.clone(), serve(address))));
    for server in servers.values_mut() {
        server.shows("serving").await;
    }
    let mut ada = start(folder.path(), &format!("play ada {all}"));
    let owner = ada.shows("playing at ").await;
    let mut bob = start(folder.path(), &format!("play bob {second},{third},{first}"));
    assert_eq!(bob.shows("playing at ").await, owner, "after a redirect");
    let mut players = [ada, bob];
    add_up_to(2, &mut players).await;

    // The server drops a socket whose line is too long.
    players[0].types(&"9".repeat(2_000)).await;
    assert_eq!(players[0].shows("playing at ").await, owner);
    add_up_to(4, &mut players).await;

    let stopping = servers.get_mut(&owner).expect("a server");
    assert!(stopping.end(Signal::SIGINT).await.success());
    let heir = common_server(&mut players).await;
    add_up_to(6, &mut players).await;
    *stopping = serve(&owner);
    stopping.shows("serving").await;

    servers.get_mut(&heir).expect("a server").end(Signal::SIGKILL).await;
    let last = common_server(&mut players).await;
    add_up_to(8, &mut players).await;

    // A new process has no token.
    players[1].end(Signal::SIGKILL).await;
    players[0].types("1").await;
    players[0].shows(r#"{"sum":9}"#).await;
    start(folder.path(), &format!("play bob {last}")).shows("playing at ").await;
    for server in servers.values_mut() {
        server.end(Signal::SIGKILL).await;
    }
}

#[tokio::test]
async fn pair_plays_through_a_drop_a_move_and_a_kill_on_raft() {
    play(None).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn pair_plays_through_a_drop_a_move_and_a_kill_on_redis() {
    play(Some(&RedisServer::start(&[]))).await;
}

#[tokio::test]
async fn server_drops_a_silent_client_and_keeps_an_idle_one() {
    let folder = tempfile::tempdir().expect("a folder");
    let address = free_address();
    let mut server = start(folder.path(), &format!("serve s1 {address} memory"));
    server.shows("serving").await;
    let mut idle = start(folder.path(), &format!("play ada {address}"));
    idle.shows(r#"{"sum":0}"#).await;
    let mut silent = TcpStream::connect(address).await.expect("a server");
    silent.write_all(b"join bob\n").await.expect("a reader");
    let mut received = String::new();
    timeout(DEADLINE, silent.read_to_string(&mut received)).await.expect("its end").expect("text");
    assert!(received.ends_with("ping\n"), "{received}");
    idle.types("1").await;
    assert_eq!(idle.shows("").await, r#"{"sum":1}"#, "with no reconnect before it");
}

#[tokio::test]
async fn client_reconnects_when_its_server_falls_silent() {
    let folder = tempfile::tempdir().expect("a folder");
    let server = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let _player = start(folder.path(), &format!("play ada {}", server.local_addr().expect("an address")));
    let accept = async || timeout(DEADLINE, server.accept()).await.expect("a client").expect("a socket").0;
    let mut silent = accept().await;
    silent.write_all(b"joined token\n").await.expect("a reader");
    let first = BufReader::new(accept().await).lines().next_line().await.expect("text");
    assert_eq!(first.as_deref().map(str::trim), Some("reconnect token"));
}
