//! Maps each server-chosen room id to the room's shard, through a Redis key called the *name key*.
//!
//! A name key is in a different slot than its room, so a Redis Cluster can lose the key and keep the room. If a key is
//! missing, the adapter searches the shards for the room and rewrites the key.

use futures_util::future::join;
use tokio::time::timeout;

use super::{
    core::Core,
    fleet::{directory::stored, view::PART_MAX},
    keys::{ShardName, name_base, servers_base, shard_base},
    scripts::{self, answer::Outcome, arguments::arguments},
};
use crate::{
    adapter::{AdapterError, AdapterResult},
    model::{RoomId, RoomType},
    registry::Rejection,
    util::task::join_all,
};

/// How long a reservation of a server-chosen room id is protected while the room does not exist yet, in milliseconds.
pub(super) const NAMING_MS: u64 = 60_000;
/// The length of a private room's code.
const CODE_LENGTH: usize = 8;

impl Core {
    /// Looks up the shard that holds a room.
    pub(super) async fn shard_of(&self, room_id: &RoomId) -> AdapterResult<Option<ShardName>> {
        self.look_up(room_id, None).await
    }

    /// Like [`shard_of`](Self::shard_of). If the name key is missing, does not search the shard `searched` again.
    async fn look_up(&self, room_id: &RoomId, searched: Option<&ShardName>) -> AdapterResult<Option<ShardName>> {
        if let Some(shard) = ShardName::in_room_id(room_id) {
            return Ok(Some(shard));
        }
        let shard = if searched.is_some() && self.shard_counts.is_settled() {
            // The room is not in its home, so its name key is most likely missing too.
            let (named, found) = Box::pin(join(self.read_name(room_id), self.recover_name(room_id, searched))).await;
            named?.or(found)
        } else if let Some(named) = self.read_name(room_id).await? {
            Some(named)
        } else {
            self.recover_name(room_id, searched).await
        };
        match shard {
            // A room that moves arrives before its name key changes.
            Some(shard) if shard.is_former_home(room_id, self.shard_count()) => {
                Ok(Some(Box::pin(self.search_homes(&shard, room_id)).await?.0))
            }
            shard => Ok(shard),
        }
    }

    async fn read_name(&self, room_id: &RoomId) -> AdapterResult<Option<ShardName>> {
        let get = redis::Cmd::get(format!("{}shard", name_base(&self.options.prefix, room_id)));
        let redis::Value::BulkString(bytes) = self.link()?.query(&get).await? else { return Ok(None) };
        Ok(String::from_utf8_lossy(&bytes).rsplit_once('|').map(|(shard, _)| ShardName::stored(shard)))
    }

    /// Runs `attempt` in the shard `likely`, and then in the room's shard, until it gives neither `None` nor `RoomUnknown`.
    /// Follows a room that moves to another shard meanwhile.
    pub(super) async fn in_shard_of<T, F: Future<Output = AdapterResult<Option<T>>>>(
        &self,
        room_id: &RoomId,
        likely: Option<ShardName>,
        attempt: impl Fn(ShardName) -> F,
    ) -> AdapterResult<Option<T>> {
        if let Some(shard) = &likely {
            let outcome = attempt(shard.clone()).await;
            if !is_miss(&outcome) {
                return outcome;
            }
        }
        self.in_found_shard(room_id, likely.as_ref(), attempt).await
    }

    /// Like [`in_shard_of`](Self::in_shard_of), for a caller that has missed the room in the shard `searched`.
    pub(super) async fn in_found_shard<T, F: Future<Output = AdapterResult<Option<T>>>>(
        &self,
        room_id: &RoomId,
        searched: Option<&ShardName>,
        attempt: impl Fn(ShardName) -> F,
    ) -> AdapterResult<Option<T>> {
        let mut next = self.look_up(room_id, searched).await?;
        while let Some(shard) = next {
            let outcome = attempt(shard.clone()).await;
            if !is_miss(&outcome) || !shard.has_named_rooms() || !Box::pin(self.catch_up_with(&shard)).await? {
                return outcome;
            }
            next = self.shard_of(room_id).await?.filter(|next| next.number() > shard.number());
        }
        Ok(None)
    }

    /// Guesses a named room's shard from the room id. The guess can be wrong, because a room of another type may have
    /// an id of the same form. If the room is not in the guessed shard, call [`shard_of`](Self::shard_of).
    pub(super) fn likely_shard(&self, room_id: &RoomId) -> Option<ShardName> {
        let (room_type, _) = room_id.type_and_key()?;
        let is_served = self.named_types.lock().contains(&room_type);
        is_served.then(|| ShardName::of_single(&room_type, room_id, self.shard_count()))
    }

    /// Searches all possible shards for a room whose id-to-shard key is missing, and restores the key. Unresponsive
    /// shards count as empty, since a missing key almost always means that the room does not exist.
    async fn recover_name(&self, room_id: &RoomId, except: Option<&ShardName>) -> Option<ShardName> {
        let prefix = &self.options.prefix;
        let named_type = room_id.type_and_key().map(|(room_type, _)| room_type);
        let named_type = named_type.filter(|room_type| self.named_types.lock().contains(room_type));
        let shards: Vec<ShardName> = match named_type.or_else(|| private_type_in(room_id)) {
            // Search only the shards of the room's type, because such misses are frequent: each new named room causes
            // some, and a join by code one for every room type.
            Some(room_type) => ShardName::of_type(&room_type, self.shard_count()).collect(),
            None => {
                stored(&self.ask::<Vec<String>>(redis::Cmd::smembers(format!("{}shards", servers_base(prefix)))).await?)
            }
        };
        let reads = shards.into_iter().filter(|shard| Some(shard) != except).map(|shard| async move {
            let key = format!("{}room:{room_id}", shard_base(prefix, &shard));
            let read = Box::pin(async { Ok(self.ask::<bool>(redis::Cmd::exists(key)).await) });
            self.unless_stalled(&shard, read).await.ok()??.then_some(shard)
        });
        let shard = join_all(reads).await.into_iter().flatten().next()?;
        // The value is `SHARD|RESERVED_AT`. A key with a recent `RESERVED_AT` is protected from deletion. Write 0, so
        // that the key can be deleted as soon as the room ends.
        let mut write = redis::Cmd::set(format!("{}shard", name_base(prefix, room_id)), format!("{shard}|0"));
        write.arg("NX");
        self.ask::<redis::Value>(write).await;
        Some(shard)
    }

    async fn ask<T: redis::FromRedisValue>(&self, command: redis::Cmd) -> Option<T> {
        let reply = timeout(PART_MAX, self.link().ok()?.query(&command)).await.ok()?;
        redis::from_redis_value(reply.ok()?).ok()
    }

    /// Reserves a room id that a server chose, for a room in this shard.
    pub(super) async fn take_name(&self, room_id: &RoomId, shard: &ShardName) -> AdapterResult<()> {
        // Restore a lost name key first, so that a conflict with a room of another shard is detected.
        self.recover_name(room_id, Some(shard)).await;
        self.take_searched_name(room_id, shard).await
    }

    /// Like [`take_name`](Self::take_name), for an id that has just been looked up.
    pub(super) async fn take_searched_name(&self, room_id: &RoomId, shard: &ShardName) -> AdapterResult<()> {
        let base = name_base(&self.options.prefix, room_id);
        let mut call = arguments!({ "shard": shard.as_str() });
        for _ in 0..2 {
            let Outcome::Done(mut answer) = self.call(&scripts::NAMES, &base, &call, &[]).await? else { break };
            let present = answer.text()?;
            let now_ms = answer.number::<u64>()?;
            let Some((other, since)) = present.rsplit_once('|') else { break };
            if other == shard.as_str() {
                return Ok(());
            }
            let since: u64 = since.parse().unwrap_or_default();
            let other = ShardName::stored(other);
            let is_taken = if other.is_former_home(room_id, self.shard_count()) {
                // The fence stops a room that is on its way, so a recent reservation need not be waited for.
                Box::pin(self.fence_and_find(&other, room_id)).await?
            } else {
                since.saturating_add(NAMING_MS) > now_ms || self.room_in(&other, room_id).await?.is_some()
            };
            if is_taken {
                break;
            }
            call.insert("replace".to_owned(), present.into());
        }
        Err(Rejection::RoomExists(room_id.clone()).into())
    }

    /// Releases a room id that is no longer used in `shard`.
    pub(super) async fn free_name(&self, room_id: &RoomId, shard: &ShardName) -> AdapterResult<()> {
        let call = arguments!({ "shard": shard.as_str(), "free": true, "naming_ms": NAMING_MS });
        let base = name_base(&self.options.prefix, room_id);
        self.link()?.unless_stalled(&base, Box::pin(self.call(&scripts::NAMES, &base, &call, &[]))).await.map(drop)
    }
}

/// Whether an attempt in a shard has not found its room.
pub(super) fn is_miss<T>(outcome: &AdapterResult<Option<T>>) -> bool {
    matches!(outcome, Ok(None) | Err(AdapterError::Rejected(Rejection::RoomUnknown(_))))
}

/// Extracts the room type from a private room's id, such as `arena-K7QM2XWP`.
fn private_type_in(room_id: &RoomId) -> Option<RoomType> {
    let (name, code) = room_id.as_str().rsplit_once('-')?;
    let is_code = code.len() == CODE_LENGTH && code.contains(char::is_uppercase) && !code.contains(char::is_lowercase);
    RoomType::new(name).ok().filter(|_| is_code)?.private()
}
