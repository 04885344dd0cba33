//! Refuses to found a registry on a Redis that would lose its rooms.
//!
//! Only a new registry is refused, so that no changed setting and no failover keeps a running deployment from
//! restarting. There, `checks` reports the same flaws. A refusal comes before the write that it looks for, so it holds
//! for each further attempt.

use std::sync::atomic::Ordering;

use redis::{Cmd, Value};

use super::{
    core::Core,
    keys::{servers_base, shard_count_key},
    link::settings::{APPEND_ONLY, EVICTION, Setting},
};
use crate::adapter::{AdapterError, AdapterResult};

impl Core {
    /// Fails if Redis may evict rooms, unless an adapter has connected before.
    pub(super) async fn refuse_eviction(&self) -> AdapterResult<()> {
        let flaw = self.flaw_unless_stored(EVICTION, shard_count_key(&self.options.prefix)).await?;
        flaw.map_or(Ok(()), |flaw| Err(AdapterError::Startup(flaw)))
    }

    /// Says that Redis has no append-only file, unless that is accepted or a server has registered before.
    pub(super) async fn missing_append_only_file(&self) -> AdapterResult<Option<String>> {
        if self.accepts_no_aof.load(Ordering::Relaxed) {
            return Ok(None);
        }
        self.flaw_unless_stored(APPEND_ONLY, format!("{}clock", servers_base(&self.options.prefix))).await
    }

    /// A setting that Redis does not show is no flaw.
    async fn flaw_unless_stored(&self, setting: Setting, key: String) -> AdapterResult<Option<String>> {
        let link = self.link()?;
        if link.query(&Cmd::get(key)).await? != Value::Nil {
            return Ok(None);
        }
        Ok(setting.flaw(&link).await.unwrap_or_default())
    }
}
