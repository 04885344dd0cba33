//! Lists rooms, from the narrowest index that has all which can match.

use serde::Serialize;

use super::{
    core::Core,
    keys::ShardName,
    scripts::{
        self,
        answer::Answer,
        arguments::{Arguments, arguments},
        records,
    },
};
use crate::{
    adapter::AdapterResult,
    model::{IdSearch, RoomFilter, RoomId, RoomQuery, RoomRegistration, RoomType, ServerId},
    util::task::{join_all, try_join_all},
};

/// How many rooms one script call reads at most.
const CHUNK: usize = 500;
/// The first call reads as many rooms as are wanted, but at least this number, since some may not match.
const FIRST_CHUNK_MIN: usize = 16;
/// By this factor each further call reads more.
const CHUNK_GROWTH: usize = 4;
/// A member of an index is the room's number in this many digits, and then its id.
const NUMBER_DIGITS: usize = 16;

/// A room's sort key and its record.
type Numbered = (u64, RoomRegistration);

/// The rooms of a shard that a read needs. It may get any other room that is awake too.
#[derive(Debug, Clone, Copy, Serialize)]
#[serde(rename_all = "snake_case")]
enum Among {
    Asleep,
    Awake,
    /// Awake, with a free seat.
    Space,
    UnlockedSpace,
    /// Awake, without an owner.
    Ownerless,
}

impl Among {
    fn all_for(query: &RoomQuery, filter: &RoomFilter) -> impl Iterator<Item = Self> {
        let awake = match (filter.has_failed, query.has_space, query.not_locked) {
            (Some(true), ..) => Self::Ownerless,
            (_, Some(true), Some(true)) => Self::UnlockedSpace,
            (_, Some(true), _) => Self::Space,
            _ => Self::Awake,
        };
        let asleep = (!filter.excludes_sleepers(query)).then_some(Self::Asleep);
        (filter.is_asleep != Some(true)).then_some(awake).into_iter().chain(asleep)
    }
}

impl Core {
    /// Returns the rooms that match. Reads in chunks, so the result may or may not reflect concurrent changes.
    pub(super) async fn rooms(&self, query: &RoomQuery, filter: &RoomFilter) -> AdapterResult<Vec<RoomRegistration>> {
        let shards = self.shards_to_search(query).await?;
        let mut reads = Vec::new();
        for among in Among::all_for(query, filter) {
            reads.extend(shards.iter().map(|shard| self.rooms_in(shard, query, filter, among)));
        }
        let mut all: Vec<_> = oldest_first(try_join_all(reads).await?.into_iter().flatten().collect()).collect();
        // A room that falls asleep or wakes during the read may appear twice.
        all.dedup_by(|one, other| one.room_id == other.room_id);
        Ok(query.page_of(all).collect())
    }

    /// Returns a server's rooms, and whether that list is complete. Skips stalled shards.
    pub(super) async fn rooms_of_server(&self, server_id: &ServerId) -> AdapterResult<(Vec<RoomRegistration>, bool)> {
        let query = RoomQuery { server_id: Some(server_id.clone()), ..RoomQuery::default() };
        let filter = RoomFilter::default();
        let shards = self.shards_of_server(server_id).await?;
        let reads = shards
            .iter()
            .map(|shard| self.unless_stalled(shard, Box::pin(self.rooms_in(shard, &query, &filter, Among::Awake))));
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
            all.extend(
                self.skip_unavailable(answer.and_then(|mut answer| numbered_rooms(&mut answer)))?.unwrap_or_default(),
            );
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
        for mut answer in try_join_all(reads).await? {
            all.extend(numbered_rooms(&mut answer)?);
        }
        Ok(oldest_first(all).collect())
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

    /// Reads a shard's oldest matching rooms, until they would fill the query's page alone.
    async fn rooms_in(
        &self,
        shard: &ShardName,
        query: &RoomQuery,
        filter: &RoomFilter,
        among: Among,
    ) -> AdapterResult<Vec<Numbered>> {
        let enough = query.limit.map_or(usize::MAX, |limit| limit.saturating_add(query.offset.unwrap_or(0)));
        let mut limit = enough.clamp(FIRST_CHUNK_MIN, CHUNK);
        let mut call = arguments!({ "among": among });
        if let Some(server_id) = &query.server_id {
            call.insert("server".to_owned(), server_id.as_str().into());
        }
        let mut found = Vec::new();
        while found.len() < enough {
            call.insert("limit".to_owned(), limit.into());
            let (chunk, cursor) = match &filter.search {
                Some(search) => self.search_chunk(shard, call.clone(), search).await?,
                None => self.read_chunk(shard, call.clone()).await?,
            };
            found.extend(chunk.into_iter().filter(|(_, room)| query.matches(room) && filter.matches(room)));
            if cursor.is_empty() {
                break;
            }
            call.insert("after".to_owned(), cursor.into());
            limit = (limit * CHUNK_GROWTH).min(CHUNK);
        }
        Ok(found)
    }

    /// Returns a chunk of rooms, and the cursor of the next one, which is empty at the end.
    async fn read_chunk(&self, shard: &ShardName, mut call: Arguments) -> AdapterResult<(Vec<Numbered>, String)> {
        call.insert("op".to_owned(), "rooms".into());
        let mut answer = self.shard_plain(&scripts::READS, shard, call).await?;
        Ok((numbered_rooms(&mut answer)?, answer.text()?))
    }

    /// The same, but reads only the records whose id matches.
    async fn search_chunk(
        &self,
        shard: &ShardName,
        mut call: Arguments,
        search: &IdSearch,
    ) -> AdapterResult<(Vec<Numbered>, String)> {
        call.insert("op".to_owned(), "room_members".into());
        let mut answer = self.shard_plain(&scripts::READS, shard, call).await?;
        let (mut members, cursor) = (answer.texts()?, answer.text()?);
        let id_of = |member: &String| RoomId::new(member.get(NUMBER_DIGITS..)?).ok();
        members.retain(|member| id_of(member).is_some_and(|room_id| search.matches(&room_id)));
        if members.is_empty() {
            return Ok((Vec::new(), cursor));
        }
        let call = arguments!({ "op": "chosen_rooms", "members": members });
        Ok((numbered_rooms(&mut self.shard_plain(&scripts::READS, shard, call).await?)?, cursor))
    }
}

fn numbered_rooms(answer: &mut Answer) -> AdapterResult<Vec<Numbered>> {
    answer.list()?.each(|answer| {
        let fields = answer.fields()?;
        Ok((records::room_number(&fields)?, records::room(&fields)?))
    })
}

fn oldest_first(mut rooms: Vec<Numbered>) -> impl Iterator<Item = RoomRegistration> {
    rooms.sort_by_key(|(number, _)| *number);
    rooms.into_iter().map(|(_, room)| room)
}
