//! Completes changes to a server that affect several Redis hash slots.
//!
//! Such a change runs in idempotent steps. The first writes the server's record and a pending-work entry. The next
//! steps update the shards. The last removes the entry and publishes the event. Any adapter that finds an entry
//! completes the work, so a crash between steps blocks nothing.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::directory::stored;
use crate::{
    adapter::{AdapterError, AdapterResult},
    model::{Epoch, RoomType, RoomTypeSpec, ServerId},
    redis::{
        core::Core,
        keys::ShardName,
        scripts::{
            self,
            answer::{Fields, field, parsed},
            arguments::arguments,
            records,
        },
    },
    util::task::join_all,
};

/// A change to a server that has not reached all shards yet. Stored with the server records.
#[derive(Debug, Clone, Deserialize)]
pub(in crate::redis) struct Pending {
    pub(in crate::redis) server: ServerId,
    epoch: String,
    version: String,
    /// The remaining work. `Some(true)` disposes of an ended registration's rooms, `Some(false)` orphans them, and
    /// `None` copies the server's record into the shards.
    dispose: Option<bool>,
}

impl Pending {
    pub(in crate::redis) fn parse(text: &str) -> AdapterResult<Self> {
        serde_json::from_str(text).map_err(|error| AdapterError::Damaged(format!("pending work in Redis: {error}")))
    }
}

impl Core {
    /// Applies the pending server changes in `work` to all reachable shards. Different servers are processed
    /// concurrently. Returns an error if any shard fails.
    pub(in crate::redis) async fn finish(&self, work: &[Pending]) -> AdapterResult<()> {
        let mut of_servers: BTreeMap<&ServerId, Vec<&Pending>> = BTreeMap::new();
        for one in work {
            of_servers.entry(&one.server).or_default().push(one);
        }
        all_of(join_all(of_servers.values().map(|work| self.finish_one_server(work, of_servers.len()))).await)
    }

    /// Completes one server's pending work. Handles ended registrations first, so that the server's offline event
    /// precedes its next online event.
    async fn finish_one_server(&self, work: &[&Pending], together: usize) -> AdapterResult<()> {
        let (ended, changed): (Vec<&Pending>, Vec<&Pending>) = work.iter().partition(|one| one.dispose.is_some());
        let swept = all_of(join_all(ended.into_iter().map(|one| self.sweep(one, together))).await);
        let announces = swept.is_ok();
        swept.and(all_of(join_all(changed.into_iter().map(|one| self.copy_to_shards(one, announces))).await))
    }

    /// Finishes the pending work of one server. A later tick does so in the shards that are stalled.
    pub(super) async fn finish_of(&self, server_id: &ServerId) -> AdapterResult<()> {
        let listing = self.list(Some(&[])).await?;
        let of_server: Vec<Pending> = listing.pending.into_iter().filter(|one| one.server == *server_id).collect();
        self.skip_unavailable(self.finish(&of_server).await).map(drop)
    }

    /// Returns a server's record and the shards that have, or had, a copy of it.
    pub(super) async fn record_of(&self, server_id: &ServerId) -> AdapterResult<(Fields, Vec<ShardName>)> {
        let mut answer = self.servers_call(&arguments!({ "op": "pending", "caller": server_id })).await?;
        Ok((answer.fields()?, stored(&answer.texts()?)))
    }

    /// Orphans or disposes of the rooms of a server whose registration has ended. `together` is the number of servers
    /// being processed concurrently.
    async fn sweep(&self, work: &Pending, together: usize) -> AdapterResult<()> {
        let (_, shards) = self.record_of(&work.server).await?;
        let call = || {
            arguments!({
                "op": "sweep", "caller": work.server, "epoch": work.epoch, "version": work.version,
                "dispose": work.dispose, "together": together,
            })
        };
        let sweeps = shards.iter().map(|shard| async move {
            while !self.shard_part(&scripts::COPIES, shard, call()).await?.text()?.is_empty() {}
            AdapterResult::Ok(())
        });
        all_of(join_all(sweeps).await)?;
        let done = arguments!({ "op": "swept", "caller": work.server, "epoch": work.epoch });
        self.servers_call(&done).await.map(|_| ())
    }

    /// Copies a server's record into its shards. If `announces` is set, also publishes the server's event and removes
    /// the pending-work entry.
    async fn copy_to_shards(&self, work: &Pending, announces: bool) -> AdapterResult<()> {
        let (record, shards) = self.record_of(&work.server).await?;
        if record.is_empty() {
            return Ok(());
        }
        let types = records::room_types(&record)?;
        let copies = shards
            .iter()
            .map(|shard| self.unless_stalled(shard, Box::pin(self.put_copy(shard, &work.server, &record, &types))));
        all_of(join_all(copies).await)?;
        if !announces {
            return Ok(());
        }
        let epoch = field(&record, "epoch")?;
        let version = field(&record, "version")?;
        let done = arguments!({ "op": "copied", "caller": work.server, "epoch": epoch, "version": version });
        self.servers_call(&done).await.map(|_| ())
    }

    async fn put_copy(
        &self,
        shard: &ShardName,
        server_id: &ServerId,
        record: &Fields,
        types: &BTreeMap<RoomType, RoomTypeSpec>,
    ) -> AdapterResult<()> {
        // The capacity may have changed.
        self.cache.estimates.lock().forget(server_id.as_str());
        let mut copy = arguments!({
            "version": field(record, "version")?,
            "status": field(record, "status")?,
            "capacity": field(record, "capacity")?,
            "address": format!("{}:{}", field(record, "address")?, field(record, "port")?),
            "node": field(record, "node")?,
            "serves": "0",
            "release": records::release(record)?,
        });
        if let Some((_, spec)) = types.iter().find(|(room_type, _)| shard.is_of_type(room_type)) {
            copy.insert("serves".to_owned(), "1".into());
            copy.extend(records::spec(spec)?);
        }
        let epoch = field(record, "epoch")?;
        let call = arguments!({ "op": "put", "caller": server_id, "epoch": epoch, "copy": copy });
        while !self.shard_plain(&scripts::COPIES, shard, call.clone()).await?.text()?.is_empty() {}
        Ok(())
    }

    /// Copies a server's record into one shard and returns its epoch; `None` if there is no such record.
    pub(in crate::redis) async fn copy_into(
        &self,
        shard: &ShardName,
        server_id: &ServerId,
    ) -> AdapterResult<Option<Epoch>> {
        let call = arguments!({ "op": "locate", "caller": server_id, "shards": [shard.as_str()] });
        let record = self.servers_call(&call).await?.fields()?;
        if record.is_empty() {
            return Ok(None);
        }
        self.put_copy(shard, server_id, &record, &records::room_types(&record)?).await?;
        Ok(Some(Epoch(parsed(&record, "epoch")?)))
    }
}

/// Returns the first error, if any.
fn all_of(outcomes: Vec<AdapterResult<()>>) -> AdapterResult<()> {
    outcomes.into_iter().collect()
}
