//! A cluster of the game that holds sleeping rooms.

use std::{
    fs,
    path::{Path, PathBuf},
};

use futures_util::future::join_all;
use test_support::{
    process::{Cluster, Node},
    wait::until,
};
use tokio::process::Command;

use crate::{
    AS_GAME, Stored, backup,
    growth::{Store, WRITERS},
    players,
    usage::{Process, wait_for},
};

const FLAGS: [&str; 6] = ["--adapter", "raft", "--capacity", "10000", "--packets-per-second", "100000"];
const VARIABLES: [(&str, &str); 3] =
    [(AS_GAME, "1"), ("ROOMRAFT_OPS_TOKEN", "a-token-of-this-benchmark-alone"), ("TOKIO_WORKER_THREADS", "1")];
/// The node that is measured and restarted. The first node leads, unless there is an election.
const FOLLOWER: usize = 2;

pub struct Nodes {
    pub cluster: Cluster,
    pub stored: Stored,
    game: PathBuf,
}

impl Nodes {
    /// Restores a generated backup on one node, and adds two more.
    pub async fn holding(game: &Path, stored: Stored) -> Self {
        let mut cluster = Cluster::new(1, &FLAGS);
        cluster.nodes =
            cluster.nodes.into_iter().map(|node| of_game(node, game).with(&["--bootstrap-expect", "1"])).collect();
        let mut nodes = Self { cluster, stored, game: game.to_owned() };
        nodes.fill_first().await;
        nodes.add().await;
        nodes.add().await;
        let has_three_voters = async || {
            let status = nodes.cluster.any().status().await.unwrap_or_default();
            status["members"].as_array().into_iter().flatten().filter(|member| member["voter"] == true).count() == 3
        };
        wait_for("three voters", has_three_voters).await;
        nodes
    }

    /// Adds an empty node, and waits until it is ready for players.
    pub async fn add(&mut self) {
        let number = self.cluster.nodes.len();
        self.cluster.nodes.push(of_game(self.cluster.another(&format!("s{}", number + 1)), &self.game));
        self.start(number).await;
    }

    pub fn processes(&self) -> impl Iterator<Item = Process> {
        self.cluster.nodes.iter().map(process)
    }

    /// Takes a backup from a node. The command verifies it.
    pub async fn back_up_from(&self, number: usize, output: &Path) {
        run(self.command().args(["backup", "--ops", &self.cluster.nodes[number].ops, "--output"]).arg(output)).await;
    }

    /// Waits until at least `rooms` rooms sleep.
    pub async fn asleep(&self, rooms: usize) {
        wait_for("sleeping rooms", async || metric(self.cluster.any(), "sleeping_rooms").await >= rooms).await;
    }

    async fn fill_first(&mut self) {
        self.start(0).await;
        let mut player = players::member(self.cluster.any(), &self.stored.key(0)).await;
        players::input(&mut player, "save").await.expect("a save");
        players::leave(&mut player).await.expect("the player leaves");
        self.asleep(1).await;
        let (file, data_dir) = (self.cluster.folder.path().join("backup"), self.cluster.any().data_dir.clone());
        self.back_up_from(0, &file).await;
        self.cluster.nodes[0].kill();
        fs::remove_dir_all(&data_dir).expect("a data directory");
        backup::multiply(&file, self.stored);
        run(self.command().args(["restore", "--input"]).arg(&file).arg("--data-dir").arg(data_dir)).await;
        fs::remove_file(file).expect("a backup");
        self.start(0).await;
    }

    async fn start(&mut self, number: usize) {
        let node = &mut self.cluster.nodes[number];
        node.kill();
        node.start();
        let is_ready = async || {
            assert!(!process(node).has_exited(), "{} has stopped", node.server_id);
            node.http("/readyz").await.is_ok()
        };
        wait_for("a ready node", is_ready).await;
    }

    fn command(&self) -> Command {
        let mut command = Command::new(&self.game);
        command.envs(VARIABLES);
        command
    }
}

impl Store for Nodes {
    const LOG: &str = "log";
    const SNAPSHOT: &[&str] = &["checkpoint", "snapshots", "sled"];

    fn measured(&self) -> Process {
        process(&self.cluster.nodes[FOLLOWER])
    }

    async fn overwrite(&self) {
        join_all((0..WRITERS).map(async |writer| {
            let mut player = players::connect(&self.cluster.nodes[writer % FOLLOWER]).await;
            for _ in 0..bench_support::share(self.stored.rooms, WRITERS, writer) {
                until("a visit", async || players::visit(&mut player, &self.stored.random_key()).await).await;
            }
        }))
        .await;
        self.asleep(self.stored.rooms).await;
    }

    async fn start_again(&mut self) {
        self.start(FOLLOWER).await;
    }

    async fn back_up(&self) {
        self.back_up_from(FOLLOWER, Path::new("/dev/null")).await;
    }
}

/// Reads a metric without labels. One that was never counted is 0.
pub async fn metric(node: &Node, name: &str) -> usize {
    let (text, prefix) = (until("metrics", async || node.http("/metrics").await).await, format!("roomraft_{name} "));
    let value = text.as_str().expect("text").lines().find_map(|line| line.strip_prefix(&prefix));
    value.map_or(0, |value| value.parse().expect("a whole number"))
}

fn of_game(node: Node, game: &Path) -> Node {
    VARIABLES.iter().fold(node.with_game(game), |node, (name, value)| node.with_variable(name, value))
}

fn process(node: &Node) -> Process {
    Process { id: node.process().expect("a running node"), data_dir: node.data_dir.clone() }
}

/// Runs a command that must succeed.
pub async fn run(command: &mut Command) {
    let output = command.output().await.expect("the program starts");
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
}
