//! Reads the Redis settings that can lose data.

use super::Link;

/// A field of `INFO` that must begin with one of `safe` on each master.
#[derive(Debug, Clone, Copy)]
pub(in crate::redis) struct Setting {
    section: &'static str,
    field: &'static str,
    safe: &'static [&'static str],
    problem: &'static str,
}

/// Eviction would lose rooms and grant locks twice. The policies `volatile-…` evict only keys with a TTL, and none has one.
pub(in crate::redis) const EVICTION: Setting = Setting {
    section: "memory",
    field: "maxmemory_policy:",
    safe: &["noeviction", "volatile-"],
    problem: "Redis removes data when its memory is full, and with it rooms and locks that are in use: set its maxmemory-policy to noeviction",
};

/// Only Redis has the state of a sleeping room.
pub(in crate::redis) const APPEND_ONLY: Setting = Setting {
    section: "persistence",
    field: "aof_enabled:",
    safe: &["1"],
    problem: "rooms sleep on a Redis without an append-only file, so its crash loses their changes since \
              its last dump: run CONFIG SET appendonly yes on the running Redis, and only then add that to its \
              configuration. Or accept the risk with --redis-accept-no-aof",
};

impl Setting {
    fn is_safe(self, value: &str) -> bool {
        self.safe.iter().any(|start| value.starts_with(start))
    }

    /// Describes an unsafe value. Fails with the reason if the values are unknown.
    pub(in crate::redis) async fn flaw(self, link: &Link) -> Result<Option<String>, String> {
        let Self { section, field, problem, .. } = self;
        let unknown = || format!("Redis does not show {} in INFO, so that is not checked", field.trim_end_matches(':'));
        let values = info(link, section, field).await.ok_or_else(unknown)?;
        match values.iter().flatten().find(|value| !self.is_safe(value)) {
            None if values.contains(&None) => Err(unknown()),
            found => Ok(found.map(|found| format!("{problem} (found {field}{found})"))),
        }
    }
}

/// Returns each master's value of one `INFO` field.
async fn info(link: &Link, section: &str, field: &str) -> Option<Vec<Option<String>>> {
    let reply = link.try_query(redis::cmd("INFO").arg(section)).await?;
    let value = |reply| {
        let text: String = redis::from_redis_value(reply).ok()?;
        text.lines().find_map(|line| line.strip_prefix(field)).map(str::to_owned)
    };
    Some(reply.into_sequence().unwrap_or_else(|single| vec![single]).into_iter().map(value).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_eviction_policies_are_safe() {
        let policies = ["noeviction", "volatile-ttl", "allkeys-lru", "optimistic-volatile"];
        assert_eq!(policies.map(|policy| EVICTION.is_safe(policy)), [true, true, false, false]);
    }
}
