//! The game's processes, and the faults that are the same on every backend.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use nix::sys::signal::Signal;
use test_support::process::{Cluster, Node};
use tokio::time::sleep;

use crate::{
    plan::{Plan, SERVERS, Setup},
    players::{BANK, EMPTY_TABLES},
    wait::until,
};

pub struct Servers {
    pub cluster: Cluster,
    pub game: PathBuf,
    is_raft: bool,
}

impl Servers {
    pub fn new(mut cluster: Cluster, plan: &Plan, game: &Path) -> Self {
        let flags = ["--fast-failover", &plan.fast_failover.to_string()];
        let bank = cluster.folder.path().join(BANK).display().to_string();
        let configure = |node: Node| {
            node.with_game(game)
                .with(&flags)
                .with_variable("TOKIO_WORKER_THREADS", "2")
                .with_variable("DRILL_BANK", &bank)
        };
        cluster.nodes = cluster.nodes.into_iter().map(configure).collect();
        Self { cluster, game: game.to_owned(), is_raft: plan.setup == Setup::Raft }
    }

    /// Starts those that are down, and waits until the cluster can bear the loss of any one.
    pub async fn start(&mut self) {
        self.cluster.nodes.iter_mut().filter(|node| !node.is_running()).for_each(Node::start);
        for node in &self.cluster.nodes {
            let what = format!("readiness of {}", node.server_id);
            until(&what, async || node.http("/readyz").await).await;
        }
        for node in self.cluster.nodes.iter().filter(|_| self.is_raft) {
            until("three voters", async || {
                let members = node.status().await?["members"].as_array().cloned().unwrap_or_default();
                let all_vote = members.iter().all(|member| member["voter"] == true && member["reachable"] == true);
                if all_vote && members.len() == SERVERS { Ok(()) } else { Err(format!("{members:?}")) }
            })
            .await;
        }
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

    pub fn kill(&mut self, server: usize) {
        self.running(server).kill();
    }

    /// Puts a new container in the place of a dead server.
    pub fn replace(&mut self, server: usize) {
        let node = &mut self.cluster.nodes[server];
        std::fs::remove_dir_all(&node.data_dir).unwrap();
        if !self.is_raft {
            node.server_id.push('r');
        }
    }

    pub async fn stop_and_start(&mut self, order: [usize; SERVERS], gap: Duration) {
        self.stop(&order, gap).await;
        for server in order {
            self.cluster.nodes[server].start();
            sleep(gap).await;
        }
    }

    pub async fn interrupt_starts(&mut self, count: usize) {
        (0..SERVERS).for_each(|server| self.kill(server));
        let fewest: &[usize] = if self.is_raft { &[0, 1] } else { &[0] };
        for _ in 0..count {
            let most = self.rooms_taken_over() + EMPTY_TABLES;
            for server in fewest {
                self.cluster.nodes[*server].start();
            }
            until("the takeover of most rooms", async || {
                (self.rooms_taken_over() >= most).then_some(()).ok_or("too few")
            })
            .await;
            self.stop(fewest, Duration::ZERO).await;
        }
    }

    async fn stop(&mut self, order: &[usize], gap: Duration) {
        for server in order {
            self.running(*server).signal(Signal::SIGTERM);
            sleep(gap).await;
        }
        for server in order {
            let node = &mut self.cluster.nodes[*server];
            let status = node.exit().await;
            assert!(status.success(), "{} did not stop gracefully: {status}", node.server_id);
        }
    }

    fn rooms_taken_over(&self) -> usize {
        let logs: String = self.cluster.nodes.iter().map(Node::log).collect();
        let takeovers = logs.lines().filter(|line| line.contains("took over rooms"));
        takeovers.filter_map(|line| line.split_once("rooms=")?.1.parse::<usize>().ok()).sum()
    }

    fn running(&mut self, server: usize) -> &mut Node {
        let node = &mut self.cluster.nodes[server];
        assert!(node.is_running() && !node.has_exited(), "{} has ended by itself", node.server_id);
        node
    }
}
