//! Real `roomraft node` processes on free loopback ports, with throwaway data; killed when dropped.

use std::{
    fs::File,
    net::SocketAddr,
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
    sync::LazyLock,
    time::Duration,
};

use nix::sys::signal::Signal;
use roomraft::quic::ClusterSecret;
use serde_json::Value;

use super::{
    command::binary,
    lan::Machine,
    network::{FAR_HOST, Network},
    ports::free_address,
    signals::send,
    wait::{DEADLINE, poll, until},
};

/// Environment variable that carries the node's arguments when a test function runs in place of the `roomraft` binary.
pub const ARGUMENTS: &str = "TEST_NODE";

/// The cluster secret of a [`Cluster`], and of any node on Redis.
const SECRET: &str = "a secret of these tests alone";
/// The operators' token for [`SECRET`].
static TOKEN: LazyLock<String> = LazyLock::new(|| ClusterSecret::parse(SECRET).expect("a secret").ops_token());

/// A test node with its addresses, its data directory and its process, if running.
pub struct Node {
    /// An empty id selects the default one.
    pub server_id: String,
    pub listen: String,
    pub gateway: String,
    pub ops: String,
    /// The node's data directory. An empty path selects the default directory.
    pub data_dir: PathBuf,
    /// The `roomraft` subcommand to run: `node` or `dev`. A game's binary takes none.
    command: Option<&'static str>,
    arguments: Vec<String>,
    variables: Vec<(String, String)>,
    /// Failpoint configuration in the syntax of the `fail` crate.
    pub failpoints: String,
    /// Binary to run instead of the current build. Takes effect at the node's next start.
    pub program: Option<PathBuf>,
    /// Name of an `#[ignore]`d test function to run as the node's process instead of `roomraft`.
    stand_in: Option<&'static str>,
    /// A command that sets limits and then executes its remaining arguments.
    wrapper: Vec<String>,
    log: PathBuf,
    child: Option<Child>,
}

impl Node {
    /// Configures a Raft node without starting it.
    pub fn new(folder: &Path, server_id: &str) -> Self {
        let address = || free_address().to_string();
        Self {
            server_id: server_id.to_owned(),
            listen: address(),
            gateway: address(),
            ops: address(),
            data_dir: folder.join(server_id),
            command: Some("node"),
            arguments: Vec::new(),
            variables: Vec::new(),
            failpoints: String::new(),
            program: None,
            stand_in: None,
            wrapper: Vec::new(),
            log: folder.join(format!("{server_id}.log")),
            child: None,
        }
    }

    /// Configures a node that runs `roomraft dev`.
    pub fn dev(folder: &Path) -> Self {
        let mut node = Self::new(folder, "dev");
        node.command = Some("dev");
        node
    }

    /// Runs a game that uses `Game::from_args` instead of `roomraft node`.
    pub fn with_game(mut self, program: &Path) -> Self {
        (self.command, self.program) = (None, Some(program.to_owned()));
        self
    }

    /// Adds command-line arguments.
    pub fn with(mut self, arguments: &[&str]) -> Self {
        self.arguments.extend(arguments.iter().map(|argument| (*argument).to_owned()));
        self
    }

    /// Adds an environment variable.
    pub fn with_variable(mut self, name: &str, value: &str) -> Self {
        self.set_variable(name, value);
        self
    }

    /// Sets an environment variable, which takes effect at the node's next start.
    pub fn set_variable(&mut self, name: &str, value: &str) {
        self.variables.push((name.to_owned(), value.to_owned()));
    }

    /// Sets the process's wall clock ahead, from its next start. Needs faketime.
    pub fn set_clock_ahead(&mut self, minutes: u32) {
        let library =
            Command::new("faketime").args(["-m", "now", "printenv", "LD_PRELOAD"]).output().expect("faketime");
        self.set_variable("LD_PRELOAD", String::from_utf8_lossy(&library.stdout).trim());
        self.set_variable("FAKETIME", &format!("+{minutes}m"));
        self.set_variable("FAKETIME_DONT_FAKE_MONOTONIC", "1");
    }

    /// Returns the value of a flag that was added with [`with`](Self::with).
    pub fn flag(&self, name: &str) -> Option<&str> {
        self.arguments.windows(2).find(|pair| pair[0] == name).map(|pair| pair[1].as_str())
    }

    /// Removes a flag and its value.
    pub fn remove_flag(&mut self, name: &str) {
        let place = self.arguments.iter().position(|argument| argument == name).expect("that flag");
        self.arguments.drain(place..place + 2);
    }

    /// Returns the configured value of an environment variable.
    pub fn variable(&self, name: &str) -> Option<&str> {
        self.variables.iter().rfind(|(given, _)| given == name).map(|(_, value)| value.as_str())
    }

    /// Sets the process's limit on open files.
    pub fn with_open_files(mut self, count: u32) -> Self {
        self.wrapper = ["sh", "-c", r#"ulimit -n "$0" && exec "$@""#, &count.to_string()].map(String::from).into();
        self
    }

    /// Sets the process's working directory.
    pub fn run_in(&mut self, folder: &Path) {
        self.wrapper = ["sh", "-c", r#"cd "$0" && exec "$@""#, &folder.display().to_string()].map(String::from).into();
    }

    /// Sends the process's standard error to this file instead of its log.
    pub fn send_errors_to(&mut self, file: &Path) {
        self.wrapper = ["sh", "-c", r#"exec "$@" 2>"$0""#, &file.display().to_string()].map(String::from).into();
    }

    /// Puts the data directory on a file system of this size, which ends with the process. Needs user namespaces.
    pub fn set_disk_size(&mut self, bytes: u64) {
        let script = format!(r#"mkdir -p "$0" && mount -t tmpfs -o size={bytes} tmpfs "$0" && exec "$@""#);
        let data_dir = self.data_dir.display().to_string();
        self.wrapper =
            ["unshare", "--map-root-user", "--mount", "sh", "-c", &script, &data_dir].map(String::from).into();
    }

    /// Shows the process a cgroup with this memory limit, which nothing enforces. Needs user namespaces.
    pub fn set_memory_limit(&mut self, bytes: u64) {
        let script = r#"mount -t tmpfs tmpfs /sys/fs/cgroup && echo "$0" > /sys/fs/cgroup/memory.max && exec "$@""#;
        self.wrapper =
            ["unshare", "--map-root-user", "--mount", "sh", "-c", script, &bytes.to_string()].map(String::from).into();
    }

    /// Empties the process's `/proc/self/status`, which some sandboxes show only in part. Needs user namespaces.
    pub fn hide_process_status(&mut self) {
        let script = r#"mount --bind /dev/null "/proc/$$/status" && exec "$@""#;
        self.wrapper = ["unshare", "--map-root-user", "--mount", "sh", "-c", script, "sh"].map(String::from).into();
    }

    /// Runs an ignored test of this test binary instead of `roomraft`. The test receives the arguments in
    /// [`ARGUMENTS`], one per line.
    pub fn serve_by(&mut self, test: &'static str) {
        self.stand_in = Some(test);
    }

    /// Copies the node's flags to environment variables, for games that do not parse flags. Each flag must have a
    /// value.
    pub fn set_flags_as_variables(&mut self) {
        for pair in self.flags().chunks(2) {
            let name = pair[0].trim_start_matches('-').replace('-', "_").to_uppercase();
            self.set_variable(&format!("ROOMRAFT_{name}"), &pair[1]);
        }
    }

    fn flags(&self) -> Vec<String> {
        let data_dir = self.data_dir.display().to_string();
        let mut own = vec!["--gateway", &self.gateway, "--ops", &self.ops];
        if self.command != Some("dev") {
            own.extend(["--listen", &self.listen]);
            if !self.server_id.is_empty() {
                own.extend(["--server-id", &self.server_id]);
            }
        }
        if !data_dir.is_empty() {
            own.extend(["--data-dir", &data_dir]);
        }
        own.into_iter().map(str::to_owned).chain(self.arguments.iter().cloned()).collect()
    }

    /// Starts the process, with stdout and stderr appended to its log.
    pub fn start(&mut self) {
        let log = File::options().create(true).append(true).open(&self.log).expect("a log file");
        let arguments = self.flags();
        let binary = self.program.clone().unwrap_or_else(|| match self.stand_in {
            None => binary(),
            Some(_) => std::env::current_exe().expect("this test's binary"),
        });
        let mut command = match self.wrapper.split_first() {
            None => Command::new(binary),
            Some((program, arguments)) => {
                let mut wrapper = Command::new(program);
                wrapper.args(arguments).arg(binary);
                wrapper
            }
        };
        match self.stand_in {
            None => command.args(self.command).args(arguments),
            Some(test) => {
                command.args([test, "--exact", "--ignored", "--nocapture"]).env(ARGUMENTS, arguments.join("\n"))
            }
        };
        let mut settings = self.arguments.iter().chain(self.variables.iter().map(|(name, _)| name));
        if settings.any(|setting| setting == "--redis-url" || setting == "ROOMRAFT_REDIS_URL") {
            command.env("ROOMRAFT_SECRET", SECRET);
            // A `RedisServer` has no append-only file, so that a restart empties it.
            command.env("ROOMRAFT_REDIS_ACCEPT_NO_AOF", "true");
        }
        let child = command
            .env("FAILPOINTS", &self.failpoints)
            .envs(self.variables.iter().map(|(name, value)| (name, value)))
            .stdin(Stdio::null())
            .stdout(log.try_clone().expect("a second handle"))
            .stderr(log)
            .spawn()
            .expect("the built binary starts");
        self.child = Some(child);
    }

    /// Waits until the node is ready for players.
    pub async fn ready(&self) {
        until(&format!("readiness of {}", self.server_id), || async {
            self.http("/readyz").await.map_err(|error| format!("{error}; its log:\n{}", self.log_tail()))
        })
        .await;
    }

    /// Sends a GET to the ops listener and returns the body as JSON. Fails on an error status.
    pub async fn http(&self, path: &str) -> Result<Value, String> {
        get(&self.ops, path, self.token()).await
    }

    /// The operators' token.
    pub fn token(&self) -> &str {
        self.variable("ROOMRAFT_OPS_TOKEN").map_or(&TOKEN, str::trim)
    }

    /// Returns the node's response to `GET /status`.
    pub async fn status(&self) -> Result<Value, String> {
        self.http("/status").await
    }

    /// Returns the room list from `GET /rooms`.
    pub async fn rooms(&self) -> Result<Vec<Value>, String> {
        let answer = self.http("/rooms?limit=1000000").await?;
        answer["rooms"].as_array().cloned().ok_or_else(|| format!("no rooms in {answer}"))
    }

    /// Whether this node is actually running the room, regardless of the owner recorded in the registry.
    pub async fn runs(&self, room_id: &str) -> Result<bool, String> {
        Ok(self.http(&format!("/rooms/{room_id}")).await?["runsHere"] == true)
    }

    /// Returns the version of a room's snapshot. A room that has no snapshot is lost if its server dies.
    pub async fn snapshot_version(&self, room_id: &str) -> Result<u64, String> {
        let rooms = self.rooms().await?;
        let room = rooms.iter().find(|room| room["roomId"] == room_id);
        room.and_then(|room| room["snapshotVersion"].as_u64()).ok_or_else(|| format!("no snapshot of {room_id}"))
    }

    pub fn is_running(&self) -> bool {
        self.child.is_some()
    }

    /// Returns the id of the node's process, if there is one.
    pub fn process(&self) -> Option<u32> {
        self.child.as_ref().map(Child::id)
    }

    /// Sends a signal. For SIGSTOP, waits until the process has stopped.
    pub fn signal(&self, signal: Signal) {
        if let Some(child) = &self.child {
            send(child, signal);
        }
    }

    /// Sends SIGKILL and waits for the process to exit.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            child.kill().expect("kill");
            child.wait().expect("exit");
        }
    }

    /// Whether the process has ended by itself since it was started.
    pub fn has_exited(&mut self) -> bool {
        self.child.take_if(|child| child.try_wait().expect("a process of ours").is_some()).is_some()
    }

    /// Waits for the process to exit.
    pub async fn exit(&mut self) -> ExitStatus {
        self.exit_within(DEADLINE).await
    }

    /// Like [`exit`](Self::exit), with another time limit.
    pub async fn exit_within(&mut self, limit: Duration) -> ExitStatus {
        let child = self.child.as_mut().expect("a started node");
        let server_id = self.server_id.clone();
        let cell = std::cell::RefCell::new(child);
        let status = poll(&format!("exit of {server_id}"), limit, Duration::from_millis(10), || {
            let status = cell.borrow_mut().try_wait().expect("a process of ours");
            async move { status.ok_or("it still runs") }
        })
        .await;
        self.child = None;
        status
    }

    /// Returns the node's output so far, including earlier runs.
    pub fn log(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }

    /// Returns the last 20 lines of the log.
    pub fn log_tail(&self) -> String {
        let log = self.log();
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(20)..].join("\n")
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("--- {} printed:\n{}", self.server_id, self.log_tail());
        }
        self.kill();
    }
}

/// Like [`Node::http`], for a task that has only the address.
pub async fn http(ops: &str, path: &str) -> Result<Value, String> {
    get(ops, path, &TOKEN).await
}

async fn get(ops: &str, path: &str, token: &str) -> Result<Value, String> {
    let request = ureq::get(format!("http://{ops}{path}")).header("x-roomraft-token", token);
    tokio::task::spawn_blocking(move || {
        let mut response = request.call().map_err(|error| error.to_string())?;
        let text = response.body_mut().read_to_string().map_err(|error| error.to_string())?;
        Ok(serde_json::from_str(&text).unwrap_or(Value::String(text)))
    })
    .await
    .expect("the request does not panic")
}

/// Nodes that share a peer list, a secret and a temporary directory.
pub struct Cluster {
    pub nodes: Vec<Node>,
    pub folder: tempfile::TempDir,
    arguments: Vec<String>,
}

impl Cluster {
    /// Configures `count` nodes `s1`, `s2`, … with extra `arguments`, without starting them.
    pub fn new(count: usize, arguments: &[&str]) -> Self {
        let folder = tempfile::tempdir().expect("a throwaway folder");
        let nodes: Vec<Node> = (1..=count).map(|n| Node::new(folder.path(), &format!("s{n}"))).collect();
        let peers: Vec<String> = nodes.iter().map(|node| node.listen.clone()).collect();
        Self::of(nodes, folder, &peers, arguments)
    }

    /// Like `new`, but on a network that can be partitioned.
    pub async fn on_a_network(count: usize, arguments: &[&str]) -> (Self, Network) {
        let folder = tempfile::tempdir().expect("a throwaway folder");
        let nodes: Vec<Node> = (1..=count).map(|n| Node::new(folder.path(), &format!("s{n}"))).collect();
        let listening: Vec<SocketAddr> = nodes.iter().map(|node| node.listen.parse().expect("an address")).collect();
        let (network, proxies) = Network::start(&listening).await;
        let peers: Vec<String> = proxies.iter().map(ToString::to_string).collect();
        let nodes = nodes.into_iter().zip(&peers).map(|(node, proxy)| node.with(&["--advertise", proxy])).collect();
        (Self::of(nodes, folder, &peers, arguments), network)
    }

    /// Like `new`, but adds `round_trip` of latency to Raft and relay traffic.
    pub async fn far_apart(count: usize, round_trip: Duration, arguments: &[&str]) -> (Self, Network) {
        let folder = tempfile::tempdir().expect("a throwaway folder");
        let (mut nodes, mut peers, mut sockets) = (Vec::new(), Vec::new(), Vec::new());
        for number in 1..=count {
            let node = Node::new(folder.path(), &format!("s{number}"));
            let (listen, relay): (SocketAddr, _) = (node.listen.parse().expect("an address"), free_address());
            let proxy = format!("{FAR_HOST}:{}", listen.port());
            nodes.push(node.with(&["--advertise", &proxy, "--relay", &relay.to_string()]));
            peers.push(proxy);
            sockets.extend([listen, relay]);
        }
        (Self::of(nodes, folder, &peers, arguments), Network::slow(&sockets, round_trip).await)
    }

    /// Like `new`, with each node on a machine of its own. Gateways relay, and never redirect.
    pub fn on_machines(machines: &[Machine], arguments: &[&str]) -> Self {
        let folder = tempfile::tempdir().expect("a throwaway folder");
        let mut nodes = Vec::new();
        for (number, machine) in (1..).zip(machines) {
            let mut node = Node::new(folder.path(), &format!("s{number}"));
            [node.listen, node.gateway, node.ops] = [7400, 3000, 9400].map(|port| format!("{}:{port}", machine.ip()));
            node.wrapper = machine.enter();
            nodes.push(node.with(&["--redirect", "never"]));
        }
        let peers: Vec<String> = nodes.iter().map(|node| node.listen.clone()).collect();
        Self::of(nodes, folder, &peers, arguments)
    }

    fn of(nodes: Vec<Node>, folder: tempfile::TempDir, peers: &[String], arguments: &[&str]) -> Self {
        std::fs::write(folder.path().join("secret"), format!("{SECRET}\n")).expect("a secret file");
        let secret = folder.path().join("secret").display().to_string();
        let mut common = vec!["--peers".to_owned(), peers.join(","), "--secret-file".to_owned(), secret];
        // With a public address, nodes redirect the clients that support redirects, and relay for all other clients.
        if !arguments.contains(&"--public-address") {
            common.extend(["--public-address", "127.0.0.1"].map(str::to_owned));
        }
        common.extend(arguments.iter().map(|argument| (*argument).to_owned()));
        let mut cluster = Self { nodes: Vec::new(), folder, arguments: common };
        for node in nodes {
            cluster.nodes.push(node.with(&cluster.common()));
        }
        cluster
    }

    /// Starts a cluster and waits until every node is ready.
    pub async fn started(count: usize, arguments: &[&str]) -> Self {
        let mut cluster = Self::new(count, arguments);
        cluster.start().await;
        cluster
    }

    /// Starts all stopped nodes and waits until every node is ready.
    pub async fn start(&mut self) {
        for node in self.nodes.iter_mut().filter(|node| !node.is_running()) {
            node.start();
        }
        for node in &self.nodes {
            node.ready().await;
        }
    }

    /// Waits until every running node has its two witnesses for fast failover.
    pub async fn witnessed(&self) {
        for node in self.nodes.iter().filter(|node| node.is_running()) {
            super::witnesses::until_watched(node).await;
        }
    }

    /// Configures another node with the same peers and secret, without starting it.
    pub fn another(&self, server_id: &str) -> Node {
        Node::new(self.folder.path(), server_id).with(&self.common())
    }

    fn common(&self) -> Vec<&str> {
        self.arguments.iter().map(String::as_str).collect()
    }

    /// Waits until the running nodes agree on a leader, and returns its index.
    pub async fn leader(&self) -> usize {
        until("one leader that all running nodes name", || async {
            let mut named = Vec::new();
            for node in self.nodes.iter().filter(|node| node.is_running()) {
                named.push(node.status().await?["leader"].clone());
            }
            let place = self.nodes.iter().position(|node| Some(node.server_id.as_str()) == named[0].as_str());
            match place {
                Some(place) if self.nodes[place].is_running() && named.iter().all(|name| *name == named[0]) => {
                    Ok(place)
                }
                _ => Err(format!("{named:?}")),
            }
        })
        .await
    }

    /// Returns the index of a running node other than the leader.
    pub async fn follower(&self) -> usize {
        let leader = self.leader().await;
        (0..self.nodes.len()).find(|place| *place != leader && self.nodes[*place].is_running()).expect("a follower")
    }

    /// Returns the gateway addresses of the running nodes.
    pub fn gateways(&self) -> Vec<String> {
        self.nodes.iter().filter(|node| node.is_running()).map(|node| node.gateway.clone()).collect()
    }

    /// Returns the first running node.
    pub fn any(&self) -> &Node {
        self.nodes.iter().find(|node| node.is_running()).expect("a running node")
    }
}
