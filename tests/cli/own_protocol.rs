//! Plays `examples/own_protocol.rs` with three server processes and plain sockets.

use std::{collections::BTreeMap, net::SocketAddr, path::Path};

use nix::sys::signal::Signal;
use test_support::{ports::free_address, process::ARGUMENTS, redis::RedisServer, wait::DEADLINE};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::TcpStream,
    time::timeout,
};

use crate::example_process::Program;

#[expect(dead_code, reason = "an example has a main function")]
#[path = "../../examples/own_protocol.rs"]
mod example;

/// The lines of a socket in a round. Half are sent just before a server ends, and half just after.
const BURST: usize = 60;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a child process of the other tests"]
async fn program() {
    let Ok(arguments) = std::env::var(ARGUMENTS) else { return };
    example::run(&arguments.split(' ').map(String::from).collect::<Vec<_>>()).await.expect("no error");
}

fn serve(folder: &Path, address: SocketAddr, backend: &str) -> Program {
    Program::start("own_protocol::program", folder, &format!("s{} {address} {backend}", address.port()))
}

/// A socket that has the pad open.
struct Writer {
    socket: BufReader<TcpStream>,
    /// The lines that it has got, by their numbers.
    pad: BTreeMap<usize, String>,
}

impl Writer {
    async fn open(address: SocketAddr) -> Self {
        let socket = BufReader::new(TcpStream::connect(address).await.expect("a server"));
        let mut writer = Self { socket, pad: BTreeMap::new() };
        writer.send("notes\n").await;
        assert_eq!(writer.next_line().await.as_deref(), Some("opened"));
        writer
    }

    async fn send(&mut self, text: &str) {
        self.socket.write_all(text.as_bytes()).await.expect("an open socket");
    }

    /// A killed server may cut a line off, or reset the socket.
    async fn next_line(&mut self) -> Option<String> {
        let mut line = String::new();
        timeout(DEADLINE, self.socket.read_line(&mut line)).await.expect("a line or the end").ok()?;
        line.strip_suffix('\n').map(String::from)
    }

    /// Returns false at the end of the socket.
    async fn read(&mut self) -> bool {
        let Some(line) = self.next_line().await else { return false };
        let (number, text) = line.split_once(' ').expect("a number and a text");
        let number = number.parse().unwrap_or_else(|_| panic!("{line}"));
        assert_eq!(self.pad.entry(number).or_insert_with(|| text.to_owned()), text, "line {number} has changed");
        true
    }

    async fn read_until(&mut self, text: &str) {
        while !self.pad.values().any(|line| line == text) {
            assert!(self.read().await, "the socket has ended before {text}");
        }
    }
}

/// Sends all of the input, and returns all of the output.
async fn pipe(address: SocketAddr, input: &str) -> String {
    let mut socket = TcpStream::connect(address).await.expect("a server");
    socket.write_all(input.as_bytes()).await.expect("a reader");
    socket.shutdown().await.expect("an open socket");
    let mut output = String::new();
    timeout(DEADLINE, socket.read_to_string(&mut output)).await.expect("its end").expect("text");
    output
}

fn burst(round: usize, writer: usize) -> Vec<String> {
    (0..BURST).map(|line| format!("{round}.{writer}.{line}")).collect()
}

/// Ends each server in turn, so that each signal meets the pad's server at least once.
async fn play(redis: Option<&RedisServer>) {
    let folder = tempfile::tempdir().expect("a folder");
    std::fs::write(folder.path().join("secret"), "a secret of these tests alone").expect("a file");
    let addresses = [(); 3].map(|()| free_address());
    let peers = addresses.map(|address| address.to_string()).join(",");
    let backend = redis.map_or(format!("raft {peers}"), |redis| format!("redis {}", redis.url()));
    let mut servers = addresses.map(|address| serve(folder.path(), address, &backend));
    for server in &mut servers {
        server.shows("serving").await;
    }
    let mut writers = Vec::new();
    for address in addresses {
        writers.push(Writer::open(address).await);
        assert_eq!(pipe(address, "notes\n").await, "opened\n", "an input that ends before the join is saved");
    }
    let faults = [Signal::SIGKILL, Signal::SIGINT].into_iter().flat_map(|signal| [0, 1, 2].map(|end| (signal, end)));
    for (round, (signal, ending)) in faults.enumerate() {
        for (number, writer) in writers.iter_mut().enumerate() {
            writer.send(&(burst(round, number)[..BURST / 2].join("\n") + "\n")).await;
        }
        writers[ending].read_until(&burst(round, ending)[0]).await;
        assert_eq!(servers[ending].end(signal).await.success(), signal == Signal::SIGINT);
        let survivors = [(ending + 1) % 3, (ending + 2) % 3];
        for survivor in survivors {
            writers[survivor].send(&(burst(round, survivor)[BURST / 2..].join("\n") + "\n")).await;
        }
        while writers[ending].read().await {}
        for survivor in survivors {
            writers[survivor].read_until(&burst(round, survivor)[BURST - 1]).await;
        }
        servers[ending] = serve(folder.path(), addresses[ending], &backend);
        servers[ending].shows("serving").await;
        let closed = std::mem::replace(&mut writers[ending], Writer::open(addresses[ending]).await);
        check_round(round, &mut writers, ending, &closed).await;
    }
    for server in &mut servers {
        server.end(Signal::SIGKILL).await;
    }
}

/// `writers[newcomer]` has replaced `closed`, and so has read the pad as it is stored.
async fn check_round(round: usize, writers: &mut [Writer], newcomer: usize, closed: &Writer) {
    let last = format!("end of {round}");
    writers[newcomer].send(&format!("{last}\n")).await;
    for writer in &mut *writers {
        writer.read_until(&last).await;
    }
    let stored = &writers[newcomer].pad;
    assert!(closed.pad.iter().all(|(number, text)| stored.get(number) == Some(text)), "a saved line is lost");
    for (number, writer) in writers.iter().enumerate() {
        assert_eq!(&writer.pad, stored, "each socket gets each line");
        let prefix = format!("{round}.{number}.");
        let own: Vec<_> = stored.values().filter(|text| text.starts_with(&prefix)).cloned().collect();
        let count = if number == newcomer { own.len().min(BURST) } else { BURST };
        assert_eq!(own, burst(round, number)[..count], "each line once, and in order");
    }
}

#[tokio::test]
async fn sockets_and_lines_outlast_kills_and_a_rolling_restart_on_raft() {
    play(None).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn sockets_and_lines_outlast_kills_and_a_rolling_restart_on_redis() {
    play(Some(&RedisServer::start(&["--appendonly", "yes"]))).await;
}

#[tokio::test]
async fn piped_input_gets_all_its_answers() {
    let folder = tempfile::tempdir().expect("a folder");
    let address = free_address();
    let mut server = serve(folder.path(), address, "memory");
    server.shows("serving").await;
    for (input, expected) in [
        ("shopping\nmilk\n".to_owned(), "opened\n1 milk\n"),
        ("shopping\r\n\r\ntea".to_owned(), "opened\n1 milk\n2 \n3 tea\n"),
        (format!("other\n{}", "x".repeat(1024) + "é"), "opened\nerror: a line has at most 1024 bytes\n"),
    ] {
        assert_eq!(pipe(address, &input).await, expected);
    }
}
