//! Temporary Redis servers on free ports, killed on drop.

use std::{
    path::Path,
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use nix::sys::signal::Signal;
use tempfile::TempDir;

use super::{ports::free_port, signals::send};

/// Startup timeout.
const PATIENCE: Duration = Duration::from_secs(30);
/// Limit on start attempts, since a port may already be in use.
const STARTS_MAX: usize = 10;

/// Whether `redis-server` is installed.
pub fn is_installed() -> bool {
    Command::new("redis-server").arg("--version").stdout(Stdio::null()).status().is_ok_and(|status| status.success())
}

/// A `redis-server` process with its own temporary directory.
pub struct RedisServer {
    pub port: u16,
    process: Child,
    folder: TempDir,
    arguments: Vec<String>,
}

impl RedisServer {
    /// Starts a server with extra arguments and waits until it responds.
    pub fn start(arguments: &[&str]) -> Self {
        Self::start_with(|_, _| arguments.iter().map(ToString::to_string).collect())
    }

    /// Like `start`, but builds the arguments from the directory and port. Retries on a new port if startup fails.
    pub fn start_with(arguments: impl Fn(&Path, u16) -> Vec<String>) -> Self {
        for _ in 0..STARTS_MAX {
            let (port, folder) = (free_port(), tempfile::tempdir().unwrap());
            let arguments = arguments(folder.path(), port);
            let process = spawn(port, folder.path(), &arguments);
            let mut server = Self { port, process, folder, arguments };
            if server.answers() {
                return server;
            }
        }
        panic!("redis-server ends at once, on whichever port: its arguments may be wrong")
    }

    pub fn pid(&self) -> u32 {
        self.process.id()
    }

    pub fn url(&self) -> String {
        format!("redis://127.0.0.1:{}", self.port)
    }

    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Runs a command with `redis-cli` and returns its output.
    pub fn cli(&self, arguments: &[&str]) -> String {
        let mut command = Command::new("redis-cli");
        command.args(["-p", &self.port.to_string()]);
        if let Some(place) = self.arguments.iter().position(|argument| argument == "--requirepass") {
            command.env("REDISCLI_AUTH", &self.arguments[place + 1]);
        }
        if self.arguments.iter().any(|argument| argument == "--tls-port") {
            command.args(["--tls", "--insecure"]);
        }
        command.args(arguments);
        let output = command.output().unwrap();
        // Connection errors go to stderr.
        String::from_utf8(output.stdout).unwrap() + &String::from_utf8_lossy(&output.stderr)
    }

    /// Repeats a command until its reply contains `text`.
    pub fn wait_for(&self, command: &[&str], text: &str) {
        let deadline = Instant::now() + Duration::from_mins(1);
        loop {
            let reply = self.cli(command);
            if reply.contains(text) {
                return;
            }
            assert!(Instant::now() < deadline, "{command:?} does not give {text:?}, but {reply:?}");
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// Returns a statistic from Redis's `INFO`, or 0 if it is not listed. For a command entry such as
    /// `cmdstat_publish`, returns the number of calls.
    pub fn statistic(&self, name: &str) -> f64 {
        let info = self.cli(&["info", "stats", "cpu", "commandstats"]);
        let value = info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':')?.split(',').next());
        value.map_or(0.0, |value| value.trim().trim_start_matches("calls=").parse().unwrap())
    }

    /// Sends a signal. For SIGSTOP, waits until the process has stopped.
    pub fn signal(&self, signal: Signal) {
        send(&self.process, signal);
    }

    /// Restarts the server with the same port and data, after [`kill`](Self::kill).
    pub fn restart(&mut self) {
        self.process = spawn(self.port, self.folder.path(), &self.arguments);
        assert!(self.answers(), "redis-server starts again on port {}", self.port);
    }

    /// Kills the server with SIGKILL.
    pub fn kill(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }

    /// Waits until the server responds. Returns `false` if it exits first.
    fn answers(&mut self) -> bool {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let answer = self.cli(&["ping"]);
            let has_ended = self.process.try_wait().unwrap().is_some();
            if has_ended || answer.contains("PONG") || answer.contains("NOAUTH") {
                return !has_ended;
            }
            let log = || std::fs::read_to_string(self.folder().join("log")).unwrap_or_default();
            assert!(Instant::now() < deadline, "redis-server does not answer, but {answer:?}: {}", log());
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

impl Drop for RedisServer {
    fn drop(&mut self) {
        self.kill();
    }
}

fn spawn(port: u16, folder: &Path, arguments: &[String]) -> Child {
    let mut command = Command::new("redis-server");
    if arguments.iter().any(|argument| argument == "--sentinel") {
        // A Sentinel keeps its state in its configuration file.
        let file = folder.join("sentinel.conf");
        std::fs::write(&file, "").unwrap();
        command.arg(file);
    }
    command
        .args(["--port", &port.to_string(), "--bind", "127.0.0.1", "--save", "", "--dir"])
        .arg(folder)
        .args(arguments)
        .stdout(std::fs::File::options().create(true).append(true).open(folder.join("log")).unwrap())
        .stderr(Stdio::null())
        .spawn()
        .expect("redis-server starts: install it, as tests/run does")
}

fn cluster_node() -> RedisServer {
    RedisServer::start_with(|_, _| {
        // The default bus port (port + 10,000) may be in use.
        let bus = free_port().to_string();
        let fixed = ["--cluster-enabled", "yes", "--cluster-node-timeout", "2000", "--cluster-port"];
        fixed.map(str::to_owned).into_iter().chain([bus]).collect()
    })
}

/// A Redis Cluster of three masters with a replica each.
pub struct RedisCluster {
    pub servers: Vec<RedisServer>,
}

impl RedisCluster {
    pub fn start() -> Self {
        Self::of((0..6).map(|_| cluster_node()).collect())
    }

    /// Forms a cluster of six empty servers.
    pub fn of(servers: Vec<RedisServer>) -> Self {
        let addresses = servers.iter().map(|server| format!("127.0.0.1:{}", server.port));
        let created = Command::new("redis-cli")
            .args(["--cluster", "create"])
            .args(addresses)
            .args(["--cluster-replicas", "1", "--cluster-yes"])
            .output()
            .unwrap();
        assert!(created.status.success(), "{}", String::from_utf8_lossy(&created.stdout));
        for server in &servers {
            server.wait_for(&["cluster", "info"], "cluster_state:ok");
        }
        Self { servers }
    }

    /// Adds a master without a replica, and gives it its share of the slots with `redis-cli`.
    pub fn add_master(&mut self) {
        let (first, new) = (&self.servers[0], cluster_node());
        let address = format!("127.0.0.1:{}", first.port);
        let added = new.cli(&["--cluster", "add-node", &format!("127.0.0.1:{}", new.port), &address]);
        assert!(added.contains("New node added"), "{added}");
        let id = new.cli(&["cluster", "myid"]);
        self.servers.iter().for_each(|server| server.wait_for(&["cluster", "nodes"], id.trim()));
        new.wait_for(&["cluster", "info"], "cluster_state:ok");
        new.wait_for(&["--cluster", "check", &address], "All nodes agree");
        let moved = new.cli(&["--cluster", "rebalance", &address, "--cluster-use-empty-masters"]);
        assert!(new.cli(&["--cluster", "info", &address]).matches("4096 slots").count() == 4, "{moved}");
        self.servers.push(new);
    }

    /// Prevents automatic failover by raising the node timeout to an hour.
    pub fn never_fails_over(&self) {
        for server in &self.servers {
            server.cli(&["config", "set", "cluster-node-timeout", "3600000"]);
        }
    }

    /// Returns the index of the master that owns `key`.
    pub fn owner(&self, key: &str) -> usize {
        let slot: u32 = self.servers[0].cli(&["cluster", "keyslot", key]).trim().parse().unwrap();
        let owns = |server: &&RedisServer| {
            let nodes = server.cli(&["cluster", "nodes"]);
            let own = nodes.lines().find(|line| line.contains("myself") && line.contains("master"));
            own.is_some_and(|line| {
                line.split(' ')
                    .skip(8)
                    .filter(|range| !range.starts_with('['))
                    .filter_map(|range| range.split_once('-'))
                    .any(|(first, last)| (first.parse::<u32>().unwrap()..=last.parse().unwrap()).contains(&slot))
            })
        };
        self.servers.iter().position(|server| owns(&server)).expect("the slot has an owner")
    }

    pub fn urls(&self) -> Vec<String> {
        self.servers.iter().map(RedisServer::url).collect()
    }
}
