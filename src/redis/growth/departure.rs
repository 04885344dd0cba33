//! Finishes the move of a room that has left its shard. Each step may be repeated, or arrive late.
//!
//! In a cluster, either master can fail over and lose its latest writes. So the departure is replicated before the room
//! arrives, or the room could be doubled. The arrival is replicated before the departure is deleted, or it could be lost.

use std::time::Duration;

use crate::{
    adapter::{AdapterError, AdapterResult},
    model::RoomId,
    redis::{
        core::Core,
        keys::{ShardName, name_base, shard_base},
        scripts::{
            self,
            answer::Answer,
            arguments::{arguments, number},
        },
    },
};

/// How long a server waits for replicas, while a player may be waiting for it.
const SERVER_PATIENCE: Duration = Duration::from_millis(100);

/// A room on its way to another shard.
pub(super) struct Departure {
    number: u64,
    room_id: RoomId,
    from: ShardName,
    to: ShardName,
    record: String,
    snapshot: Vec<u8>,
}

impl Departure {
    /// Reads the departure that is the rest of `answer`, if there is one.
    pub(super) fn read(from: &ShardName, mut answer: Answer) -> AdapterResult<Option<Self>> {
        let Ok(number) = answer.text()?.parse() else { return Ok(None) };
        let room_id = RoomId::new(answer.text()?)?;
        let to = ShardName::stored(&answer.text()?);
        let record = answer.text()?;
        let snapshot = answer.bytes()?.unwrap_or_default();
        Ok(Some(Self { number, room_id, from: from.clone(), to, record, snapshot }))
    }
}

impl Core {
    /// Adopts the count with which a shard is fenced, and finishes its departure. Returns whether it is fenced.
    pub(in crate::redis) async fn catch_up_with(&self, shard: &ShardName) -> AdapterResult<bool> {
        let mut read = redis::cmd("HMGET");
        read.arg(format!("{}growth", shard_base(&self.options.prefix, shard))).arg("count").arg("departure");
        let (count, departure): (Option<u32>, Option<String>) =
            redis::from_redis_value(self.link()?.query(&read).await?)
                .map_err(|error| AdapterError::Damaged(format!("the shard count in {shard}: {error}")))?;
        self.shard_counts.note(count.unwrap_or_default());
        if departure.is_some() {
            self.finish_departure(shard).await?;
        }
        Ok(count.is_some())
    }

    /// Makes the room that is leaving a shard usable in its new home. If replicas lag, its departure stays for a later call.
    pub(super) async fn finish_departure(&self, shard: &ShardName) -> AdapterResult<()> {
        let Some(departure) = self.pending_departure(shard).await? else { return Ok(()) };
        if let Err(error) = Box::pin(self.deliver(&departure, SERVER_PATIENCE)).await {
            tracing::debug!(room = %departure.room_id, %error, "the move of a room is not finished");
            self.arrive(&departure).await?;
        }
        Ok(())
    }

    pub(super) async fn pending_departure(&self, shard: &ShardName) -> AdapterResult<Option<Departure>> {
        Departure::read(shard, self.shard_plain(&scripts::GROWTH, shard, arguments!({ "op": "departure" })).await?)
    }

    /// Does nothing if another caller has delivered the departure, or a failover has undone it.
    pub(super) async fn deliver(&self, departure: &Departure, patience: Duration) -> AdapterResult<()> {
        let Departure { room_id, from, to, .. } = departure;
        if self.replicated(from, "departure", patience).await?.is_some_and(|pending| pending != departure.number) {
            return Ok(());
        }
        self.arrive(departure).await?;
        if self.replicated(to, &format!("from:{from}"), patience).await?.is_some_and(|last| last < departure.number) {
            return Err(AdapterError::Unavailable(format!("a failover has undone the arrival of room {room_id}")));
        }
        let rename = arguments!({ "shard": from.as_str(), "moved_to": to.as_str() });
        self.call(&scripts::MOVED_NAMES, &name_base(&self.options.prefix, room_id), &rename, &[]).await?;
        let delivered = arguments!({ "op": "delivered", "departure": number(departure.number) });
        self.shard_plain(&scripts::GROWTH, from, delivered).await.map(drop)
    }

    async fn arrive(&self, departure: &Departure) -> AdapterResult<()> {
        let Departure { from, to, record, snapshot, .. } = departure;
        let call = arguments!({
            "op": "arrive", "from": from.as_str(), "departure": number(departure.number), "record": record,
        });
        self.shard_call(&scripts::GROWTH, to, call, snapshot).await.map(drop)
    }

    /// Returns a field of a shard's `growth` once its replicas have it. `None` without a cluster, where the steps of a
    /// move are replicated in their order.
    async fn replicated(&self, shard: &ShardName, field: &str, patience: Duration) -> AdapterResult<Option<u64>> {
        let base = shard_base(&self.options.prefix, shard);
        let args = [field.as_bytes().to_vec()];
        let value = self.link()?.replicated(&scripts::REPLICATION, &base, &args, patience).await;
        value.map_err(|error| AdapterError::Unavailable(format!("waiting for the replicas of {shard}: {error}")))
    }
}
