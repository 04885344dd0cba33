//! Registers, changes and removes servers.

use std::collections::BTreeMap;

use futures_util::future::join;
use serde_json::Value;
use tokio::time::{Instant, timeout};

use super::view::PART_MAX;
use crate::{
    adapter::AdapterResult,
    model::{Epoch, Metadata, NewServer, RoomType, RoomTypeSpec, ServerEpoch, ServerStatus, ServerUpdate},
    redis::{
        core::Core,
        keys::ShardName,
        ownership::is_of_one_shard,
        scripts::{
            self,
            arguments::{Arguments, arguments, call_name, number},
            records,
        },
    },
    registry::{Rejection, limits},
    util::task::join_all,
};

impl Core {
    pub(in crate::redis) async fn register_server(&self, server: &NewServer) -> AdapterResult<Epoch> {
        limits::server(server)?;
        let mut record = arguments!({
            "address": server.address,
            "port": server.port.to_string(),
            "capacity": server.capacity.to_string(),
            "node": number(self.options.node_id.0),
        });
        put_metadata(&mut record, &server.metadata)?;
        put_types(&mut record, &server.room_types)?;
        let mut call = arguments!({
            "op": "register",
            "caller": server.server_id,
            "by": call_name(),
            "shards": self.shards_of(server.room_types.keys()),
            "row": record,
        });
        call.extend(self.known_counts());
        if let Some(former) = self.own_servers.lock().get(&server.server_id) {
            call.insert("former".to_owned(), number(former.0).into());
        }
        let epoch = Epoch(self.servers_call(&call).await?.number()?);
        self.own_servers.lock().insert(server.server_id.clone(), epoch);
        match join(self.finish_of(&server.server_id), self.sweep_unknown(&server.room_types)).await.0 {
            // One full or unreachable shard must not block registration. The server's record is copied to the shard
            // later, by a maintenance tick or by the first call that needs the record.
            Err(error) if is_of_one_shard(&error) => {
                tracing::warn!(server = %server.server_id, %error, "a part of Redis does not know of this server yet");
            }
            outcome => outcome?,
        }
        // Invalidate the caches: local reads must include this server, and Redis may have lost its data since the last
        // registration.
        self.inbox.invalidate();
        *self.cache.newest.lock().await = None;
        Ok(epoch)
    }

    pub(in crate::redis) async fn unregister_server(&self, server: &ServerEpoch) -> AdapterResult<()> {
        self.servers_call(&server_arguments("unregister", server)).await?;
        self.finish_of(&server.server_id).await?;
        self.own_servers.lock().retain(|id, epoch| *id != server.server_id || *epoch != server.epoch);
        Ok(())
    }

    pub(in crate::redis) async fn update_server(
        &self,
        server: &ServerEpoch,
        update: &ServerUpdate,
    ) -> AdapterResult<()> {
        limits::server_update(update)?;
        if update.status == Some(ServerStatus::Offline) {
            let problem = "a server cannot call itself offline: unregister it, or let its lease end";
            return Err(Rejection::Invalid(problem.to_owned()).into());
        }
        let mut record = Arguments::new();
        if let Some(status) = update.status {
            let status = if status == ServerStatus::Online { "online" } else { "draining" };
            record.insert("status".to_owned(), status.into());
        }
        if let Some(capacity) = update.capacity {
            record.insert("capacity".to_owned(), capacity.to_string().into());
        }
        if let Some(metadata) = &update.metadata {
            put_metadata(&mut record, metadata)?;
        }
        if let Some(room_types) = &update.room_types {
            put_types(&mut record, room_types)?;
        }
        let mut call = server_arguments("update", server);
        call.insert("row".to_owned(), Value::Object(record));
        call.insert("shards".to_owned(), self.shards_of(update.room_types.iter().flat_map(BTreeMap::keys)));
        self.servers_call(&call).await?;
        if let Some(room_types) = &update.room_types {
            self.sweep_unknown(room_types).await;
        }
        self.finish_of(&server.server_id).await
    }

    /// Removes the owner of each room whose owner has no server record. If a Redis Cluster loses the server records, no
    /// lease is left to expire, so the rooms would keep their owner forever. Errors are ignored, because every server
    /// re-registers after the loss and repeats this sweep.
    async fn sweep_unknown(&self, room_types: &BTreeMap<RoomType, RoomTypeSpec>) {
        let shards = room_types.keys().flat_map(|room_type| ShardName::of_type(room_type, self.shard_count()));
        let checks = shards.map(|shard| async move {
            let read = arguments!({ "op": "registrations" });
            let registrations = self.shard_part(&scripts::READS, &shard, read).await?.texts()?;
            if !registrations.is_empty() {
                let call =
                    arguments!({ "op": "sweep_unknown", "registrations": registrations, "shards": [shard.as_str()] });
                self.servers_call(&call).await?;
            }
            AdapterResult::Ok(())
        });
        if !timeout(PART_MAX, join_all(checks)).await.is_ok_and(|checks| checks.iter().all(Result::is_ok)) {
            tracing::debug!("a shard was not checked for rooms of unknown servers");
        }
    }

    pub(in crate::redis) async fn heartbeat(&self, server: &ServerEpoch) -> AdapterResult<()> {
        self.census.lock().heartbeat_at = Some(Instant::now());
        let mut call = server_arguments("heartbeat", server);
        call.extend(self.known_counts());
        self.note_census(&mut self.servers_call(&call).await?)
    }

    /// The arguments from which Redis restores the shard counts after a loss of data.
    fn known_counts(&self) -> Arguments {
        arguments!({ "settled_shards": self.shard_counts.settled(), "shard_count": self.shard_count() })
    }

    fn shards_of<'a>(&self, room_types: impl Iterator<Item = &'a RoomType>) -> Value {
        let shards = room_types.flat_map(|room_type| ShardName::of_type(room_type, self.shard_count()));
        shards.map(|shard| Value::from(shard.as_str())).collect()
    }
}

pub(super) fn server_arguments(operation: &str, server: &ServerEpoch) -> Arguments {
    arguments!({
        "op": operation,
        "caller": server.server_id,
        "epoch": number(server.epoch.0),
    })
}

fn put_metadata(record: &mut Arguments, metadata: &Metadata) -> AdapterResult<()> {
    record.insert("metadata".to_owned(), records::json_text(&records::metadata_texts(metadata)?)?.into());
    Ok(())
}

fn put_types(record: &mut Arguments, room_types: &BTreeMap<RoomType, RoomTypeSpec>) -> AdapterResult<()> {
    record.insert("types".to_owned(), records::json_text(room_types)?.into());
    Ok(())
}
