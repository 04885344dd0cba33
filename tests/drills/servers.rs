//! The game's processes, and what an operator can do with them.

use std::{
    ops::Range,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use nix::sys::signal::Signal;
use parking_lot::Mutex;
use serde_json::Value;
use test_support::{
    network::Network,
    process::{Cluster, Node},
};
use tokio::{
    process::Command,
    time::{sleep, timeout},
};

use crate::{
    internet::Internet,
    plan::{Plan, Setup},
    wait::{DEADLINE, until},
    world::{BANK, World},
};

/// The default of `--voters-max`.
const VOTERS_MAX: usize = 5;
const SECRET: &str = "a secret of these tests alone";
const TOKEN: &str = "a-token-of-these-drills";

pub struct Servers {
    pub cluster: Cluster,
    /// For each server, the machine that will replace it, or that it has replaced.
    pub spares: Vec<Node>,
    pub game: PathBuf,
    pub world: Arc<World>,
    pub internet: Internet,
    pub is_raft: bool,
    /// Where the addresses that players know lead to, as in DNS.
    gateways: Vec<Arc<Mutex<String>>>,
}

impl Servers {
    pub fn new(plan: &Plan, game: &Path) -> Self {
        let (mut cluster, internet) = (Cluster::new(0, &[]), Internet::new(plan.round_trip));
        let folder = cluster.folder.path();
        let machines = |prefix: &str| -> Vec<Node> {
            let nodes = (1..=plan.servers).map(|number| Node::new(folder, &format!("{prefix}{number}")));
            nodes.map(|node| configure(node.with_game(game), plan, folder, &internet)).collect()
        };
        cluster.nodes = machines("s");
        let spares = machines("n");
        let gateways: Vec<_> = cluster.nodes.iter().map(|node| Arc::new(Mutex::new(node.gateway.clone()))).collect();
        let proxies = gateways.iter().cloned().map(|gateway| internet.proxy(move || gateway.lock().clone()));
        let world = World::new(proxies.map(|address| address.to_string()).collect(), folder);
        Self { cluster, spares, game: game.to_owned(), world, internet, is_raft: plan.setup == Setup::Raft, gateways }
    }

    /// Routes Raft's traffic through a network that can be cut.
    pub async fn connect_by_raft(&mut self) -> Network {
        let nodes: Vec<&mut Node> = self.cluster.nodes.iter_mut().chain(&mut self.spares).collect();
        let listening: Vec<_> = nodes.iter().map(|node| node.listen.parse().unwrap()).collect();
        let (network, proxies) = Network::start(&listening).await;
        for (node, proxy) in nodes.into_iter().zip(proxies) {
            node.set_variable("ROOMRAFT_ADVERTISE", &proxy.to_string());
        }
        network
    }

    pub fn all(&self) -> Range<usize> {
        0..self.cluster.nodes.len()
    }

    /// Starts those that are down, and waits until all are ready.
    pub async fn start_all(&mut self) {
        for server in self.all() {
            if !self.cluster.nodes[server].is_running() {
                self.start(server);
            }
        }
        for server in self.all() {
            self.ready(server).await;
        }
    }

    /// Waits until the cluster can bear the loss of any server, and returns the voters. On Redis, those are all.
    pub async fn tolerate_a_failure(&self) -> Vec<usize> {
        if !self.is_raft {
            return self.all().collect();
        }
        let mut voters = Vec::new();
        for node in &self.cluster.nodes {
            voters = until("a full set of reachable voters", async || {
                let members = node.status().await?["members"].as_array().cloned().unwrap_or_default();
                self.healthy_voters(&members).ok_or_else(|| Value::from(members).to_string())
            })
            .await;
        }
        voters
    }

    pub async fn owner(&self, room: &str) -> usize {
        until(&format!("a server that runs {room}"), async || {
            for (server, node) in self.cluster.nodes.iter().enumerate() {
                if node.runs(room).await == Ok(true) {
                    return Ok(server);
                }
            }
            Err("none")
        })
        .await
    }

    pub fn start(&mut self, server: usize) {
        let peers: Option<Vec<_>> = self.cluster.nodes.iter().map(|node| node.variable("ROOMRAFT_ADVERTISE")).collect();
        let peers = peers.map(|peers| peers.join(","));
        let node = &mut self.cluster.nodes[server];
        if let Some(peers) = peers {
            node.set_variable("ROOMRAFT_PEERS", &peers);
        }
        self.world.note(format!("starting {}", node.server_id));
        self.world.serving.lock().insert(node.ops.clone());
        node.start();
    }

    pub fn kill(&mut self, server: usize) {
        take_out(&mut self.cluster.nodes[server], &self.world, "killing").kill();
    }

    pub async fn stop(&mut self, order: &[usize], gap: Duration) {
        for server in order {
            take_out(&mut self.cluster.nodes[*server], &self.world, "stopping").signal(Signal::SIGTERM);
            sleep(gap).await;
        }
        for server in order {
            graceful_exit(&mut self.cluster.nodes[*server]).await;
        }
    }

    pub async fn restart(&mut self, server: usize) {
        self.stop(&[server], Duration::ZERO).await;
        self.start(server);
        self.ready(server).await;
    }

    pub async fn drain(&mut self, server: usize) {
        let node = take_out(&mut self.cluster.nodes[server], &self.world, "draining");
        let mut command = Command::new(&self.game);
        command.args(["drain", "--ops", &node.ops]).env("ROOMRAFT_OPS_TOKEN", TOKEN).kill_on_drop(true);
        let output = timeout(DEADLINE, command.output()).await.expect("the drain ends").unwrap();
        assert!(output.status.success(), "{} was not drained: {output:?}", node.server_id);
    }

    /// Puts a new container in the place of a dead server.
    pub fn replace_container(&mut self, server: usize) {
        let node = &mut self.cluster.nodes[server];
        std::fs::remove_dir_all(&node.data_dir).unwrap();
        if !self.is_raft {
            node.server_id.push('r');
        }
    }

    /// Does what an instance group does, which knows only `/readyz`.
    pub async fn replace_machine(&mut self, server: usize, gap: Duration) {
        std::mem::swap(&mut self.cluster.nodes[server], &mut self.spares[server]);
        self.start(server);
        self.ready(server).await;
        self.gateways[server].lock().clone_from(&self.cluster.nodes[server].gateway);
        self.world.ready_for(gap).await;
        let old = take_out(&mut self.spares[server], &self.world, "stopping");
        old.signal(Signal::SIGTERM);
        graceful_exit(old).await;
        self.world.ready_for(gap).await;
    }

    async fn ready(&self, server: usize) {
        let node = &self.cluster.nodes[server];
        until(&format!("readiness of {}", node.server_id), async || node.http("/readyz").await).await;
    }

    /// Replaced machines may still be members, but must not vote.
    fn healthy_voters(&self, members: &[Value]) -> Option<Vec<usize>> {
        let mut voters = Vec::new();
        for (server, node) in self.cluster.nodes.iter().enumerate() {
            let mut named = members.iter().filter(|member| member["server_id"] == node.server_id);
            let member = named.next().filter(|member| member["reachable"] == true && named.next().is_none())?;
            voters.extend((member["voter"] == true).then_some(server));
        }
        let count = members.iter().filter(|member| member["voter"] == true).count();
        (count == voters.len() && count == self.all().len().min(VOTERS_MAX)).then_some(voters)
    }
}

fn configure(mut node: Node, plan: &Plan, folder: &Path, internet: &Internet) -> Node {
    // Near players are redirected past the proxies, so that a dead server refuses their connections.
    if !plan.round_trip.is_zero() {
        let gateway = node.gateway.clone();
        node = node.with(&["--public-port", &internet.proxy(move || gateway.clone()).port().to_string()]);
    }
    node.with(&["--public-address", "127.0.0.1", "--fast-failover", &plan.fast_failover.to_string()])
        .with_variable("ROOMRAFT_SECRET", SECRET)
        .with_variable("ROOMRAFT_OPS_TOKEN", TOKEN)
        .with_variable("TOKIO_WORKER_THREADS", "2")
        .with_variable("DRILL_BANK", &folder.join(BANK).display().to_string())
}

/// Records that a running server need no longer be ready.
fn take_out<'a>(node: &'a mut Node, world: &World, action: &str) -> &'a mut Node {
    assert!(node.is_running() && !node.has_exited(), "{} has ended by itself", node.server_id);
    world.note(format!("{action} {}", node.server_id));
    world.serving.lock().remove(&node.ops);
    node
}

async fn graceful_exit(node: &mut Node) {
    let status = node.exit_within(DEADLINE).await;
    assert!(status.success(), "{} did not stop gracefully: {status}", node.server_id);
}
