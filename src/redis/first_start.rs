//! Refuses to found a registry on a Redis that would lose its rooms.
//!
//! Only a new registry or its first sleeping type is refused, so that no changed setting and no failover keeps a running deployment from
//! restarting. There, `checks` reports the same flaws. A refusal comes before the write that it looks for, so it holds
//! for each further attempt.

use std::sync::atomic::Ordering;

use redis::{Cmd, Value};

use super::{
    core::Core,
    keys::shard_count_key,
    link::settings::{APPEND_ONLY, EVICTION},
};
use crate::adapter::{AdapterError, AdapterResult};

impl Core {
    /// Fails if Redis may evict rooms, unless an adapter has connected before.
    pub(super) async fn refuse_eviction(&self) -> AdapterResult<()> {
        let link = self.link()?;
        if link.query(&Cmd::get(shard_count_key(&self.options.prefix))).await? != Value::Nil {
            return Ok(());
        }
        EVICTION.flaw(&link).await.unwrap_or_default().map_or(Ok(()), |flaw| Err(AdapterError::Startup(flaw)))
    }

    /// Says that Redis has no append-only file, unless that is accepted. A setting that Redis does not show is no flaw.
    pub(super) async fn missing_append_only_file(&self) -> AdapterResult<Option<String>> {
        if self.accepts_no_aof.load(Ordering::Relaxed) {
            return Ok(None);
        }
        Ok(APPEND_ONLY.flaw(&self.link()?).await.unwrap_or_default())
    }
}
