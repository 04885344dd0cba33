//! Reports Redis settings that lose data, until they are corrected.

use std::time::Duration;

use tokio::time::sleep;

use super::Link;
use crate::health::{Health, HealthProblem, ProblemKind};

const RECHECK: Duration = Duration::from_secs(10);

/// A field of `INFO` that must have one value on each master.
#[derive(Debug, Clone, Copy)]
pub(in crate::redis) struct Setting {
    section: &'static str,
    field: &'static str,
    safe: &'static str,
    problem: &'static str,
}

/// Eviction would lose rooms and grant locks twice.
pub(in crate::redis) const EVICTION: Setting = Setting {
    section: "memory",
    field: "maxmemory_policy:",
    safe: "noeviction",
    problem: "Redis removes data when its memory is full, and with it rooms and locks that are in use: set its maxmemory-policy to noeviction",
};

/// Only Redis has the state of a sleeping room.
pub(in crate::redis) const APPEND_ONLY: Setting = Setting {
    section: "persistence",
    field: "aof_enabled:",
    safe: "1",
    problem: "rooms sleep on a Redis without an append-only file, so its crash loses their changes since its last dump: set appendonly yes",
};

impl Setting {
    /// Logs an unsafe value, and returns a future that lists the problem for as long as it lasts.
    pub(in crate::redis) async fn check(self, link: Link, health: &Health) -> impl Future<Output = ()> + use<> {
        let is_unsafe = move |value: &String| value != self.safe;
        let values = info(&link, self.section, self.field).await;
        if values.is_none() {
            tracing::info!("Redis does not answer INFO, so this is not checked: {} {}", self.field, self.safe);
        }
        let listed = values.into_iter().flatten().find(is_unsafe).map(|found| {
            tracing::warn!(found, "{}", self.problem);
            health.report(HealthProblem::of_server(ProblemKind::UnsafeRedis, self.problem))
        });
        async move {
            let Some(_listed) = listed else { return };
            sleep(RECHECK).await;
            while info(&link, self.section, self.field).await.is_none_or(|values| values.iter().any(is_unsafe)) {
                sleep(RECHECK).await;
            }
        }
    }
}

/// Returns each master's value of one `INFO` field.
async fn info(link: &Link, section: &str, field: &str) -> Option<Vec<String>> {
    let reply = link.try_query(redis::cmd("INFO").arg(section)).await?;
    let value = |reply| {
        let text: String = redis::from_redis_value(reply).ok()?;
        text.lines().find_map(|line| line.strip_prefix(field)).map(str::to_owned)
    };
    Some(reply.into_sequence().unwrap_or_else(|single| vec![single]).into_iter().filter_map(value).collect())
}
