//! Raises the shard count, and moves the named rooms that no server runs to their new homes.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::{departure::Departure, follow::with_siblings};
use crate::{
    adapter::AdapterResult,
    model::{RoomId, ServerId},
    redis::{
        core::Core,
        fleet::directory::stored,
        keys::{ShardName, servers_base},
        link::Link,
        options::RedisOptions,
        scripts::{self, arguments::arguments},
    },
    util::task::try_join_all,
};

/// Delay before a delivery is repeated.
const RETRY: Duration = Duration::from_millis(100);

/// What [`raise_shards`] has done with the named rooms that were not in their home.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct MovedRooms {
    /// How many have moved.
    pub moved: u64,
    /// How many stay in a former home, because they are in use.
    pub remaining: u64,
    /// The rooms that stay because their home has another room with the same id.
    pub conflicts: Vec<RoomId>,
}

/// Raises the registry's shard count to `count`, and calls `progress` after each batch of rooms.
///
/// # Errors
/// `Rejection::Invalid` if the registry refuses the count. After any error the registry works, and a repetition continues.
pub async fn raise_shards(
    options: RedisOptions,
    count: u32,
    progress: &(dyn Fn(&MovedRooms) + Sync),
) -> AdapterResult<MovedRooms> {
    let core = Core::new(RedisOptions { shards: 1, ..options }, None);
    let link = Link::open(&core.options).await?;
    *core.link.lock() = Some(link);
    let mut raise = Raise { core, count, rooms: MovedRooms::default(), progress };
    let before = raise.step("check", &[]).await?;
    if before.count < count {
        raise.prepare(&before).await?;
    }
    let shards = with_siblings(&raise.step("raise", &[]).await?.shards, count);
    raise.core.shard_counts.note(count);
    raise.step("raise", &shards).await?;
    for shard in &shards {
        raise.move_rooms_of(shard).await?;
    }
    raise.step(if raise.rooms.remaining == 0 { "settle" } else { "check" }, &[]).await?;
    Ok(raise.rooms)
}

/// The reply of `shard_count.lua`.
struct Fleet {
    count: u32,
    shards: Vec<ShardName>,
    servers: Vec<ServerId>,
}

struct Raise<'a> {
    core: Core,
    count: u32,
    rooms: MovedRooms,
    progress: &'a (dyn Fn(&MovedRooms) + Sync),
}

impl Raise<'_> {
    /// Runs a step of `shard_count.lua`, which also adds `shards` to the list of all shards.
    async fn step(&self, step: &str, shards: &[ShardName]) -> AdapterResult<Fleet> {
        let shards: Vec<&str> = shards.iter().map(ShardName::as_str).collect();
        let call = arguments!({ "op": "change_count", "step": step, "shard_count": self.count, "shards": shards });
        let outcome = self.core.call(&scripts::SHARD_COUNT, &servers_base(&self.core.options.prefix), &call, &[]).await;
        let mut answer = outcome?.done("the shard count's script")?;
        Ok(Fleet {
            count: answer.number()?,
            shards: stored(&answer.texts()?),
            servers: answer.list()?.each(|list| Ok(list.text()?.parse()?))?,
        })
    }

    /// Gives the new shards their type's sleep rule and the servers' records, which their first rooms need.
    async fn prepare(&self, fleet: &Fleet) -> AdapterResult<()> {
        let new_siblings = |shards: &[ShardName]| -> Vec<ShardName> {
            with_siblings(shards, self.count).into_iter().filter(|shard| shard.number() >= fleet.count).collect()
        };
        for shard in new_siblings(&fleet.shards) {
            let source = shard.sibling(shard.number() % fleet.count);
            let read = arguments!({ "op": "sleep_rule" });
            let rule = self.core.shard_plain(&scripts::GROWTH, &source, read).await?.texts()?;
            self.core.shard_plain(&scripts::GROWTH, &shard, arguments!({ "op": "inherit", "rule": rule })).await?;
        }
        for server_id in &fleet.servers {
            for record in self.core.records(&[server_id]).await? {
                let shards = new_siblings(&record.shards);
                try_join_all(shards.iter().map(|shard| self.core.copy_into(shard, server_id))).await?;
            }
        }
        Ok(())
    }

    /// Fences a shard, and moves its rooms. The shards with lower numbers must be done, since rooms may arrive from there.
    async fn move_rooms_of(&mut self, shard: &ShardName) -> AdapterResult<()> {
        let fence = arguments!({ "op": "fence", "shard_count": self.count });
        self.deliver(shard, Departure::read(shard, self.core.shard_plain(&scripts::GROWTH, shard, fence).await?)?)
            .await?;
        if !shard.has_named_rooms() {
            return Ok(());
        }
        let mut after = "0".to_owned();
        while !after.is_empty() {
            let list = arguments!({ "op": "list", "after": after });
            let mut page = self.core.shard_plain(&scripts::GROWTH, shard, list).await?;
            after = page.text()?;
            for room_id in page.texts()? {
                let room_id = RoomId::new(room_id)?;
                if shard.is_former_home(&room_id, self.count) {
                    self.move_room(shard, &room_id).await?;
                }
            }
            (self.progress)(&self.rooms);
        }
        // Another run may have taken a room off the list.
        self.deliver(shard, self.core.pending_departure(shard).await?).await
    }

    /// Repeats a delivery for as long as a single request would be repeated.
    async fn deliver(&self, from: &ShardName, mut pending: Option<Departure>) -> AdapterResult<()> {
        let patience = self.core.options.call_max;
        let deadline = Instant::now() + patience;
        while let Some(departure) = pending {
            match self.core.deliver(&departure, patience).await {
                Err(error) if error.is_temporary() && Instant::now() < deadline => sleep(RETRY).await,
                outcome => return outcome,
            }
            pending = self.core.pending_departure(from).await?;
        }
        Ok(())
    }

    async fn move_room(&mut self, from: &ShardName, room_id: &RoomId) -> AdapterResult<()> {
        let to = from.home_of(room_id, self.count);
        // This fails if the new home is full or down, while the room is still usable.
        let read = arguments!({ "op": "created", "id": room_id });
        let created = self.core.shard_plain(&scripts::GROWTH_UNLESS_FULL, &to, read).await?.text()?;
        let call = arguments!({
            "op": "depart", "id": room_id, "to": to.as_str(), "shard_count": self.count, "created_there": created,
        });
        let mut has_left = false;
        loop {
            let mut answer = self.core.shard_plain(&scripts::GROWTH, from, call.clone()).await?;
            let outcome = answer.text()?;
            self.deliver(from, Departure::read(from, answer)?).await?;
            has_left |= outcome == "leaving";
            match outcome.as_str() {
                // A failover may have undone the departure, so ask again.
                "busy" | "leaving" => continue,
                "here" => self.rooms.remaining += 1,
                "conflict" => self.rooms.conflicts.push(room_id.clone()),
                _ => self.rooms.moved += u64::from(has_left),
            }
            return Ok(());
        }
    }
}
