//! The servers as joins need them, without reading all for each join.
//!
//! The list for routing is read once, when a router first needs it. From then on only changes are read: the servers' slot
//! and each shard keep an index of their changes by stamp.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
    time::Duration,
};

use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::time::timeout;

use super::{
    census::LOCAL_AGE,
    server_cache::{Cached, Counts},
    view::{PART_MAX, ServerRecord, stored},
};
use crate::{
    adapter::{AdapterError, AdapterResult, Consistency, Freshness, ServerList},
    clock::Clock,
    model::{Epoch, ServerId, ServerRegistration, ServerStatus},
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
};

/// After this time at the latest, the whole list is read again. Redis keeps the ids of deleted servers for an hour.
const RELOAD_AFTER: Duration = Duration::from_mins(30);
/// How long a single record is cached. The event of a new registration is late while a shard does not answer.
const RECORD_AGE: Duration = Duration::from_secs(5);

/// What a handle has read about servers.
#[derive(Debug, Default)]
pub(in crate::redis) struct Directory {
    list: tokio::sync::Mutex<List>,
    records: Mutex<Records>,
}

/// Single records, which are discarded together.
#[derive(Debug, Default)]
struct Records {
    begun_at: Duration,
    server_changes: u64,
    by_id: HashMap<ServerId, ServerRegistration>,
}

#[derive(Debug, Default)]
struct List {
    reload_at: Duration,
    /// The inbox's counters at the last read.
    gaps: u64,
    server_changes: u64,
    last: Option<Cached<ServerRegistration>>,
    /// The stamp of the servers' slot at the last read.
    since: Option<String>,
    /// The servers that are online, in order of their ids.
    servers: ServerList,
    shards: BTreeMap<ShardName, Loads>,
}

/// The loads of the servers in one shard.
#[derive(Debug, Default)]
struct Loads {
    since: u64,
    of: HashMap<ServerId, (Epoch, Counts)>,
}

impl List {
    fn position(&self, server_id: &ServerId) -> Result<usize, usize> {
        self.servers.binary_search_by(|server| server.server_id.cmp(server_id))
    }

    /// Applies a reply to `changes`.
    fn apply_records(&mut self, answer: &mut Answer) -> AdapterResult<()> {
        let since = answer.text()?;
        for server_id in answer.texts()? {
            if let Ok(position) = self.position(&server_id.parse()?) {
                Arc::make_mut(&mut self.servers).remove(position);
            }
        }
        for record in answer.list()?.each(ServerRecord::read)? {
            let server = records::server(record.server_id.as_str(), &record.fields)?;
            if let (ServerStatus::Online, Err(position)) = (server.status, self.position(&record.server_id)) {
                Arc::make_mut(&mut self.servers).insert(position, server);
                self.recount(&record.server_id);
            }
        }
        for shard in stored(&answer.texts()?) {
            self.shards.entry(shard).or_default();
        }
        self.since = Some(since);
        Ok(())
    }

    /// Applies a shard's reply to `loads`.
    fn apply_loads(&mut self, shard: ShardName, answer: &mut Answer) -> AdapterResult<()> {
        let (since, lines) = (answer.number()?, answer.texts()?);
        let (loads, mut changed) = (self.shards.entry(shard).or_default(), Vec::new());
        for line in lines {
            let damaged = || AdapterError::Damaged(format!("a server's load in Redis is {line:?}"));
            let (server_id, epoch, counts) = parse_load(&line).ok_or_else(damaged)?;
            if loads.of.get(&server_id).is_none_or(|(known, _)| *known <= epoch) {
                loads.of.insert(server_id.clone(), (epoch, counts));
                changed.push(server_id);
            }
        }
        loads.since = since;
        for server_id in &changed {
            self.recount(server_id);
        }
        Ok(())
    }

    fn recount(&mut self, server_id: &ServerId) {
        let Ok(position) = self.position(server_id) else { return };
        let server = &mut Arc::make_mut(&mut self.servers)[position];
        let mut sum = Counts::default();
        for (epoch, counts) in self.shards.values().filter_map(|loads| loads.of.get(server_id)) {
            if *epoch == server.epoch {
                sum.add(*counts);
            }
        }
        sum.write_to(server);
    }
}

/// Reads `ROOMS SEATS PLAYERS OFFERS SERVER@EPOCH`.
fn parse_load(line: &str) -> Option<(ServerId, Epoch, Counts)> {
    let mut words = line.splitn(5, ' ');
    let mut number = || words.next()?.parse().ok();
    let counts = Counts { rooms: number()?, seats: number()?, players: number()?, offered: number()? };
    let (server_id, epoch) = words.next()?.rsplit_once('@')?;
    Some((server_id.parse().ok()?, Epoch(epoch.parse().ok()?), counts))
}

impl Core {
    /// The servers that are online.
    pub(in crate::redis) async fn routing_list(&self, freshness: Freshness) -> AdapterResult<ServerList> {
        let (census, clock) = (self.census(), Clock::system());
        if census.has_legacy() {
            return self.online_servers(Consistency::Local).await.map(Arc::new);
        }
        let asked_at = clock.boot();
        let mut list = self.directory.list.lock().await;
        let (gaps, server_changes) = (self.inbox.gaps(), self.inbox.server_changes());
        if list.gaps != gaps {
            // After a failover of Redis all servers have a gap: they must not all read everything at once.
            let delay = census.reload_delay_max().mul_f64(rand::random());
            (list.gaps, list.last, list.reload_at) = (gaps, None, list.reload_at.min(asked_at + delay));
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
        // Without this reference the list is changed in place.
        list.last = None;
        let read_at = clock.boot();
        let outcome = self.read_changes(&mut list).await.map(|()| Arc::clone(&list.servers));
        (list.last, list.server_changes) = (Some(Cached { read_at, outcome: outcome.clone() }), server_changes);
        outcome
    }

    async fn read_changes(&self, list: &mut List) -> AdapterResult<()> {
        let mut call = arguments!({ "op": "changes" });
        call.extend(list.since.clone().map(|since| ("since".to_owned(), since.into())));
        list.apply_records(&mut self.servers_call(&call).await?)?;
        let reads = list.shards.iter().map(|(shard, loads)| async move {
            let call = arguments!({ "op": "loads", "since": loads.since.to_string() });
            (shard.clone(), timeout(PART_MAX, self.shard_plain(&scripts::READS, shard, call)).await)
        });
        for (shard, answer) in join_all(reads).await {
            // A shard that does not answer keeps its last counts: no room begins or ends there meanwhile.
            if let Ok(Ok(mut answer)) = answer {
                list.apply_loads(shard, &mut answer)?;
            }
        }
        Ok(())
    }

    /// One server's record, without its counts.
    pub(in crate::redis) async fn cached_record(
        &self,
        server_id: &ServerId,
    ) -> AdapterResult<Option<ServerRegistration>> {
        let (now, server_changes) = (Clock::system().boot(), self.inbox.server_changes());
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
