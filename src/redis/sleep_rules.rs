//! Declares to the shards of a type how long its rooms may sleep.

use super::{
    core::Core,
    keys::ShardName,
    scripts::{
        self,
        arguments::{arguments, number, time},
    },
};
use crate::{
    adapter::{AdapterResult, Consistency},
    model::{RoomType, ServerEpoch},
    registry::SleepRule,
    util::task::join_all,
};

impl Core {
    pub(super) async fn any_shard_needs_rule(
        &self,
        room_type: &RoomType,
        consistency: Consistency,
    ) -> AdapterResult<bool> {
        let mut shards = ShardName::of_type(room_type, self.shard_count());
        if consistency == Consistency::Local {
            return Ok(shards.any(|shard| self.sleeping_shards.lock().asking.contains(&shard)));
        }
        let reads = shards.map(|shard| async move {
            self.shard_plain(&scripts::READS, &shard, arguments!({ "op": "needs_rule" })).await?.text()
        });
        join_all(reads).await.into_iter().try_fold(false, |needs, answer| Ok(needs || answer? == "1"))
    }

    pub(super) async fn declare_to_shards(
        &self,
        server: &ServerEpoch,
        room_type: &RoomType,
        rule: SleepRule,
    ) -> AdapterResult<()> {
        if rule != SleepRule::StayAwake {
            self.rooms_sleep.cancel();
        }
        let rule = match rule {
            SleepRule::ExpireAfter(ttl_ms) => number(time(ttl_ms)),
            SleepRule::Keep => "keep".to_owned(),
            SleepRule::StayAwake => "awake".to_owned(),
        };
        let call = &arguments!({
            "op": "declare_sleep", "caller": server.server_id, "epoch": number(server.epoch.0), "rule": rule,
        });
        let calls = ShardName::of_type(room_type, self.shard_count()).map(|shard| async move {
            self.shard_call(&scripts::COPIES, &shard, call.clone(), &[]).await?;
            self.sleeping_shards.lock().declared.insert(shard);
            AdapterResult::Ok(())
        });
        join_all(calls).await.into_iter().collect()
    }
}
