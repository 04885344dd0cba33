//! Finds and reads rooms.

use super::{
    core::Core,
    keys::{ShardName, shard_base},
    scripts::{self, answer::Answer, arguments::arguments, records},
};
use crate::{
    adapter::{AdapterError, AdapterResult, Totals},
    model::{PlayerId, RoomEpoch, RoomId, RoomQuery, RoomRegistration, RoomType, Seat, SeatId, ServerId},
    util::task::{join_all, try_join_all},
};

/// How many rooms one script call reads at most.
const CHUNK: usize = 500;

/// A room's sort key and its record.
type Numbered = (u64, RoomRegistration);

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

    /// Returns the rooms that match `query`. Reads in chunks, so the result may or may not reflect concurrent changes.
    pub(super) async fn rooms(&self, query: &RoomQuery) -> AdapterResult<Vec<RoomRegistration>> {
        let shards = self.shards_to_search(query).await?;
        let skipped = query.offset.unwrap_or(0);
        let enough = query.limit.map_or(usize::MAX, |limit| limit.saturating_add(skipped));
        let mut reads: Vec<_> = shards.iter().map(|shard| self.rooms_in(shard, query, enough, false)).collect();
        if query.server_id.is_none() && query.is_private != Some(false) {
            reads.extend(shards.iter().map(|shard| self.rooms_in(shard, query, enough, true)));
        }
        let mut all: Vec<_> = oldest_first(try_join_all(reads).await?.into_iter().flatten().collect()).collect();
        // A room that falls asleep or wakes during the read may appear twice.
        all.dedup_by(|one, other| one.room_id == other.room_id);
        Ok(all.into_iter().skip(skipped).take(query.limit.unwrap_or(usize::MAX)).collect())
    }

    async fn shards_to_search(&self, query: &RoomQuery) -> AdapterResult<Vec<ShardName>> {
        if let Some(room_type) = &query.room_type {
            return Ok(ShardName::of_type(room_type, self.shard_count()).collect());
        }
        if let Some(server_id) = &query.server_id {
            return self.shards_of_server(server_id).await;
        }
        Ok(self.list(Some(&[])).await?.shards)
    }

    async fn shards_of_server(&self, server_id: &ServerId) -> AdapterResult<Vec<ShardName>> {
        Ok(self.records(&[server_id]).await?.into_iter().flat_map(|server| server.shards).collect())
    }

    /// Reads a shard's oldest matching rooms until `enough` are found. Reads only sleeping rooms if `asleep` is set,
    /// and skips them otherwise.
    async fn rooms_in(
        &self,
        shard: &ShardName,
        query: &RoomQuery,
        enough: usize,
        asleep: bool,
    ) -> AdapterResult<Vec<Numbered>> {
        let mut found = Vec::new();
        let mut call = arguments!({ "op": "rooms", "limit": CHUNK, "asleep": asleep });
        if let Some(server_id) = &query.server_id {
            call.insert("server".to_owned(), server_id.as_str().into());
        }
        while found.len() < enough {
            let chunk = numbered_rooms(self.shard_plain(&scripts::READS, shard, call.clone()).await?)?;
            let last = chunk.last().map(|(number, _)| *number);
            let is_last = chunk.len() < CHUNK;
            found.extend(chunk.into_iter().filter(|(_, room)| query.matches(room)));
            let Some(last) = last.filter(|_| !is_last) else { break };
            call.insert("after".to_owned(), last.to_string().into());
        }
        Ok(found)
    }

    /// Returns a server's rooms, and whether that list is complete. Skips stalled shards.
    pub(super) async fn rooms_of_server(&self, server_id: &ServerId) -> AdapterResult<(Vec<RoomRegistration>, bool)> {
        let query = RoomQuery { server_id: Some(server_id.clone()), ..RoomQuery::default() };
        let shards = self.shards_of_server(server_id).await?;
        let reads = shards
            .iter()
            .map(|shard| self.unless_stalled(shard, Box::pin(self.rooms_in(shard, &query, usize::MAX, false))));
        let mut all = Vec::new();
        let mut is_complete = true;
        for part in join_all(reads).await {
            let part = self.skip_unavailable(part)?;
            is_complete &= part.is_some();
            all.extend(part.unwrap_or_default());
        }
        Ok((oldest_first(all).collect(), is_complete))
    }

    /// The rooms that are offered to a server, except in stalled shards.
    pub(super) async fn offered_rooms(&self, server_id: &ServerId) -> AdapterResult<Vec<RoomRegistration>> {
        let shards = self.shards_of_server(server_id).await?;
        let call = arguments!({ "op": "rooms", "limit": CHUNK, "server": server_id, "offered": true });
        let reads = shards.iter().map(|shard| self.shard_part(&scripts::READS, shard, call.clone()));
        let mut all = Vec::new();
        for answer in join_all(reads).await {
            all.extend(self.skip_unavailable(answer.and_then(numbered_rooms))?.unwrap_or_default());
        }
        Ok(oldest_first(all).collect())
    }

    /// Reads from each shard its oldest open room, and that of each group of servers.
    pub(super) async fn read_oldest_open(
        &self,
        room_type: &RoomType,
        groups: &[Vec<ServerId>],
    ) -> AdapterResult<Vec<RoomRegistration>> {
        let shards: Vec<_> = ShardName::of_type(room_type, self.shard_count()).collect();
        let call = arguments!({ "op": "oldest_open", "groups": groups });
        let reads = shards.iter().map(|shard| self.shard_plain(&scripts::READS, shard, call.clone()));
        let mut all = Vec::new();
        for answer in try_join_all(reads).await? {
            all.extend(numbered_rooms(answer)?);
        }
        Ok(oldest_first(all).collect())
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

fn numbered_rooms(mut answer: Answer) -> AdapterResult<Vec<Numbered>> {
    answer.list()?.each(|answer| {
        let fields = answer.fields()?;
        Ok((records::room_number(&fields)?, records::room(&fields)?))
    })
}

fn oldest_first(mut rooms: Vec<Numbered>) -> impl Iterator<Item = RoomRegistration> {
    rooms.sort_by_key(|(number, _)| *number);
    rooms.into_iter().map(|(_, room)| room)
}
