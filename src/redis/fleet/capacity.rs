//! Keeps servers within their capacity if they have rooms in several shards.
//!
//! A script has an exact room count only for its own shard. The count for other shards is passed in and may be stale.
//! So the adapter recounts after creating a room, and removes the new room if it exceeds the capacity, unless another
//! player has joined it.
//!
//! Waking a room does not trigger a recount. While a server is well below its capacity, `estimates` replace both counts.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::try_join;
use serde_json::Value;
use tokio::time::{Instant, timeout};

use super::{
    directory::ServerRecord,
    server_cache::{Counts, Presence},
    view::PART_MAX,
};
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

/// The number of free places up to which `call` uses no estimates. `None` if it may give a server several rooms.
fn scarce_places(call: &Arguments) -> Option<u32> {
    match call.get("op")?.as_str()? {
        "join_room" | "claim" => Some(32),
        // These skip their recount too, and an ordinary burst fills a small server before its estimates expire.
        "join_type" | "join_nearest" | "register" => Some(500),
        _ => None,
    }
}

/// The servers on which a join may create a room.
fn candidates(call: &Arguments) -> impl Iterator<Item = &str> {
    let list = |name: &str| call.get(name).and_then(Value::as_array).into_iter().flatten();
    list("candidates").chain(list("tiers").filter_map(Value::as_array).flatten()).filter_map(Value::as_str)
}

fn caller(call: &Arguments) -> Option<&str> {
    call.get("caller")?.as_str()
}

impl Core {
    /// Adds the estimates for the servers that `call` may give a room.
    pub(in crate::redis) fn add_estimates(&self, shard: &ShardName, call: &mut Arguments) {
        let Some(scarce) = scarce_places(call) else { return };
        let estimates = self.cache.estimates.lock();
        let now = Instant::now();
        let servers = candidates(call).chain(caller(call));
        let known: Arguments = servers
            .filter_map(|id| Some((id.to_owned(), estimates.rooms_outside(shard, id, scarce, now)?.into())))
            .collect();
        call.insert("estimates".to_owned(), known.into());
    }

    /// Returns `call` with the counts that it needs to create a room. Without estimates its script would always ask for
    /// them, unlike that of a join.
    pub(in crate::redis) async fn with_room_counts(
        &self,
        shard: &ShardName,
        call: &Arguments,
    ) -> AdapterResult<Arguments> {
        let mut counted = call.clone();
        let Some((scarce, owner)) = scarce_places(call).zip(caller(call)) else { return Ok(counted) };
        let is_due = {
            let mut estimates = self.cache.estimates.lock();
            let now = Instant::now();
            estimates.begin_renewal(owner, now) || estimates.rooms_outside(shard, owner, scarce, now).is_none()
        };
        if is_due {
            self.add_room_counts(shard, &mut counted, owner, None).await?;
        }
        Ok(counted)
    }

    /// Renews a server's estimates after a count. Returns whether they apply, given the `scarce` places.
    fn estimate(&self, server: &ServerRecord, shard: &ShardName, rooms_here: u32, scarce: u32) -> AdapterResult<bool> {
        let mut rooms = BTreeMap::new();
        for other in &server.shards {
            let counts = self.cache.recall(other, &[server.registration()]).pop().unwrap_or_default();
            rooms.insert(other.clone(), counts.places());
        }
        rooms.insert(shard.clone(), rooms_here);
        let capacity = parsed(&server.fields, "capacity")?;
        let mut estimates = self.cache.estimates.lock();
        let now = Instant::now();
        estimates.note(server.server_id.as_str(), capacity, rooms, now);
        Ok(estimates.rooms_outside(shard, server.server_id.as_str(), scarce, now).is_some())
    }

    /// Counts the rooms that `server_id` and each candidate server have in other shards. Adds a new estimate to `call`
    /// the first time, if there is one, and otherwise the counts. Counts `rooms_here` too, unless a script has told them.
    pub(in crate::redis) async fn add_room_counts(
        &self,
        shard: &ShardName,
        call: &mut Arguments,
        server_id: &str,
        rooms_here: Option<u32>,
    ) -> AdapterResult<()> {
        let mut told = call.get("elsewhere").and_then(Value::as_object).cloned().unwrap_or_default();
        if told.contains_key(server_id) {
            return Err(AdapterError::Damaged(format!("a script asked twice for the rooms of server {server_id}")));
        }
        let owner = ServerId::new(server_id)?;
        let mut asked = BTreeSet::from([owner.clone()]);
        asked.extend(candidates(call).filter_map(|id| ServerId::new(id).ok()));
        let count = |servers: Vec<Presence>| async move {
            let here = self.counts(&servers, |other| other == shard && rooms_here.is_none());
            try_join(here, self.counts(&servers, |other| other != shard)).await
        };
        let (servers, (here, counts)) = Box::pin(self.records_and(&asked.iter().collect::<Vec<_>>(), count)).await?;
        let rooms_here = rooms_here.or_else(|| here.get(&owner).map(Counts::places)).unwrap_or(0);
        if call.insert("counted".to_owned(), true.into()).is_none()
            && let Some(scarce) = scarce_places(call)
            && let Some(server) = servers.iter().find(|server| server.server_id == owner)
            && self.estimate(server, shard, rooms_here, scarce)?
        {
            self.add_estimates(shard, call);
            return Ok(());
        }
        // With exact counts, this shard may take the places that the estimates leave to other shards.
        call.remove("estimates");
        let spread = servers.iter().any(|record| record.shards.iter().any(|other| other != shard));
        for id in asked {
            let rooms = counts.get(&id).map_or(0, Counts::places);
            self.cache.estimates.lock().forget(id.as_str());
            told.insert(id.to_string(), rooms.into());
        }
        call.insert("elsewhere".to_owned(), Value::Object(told));
        call.insert("spread".to_owned(), spread.into());
        Ok(())
    }

    /// Rechecks the server's capacity after `call` created `room`. Returns `false` if the room did not fit and was
    /// removed.
    pub(in crate::redis) async fn keeps_capacity(
        &self,
        shard: &ShardName,
        call: &Arguments,
        room: &RoomRegistration,
    ) -> AdapterResult<bool> {
        let Some(owner) = room.server_id.as_ref().filter(|_| call.get("spread") == Some(&Value::Bool(true))) else {
            return Ok(true);
        };
        let count = |servers: Vec<Presence>| async move { self.rooms_up_to(room, &servers).await };
        let (mut records, older) = Box::pin(self.records_and(&[owner], count)).await?;
        let Some(record) = records.pop() else { return Ok(true) };
        let capacity: u64 = parsed(&record.fields, "capacity")?;
        if older <= capacity {
            return Ok(true);
        }
        // The script keeps the room if another player got a seat meanwhile. The server then exceeds
        // its capacity by one.
        let withdrawal = arguments!({
            "op": "withdraw", "room": room.room_id, "epoch": number(room.epoch.0), "reason": "its server is full",
            "seats": u8::from(call.contains_key("seat")),
        });
        Ok(!self.shard_call(&scripts::ROOMS, shard, withdrawal, &[]).await?.text()?.is_empty())
    }

    /// Counts the servers' rooms up to and including a new one. A new room's epoch gives its creation order.
    async fn rooms_up_to(&self, room: &RoomRegistration, servers: &[Presence]) -> AdapterResult<u64> {
        let mut reads = Vec::new();
        let number = number(room.epoch.0);
        for server in servers {
            let call = arguments!({ "op": "older", "registration": server.registration, "number": number });
            for shard in &server.shards {
                reads.push(timeout(PART_MAX, self.shard_part(&scripts::READS, shard, call.clone())));
            }
        }
        // Skip shards that do not respond. No room can be created in such a shard, and the shard's existing rooms were
        // counted before the new room was created.
        join_all(reads).await.into_iter().flatten().flatten().map(|mut answer| answer.number::<u64>()).sum()
    }
}
