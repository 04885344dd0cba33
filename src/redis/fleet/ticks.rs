//! Periodic registry maintenance: expired leases, pending work, deadlines, orphaned rooms and unused ids.
//!
//! A few randomly chosen servers run each tick, so maintenance does not depend on any one server.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures_util::future::join;
use rand::seq::IteratorRandom;
use tokio::{
    task::JoinSet,
    time::{sleep, timeout},
};

use super::{pending::Pending, view::PART_MAX};
use crate::{
    adapter::AdapterResult,
    model::{RoomId, ServerId},
    redis::{
        core::Core,
        keys::ShardName,
        names::NAMING_MS,
        scripts::{
            self,
            arguments::{Arguments, arguments},
        },
    },
    util::{
        gather::Gather,
        task::{boxed, join_all},
    },
};

/// Maximum interval between ticks.
const TICK_MAX: Duration = Duration::from_secs(1);
/// Maximum concurrent ticks.
const TICKS_MAX: usize = 8;
/// Interval at which an adapter renews its request that the shards publish all events. The request expires after three
/// intervals.
const REQUEST_PERIOD: Duration = Duration::from_secs(5);
/// One maintenance tick completes the pending changes of at most this many servers. Without a limit, the cleanup after
/// a mass failure would starve heartbeats.
const FINISHED_SERVERS_MAX: usize = 32;

/// Runs ticks forever; the next tick retries failed work. Ticks run concurrently, so that an unresponsive shard does
/// not delay later ones.
pub(in crate::redis) async fn keep_ticking(core: Arc<Core>) {
    let turn = (core.options.server_ttl / 4).clamp(Duration::from_millis(10), TICK_MAX);
    let mut ticks = JoinSet::new();
    loop {
        sleep(turn).await;
        while ticks.try_join_next().is_some() {}
        if ticks.len() < TICKS_MAX && core.has_turn() {
            let core = Arc::clone(&core);
            ticks.spawn(boxed(async move {
                if let Err(error) = core.tick().await {
                    tracing::debug!(%error, "cannot process expired deadlines in Redis yet");
                }
            }));
        }
    }
}

/// Periodically asks the shards to publish all events, while this process has subscribers to all events. The
/// maintenance tick also enables publishing, but the tick cannot detect a subscriber that is connected to a Redis
/// Cluster node without slots.
pub(in crate::redis) async fn keep_requesting_events(core: Arc<Core>) {
    loop {
        sleep(REQUEST_PERIOD).await;
        if core.inbox.all.hub.has_subscribers() {
            core.request_all_events().await;
        }
    }
}

/// Selects the work of a random subset of servers, so that concurrent ticks rarely overlap.
fn some_of(mut work: Vec<Pending>) -> Vec<Pending> {
    let servers: BTreeSet<ServerId> = work.iter().map(|one| one.server.clone()).gather();
    let chosen = servers.into_iter().sample(&mut rand::rng(), FINISHED_SERVERS_MAX);
    work.retain(|one| chosen.contains(&one.server));
    work
}

impl Core {
    /// Draws whether this adapter is among the few that do one round of periodic work.
    pub(in crate::redis) fn has_turn(&self) -> bool {
        let patience = self.options.server_ttl.saturating_add(self.options.call_max);
        rand::random_bool(self.census().tick_probability(patience))
    }

    async fn tick(&self) -> AdapterResult<()> {
        let listing = self.list(Some(&[])).await?;
        let work = some_of(listing.pending);
        let finish = async {
            if work.is_empty() {
                return Ok(());
            }
            let finished = self.finish(&work).await;
            // Tick again, so that servers are asked immediately to claim the newly orphaned rooms.
            finished.and(self.tick_shards(&listing.shards, None).await)
        };
        let tick = async { self.tick_shards(&listing.shards, self.audience().await).await };
        let (finished, ticked) = join(finish, tick).await;
        finished.and(ticked)
    }

    async fn tick_shards(&self, shards: &[ShardName], audience: Option<&str>) -> AdapterResult<()> {
        let ticks = shards.iter().map(|shard| self.tick_shard(shard, audience));
        join_all(ticks).await.into_iter().collect()
    }

    /// Runs maintenance on one shard, and frees the ids of ended rooms. Failing to free an id only leaks about 100
    /// bytes in Redis.
    async fn tick_shard(&self, shard: &ShardName, audience: Option<&str>) -> AdapterResult<()> {
        let call = arguments!({
            "op": "tick", "audience": audience, "naming_ms": NAMING_MS, "shard_count": self.shard_count(),
        });
        let mut answer = self.shard_part(&scripts::READS, shard, call).await?;
        let unused = answer.list()?.each(|name| Ok(RoomId::new(name.text()?)?))?;
        if answer.text()? == "1" {
            self.sleeping_shards.lock().asking.insert(shard.clone());
        }
        self.forward_outbox(shard, answer.texts()?).await;
        let freed = join_all(unused.iter().map(|room_id| self.free_name(room_id, shard))).await;
        if answer.text()? == "1" {
            self.unless_stalled(shard, Box::pin(self.catch_up_with(shard))).await?;
        }
        freed.into_iter().collect()
    }

    pub(super) async fn in_shards(&self, shards: &[ShardName], call: Arguments) -> AdapterResult<()> {
        let calls = shards.iter().map(|shard| self.shard_part(&scripts::READS, shard, call.clone()));
        join_all(calls).await.into_iter().try_for_each(|answer| answer.map(drop))
    }

    /// Returns whether the `all` channel has subscribers: "some" (also if unknown) or "none". `None` without a cluster.
    async fn audience(&self) -> Option<&'static str> {
        let link = self.link().ok().filter(|link| link.access().is_cluster())?;
        let mut ask = redis::cmd("PUBSUB");
        let answer = timeout(PART_MAX, link.try_query(ask.arg("NUMSUB").arg(&self.channels.all))).await.ok().flatten();
        let counts = answer.and_then(|answer| redis::from_redis_value::<Vec<BTreeMap<String, u64>>>(answer).ok());
        let is_unused = counts.is_some_and(|nodes| nodes.iter().all(|node| node.get(&self.channels.all) == Some(&0)));
        Some(if is_unused { "none" } else { "some" })
    }

    /// Makes the shards of a Redis Cluster start publishing all events without waiting for the next tick.
    pub(in crate::redis) async fn request_all_events(&self) {
        let Some(access) = self.link().ok().map(|link| link.access()).filter(|access| access.is_cluster()) else {
            return;
        };
        let request = async {
            let shards = self.list(Some(&[])).await?.shards;
            self.in_shards(&shards, arguments!({ "op": "set_audience", "audience": "some" })).await
        };
        if !matches!(timeout(access.opening, request).await, Ok(Ok(()))) {
            tracing::debug!("a shard has not confirmed that it publishes all events");
        }
    }
}
