//! The last packets of players who have missed the end of their seat.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures_util::future::join_all;

use super::{
    core::Core,
    keys::{ending_space_base, endings_base, shard_base},
    scripts::{
        self,
        arguments::{arguments, number, time},
    },
};
use crate::{
    adapter::AdapterResult,
    model::RoomId,
    registry::{ENDING_MARK, ENDING_RECORD_BYTES, EndingRank, NewEndings},
};

impl Core {
    pub(super) async fn write_endings(&self, new: &NewEndings) -> AdapterResult<()> {
        let mut dropped = self.make_space(new).await?;
        let own = dropped.remove(&new.room_id).unwrap_or_default();
        let records: Vec<_> = new.records.iter().filter(|(name, _)| !own.contains(name)).collect();
        // Whatever a failure leaves behind still expires.
        join_all(dropped.iter().map(|(room_id, names)| self.change_endings(room_id, names, &[], 0))).await;
        let base = endings_base(&self.options.prefix, &new.room_id);
        let _swept = self.unlisted.after_write(&base, new.kept_ms);
        self.change_endings(&new.room_id, &own, &records, new.kept_ms).await
    }

    /// Counts new records, and returns the names of those that must go, by room.
    async fn make_space(&self, new: &NewEndings) -> AdapterResult<BTreeMap<RoomId, Vec<String>>> {
        let counted = new.records.iter().filter(|(name, _)| name != ENDING_MARK);
        let records: Vec<_> = counted
            .map(|(name, bytes)| (name, ENDING_RECORD_BYTES + bytes.len() as u64, EndingRank::of(name) as u8))
            .collect();
        let mut dropped = BTreeMap::<_, Vec<_>>::new();
        if records.is_empty() {
            return Ok(dropped);
        }
        let call = arguments!({ "room": &new.room_id, "records": records, "kept_ms": number(time(new.kept_ms)) });
        let base = ending_space_base(&self.options.prefix);
        let _swept = self.unlisted.after_write(&base, new.kept_ms);
        let mut answer = self.call(&scripts::ENDING_SPACE, &base, &call, &[]).await?.done("the script of endings")?;
        for record in answer.texts()? {
            if let Some((room_id, name)) = record.rsplit_once(' ')
                && let Ok(room_id) = room_id.parse()
            {
                dropped.entry(room_id).or_default().push(name.to_owned());
            }
        }
        Ok(dropped)
    }

    async fn change_endings(
        &self,
        room_id: &RoomId,
        dropped: &[String],
        records: &[&(String, Bytes)],
        kept_ms: u64,
    ) -> AdapterResult<()> {
        let lengths: Vec<_> = records.iter().map(|(name, bytes)| (name, bytes.len())).collect();
        let bytes = records.iter().map(|(_, bytes)| &bytes[..]).collect::<Vec<_>>().concat();
        let call = arguments!({ "dropped": dropped, "records": lengths, "kept_ms": number(time(kept_ms)) });
        let base = endings_base(&self.options.prefix, room_id);
        self.call(&scripts::ENDINGS, &base, &call, &bytes).await?.done("the script of endings").map(drop)
    }

    pub(super) async fn read_ending(&self, room_id: &RoomId, name: &str) -> AdapterResult<Option<Bytes>> {
        let prefix = &self.options.prefix;
        let found = self.read_bytes(format!("{}{name}", endings_base(prefix, room_id))).await?;
        // The removal of a room can write its mark only in its own slot.
        if found.is_none()
            && name == ENDING_MARK
            && let Some(shard) = self.shard_of(room_id).await?
        {
            return self.read_bytes(format!("{}ending:{room_id}", shard_base(prefix, &shard))).await;
        }
        Ok(found)
    }

    async fn read_bytes(&self, key: String) -> AdapterResult<Option<Bytes>> {
        let reply = self.link()?.query(&redis::Cmd::get(key)).await?;
        Ok(if let redis::Value::BulkString(bytes) = reply { Some(bytes.into()) } else { None })
    }
}
