//! Reads server records, and sums each server's room and player counts over all shards.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures_util::future::join;
use serde_json::json;
use tokio::time::timeout;

use super::{
    census::LOCAL_AGE,
    directory::{ServerRecord, stored},
    pending::Pending,
    server_cache::{Cached, Counts, Presence, ServerView},
};
use crate::{
    adapter::{AdapterError, AdapterResult, Consistency},
    clock::Clock,
    model::{ServerId, ServerRegistration, ServerStatus},
    redis::{
        core::Core,
        keys::ShardName,
        scripts::{
            self,
            arguments::{Arguments, arguments},
            records,
        },
    },
    util::{gather::Gather, task::join_all},
};

/// Timeout for reading one shard or completing pending work, so that an unresponsive shard does not block reads.
pub(in crate::redis) const PART_MAX: Duration = Duration::from_secs(1);

/// The fleet-wide data in Redis: server records, pending work, and the names of all shards.
#[derive(Debug, Default)]
pub(in crate::redis) struct Listing {
    pub(in crate::redis) servers: Vec<ServerRecord>,
    pub(in crate::redis) pending: Vec<Pending>,
    pub(in crate::redis) shards: Vec<ShardName>,
}

impl Core {
    /// Reads the records of `servers` (all if `None`), plus all pending work and all shard names.
    pub(in crate::redis) async fn list(&self, servers: Option<&[&ServerId]>) -> AdapterResult<Listing> {
        let mut call: Arguments = arguments!({ "op": "list" });
        if let Some(servers) = servers {
            call.insert("servers".to_owned(), json!(servers));
        }
        let mut answer = self.servers_call(&call).await?;
        let servers = answer.list()?.each(ServerRecord::read)?;
        let pending = answer.texts()?.iter().map(|text| Pending::parse(text)).collect::<AdapterResult<_>>()?;
        let shards = stored(&answer.texts()?);
        self.note_census(&mut answer)?;
        Ok(Listing { servers, pending, shards })
    }

    pub(in crate::redis) async fn records(&self, servers: &[&ServerId]) -> AdapterResult<Vec<ServerRecord>> {
        self.servers_call(&arguments!({ "op": "records", "servers": servers })).await?.list()?.each(ServerRecord::read)
    }

    /// Reads the records of `servers`, and has `count` read their shards. Both share a round trip, unless a server is
    /// new to this adapter, or has another registration or other shards than last time.
    pub(super) async fn records_and<T, F: Future<Output = AdapterResult<T>>>(
        &self,
        servers: &[&ServerId],
        count: impl Fn(Vec<Presence>) -> F,
    ) -> AdapterResult<(Vec<ServerRecord>, T)> {
        let expected = self.cache.recall_presences(servers);
        let (records, counted) = join(self.records(servers), count(expected.clone())).await;
        let records = records?;
        let found: Vec<Presence> = records.iter().map(ServerRecord::presence).collect();
        if found == expected {
            return Ok((records, counted?));
        }
        self.cache.remember_presences(&found);
        Ok((records, count(found).await?))
    }

    /// Returns all servers in any status, sorted by id. Unless the result is cached, first tries to complete pending
    /// server changes, so that an offline server does not appear to still own rooms.
    pub(in crate::redis) async fn server_views(&self, consistency: Consistency) -> AdapterResult<Arc<Vec<ServerView>>> {
        let clock = Clock::system();
        let asked_at = clock.boot();
        let mut newest = self.cache.newest.lock().await;
        let age_max = if consistency == Consistency::Local { LOCAL_AGE } else { Duration::ZERO };
        if let Some(cached) = newest.as_ref().filter(|cached| cached.serves(asked_at, age_max)) {
            return cached.outcome.clone();
        }
        let read_at = clock.boot();
        let outcome = self.read_server_views().await;
        *newest = Some(Cached { read_at, outcome: outcome.clone() });
        outcome
    }

    pub(in crate::redis) async fn online_servers(
        &self,
        consistency: Consistency,
    ) -> AdapterResult<Vec<ServerRegistration>> {
        let servers = self.server_views(consistency).await?;
        let all = servers.iter().map(|server| &server.registration);
        Ok(all.filter(|server| server.status == ServerStatus::Online).cloned().collect())
    }

    async fn read_server_views(&self) -> AdapterResult<Arc<Vec<ServerView>>> {
        let listing = self.settled_list(None).await?;
        Ok(Arc::new(self.with_counts(listing.servers).await?))
    }

    pub(in crate::redis) async fn server_view(&self, server_id: &ServerId) -> AdapterResult<Option<ServerView>> {
        let listing = self.settled_list(Some(&[server_id])).await?;
        Ok(self.with_counts(listing.servers).await?.pop())
    }

    /// Completes pending work, then returns the server records, even if the work failed or timed out.
    async fn settled_list(&self, servers: Option<&[&ServerId]>) -> AdapterResult<Listing> {
        let mut listing = self.list(servers).await?;
        listing.pending.retain(|work| servers.is_none_or(|servers| servers.contains(&&work.server)));
        if listing.pending.is_empty() {
            return Ok(listing);
        }
        match timeout(PART_MAX, self.finish(&listing.pending)).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::debug!(%error, "pending work in Redis could not be finished"),
            Err(_) => tracing::debug!("pending work in Redis could not be finished in time"),
        }
        self.list(servers).await
    }

    async fn with_counts(&self, servers: Vec<ServerRecord>) -> AdapterResult<Vec<ServerView>> {
        let presences: Vec<Presence> = servers.iter().map(ServerRecord::presence).collect();
        let counts = self.counts(&presences, |_| true).await?;
        let views = servers.into_iter().map(|record| {
            let counts = counts.get(&record.server_id).copied().unwrap_or_default();
            let mut registration = records::server(record.server_id.as_str(), &record.fields)?;
            counts.write_to(&mut registration);
            Ok(ServerView { registration, offered: counts.offered })
        });
        views.collect()
    }

    /// Sums each server's room and player counts over the wanted shards. For an unresponsive shard, uses cached counts,
    /// since rooms cannot change while their shard is down.
    pub(super) async fn counts(
        &self,
        servers: &[Presence],
        is_wanted: impl Fn(&ShardName) -> bool,
    ) -> AdapterResult<BTreeMap<ServerId, Counts>> {
        let mut shards: BTreeSet<&ShardName> = servers.iter().flat_map(|server| &server.shards).gather();
        shards.retain(|shard| is_wanted(shard));
        let reads = shards.into_iter().map(|shard| async move {
            let there: Vec<&Presence> = servers.iter().filter(|server| server.shards.contains(shard)).collect();
            let names: Vec<String> = there.iter().map(|server| server.registration.clone()).collect();
            let call = arguments!({ "op": "counts", "registrations": &names });
            let answer = timeout(PART_MAX, self.shard_part(&scripts::READS, shard, call)).await;
            let counts = match answer {
                Ok(Ok(mut answer)) => self.cache.remember(shard, &names, answer.list()?.each(Counts::read)?),
                Ok(Err(AdapterError::Disconnected)) => return Err(AdapterError::Disconnected),
                Ok(Err(_)) | Err(_) => self.cache.recall(shard, &names),
            };
            let ids = there.into_iter().map(|server| server.server_id.clone());
            AdapterResult::Ok(ids.zip(counts).collect::<Vec<_>>())
        });
        let mut sums: BTreeMap<ServerId, Counts> = BTreeMap::new();
        for part in join_all(reads).await {
            for (server_id, counts) in part? {
                sums.entry(server_id).or_default().add(counts);
            }
        }
        Ok(sums)
    }
}
