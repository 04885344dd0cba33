//! Finds a player's seats without asking every shard.
//!
//! Each shard has an index of its seats by player (`seated` in `seats.lua`). A lookup reads that of a type's first shard,
//! and those of the others only if the player's notes name them. So a single shard needs no notes.

use std::iter::once;

use super::{
    core::Core,
    keys::{ShardName, player_base, shard_base},
    scripts::{
        self,
        arguments::{arguments, number},
    },
};
use crate::{
    adapter::{AdapterError, AdapterResult},
    model::{PlayerId, RoomId, RoomRegistration, RoomType, SeatId},
    util::task::try_join_all,
};

/// How long a note lasts after the player's last join or reconnect.
const NOTE_MS: u64 = 2 * 24 * 60 * 60 * 1000;

impl Core {
    pub(super) async fn note_shard(&self, player_id: &PlayerId, room_id: &RoomId) -> AdapterResult<()> {
        if self.shard_count() == 1 {
            return Ok(());
        }
        let Some(shard) = self.shard_of(room_id).await?.filter(|shard| shard.number() > 0) else { return Ok(()) };
        let base = player_base(&self.options.prefix, &hash(player_id));
        let records = [(shard.to_string(), 0)];
        let call = arguments!({ "dropped": &records[..0], "records": records, "kept_ms": number(NOTE_MS) });
        let _swept = self.unlisted.after_write(&base, NOTE_MS);
        self.call(&scripts::ENDINGS, &base, &call, &[]).await?.done("the note of a seat").map(drop)
    }

    /// Leaves out stalled shards.
    pub(super) async fn read_seats_of_player(
        &self,
        player_id: &PlayerId,
        room_type: &RoomType,
    ) -> AdapterResult<Vec<(RoomRegistration, SeatId)>> {
        let hash = &hash(player_id);
        let first = ShardName::new(room_type, 0);
        let noted = self.noted_shards(hash).await?.into_iter().filter(|shard| shard.sibling(0) == first);
        let shards = noted.chain(once(first.clone())).filter(|shard| !self.is_stalled(shard));
        let reads: Vec<_> = shards
            .map(|shard| {
                let key = format!("{}seated", shard_base(&self.options.prefix, &shard));
                self.read_texts(redis::Cmd::zrangebylex(key, format!("[{hash}"), format!("({hash}~")))
            })
            .collect();
        let mut seats = Vec::new();
        for (room_id, seat_id) in try_join_all(reads).await?.iter().flatten().filter_map(|member| parse_seat(member)) {
            seats.extend(self.room(&room_id).await?.map(|room| (room, seat_id)));
        }
        // Long names of types can share a shard.
        seats.retain(|(room, _)| room.room_type == *room_type);
        seats.sort_by_key(|(room, _)| room.created_at);
        Ok(seats)
    }

    async fn noted_shards(&self, player_hash: &str) -> AdapterResult<Vec<ShardName>> {
        if self.shard_count() == 1 {
            return Ok(Vec::new());
        }
        let key = format!("{}expiries", player_base(&self.options.prefix, player_hash));
        let read = Box::pin(self.read_texts(redis::Cmd::zrange(&key, 0, -1)));
        let names = self.skip_unavailable(self.link()?.unless_stalled(&key, read).await)?.unwrap_or_default();
        Ok(names.iter().map(|name| ShardName::stored(name)).collect())
    }

    async fn read_texts(&self, read: redis::Cmd) -> AdapterResult<Vec<String>> {
        redis::from_redis_value(self.link()?.query(&read).await?)
            .map_err(|error| AdapterError::Damaged(format!("a player's seats in Redis: {error}")))
    }
}

/// The SHA-1 that Lua's `redis.sha1hex` gives.
fn hash(player_id: &PlayerId) -> String {
    redis::Script::new(player_id.as_str()).get_hash().to_owned()
}

/// A member has the hash in 40 digits, the seat's id in 32, and the room's id.
fn parse_seat(member: &str) -> Option<(RoomId, SeatId)> {
    Some((RoomId::new(member.get(72..)?).ok()?, member.get(40..72)?.parse().ok()?))
}
