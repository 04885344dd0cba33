//! Plays `examples/own_sockets.rs` with three servers and two clients, each a process.

use std::{collections::BTreeMap, path::Path, process::Stdio};

use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use test_support::{ports::free_address, process::ARGUMENTS, redis::RedisServer, wait::DEADLINE};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, Lines},
    net::{TcpListener, TcpStream},
    process::{Child, ChildStdout, Command},
    time::timeout,
};

#[expect(dead_code, reason = "an example has a main function")]
#[path = "../../examples/own_sockets.rs"]
mod example;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a child process of the other tests"]
async fn program() {
    let Ok(arguments) = std::env::var(ARGUMENTS) else { return };
    example::run(&arguments.split(' ').map(String::from).collect::<Vec<_>>()).await.expect("no error");
}

struct Program {
    child: Child,
    output: Lines<BufReader<ChildStdout>>,
}

impl Program {
    fn start(folder: &Path, arguments: &str) -> Self {
        let mut command = Command::new(std::env::current_exe().expect("a path"));
        command.args(["own_sockets::program", "--exact", "--ignored", "--nocapture"]).env(ARGUMENTS, arguments);
        command.current_dir(folder).stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        let mut child = command.spawn().expect("a process");
        Self { output: BufReader::new(child.stdout.take().expect("a pipe")).lines(), child }
    }

    /// Skips to the next line that has `text`, and returns the rest of it.
    async fn shows(&mut self, text: &str) -> String {
        let search = async {
            loop {
                let line = self.output.next_line().await.expect("text").expect("the program runs");
                if let Some((_, rest)) = line.split_once(text) {
                    return rest.to_owned();
                }
            }
        };
        timeout(DEADLINE, search).await.unwrap_or_else(|_| panic!("no line has {text}"))
    }

    async fn types(&mut self, line: &str) {
        self.child.stdin.as_mut().expect("a pipe").write_all(format!("{line}\n").as_bytes()).await.expect("a reader");
    }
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
    std::fs::write(folder.path().join("secret"), "a secret of this test alone").expect("a file");
    let [first, second, third] = [(); 3].map(|()| free_address().to_string());
    let all = format!("{first},{second},{third}");
    let backend = redis.map_or(format!("raft {all}"), |redis| format!("redis {}", redis.url()));
    let serve = |address: &str| {
        let name = address.replace(['.', ':'], "-");
        Program::start(folder.path(), &format!("serve {name} {address} {backend}"))
    };
    let mut servers = BTreeMap::from([&first, &second, &third].map(|address| (address.clone(), serve(address))));
    for server in servers.values_mut() {
        server.shows("serving").await;
    }
    let mut ada = Program::start(folder.path(), &format!("play ada {all}"));
    let owner = ada.shows("playing at ").await;
    let mut bob = Program::start(folder.path(), &format!("play bob {second},{third},{first}"));
    assert_eq!(bob.shows("playing at ").await, owner, "after a redirect");
    let mut players = [ada, bob];
    add_up_to(2, &mut players).await;

    // The server drops a socket whose line is too long.
    players[0].types(&"9".repeat(2_000)).await;
    assert_eq!(players[0].shows("playing at ").await, owner);
    add_up_to(4, &mut players).await;

    let stopping = servers.get_mut(&owner).expect("a server");
    kill(Pid::from_raw(stopping.child.id().expect("it runs").cast_signed()), Signal::SIGINT).expect("a signal");
    assert!(timeout(DEADLINE, stopping.child.wait()).await.expect("a stop").expect("a status").success());
    let heir = common_server(&mut players).await;
    add_up_to(6, &mut players).await;
    *stopping = serve(&owner);
    stopping.shows("serving").await;

    servers.get_mut(&heir).expect("a server").child.kill().await.expect("a kill");
    let last = common_server(&mut players).await;
    add_up_to(8, &mut players).await;

    // A new process has no token.
    players[1].child.kill().await.expect("a kill");
    players[0].types("1").await;
    players[0].shows(r#"{"sum":9}"#).await;
    Program::start(folder.path(), &format!("play bob {last}")).shows("playing at ").await;
    for server in servers.values_mut() {
        let _ = server.child.kill().await;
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
    let mut server = Program::start(folder.path(), &format!("serve s1 {address} memory"));
    server.shows("serving").await;
    let mut idle = Program::start(folder.path(), &format!("play ada {address}"));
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
    let _player = Program::start(folder.path(), &format!("play ada {}", server.local_addr().expect("an address")));
    let accept = async || timeout(DEADLINE, server.accept()).await.expect("a client").expect("a socket").0;
    let mut silent = accept().await;
    silent.write_all(b"joined token\n").await.expect("a reader");
    let first = BufReader::new(accept().await).lines().next_line().await.expect("text");
    assert_eq!(first.as_deref().map(str::trim), Some("reconnect token"));
}
