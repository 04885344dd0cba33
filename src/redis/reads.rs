//! Finds and reads rooms.

use super::{
    core::Core,
    keys::{ShardName, shard_base},
    scripts::{self, arguments::arguments, records},
};
use crate::{
    adapter::{AdapterError, AdapterResult, Totals},
    model::{PlayerId, RoomEpoch, RoomId, RoomRegistration, RoomType, Seat, SeatId, ServerId},
    util::task::try_join_all,
};

impl Core {
    pub(super) async fn room(&self, room_id: &RoomId) -> AdapterResult<Option<RoomRegistration>> {
        let likely = self.likely_shard(room_id);
        if let Some(shard) = &likely
            && let Some(room) = self.read_room(shard, room_id, false).await?
        {
            return Ok(Some(room));
        }
        self.in_found_shard(room_id, likely.as_ref(), |shard| async move { self.room_in(&shard, room_id).await }).await
    }

    /// Reads a room in the shard that its id or its name key tells.
    pub(super) async fn room_in(&self, shard: &ShardName, room_id: &RoomId) -> AdapterResult<Option<RoomRegistration>> {
        self.read_room(shard, room_id, ShardName::in_room_id(room_id).is_none()).await
    }

    async fn read_room(
        &self,
        shard: &ShardName,
        room_id: &RoomId,
        has_name_key: bool,
    ) -> AdapterResult<Option<RoomRegistration>> {
        let call = arguments!({ "op": "room", "room": room_id, "named": has_name_key });
        let fields = self.shard_plain(&scripts::READS, shard, call).await?.fields()?;
        if fields.is_empty() { Ok(None) } else { records::room(&fields).map(Some) }
    }

    /// Reads a room's number of seats without a script, so no deadline is handled first.
    pub(super) async fn stored_seat_count(&self, room: &RoomEpoch) -> AdapterResult<Option<u32>> {
        let Some(shard) = self.shard_of(&room.room_id).await? else { return Ok(None) };
        let mut read = redis::cmd("HMGET");
        read.arg(format!("{}room:{}", shard_base(&self.options.prefix, &shard), room.room_id))
            .arg("epoch")
            .arg("seats");
        let (epoch, seats): (Option<u64>, Option<u32>) = redis::from_redis_value(self.link()?.query(&read).await?)
            .map_err(|error| AdapterError::Damaged(format!("the record of room {} in Redis: {error}", room.room_id)))?;
        Ok(seats.filter(|_| epoch == Some(room.epoch.0)))
    }

    pub(super) async fn players(&self, room_id: &RoomId) -> AdapterResult<Vec<PlayerId>> {
        let Some(shard) = self.shard_of(room_id).await? else { return Ok(Vec::new()) };
        let call = arguments!({ "op": "players", "room": room_id });
        let names = self.shard_plain(&scripts::READS, &shard, call).await?.texts()?;
        Ok(names.into_iter().filter_map(|name| PlayerId::new(name).ok()).collect())
    }

    pub(super) async fn read_seats(&self, room_id: &RoomId) -> AdapterResult<Vec<Seat>> {
        let Some(shard) = self.shard_of(room_id).await? else { return Ok(Vec::new()) };
        let call = arguments!({ "op": "seats", "room": room_id });
        let seats = self.shard_plain(&scripts::READS, &shard, call).await?.texts()?;
        let parse =
            |seat: &String| seat.split_once(' ').and_then(|(id, text)| records::seat(id.parse().ok()?, text).ok());
        Ok(seats.iter().filter_map(parse).collect())
    }

    /// Reads the index `held` of `seats.lua`. Most joins find nothing, so this does without a script.
    pub(super) async fn read_held(
        &self,
        address_hash: u64,
        room_type: &RoomType,
    ) -> AdapterResult<Vec<(RoomId, SeatId)>> {
        let shards = ShardName::of_type(room_type, self.shard_count()).filter(|shard| !self.is_stalled(shard));
        let reads = shards.map(|shard| async move {
            let key = format!("{}held", shard_base(&self.options.prefix, &shard));
            let read = redis::Cmd::zrangebylex(key, format!("[{address_hash:020}"), format!("({address_hash:020}~"));
            redis::from_redis_value::<Vec<String>>(self.link()?.query(&read).await?)
                .map_err(|error| AdapterError::Damaged(format!("the held seats in Redis: {error}")))
        });
        // A member has the hash in 20 digits, the room's number in 16, the seat's id in 32, and the room's id.
        let parse = |member: &String| Some((RoomId::new(member.get(68..)?).ok()?, member.get(36..68)?.parse().ok()?));
        Ok(try_join_all(reads).await?.iter().flatten().filter_map(parse).collect())
    }

    pub(super) async fn read_rooms_of_player(&self, player_id: &PlayerId) -> AdapterResult<Vec<RoomId>> {
        let shards = self.list(Some(&[])).await?.shards;
        let reads = shards.iter().map(|shard| async move {
            let call = arguments!({ "op": "rooms_of_player", "player": player_id });
            self.shard_plain(&scripts::READS, shard, call).await?.texts()
        });
        Ok(try_join_all(reads).await?.iter().flatten().filter_map(|id| RoomId::new(id).ok()).collect())
    }

    pub(super) async fn sleeping_room_count(&self) -> AdapterResult<u64> {
        let shards = self.list(Some(&[])).await?.shards;
        let reads =
            shards.iter().map(|shard| self.shard_plain(&scripts::READS, shard, arguments!({ "op": "count_asleep" })));
        try_join_all(reads).await?.into_iter().map(|mut answer| answer.number::<u64>()).sum()
    }

    pub(super) async fn totals(&self, server_id: &ServerId) -> AdapterResult<Totals> {
        let shards = self.list(Some(&[])).await?.shards;
        let reads = shards.iter().map(|shard| self.shard_plain(&scripts::READS, shard, arguments!({ "op": "totals" })));
        let mut totals = Totals::default();
        for mut answer in try_join_all(reads).await? {
            totals.rooms += answer.number::<u64>()?;
            totals.failed_rooms += answer.number::<u64>()?;
            totals.players += answer.number::<u64>()?;
        }
        if let Some(server) = self.server_view(server_id).await? {
            totals.own_rooms = server.registration.room_count.into();
            totals.own_players = server.registration.player_count.into();
        }
        Ok(totals)
    }
}
