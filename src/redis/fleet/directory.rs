//! An adapter's cache of server records and loads, with incremental updates.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;

use super::server_cache::{Cached, Counts, Presence};
use crate::{
    adapter::{AdapterError, AdapterResult, ServerList},
    model::{Epoch, ServerId, ServerRegistration, ServerStatus},
    redis::{
        keys::ShardName,
        scripts::{
            answer::{Answer, Fields},
            records,
        },
    },
    util::gather::Gather,
};

#[derive(Debug)]
pub(in crate::redis) struct ServerRecord {
    pub(in crate::redis) server_id: ServerId,
    pub(in crate::redis) fields: Fields,
    pub(in crate::redis) shards: Vec<ShardName>,
}

impl ServerRecord {
    pub(in crate::redis) fn read(answer: &mut Answer) -> AdapterResult<Self> {
        let mut record = answer.list()?;
        let server_id = record.text()?;
        let fields = record.fields()?;
        let shards = record.texts()?;
        Ok(Self { server_id: server_id.parse()?, fields, shards: stored(&shards) })
    }

    /// Returns `SERVER@EPOCH`, the key under which shards count this registration's rooms.
    pub(in crate::redis) fn registration(&self) -> String {
        let epoch = self.fields.get("epoch").map_or("0", String::as_str);
        format!("{}@{epoch}", self.server_id)
    }

    pub(super) fn presence(&self) -> Presence {
        let shards = self.shards.iter().cloned().gather();
        Presence { server_id: self.server_id.clone(), registration: self.registration(), shards }
    }
}

/// Caches the server list used for routing, and server records that were fetched individually.
#[derive(Debug, Default)]
pub(in crate::redis) struct Directory {
    pub(super) list: tokio::sync::Mutex<List>,
    pub(super) records: Mutex<Records>,
}

/// Individually fetched server records, which all expire together.
#[derive(Debug, Default)]
pub(super) struct Records {
    pub(super) begun_at: Duration,
    pub(super) server_changes: u64,
    pub(super) by_id: HashMap<ServerId, ServerRegistration>,
}

#[derive(Debug, Default)]
pub(super) struct List {
    pub(super) reload_at: Duration,
    /// The value of `Inbox::gaps` when this list was last read. A change means that events may have been missed.
    pub(super) gaps: u64,
    pub(super) server_changes: u64,
    pub(super) last: Option<Cached<ServerRegistration>>,
    /// Cursor from which the next read fetches changed server records.
    pub(super) since: Option<String>,
    /// The servers that are online, in order of their ids.
    pub(super) servers: ServerList,
    pub(super) shards: BTreeMap<ShardName, Loads>,
}

/// Cached load figures (rooms, seats, players, offers) of each server in one shard.
#[derive(Debug, Default)]
pub(super) struct Loads {
    pub(super) since: u64,
    of: HashMap<ServerId, (Epoch, Counts)>,
}

impl List {
    fn position(&self, server_id: &ServerId) -> Result<usize, usize> {
        self.servers.binary_search_by(|server| server.server_id.cmp(server_id))
    }

    /// Updates the cached server records from the reply to the script operation `changes`.
    pub(super) fn apply_records(&mut self, answer: &mut Answer) -> AdapterResult<()> {
        let since = answer.text()?;
        for server_id in answer.texts()? {
            if let Ok(position) = self.position(&server_id.parse()?) {
                Arc::make_mut(&mut self.servers).remove(position);
            }
        }
        for record in answer.list()?.each(ServerRecord::read)? {
            let server = records::server(record.server_id.as_str(), &record.fields)?;
            if server.status == ServerStatus::Online
                && let Err(position) = self.position(&record.server_id)
            {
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

    /// Applies a shard's reply to the `loads` operation.
    pub(super) fn apply_loads(&mut self, shard: ShardName, answer: &mut Answer) -> AdapterResult<()> {
        let since = answer.number()?;
        let lines = answer.texts()?;
        let loads = self.shards.entry(shard).or_default();
        let mut changed = Vec::new();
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

/// Parses a server's load from a line of the form `ROOMS SEATS PLAYERS OFFERS SERVER@EPOCH`.
fn parse_load(line: &str) -> Option<(ServerId, Epoch, Counts)> {
    let mut words = line.splitn(5, ' ');
    let mut number = || words.next()?.parse().ok();
    let counts = Counts { rooms: number()?, seats: number()?, players: number()?, offered: number()? };
    let (server_id, epoch) = words.next()?.rsplit_once('@')?;
    Some((server_id.parse().ok()?, Epoch(epoch.parse().ok()?), counts))
}

pub(in crate::redis) fn stored(names: &[String]) -> Vec<ShardName> {
    names.iter().map(|name| ShardName::stored(name)).collect()
}
