//! Soak test harness that alternates load and idle phases on one cluster. `tests/soak.rs` runs a few rounds.
//!
//! The first server is never killed, so leaks accumulate there.

mod players;
mod setup;
mod usage;

use std::{path::Path, time::Duration};

use tokio::time::{Instant, sleep};

use self::players::Visits;
pub use self::{
    setup::{Backend, Setting},
    usage::{Resource, Usage},
};
use crate::{process::Cluster, redis::RedisServer};

/// Timeout for startup, failure detection and cleanup after players leave.
const PATIENCE: Duration = Duration::from_mins(2);
/// Poll interval, long enough to add little load.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub struct Soak {
    backend: Backend,
    setting: Setting,
    cluster: Cluster,
    redis: Option<RedisServer>,
    rests: Vec<Usage>,
    visits: Visits,
    kills: usize,
}

#[derive(Debug, Clone, Copy)]
pub struct Round {
    pub in_play: Usage,
    /// Resource usage after all players have left. Exceeds the limits only if waiting for cleanup timed out.
    pub at_rest: Usage,
}

impl Soak {
    pub async fn start(backend: Backend, setting: Setting, program: &Path) -> Result<Self, String> {
        let redis = (backend == Backend::Redis).then(|| RedisServer::start(&[]));
        let mut cluster = setup::cluster(backend, setting, redis.as_ref());
        for node in &mut cluster.nodes {
            node.program = Some(program.to_owned());
            node.start();
        }
        let soak = Self { backend, setting, cluster, redis, rests: Vec::new(), visits: Visits::default(), kills: 0 };
        soak.until_ready().await?;
        Ok(soak)
    }

    /// Runs player load for `time`, then an idle phase. With failover, every second round kills a server under load.
    pub async fn round(&mut self, time: Duration) -> Result<Round, String> {
        let has_kill =
            self.cluster.nodes.len() > 1 && self.setting.has_failover() && self.rests.len().is_multiple_of(2);
        let (visits, in_play) = tokio::join!(players::play(self.cluster.gateways(), time), async {
            sleep(time / 2).await;
            let in_play = within("a sample", async || self.usage().await).await?;
            if has_kill {
                self.kill_and_restart().await?;
            }
            Ok::<_, String>(in_play)
        });
        self.visits += visits?;
        let round = Round { in_play: in_play?, at_rest: self.rest().await? };
        self.rests.push(round.at_rest);
        Ok(round)
    }

    /// Checks that no resource keeps growing, and returns a summary.
    pub async fn finish(self) -> Result<String, String> {
        // Retry, because some data, such as room names in Redis, is deleted only after a minute.
        within("the usage to fall", async || usage::check_rise(&self.rests, self.usage().await?)).await?;
        let bounded = Resource::ALL.into_iter().filter(|resource| resource.bound(self.backend) > 0);
        let most = |resource| self.rests.iter().map(|usage| usage.of(resource)).max().unwrap_or_default();
        let most: Vec<_> = bounded.map(|resource| format!("{} {}", resource.name(), most(resource))).collect();
        let (rounds, kills, visits) = (self.rests.len(), self.kills, self.visits);
        Ok(format!("{rounds} rounds, {kills} kills, {visits}; at rest at most: {}", most.join(", ")))
    }

    async fn kill_and_restart(&mut self) -> Result<(), String> {
        let victim = 1 + self.kills % 2;
        self.cluster.nodes[victim].kill();
        self.kills += 1;
        let dead = self.cluster.nodes[victim].server_id.as_str();
        within("the killed server to be offline", async || {
            let status = self.cluster.any().status().await?;
            let mut servers = status["servers"].as_array().into_iter().flatten();
            let is_online = servers.any(|server| server["serverId"] == dead && server["status"] == "online");
            if is_online { Err(status.to_string()) } else { Ok(()) }
        })
        .await?;
        self.cluster.nodes[victim].start();
        self.until_ready().await
    }

    async fn until_ready(&self) -> Result<(), String> {
        for node in &self.cluster.nodes {
            let ready = within(&format!("{} to be ready", node.server_id), async || node.http("/readyz").await).await;
            ready.map_err(|problem| format!("{problem}; its log ends with:\n{}", node.log_tail()))?;
        }
        Ok(())
    }

    /// Waits until all rooms except the matchmaking queue's have ended, and resource usage is within its limits.
    async fn rest(&self) -> Result<Usage, String> {
        within("all rooms to end", async || {
            let rooms = self.cluster.any().rooms().await?;
            let left = rooms.iter().find(|room| room["roomId"] != "$queue:relay");
            left.map_or(Ok(()), |room| Err(room.to_string()))
        })
        .await?;
        let deadline = Instant::now() + PATIENCE;
        loop {
            sleep(POLL_INTERVAL).await;
            let usage = within("a sample", async || self.usage().await).await?;
            if usage.check_bounds(self.backend).is_ok() || Instant::now() >= deadline {
                return Ok(usage);
            }
        }
    }

    async fn usage(&self) -> Result<Usage, String> {
        Usage::measure(&self.cluster.nodes, self.redis.as_ref()).await
    }
}

async fn within<T>(what: &str, ask: impl AsyncFn() -> Result<T, String>) -> Result<T, String> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        match tokio::time::timeout(PATIENCE, ask()).await.unwrap_or_else(|_| Err("no answer".to_owned())) {
            Err(last) if Instant::now() >= deadline => return Err(format!("waited in vain for {what}: {last}")),
            Err(_) => sleep(POLL_INTERVAL).await,
            answer => return answer,
        }
    }
}
