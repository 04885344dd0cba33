//! Keeps servers within their capacity if they have rooms in several shards.
//!
//! A script counts the rooms in its own shard exactly. The number in the other shards is read first and sent to the
//! script, so it can be out of date when the script runs. Therefore the rooms are counted again after a new one is
//! made, and the newest above the capacity are removed, unless somebody else has come into them by then.
//!
//! A room that wakes is not counted again. For such rooms a recent number will do while the server is far from full.

use std::collections::BTreeSet;

use serde_json::Value;
use tokio::time::timeout;

use super::view::PART_MAX;
use crate::{
    adapter::{AdapterError, AdapterResult},
    model::{RoomRegistration, ServerId},
    redis::{
        core::Core,
        keys::ShardName,
        scripts::{
            self,
            answer::parsed,
            arguments::{Arguments, arguments, number},
        },
    },
    util::task::join_all,
};

impl Core {
    /// Adds to a call that may wake a room how many rooms its caller had in other shards a moment ago, if that is known.
    pub(in crate::redis) fn tell_recent_count(&self, shard: &ShardName, call: &mut Arguments) {
        let caller = call.get("caller").and_then(Value::as_str).filter(|_| call.contains_key("room"));
        if let Some(rooms) = caller.and_then(|caller| self.cache.recent_rooms_outside(shard, caller)) {
            call.insert("recent".to_owned(), rooms.into());
        }
    }

    /// Adds to `call` how many rooms a server has in other shards, and the same for all candidates of the call.
    pub(in crate::redis) async fn tell_counts(
        &self,
        shard: &ShardName,
        call: &mut Arguments,
        server_id: &str,
    ) -> AdapterResult<()> {
        let mut told = call.get("elsewhere").and_then(Value::as_object).cloned().unwrap_or_default();
        if told.contains_key(server_id) {
            return Err(AdapterError::Damaged(format!("a script asked twice for the rooms of server {server_id}")));
        }
        let mut asked = BTreeSet::from([ServerId::new(server_id)?]);
        let candidates = call.get("candidates").and_then(Value::as_array).into_iter().flatten();
        let tiers = call.get("tiers").and_then(Value::as_array).into_iter().flatten();
        let candidates = candidates.chain(tiers.filter_map(Value::as_array).flatten()).filter_map(Value::as_str);
        asked.extend(candidates.filter_map(|id| ServerId::new(id).ok()));
        let servers = self.records(&asked.iter().collect::<Vec<_>>()).await?;
        let counts = self.counts(&servers, Some(shard)).await?;
        let spread = servers.iter().any(|record| record.shards.iter().any(|other| other != shard));
        for id in asked {
            let counts = counts.get(&id).copied().unwrap_or_default();
            let rooms = counts.rooms.saturating_add(counts.offered);
            if id.as_str() == server_id {
                self.cache.note_rooms_outside(shard, server_id, rooms);
            }
            told.insert(id.to_string(), rooms.into());
        }
        call.insert("elsewhere".to_owned(), Value::Object(told));
        call.insert("spread".to_owned(), spread.into());
        Ok(())
    }

    /// Removes a new room again if its server has too many by now, and returns `false` then. `call` made the room.
    pub(in crate::redis) async fn keeps_capacity(
        &self,
        shard: &ShardName,
        call: &Arguments,
        room: &RoomRegistration,
    ) -> AdapterResult<bool> {
        let Some(owner) = room.server_id.as_ref().filter(|_| call.get("spread") == Some(&Value::Bool(true))) else {
            return Ok(true);
        };
        let Some(record) = self.records(&[owner]).await?.pop() else { return Ok(true) };
        let capacity: u64 = parsed(&record.fields, "capacity")?;
        let registration = record.registration();
        // The epoch of a new room is its number.
        let reads = record.shards.iter().map(|shard| {
            let call = arguments!({ "op": "older", "registration": registration, "number": number(room.epoch.0) });
            timeout(PART_MAX, self.shard_plain(&scripts::READS, shard, call))
        });
        let mut older: u64 = 0;
        // A shard that does not answer gets no new rooms: those that it has were counted before this one was made.
        for mut answer in join_all(reads).await.into_iter().flatten().flatten() {
            older += answer.number::<u64>()?;
        }
        if older <= capacity {
            return Ok(true);
        }
        // Whoever came meanwhile was promised a seat there: the server then has one room more than it wants.
        let withdrawal = arguments!({
            "op": "withdraw", "room": room.room_id, "epoch": number(room.epoch.0), "reason": "its server is full",
            "seats": u8::from(call.contains_key("seat")),
        });
        Ok(!self.shard_call(&scripts::ROOMS, shard, withdrawal, &[]).await?.text()?.is_empty())
    }
}
