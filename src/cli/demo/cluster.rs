//! The demo's nodes: processes of this binary, on free loopback ports and with temporary data.

use std::{
    fs::File,
    io::{Error, Result},
    net::{TcpListener, UdpSocket},
    ops::Range,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use rand::seq::SliceRandom;
use tempfile::TempDir;
use tokio::{
    io::{AsyncBufReadExt, BufReader, Lines},
    process::{Child, ChildStdout, Command},
    time::{Instant, timeout},
};

use super::page::Place;
use crate::{platform::process, quic::ClusterSecret, util::task::try_join_all};

/// Timeout for nodes to become ready, and for a node to stop gracefully.
const READY_TIME: Duration = Duration::from_mins(1);
/// Below those that the system hands out, or another program could get one before its node has bound it.
const PORTS: Range<u16> = 21_000..32_768;

/// One node process. Dropping it kills the process.
#[derive(Debug)]
pub(super) struct Node {
    pub(super) server_id: String,
    pub(super) gateway: String,
    pub(super) ops: String,
    /// The peer, gateway and ops ports.
    ports: [u16; 3],
    log: PathBuf,
    child: Child,
    output: Lines<BufReader<ChildStdout>>,
}

/// The demo's nodes and their temporary directory, which is deleted on drop.
#[derive(Debug)]
pub(super) struct Cluster {
    pub(super) nodes: Vec<Node>,
    pub(super) folder: TempDir,
    /// The subcommand and arguments shared by all nodes.
    program: Vec<String>,
    peers: String,
}

impl Cluster {
    /// Creates the temporary directory without starting any node.
    pub(super) fn new() -> Result<Self> {
        let folder = tempfile::Builder::new().prefix("roomraft-demo-").tempdir()?;
        Ok(Self { nodes: Vec::new(), folder, program: Vec::new(), peers: String::new() })
    }

    /// Starts `count` nodes and waits until all are ready. Returns the time since the last node was spawned. `program`
    /// is the subcommand that runs a node, followed by its arguments.
    pub(super) async fn start(&mut self, count: usize, program: &[String]) -> Result<Duration> {
        let folder = self.folder.path();
        std::fs::write(folder.join("secret"), ClusterSecret::generate())?;
        let ports = free_ports(count)?;
        let peers: Vec<String> = ports.iter().map(|[listen, ..]| address(*listen)).collect();
        self.program = program.to_vec();
        self.peers = peers.join(",");
        for (number, ports) in ports.iter().enumerate() {
            let node = Node::start(folder, &format!("s{}", number + 1), *ports, program, &self.peers)?;
            self.nodes.push(node);
        }
        let started = Instant::now();
        // All at once: if one has ended, the others would wait for it, and hide the cause.
        try_join_all(self.nodes.iter_mut().map(|node| node.ready(started + READY_TIME))).await?;
        Ok(started.elapsed())
    }

    /// Returns the addresses of all nodes, including killed ones.
    pub(super) fn places(&self) -> Vec<Place> {
        let place = |node: &Node| Place {
            server_id: node.server_id.clone(),
            gateway: node.gateway.clone(),
            ops: node.ops.clone(),
        };
        self.nodes.iter().map(place).collect()
    }

    /// The nodes that have not been killed.
    pub(super) fn living(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|node| node.child.id().is_some())
    }

    /// Returns the gateway addresses of the running nodes.
    pub(super) fn gateways(&self) -> Vec<String> {
        self.living().map(|node| node.gateway.clone()).collect()
    }

    /// Kills a node with SIGKILL and waits for it to exit.
    pub(super) async fn kill(&mut self, server_id: &str) -> Result<()> {
        match self.nodes.iter_mut().find(|node| node.server_id == server_id) {
            Some(node) => node.child.kill().await,
            None => Err(Error::other(format!("there is no node {server_id}"))),
        }
    }

    /// Starts the killed nodes again, and waits until each serves players.
    pub(super) async fn revive(&mut self) -> Result<()> {
        for node in self.nodes.iter_mut().filter(|node| node.child.id().is_none()) {
            *node = Node::start(self.folder.path(), &node.server_id, node.ports, &self.program, &self.peers)?;
            node.ready(Instant::now() + READY_TIME).await?;
        }
        Ok(())
    }

    /// Stops a node gracefully and restarts it with `program`.
    pub(super) async fn restart(&mut self, place: usize, program: &[String]) -> Result<()> {
        let node = self.nodes.get_mut(place).ok_or_else(|| Error::other("there is no such node"))?;
        process::terminate(node.child.id().ok_or_else(|| Error::other("the node has ended already"))?)?;
        let ended = timeout(READY_TIME, node.child.wait()).await.map_err(|_| Error::other("the node does not stop"))?;
        if !ended?.success() {
            return Err(Error::other(format!("{} did not stop cleanly: {}", node.server_id, node.last_log_line())));
        }
        *node = Node::start(self.folder.path(), &node.server_id, node.ports, program, &self.peers)?;
        node.ready(Instant::now() + READY_TIME).await
    }

    /// Kills all nodes, waits for them to exit, and removes the directory.
    pub(super) async fn stop(mut self) -> Result<()> {
        for node in &mut self.nodes {
            if node.child.id().is_some() {
                node.child.kill().await?;
            }
        }
        self.folder.close()
    }

    /// Finds a node that exited unexpectedly, and returns its exit status and last log line.
    pub(super) fn find_unexpected_end(&mut self, killed: &str) -> Option<String> {
        self.nodes.iter_mut().filter(|node| node.server_id != killed).find_map(|node| {
            let status = node.child.try_wait().ok()??;
            Some(format!("{} ended by itself ({status}): {}", node.server_id, node.last_log_line()))
        })
    }
}

impl Node {
    fn start(folder: &Path, server_id: &str, ports: [u16; 3], program: &[String], peers: &str) -> Result<Self> {
        let [listen, gateway, ops] = ports.map(address);
        let log = folder.join(format!("{server_id}.log"));
        let mut command = Command::new(std::env::current_exe()?);
        // Ctrl-C in the terminal must only reach the demo, which then stops its nodes itself.
        process::use_own_group(&mut command);
        // Do not let demo nodes inherit `ROOMRAFT_*` variables meant for a real node.
        for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("ROOMRAFT_")) {
            command.env_remove(name);
        }
        let mut child = command
            .args(program)
            .env("ROOMRAFT_OPS_TOKEN", &*super::watch::TOKEN)
            .args(["--adapter", "raft", "--server-id", server_id, "--listen", &listen, "--peers", peers])
            .args(["--gateway", &gateway, "--ops", &ops])
            .arg("--secret-file")
            .arg(folder.join("secret"))
            .arg("--data-dir")
            .arg(folder.join(server_id))
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(File::create(&log)?)
            .kill_on_drop(true)
            .spawn()?;
        let output = child.stdout.take().ok_or_else(|| Error::other("a node without standard output"))?;
        let output = BufReader::new(output).lines();
        Ok(Self { server_id: server_id.to_owned(), gateway, ops, ports, log, child, output })
    }

    /// Waits for the line that the node prints once it serves players.
    async fn ready(&mut self, deadline: Instant) -> Result<()> {
        let left = deadline.saturating_duration_since(Instant::now());
        let problem = match timeout(left, self.output.next_line()).await {
            Ok(Ok(Some(line))) if line.starts_with("ready ") => return Ok(()),
            Ok(Ok(Some(line))) => format!("said {line:?} instead of being ready"),
            Ok(Ok(None)) => "ended before it was ready".to_owned(),
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("was not ready within {} s", READY_TIME.as_secs()),
        };
        Err(Error::other(format!("{} {problem}: {}", self.server_id, self.last_log_line())))
    }

    fn last_log_line(&self) -> String {
        let log = std::fs::read_to_string(&self.log).unwrap_or_default();
        log.lines().next_back().unwrap_or("its log is empty").to_owned()
    }
}

fn address(port: u16) -> String {
    format!("127.0.0.1:{port}")
}

/// Finds three free ports for each node: for peers, players and operators.
fn free_ports(count: usize) -> Result<Vec<[u16; 3]>> {
    let mut ports: Vec<u16> = PORTS.collect();
    ports.shuffle(&mut rand::rng());
    let is_free = |port: &u16| TcpListener::bind(address(*port)).is_ok() && UdpSocket::bind(address(*port)).is_ok();
    let free: Vec<u16> = ports.into_iter().filter(is_free).take(3 * count).collect();
    if free.len() < 3 * count {
        return Err(Error::other(format!("too few of the ports {PORTS:?} are free on 127.0.0.1")));
    }
    Ok(free.as_chunks().0.to_vec())
}
