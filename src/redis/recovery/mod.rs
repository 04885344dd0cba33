//! Stores a room again that Redis has lost, from the memory of its last owner.
//!
//! That owner has stopped the room, and parks it under its last epoch. An ordinary claim then picks the next owner, so
//! a recovery gives no room two owners.
//!
//! The owner may come from the losing side of a partition, while the room has gone on without it. A higher epoch or
//! version then means nothing. So a recovery writes only where it provably undoes nothing: `remains` decides that, and
//! the script checks that the room has not changed since.
//!
//! A missing room may also have gone on in the history that Redis has lost. Only the run's lease rules that out, so it
//! must have been valid for as long as that history may have lasted.

mod remains;

use std::{collections::BTreeSet, time::Duration};

use serde_json::{Value, json};

use self::remains::Remains;
use super::{
    core::Core,
    keys::ShardName,
    scripts::{
        self,
        arguments::{arguments, call_name, number, time},
        records,
    },
};
use crate::{
    adapter::{AdapterError, AdapterResult, BackendParts, InternalRegistry, LostRoom, RawSnapshot, Recovery},
    clock::millis,
    util::gather::Gather,
};

/// How long a loss makes a lost room doubt its last save. Every server compares its rooms with the registry in that time.
const RECENT: Duration = Duration::from_mins(1);

impl Core {
    pub(super) async fn recover(&self, lost: &LostRoom) -> AdapterResult<Recovery> {
        let room_id = &lost.snapshot.room_id;
        let shards = possible_shards(lost, self.shard_count());
        let (shard, remains) = self.find_remains(lost, &shards).await?;
        let probed = self.loss_in(&shard, &shards).await?;
        if remains.show_loss(lost) {
            self.data_loss.report(&format!("a write to room {room_id} is undone"));
        } else if !probed.was_noticed_within(RECENT) || probed.noticed_at < lost.confirmed_at {
            return Ok(Recovery::Needless);
        }
        let stored = self.load_json(room_id).await?;
        let stored = stored.map(|bytes| RawSnapshot::decode(room_id, &bytes)).transpose()?.map(|(stored, _)| stored);
        let recovery = remains.decide(lost, stored.as_ref(), probed.intact_at);
        if recovery == Recovery::Stored && !self.store_again(lost, shard, &remains.revision).await? {
            return Err(AdapterError::Unavailable(format!("room {room_id} has changed during its recovery")));
        }
        Ok(recovery)
    }

    /// Returns the shard that has the room, or else the one that would get it. It may have ended in any of `shards`.
    async fn find_remains(&self, lost: &LostRoom, shards: &[ShardName]) -> AdapterResult<(ShardName, Remains)> {
        let room_id = &lost.snapshot.room_id;
        let room_type = &lost.record.room_type;
        let named = self.shard_of(room_id).await?.filter(|shard| shard.is_of_type(room_type));
        let likely = named.unwrap_or_else(|| ShardName::of_single(room_type, room_id, self.shard_count()));
        let mut remains = self.remains_in(&likely, lost).await?;
        if remains.own_record(lost).is_none() {
            for shard in shards.iter().filter(|shard| **shard != likely) {
                let there = self.remains_in(shard, lost).await?;
                if there.own_record(lost).is_some() {
                    return Ok((shard.clone(), there));
                }
                remains.may_have_ended |= there.may_have_ended;
            }
        }
        Ok((likely, remains))
    }

    async fn remains_in(&self, shard: &ShardName, lost: &LostRoom) -> AdapterResult<Remains> {
        let call = arguments!({ "op": "remains", "id": lost.snapshot.room_id, "created": number(lost.created_at) });
        Remains::read(self.shard_plain(&scripts::ROOMS, shard, call).await?)
    }

    /// Returns `false` if the room no longer has this revision.
    async fn store_again(&self, lost: &LostRoom, shard: ShardName, revision: &str) -> AdapterResult<bool> {
        let bytes = self.codec().encode(&lost.snapshot, &lost.logins)?;
        let seats = lost.seats.iter().map(|(seat_id, player_id, token)| {
            json!({ "id": seat_id, "player": player_id, "token": token.as_ref().map_or_default(records::token_text) })
        });
        let mut call = records::spec(&lost.record.spec)?;
        call.extend(arguments!({
            "op": "recover",
            "once": call_name(),
            "id": lost.snapshot.room_id,
            "type": lost.record.room_type,
            "single": lost.record.room_type.kind().has_fixed_id(),
            "epoch": number(lost.epoch.0),
            "version": number(lost.snapshot.version),
            "created": number(lost.created_at),
            "revision": revision,
            "ttl_ms": number(time(millis(lost.snapshot.ttl(self.options.snapshots.ttl)))),
            "locked": if lost.is_locked { "1" } else { "0" },
            "own_max": lost.has_own_max_players,
            "seats": seats.collect::<Value>(),
        }));
        Ok(self.create_in_shard(&lost.record, shard, false, &mut call, &bytes).await?.1.text()? == "1")
    }
}

/// The shards in which a room with this id and type can have been, under this or any lower shard count.
fn possible_shards(lost: &LostRoom, count: u32) -> Vec<ShardName> {
    let room_id = &lost.snapshot.room_id;
    let room_type = &lost.record.room_type;
    if let Some(shard) = ShardName::in_room_id(room_id) {
        return vec![shard];
    }
    if !room_type.kind().has_fixed_id() {
        return ShardName::of_type(room_type, count).collect();
    }
    let counts = (1..=count).filter(|earlier| count.is_multiple_of(*earlier));
    let homes: BTreeSet<_> = counts.map(|count| ShardName::of_single(room_type, room_id, count)).gather();
    homes.into_iter().collect()
}
