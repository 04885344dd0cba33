//! Three etcd servers, and a driver program that uses etcd's native client.

use std::{
    net::TcpListener,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use serde_json::Value;
use tempfile::TempDir;

const SERVERS: usize = 3;
const DRIVER: &str = "target/release/etcd_driver";
/// Timeout for cluster formation.
const START_MAX: Duration = Duration::from_secs(30);
/// Poll interval during cluster formation.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// An etcd cluster, killed on drop.
#[derive(Debug)]
pub struct Etcd {
    servers: Vec<Option<Child>>,
    peers: Vec<String>,
    clients: Vec<String>,
    flags: &'static [&'static str],
    folder: TempDir,
}

impl Etcd {
    /// Starts the servers with default settings and waits for a leader. Prints a notice and returns `None` if etcd or
    /// the driver is unavailable.
    pub fn start() -> Option<Self> {
        build_driver().inspect_err(|problem| eprintln!("etcd takes no part: {problem}")).ok()?;
        let etcd = Self::without_driver(&[])?;
        etcd.leader();
        Some(etcd)
    }

    /// Starts the servers with `flags`, for use over HTTP. Does not wait for a leader.
    pub fn without_driver(flags: &'static [&'static str]) -> Option<Self> {
        let listeners: Vec<TcpListener> =
            (0..SERVERS * 2).map(|_| TcpListener::bind("127.0.0.1:0").expect("a free port")).collect();
        let mut peers: Vec<String> =
            listeners.iter().map(|listener| format!("http://{}", listener.local_addr().expect("an address"))).collect();
        drop(listeners);
        let clients = peers.split_off(SERVERS);
        let folder = tempfile::tempdir().expect("a temporary folder");
        let mut etcd = Self { servers: Vec::new(), peers, clients, flags, folder };
        for number in 0..SERVERS {
            let server = etcd.spawn(number);
            let server = server.inspect_err(|error| eprintln!("etcd takes no part: {error}: install etcd-server"));
            etcd.servers.push(Some(server.ok()?));
        }
        Some(etcd)
    }

    /// A server's URL for clients.
    pub fn url(&self, number: usize) -> &str {
        &self.clients[number]
    }

    pub fn data_directory(&self, number: usize) -> PathBuf {
        self.folder.path().join(number.to_string())
    }

    /// Builds a driver command for all servers, with extra arguments.
    pub fn driver(&self, mode: &str, further: &[String]) -> Command {
        let mut command = Command::new(driver_file(DRIVER));
        command.args([mode, &self.clients.join(",")]).args(further);
        command
    }

    /// Builds a driver command for all servers except `left_out`.
    pub fn driver_beside(&self, left_out: usize, mode: &str) -> Command {
        let mut endpoints = self.clients.clone();
        endpoints.remove(left_out);
        let mut command = Command::new(driver_file(DRIVER));
        command.args([mode, &endpoints.join(",")]);
        command
    }

    /// Returns the leader's index, once all servers agree on the leader and the applied index.
    pub fn leader(&self) -> usize {
        let deadline = Instant::now() + START_MAX;
        loop {
            match answer(&mut self.driver("leader", &[])) {
                Ok(leader) => return serde_json::from_value(leader).expect("a number"),
                Err(problem) => assert!(Instant::now() < deadline, "etcd is no cluster: {problem}"),
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Kills a server with SIGKILL.
    pub fn kill(&mut self, number: usize) {
        if let Some(mut server) = self.servers[number].take() {
            let _ = server.kill();
            let _ = server.wait();
        }
    }

    /// Restarts the killed servers with their existing data.
    pub fn restart(&mut self) {
        for number in 0..SERVERS {
            if self.servers[number].is_none() {
                self.servers[number] = Some(self.spawn(number).expect("etcd starts again"));
            }
        }
    }

    /// The PIDs of the running servers.
    pub fn processes(&self) -> Vec<u32> {
        self.servers.iter().flatten().map(Child::id).collect()
    }

    fn spawn(&self, number: usize) -> std::io::Result<Child> {
        let (peer, client) = (&self.peers[number], &self.clients[number]);
        let members: Vec<String> =
            self.peers.iter().enumerate().map(|(number, peer)| format!("etcd-{number}={peer}")).collect();
        Command::new("etcd")
            .args(["--name", &format!("etcd-{number}"), "--data-dir"])
            .arg(self.data_directory(number))
            .args(self.flags)
            .args(["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer])
            .args(["--listen-client-urls", client, "--advertise-client-urls", client])
            .args(["--initial-cluster", &members.join(","), "--initial-cluster-state", "new"])
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
    }
}

impl Drop for Etcd {
    fn drop(&mut self) {
        for number in 0..self.servers.len() {
            self.kill(number);
        }
    }
}

/// Runs the driver and parses its JSON output. On failure, returns its stderr.
pub fn answer(command: &mut Command) -> Result<Value, String> {
    let output = command.output().map_err(|error| error.to_string())?;
    serde_json::from_slice(&output.stdout).map_err(|_| String::from_utf8_lossy(&output.stderr).into_owned())
}

/// The path of a file in the separate `etcd_driver` package.
fn driver_file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).with_file_name("etcd_driver").join(name)
}

fn build_driver() -> Result<(), String> {
    let built = Command::new(env!("CARGO"))
        .args(["build", "--release", "--quiet", "--locked", "--manifest-path"])
        .arg(driver_file("Cargo.toml"))
        .env_remove("CARGO_TARGET_DIR")
        .status()
        .map_err(|error| format!("cargo cannot be run: {error}"))?;
    if !built.success() {
        return Err("its driver cannot be built: install protobuf-compiler".to_owned());
    }
    Ok(())
}
