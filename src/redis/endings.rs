//! The last packets of players who have missed the end of their seat.

use bytes::Bytes;

use super::{
    core::Core,
    keys::{endings_base, shard_base},
    scripts::{
        self,
        arguments::{arguments, number, time},
    },
};
use crate::{
    adapter::AdapterResult,
    model::RoomId,
    registry::{ENDING_MARK, NewEndings},
};

impl Core {
    pub(super) async fn write_endings(&self, new: &NewEndings) -> AdapterResult<()> {
        let lengths: Vec<_> = new.records.iter().map(|(name, bytes)| (name, bytes.len())).collect();
        let bytes = new.records.iter().map(|(_, bytes)| &bytes[..]).collect::<Vec<_>>().concat();
        let call = arguments!({ "records": lengths, "kept_ms": number(time(new.kept_ms)) });
        let base = endings_base(&self.options.prefix, &new.room_id);
        let _swept = self.unlisted.after_write(&base, new.kept_ms);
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
