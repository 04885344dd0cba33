//! Reads the Redis settings that can lose data.

use super::Link;

/// A field of `INFO` that must not begin with `risky` on any master.
#[derive(Debug, Clone, Copy)]
pub(in crate::redis) struct Setting {
    section: &'static str,
    field: &'static str,
    risky: &'static str,
    problem: &'static str,
}

/// Eviction would lose rooms and grant locks twice. The policies `volatile-…` evict only keys with a TTL, and none has one.
pub(in crate::redis) const EVICTION: Setting = Setting {
    section: "memory",
    field: "maxmemory_policy:",
    risky: "allkeys",
    problem: "Redis removes data when its memory is full, and with it rooms and locks that are in use: set its maxmemory-policy to noeviction",
};

/// Only Redis has the state of a sleeping room.
pub(in crate::redis) const APPEND_ONLY: Setting = Setting {
    section: "persistence",
    field: "aof_enabled:",
    risky: "0",
    problem: "rooms sleep on a Redis without an append-only file, so its crash loses their changes since \
              its last dump: run CONFIG SET appendonly yes on the running Redis, and only then add that to its \
              configuration. Or accept the risk with --redis-accept-no-aof",
};

impl Setting {
    /// Describes an unsafe value. Fails with the reason if the values are unknown.
    pub(in crate::redis) async fn flaw(self, link: &Link) -> Result<Option<String>, String> {
        let Self { section, field, risky, problem } = self;
        let unknown = || format!("Redis does not answer INFO, so {} is not checked", field.trim_end_matches(':'));
        let values = info(link, section, field).await.ok_or_else(unknown)?;
        Ok(values
            .iter()
            .find(|value| value.starts_with(risky))
            .map(|found| format!("{problem} (found {field}{found})")))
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
