//! Deletes locks, idempotency keys and endings after their deadlines.
//!
//! No key has a TTL, since a full Redis may evict such keys. Each key prefix lists its deadlines instead (`base.lua`).
//! Ticks sweep the shards and the servers' slot. All other prefixes are spread over the slots, so one list has those
//! that need a sweep (`sweeps.lua`). An adapter adds to it once a second, so that no lock waits for the list's slot. A
//! crash loses the prefixes of its last second, so the list also has its own prefix, whose sweep searches Redis for all.

use std::{sync::Arc, time::Duration};

use tokio::time::{sleep, timeout};

use super::{
    core::Core,
    fleet::view::PART_MAX,
    keys::sweeps_base,
    scripts::{
        self,
        answer::Answer,
        arguments::{Arguments, arguments},
    },
};
use crate::{adapter::AdapterResult, util::task::join_all};

const PERIOD: Duration = Duration::from_secs(1);
/// How many prefixes one call lists or takes: heartbeats wait while it runs.
const BATCH: usize = 250;
/// When a search follows an adapter's start, which may follow a crash. Starts within that time share one.
const FIRST_SEARCH_MS: u64 = 10_000;
/// A search takes time in proportion to all keys of the database.
const SEARCH_EVERY_MS: u64 = 3_600_000;

/// Lists this adapter's prefixes. Never returns.
pub(super) async fn keep_listing(core: Arc<Core>) {
    core.unlisted.note(sweeps_base(&core.options.prefix), FIRST_SEARCH_MS);
    loop {
        sleep(PERIOD).await;
        core.list_prefixes().await;
    }
}

/// Takes its turns at the sweeps that are due. Never returns.
pub(super) async fn keep_sweeping(core: Arc<Core>) {
    loop {
        sleep(PERIOD).await;
        if core.has_turn()
            && let Err(error) = core.sweep_due().await
        {
            tracing::debug!(%error, "cannot delete expired keys in Redis yet");
        }
    }
}

impl Core {
    /// Lists what is left before the adapter disconnects, unless Redis would hold that up.
    pub(super) async fn list_last_prefixes(&self) {
        let _ = timeout(PART_MAX, self.list_prefixes()).await;
    }

    async fn list_prefixes(&self) {
        loop {
            let due = self.unlisted.take(BATCH);
            if due.is_empty() {
                return;
            }
            if self.schedule(&due, &[]).await.is_err() {
                for (base, kept_ms) in due {
                    self.unlisted.note(base, kept_ms);
                }
                return;
            }
        }
    }

    /// A prefix whose sweep fails stays taken, and is due again in a minute.
    async fn sweep_due(&self) -> AdapterResult<()> {
        let take = arguments!({ "op": "take_due", "limit": BATCH });
        loop {
            let bases = self.sweeps_call(&sweeps_base(&self.options.prefix), &take).await?.texts()?;
            if bases.is_empty() {
                return Ok(());
            }
            let (mut due, mut swept) = (Vec::new(), Vec::new());
            for (base, next) in bases.iter().zip(join_all(bases.iter().map(|base| self.sweep_prefix(base))).await) {
                if let Ok(next) = next {
                    due.extend(next.map(|left_ms| (base.clone(), left_ms)));
                    swept.push(base.as_str());
                }
            }
            self.schedule(&due, &swept).await?;
            if bases.len() < BATCH {
                return Ok(());
            }
        }
    }

    /// Returns the milliseconds until the next deadline under this prefix, if it has one.
    async fn sweep_prefix(&self, base: &str) -> AdapterResult<Option<u64>> {
        if base == sweeps_base(&self.options.prefix) {
            return self.list_all_prefixes().await.map(|()| Some(SEARCH_EVERY_MS));
        }
        let next = self.sweeps_call(base, &arguments!({ "op": "sweep_prefix" })).await?.texts()?;
        Ok(next.first().and_then(|left_ms| left_ms.parse().ok()))
    }

    async fn list_all_prefixes(&self) -> AdapterResult<()> {
        const DEADLINES: &str = "expiries";
        let keys = self.link()?.scan(&format!("{}{{", self.options.prefix), &format!("}}:{DEADLINES}")).await?;
        let due: Vec<_> = keys.iter().filter_map(|key| Some((key.strip_suffix(DEADLINES)?.to_owned(), 0))).collect();
        for batch in due.chunks(BATCH) {
            self.schedule(batch, &[]).await?;
        }
        Ok(())
    }

    async fn schedule(&self, due: &[(String, u64)], swept: &[&str]) -> AdapterResult<()> {
        let call = arguments!({ "op": "schedule", "due": due, "swept": swept });
        self.sweeps_call(&sweeps_base(&self.options.prefix), &call).await.map(drop)
    }

    async fn sweeps_call(&self, base: &str, call: &Arguments) -> AdapterResult<Answer> {
        self.call(&scripts::SWEEPS, base, call, &[]).await?.done("the script of sweeps")
    }
}
