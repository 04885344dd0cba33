//! Declares to the registry which of this server's room types sleep, and for how long.
//!
//! Only a room knows its [`SaveConfig`](crate::room::SaveConfig), and a factory may have side effects. So the server
//! waits for the first room of each type, and calls the factory itself only if the registry needs that type's rule.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use tokio::time::{Instant, sleep};

use super::local_server::LocalServer;
use crate::{
    adapter::{AdapterError, AdapterResult, Consistency},
    model::{RoomType, ServerEpoch},
    registry::SleepRule,
    util::task::join_all,
};

/// Interval for retries, and for checking whether the registry needs further rules.
const PERIOD: Duration = Duration::from_secs(1);

/// Fails if a type sleeps, the backend would lose its rooms, and none has slept there before.
pub(super) async fn refuse_unsafe_sleep(local: &LocalServer) -> AdapterResult<()> {
    let Some(objection) = local.adapter.objection_to_sleep().await? else { return Ok(()) };
    let sleeps =
        |name: &RoomType| local.types.definition(name).is_some_and(|of| of.sleep_rule() != SleepRule::StayAwake);
    let sleeping: Vec<_> = local.types.specs().into_keys().filter(sleeps).collect();
    let has_slept =
        join_all(sleeping.iter().map(|name| local.adapter.needs_sleep_rule(name, Consistency::Linearizable)));
    // A shard that is down must not keep a running deployment from restarting.
    let is_new = has_slept.await.iter().all(|answer| matches!(answer, Ok(false)));
    let refused = sleeping.first().filter(|_| is_new);
    refused.map_or(Ok(()), |name| Err(AdapterError::Startup(format!("room type {}: {objection}", name.defined()))))
}

/// Keeps this server's rules declared.
pub(super) async fn keep_declared(local: Arc<LocalServer>) {
    let mut registrations = local.registered.subscribe();
    loop {
        let server = registrations.borrow_and_update().clone();
        let declare = async {
            match server {
                Some(server) => Declarer { local: &local, server }.run().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            _ = registrations.changed() => {}
            () = declare => {}
        }
    }
}

/// Declares the rules of one registration.
struct Declarer<'a> {
    local: &'a LocalServer,
    server: ServerEpoch,
}

/// What the registry has of one room type.
#[derive(Debug, Clone, Copy)]
enum Progress {
    NotNeeded,
    Declared(SleepRule, Instant),
}

impl Declarer<'_> {
    async fn run(&self) {
        let mut progress = BTreeMap::new();
        loop {
            let steps = self.local.types.specs().into_keys().map(|room_type| {
                let before = progress.remove(&room_type);
                async move { (self.declare(&room_type, before).await, room_type) }
            });
            for (outcome, room_type) in join_all(steps).await {
                match outcome {
                    Ok(after) => _ = progress.insert(room_type, after),
                    Err(error) => tracing::debug!(%room_type, %error, "a room type's sleep was not declared"),
                }
            }
            tokio::select! {
                biased;
                () = self.local.types.sleep_found.notified() => {}
                () = sleep(PERIOD) => {}
            }
        }
    }

    async fn declare(&self, room_type: &RoomType, before: Option<Progress>) -> AdapterResult<Progress> {
        let Some(definition) = self.local.types.definition(room_type) else { return Ok(Progress::NotNeeded) };
        let consistency = if before.is_none() { self.local.adapter.freshest_read() } else { Consistency::Local };
        let is_needed = definition.is_known_to_sleep() || matches!(before, Some(Progress::Declared(..)));
        if !is_needed && !self.local.adapter.needs_sleep_rule(room_type, consistency).await? {
            return Ok(Progress::NotNeeded);
        }
        let rule = definition.sleep_rule();
        if let Some(Progress::Declared(declared, at)) = before
            && declared == rule
            && at.elapsed() < self.local.adapter.declarations_last()
        {
            return Ok(Progress::Declared(rule, at));
        }
        self.local.adapter.declare_sleep(&self.server, room_type, rule).await?;
        Ok(Progress::Declared(rule, Instant::now()))
    }
}
