//! Starts clusters from the server binaries under comparison.

use std::path::{Path, PathBuf};

use test_support::{lan::Machine, process::Cluster, redis::RedisServer};

/// A server binary under test.
pub struct Build {
    program: PathBuf,
    pub is_peer: bool,
    /// Whether the binary reads its settings only from environment variables.
    is_game: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Backend {
    Raft,
    Redis,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Failover {
    ByLease,
    /// Enables fast failover, except on the baseline build, which still waits for leases to expire.
    Fast,
}

/// A running cluster, with its Redis if it has one.
pub struct Servers {
    pub cluster: Cluster,
    is_fast: bool,
    _redis: Option<RedisServer>,
}

impl Servers {
    /// Returns the cluster, after waiting for witnesses if fast failover is enabled.
    pub async fn prepared(&mut self) -> &mut Cluster {
        if self.is_fast {
            self.cluster.witnessed().await;
        }
        &mut self.cluster
    }
}

impl Build {
    /// Returns this build's `roomraft` binary, followed by the baseline binary if one is configured.
    pub fn nodes() -> Vec<Self> {
        Self::both(env!("CARGO_BIN_EXE_roomraft").into(), "BENCH_PEER", false)
    }

    /// Returns this build's `arena` example, followed by the baseline's example if one is configured.
    pub fn arenas() -> Vec<Self> {
        let ours = Path::new(env!("CARGO_BIN_EXE_roomraft")).with_file_name("examples").join("arena");
        assert!(ours.exists(), "{} is missing: build the example with the same profile", ours.display());
        Self::both(ours, "BENCH_PEER_ARENA", true)
    }

    fn both(ours: PathBuf, variable: &str, is_game: bool) -> Vec<Self> {
        let peer = std::env::var_os(variable).map(|program| Self { program: program.into(), is_peer: true, is_game });
        [Self { program: ours, is_peer: false, is_game }].into_iter().chain(peer).collect()
    }

    pub fn name(&self) -> &'static str {
        if self.is_peer { "peer" } else { "ours" }
    }

    /// Starts a Raft node on each machine.
    pub async fn start_on(&self, machines: &[Machine], arguments: &[&str]) -> Cluster {
        let mut cluster = Cluster::on_machines(machines, arguments);
        for node in &mut cluster.nodes {
            node.program = Some(self.program.clone());
        }
        cluster.start().await;
        cluster
    }

    /// Starts `count` servers, three at a time, because each needs 64 MiB and some CPU time to derive its keys.
    pub async fn start(&self, count: usize, backend: Backend, failover: Failover, arguments: &[&str]) -> Servers {
        let redis = (backend == Backend::Redis).then(|| RedisServer::start(&[]));
        let is_fast = failover == Failover::Fast && !self.is_peer;
        let url = redis.as_ref().map(RedisServer::url);
        let arguments: Vec<&str> =
            arguments.iter().copied().chain(url.iter().flat_map(|url| ["--redis-url", url])).collect();
        let mut cluster = Cluster::new(3, &arguments);
        let mut nodes = std::mem::take(&mut cluster.nodes);
        nodes.extend((4..=count).map(|number| cluster.another(&format!("s{number}"))));
        for mut node in nodes {
            node.program = Some(self.program.clone());
            if self.is_game {
                node.set_flags_as_variables();
            }
            if is_fast {
                node.set_variable("ROOMRAFT_FAST_FAILOVER", "true");
            }
            cluster.nodes.push(node);
            if cluster.nodes.len().is_multiple_of(3) || cluster.nodes.len() == count {
                cluster.start().await;
            }
        }
        Servers { cluster, is_fast, _redis: redis }
    }
}
