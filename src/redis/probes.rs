//! Notices that Redis has lost acknowledged writes.
//!
//! Each server regularly increments a counter of its own, in a cluster one for each shard. If a counter has not grown
//! since the last reply, Redis was flushed, has loaded an older dump, or has failed over to a replica that lagged.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use serde_json::json;
use tokio::time::{Instant, timeout};

use super::{
    core::Core,
    data_loss::Loss,
    fleet::view::PART_MAX,
    keys::{ShardName, servers_base, shard_base},
    scripts::{self, arguments::number},
};
use crate::{
    adapter::{AdapterError, AdapterResult},
    clock::millis,
    model::RoomType,
    util::{gather::Gather, task::join_all},
};

/// How long Redis keeps a counter after its last increment. A server relies on half of that.
const COUNTER_TTL: Duration = Duration::from_hours(24);
/// How long the servers of a small fleet need to notice a loss and store their rooms again.
const RECOVERY_TIME: Duration = Duration::from_secs(4);

impl Core {
    /// Probes the servers' slot and the shards of these types. The next call repeats a probe that fails.
    pub(super) async fn probe_all(&self, room_types: &[RoomType]) {
        let shards = room_types.iter().flat_map(|room_type| ShardName::of_type(room_type, self.shard_count()));
        let bases = shards.map(|shard| self.counter_base(&shard)).chain([servers_base(&self.options.prefix)]).gather();
        self.probe_reachable(bases).await;
    }

    /// Fails if `shard` does not answer, but skips the `others` that do not.
    pub(super) async fn loss_in(&self, shard: &ShardName, others: &[ShardName]) -> AdapterResult<Loss> {
        let own = self.counter_base(shard);
        let others = others.iter().map(|other| self.counter_base(other)).filter(|base| *base != own).gather();
        Ok(self.probe(&own).await?.merge(self.probe_reachable(others).await))
    }

    /// Skips the shards that do not answer.
    pub(super) async fn loss_in_any(&self, shards: &[ShardName]) -> Loss {
        let bases = shards.iter().map(|shard| self.counter_base(shard)).gather();
        self.probe_reachable(bases).await
    }

    /// Whether this server has seen a sign of a loss, in any slot, within the time that a recovery takes.
    pub(super) fn has_recent_loss(&self) -> bool {
        self.data_loss.age().is_some_and(|age| age < self.recovery_time())
    }

    fn recovery_time(&self) -> Duration {
        RECOVERY_TIME + self.census().comparison_interval() / 3
    }

    /// The key prefix of the counter that covers a shard.
    fn counter_base(&self, shard: &ShardName) -> String {
        let is_cluster = self.link().is_ok_and(|link| link.access().is_cluster());
        if is_cluster { shard_base(&self.options.prefix, shard) } else { servers_base(&self.options.prefix) }
    }

    async fn probe_reachable(&self, bases: BTreeSet<String>) -> Loss {
        let Ok(link) = self.link() else { return Loss::default() };
        let probes = bases.iter().map(|base| timeout(PART_MAX, link.unless_stalled(base, Box::pin(self.probe(base)))));
        join_all(probes).await.into_iter().flatten().flatten().fold(Loss::default(), Loss::merge)
    }

    /// Concurrent callers share a probe.
    async fn probe(&self, base: &str) -> AdapterResult<Loss> {
        let asked_at = Instant::now();
        let counter = Arc::clone(self.data_loss.counters.lock().entry(base.to_owned()).or_default());
        let mut counter = counter.lock().await;
        if counter.probed_at <= Some(asked_at) {
            let sent_at = Instant::now();
            let is_kept = counter.probed_at.is_some_and(|time| time.elapsed() < COUNTER_TTL / 2);
            let known = if is_kept { counter.count } else { 0 };
            let (count, is_recovering) = self.increment(base, known).await?;
            if count <= known {
                counter.loss.noticed_at = Some(Instant::now());
                counter.loss.intact_at = counter.intact_at;
                self.data_loss.report(&format!("a write to {base} is undone"));
            } else if !is_recovering {
                counter.intact_at = Some(sent_at);
            }
            if is_recovering {
                self.link()?.access().note_trouble();
            }
            counter.count = count;
            counter.probed_at = Some(sent_at);
            counter.loss.is_recovering = is_recovering;
        }
        Ok(counter.loss)
    }

    async fn increment(&self, base: &str, count: u64) -> AdapterResult<(u64, bool)> {
        let call = json!({
            "node": number(self.options.node_id.0), "count": count,
            "kept_ms": millis(COUNTER_TTL), "recovery_ms": millis(self.recovery_time()),
        });
        let reply = self.link()?.script(&scripts::PROBE, base, &[call.to_string().into_bytes(), Vec::new()]).await?;
        redis::from_redis_value(reply).map_err(|error| AdapterError::Damaged(format!("a counter in Redis: {error}")))
    }
}
