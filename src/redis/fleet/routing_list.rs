//! A cached server list for routing, so that a join need not read all servers.
//!
//! The list is loaded when a router first needs it, and then updated incrementally. For this, the servers' slot and
//! each shard keep an index of their changes.

use std::{collections::HashMap, sync::Arc, time::Duration};

use futures_util::future::join;
use tokio::time::timeout;

use super::{
    census::LOCAL_AGE,
    directory::{List, Records},
    server_cache::Cached,
    view::PART_MAX,
};
use crate::{
    adapter::{AdapterError, AdapterResult, Freshness, ServerList},
    clock::Clock,
    model::{ServerId, ServerRegistration},
    redis::{
        core::Core,
        keys::{ShardName, servers_base},
        scripts::{
            self,
            answer::{Answer, Fields},
            arguments::arguments,
            records,
        },
    },
    util::task::join_all,
};

/// Maximum interval between full reloads of the server list. Redis remembers deleted servers for one hour, so an
/// incremental update of an older list could miss a deletion.
const RELOAD_AFTER: Duration = Duration::from_mins(30);
/// TTL of a cached server record. Server events normally invalidate the record sooner. The TTL is needed because an
/// unresponsive shard can delay those events.
const RECORD_AGE: Duration = Duration::from_secs(5);

impl Core {
    /// Returns the servers that are online.
    pub(in crate::redis) async fn routing_list(&self, freshness: Freshness) -> AdapterResult<ServerList> {
        let census = self.census();
        let clock = Clock::system();
        let asked_at = clock.boot();
        let mut list = self.directory.list.lock().await;
        let gaps = self.inbox.gaps();
        let server_changes = self.inbox.server_changes();
        if list.gaps != gaps {
            // Add jitter: after a Redis failover, all servers would otherwise reload at once.
            let delay = census.reload_delay_max().mul_f64(rand::random());
            list.gaps = gaps;
            list.last = None;
            list.reload_at = list.reload_at.min(asked_at + delay);
        }
        if asked_at >= list.reload_at {
            let reload_at = asked_at + RELOAD_AFTER.mul_f64(rand::random_range(0.5..1.0));
            *list = List { reload_at, gaps, ..List::default() };
        }
        let age_max = match freshness {
            Freshness::Cached if list.server_changes == server_changes => census.routing_age(),
            Freshness::Cached => LOCAL_AGE,
            Freshness::Current => Duration::ZERO,
        };
        if let Some(last) = list.last.as_ref().filter(|last| last.serves(asked_at, age_max)) {
            return last.outcome.clone();
        }
        // Drop the cached `Arc`, so that the list is updated in place instead of cloned.
        list.last = None;
        let read_at = clock.boot();
        let outcome = self.read_changes(&mut list).await.map(|()| Arc::clone(&list.servers));
        list.last = Some(Cached { read_at, outcome: outcome.clone() });
        list.server_changes = server_changes;
        outcome
    }

    async fn read_changes(&self, list: &mut List) -> AdapterResult<()> {
        let mut call = arguments!({ "op": "changes" });
        call.extend(list.since.clone().map(|since| ("since".to_owned(), since.into())));
        let known: Vec<_> = list.shards.iter().map(|(shard, loads)| (shard.clone(), loads.since)).collect();
        let (changes, mut loads) = join(self.servers_call(&call), self.read_loads(&known)).await;
        list.apply_records(&mut changes?)?;
        let is_new = |shard: &&ShardName| known.binary_search_by(|(known, _)| known.cmp(shard)).is_err();
        let new: Vec<_> = list.shards.keys().filter(is_new).map(|shard| (shard.clone(), 0)).collect();
        loads.extend(self.read_loads(&new).await);
        loads.into_iter().try_for_each(|(shard, mut answer)| list.apply_loads(shard, &mut answer))
    }

    /// Reads the loads that have changed in each shard since its stamp. Leaves out an unresponsive shard, whose rooms
    /// cannot change while it is down.
    async fn read_loads(&self, shards: &[(ShardName, u64)]) -> Vec<(ShardName, Answer)> {
        let reads = shards.iter().map(|(shard, since)| async move {
            let call = arguments!({ "op": "loads", "since": since.to_string() });
            Some((shard.clone(), timeout(PART_MAX, self.shard_part(&scripts::READS, shard, call)).await.ok()?.ok()?))
        });
        join_all(reads).await.into_iter().flatten().collect()
    }

    /// Returns a server's record, from the cache if possible. Room and player counts are not filled in.
    pub(in crate::redis) async fn cached_record(
        &self,
        server_id: &ServerId,
    ) -> AdapterResult<Option<ServerRegistration>> {
        let now = Clock::system().boot();
        let server_changes = self.inbox.server_changes();
        {
            let mut cached = self.directory.records.lock();
            if cached.server_changes != server_changes || now.saturating_sub(cached.begun_at) > RECORD_AGE {
                *cached = Records { begun_at: now, server_changes, by_id: HashMap::new() };
            }
            if let Some(server) = cached.by_id.get(server_id) {
                return Ok(Some(server.clone()));
            }
        }
        let key = format!("{}row:{server_id}", servers_base(&self.options.prefix));
        let fields: Fields = redis::from_redis_value(self.link()?.query(&redis::Cmd::hgetall(key)).await?)
            .map_err(|error| AdapterError::Damaged(format!("the record of server {server_id} in Redis: {error}")))?;
        if fields.is_empty() {
            return Ok(None);
        }
        let server = records::server(server_id.as_str(), &fields)?;
        let mut cached = self.directory.records.lock();
        if cached.server_changes == server_changes {
            cached.by_id.insert(server_id.clone(), server.clone());
        }
        Ok(Some(server))
    }
}
