//! Resource usage of the servers, and its limits when idle.

use std::{fs, io, os::unix::fs::MetadataExt, path::Path};

use super::Backend;
use crate::{process::Node, redis::RedisServer};

const MB: u64 = 1_000_000;

/// Lua script that counts Redis keys and collection members. Ignores keys that expire within two minutes, the lists of
/// such deadlines, and the end marks, whose fixed number is more than a run fills.
const COUNT_KEYS: &str = "
    local sizes, keys, members = { hash = 'HLEN', set = 'SCARD', zset = 'ZCARD', list = 'LLEN' }, 0, 0
    local now = redis.call('TIME')[1] * 1000
    for _, key in ipairs(redis.call('KEYS', '*')) do
        local base, name = key:match('^(.-}:)(.*)$')
        local deadline, size = redis.call('ZSCORE', base .. 'expiries', name), sizes[redis.call('TYPE', key).ok]
        local is_brief = deadline and math.abs(deadline - now) <= 120000
        if not is_brief and name ~= 'expiries' and name ~= 'ended' and not base:find('{sweeps}') then
            keys, members = keys + 1, members + (size and redis.call(size, key) or 0)
        end
    end
    return { keys, members }
";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resource {
    Memory,
    /// Open file descriptors, excluding Raft log files.
    Descriptors,
    Tasks,
    /// Size of the data directory, excluding the Raft log.
    Disk,
    Log,
    RedisKeys,
    RedisMembers,
}

impl Resource {
    pub const ALL: [Self; 7] =
        [Self::Memory, Self::Descriptors, Self::Tasks, Self::Disk, Self::Log, Self::RedisKeys, Self::RedisMembers];

    pub fn name(self) -> &'static str {
        match self {
            Self::Memory => "memory MB",
            Self::Descriptors => "descriptors",
            Self::Tasks => "tasks",
            Self::Disk => "disk beside the log MB",
            Self::Log => "log MB",
            Self::RedisKeys => "Redis keys",
            Self::RedisMembers => "members of Redis keys",
        }
    }

    /// Returns how much of this resource an idle server may use. `bench/README.md` lists the same limits.
    pub fn bound(self, backend: Backend) -> u64 {
        let [memory, raft, redis] = match self {
            Self::Memory => [40, 200, 120],
            Self::Descriptors => [25, 40, 40],
            Self::Tasks => [25, 110, 70],
            Self::Disk => [0, 100, 0],
            Self::Log => [0, 350, 0],
            Self::RedisKeys => [0, 0, 150],
            Self::RedisMembers => [0, 0, 700],
        };
        match backend {
            Backend::Memory => memory,
            Backend::Raft => raft,
            Backend::Redis => redis,
        }
    }

    /// Returns how much this resource's usage may grow after warm-up. Unlimited for the Raft log, which takes many
    /// rounds to reach its purge threshold.
    fn rise_max(self) -> u64 {
        match self {
            // The caches of the log and the store fill slowly.
            Self::Memory => 40,
            // The two databases grow with the checkpoints, and the two open packs take 8 MB each.
            Self::Disk => 48,
            Self::Descriptors | Self::Tasks | Self::RedisKeys | Self::RedisMembers => 4,
            Self::Log => u64::MAX,
        }
    }
}

/// The highest usage of each resource among the servers.
#[derive(Debug, Clone, Copy, Default)]
pub struct Usage([u64; Resource::ALL.len()]);

impl Usage {
    pub(super) async fn measure(nodes: &[Node], redis: Option<&RedisServer>) -> Result<Self, String> {
        let mut usage = Self::default();
        for node in nodes {
            usage.raise(Resource::Tasks, tasks(node).await?);
            usage.add_process(node).map_err(|error| format!("{}: {error}", node.server_id))?;
        }
        if let Some(redis) = redis {
            let counts = redis.cli(&["eval", COUNT_KEYS, "0"]);
            let mut lines = counts.lines();
            for resource in [Resource::RedisKeys, Resource::RedisMembers] {
                usage.raise(resource, lines.next().and_then(|count| count.parse().ok()).ok_or_else(|| counts.clone())?);
            }
        }
        Ok(usage)
    }

    pub fn of(&self, resource: Resource) -> u64 {
        self.0[resource as usize]
    }

    pub fn check_bounds(&self, backend: Backend) -> Result<(), String> {
        Resource::ALL.into_iter().try_for_each(|resource| match (self.of(resource), resource.bound(backend)) {
            (used, bound) if used > bound => Err(format!("{}: {used} at rest, above {bound}", resource.name())),
            _ => Ok(()),
        })
    }

    fn raise(&mut self, resource: Resource, amount: u64) {
        self.0[resource as usize] = self.of(resource).max(amount);
    }

    fn add_process(&mut self, node: &Node) -> io::Result<()> {
        let process = Path::new("/proc").join(node.process().ok_or(io::ErrorKind::NotFound)?.to_string());
        let status = fs::read_to_string(process.join("status"))?;
        let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")?.strip_suffix("kB"));
        let kibibytes: u64 = line.and_then(|number| number.trim().parse().ok()).ok_or(io::ErrorKind::NotFound)?;
        self.raise(Resource::Memory, kibibytes * 1024 / MB);

        let log = node.data_dir.join("log");
        let files = fs::read_dir(process.join("fd"))?.filter_map(|entry| fs::read_link(entry.ok()?.path()).ok());
        // Deleted log files that are still open count as leaks.
        let others = files.filter(|file| !(file.starts_with(&log) && file.exists()));
        self.raise(Resource::Descriptors, others.count() as u64);

        let log_bytes = bytes(&log);
        self.raise(Resource::Log, log_bytes / MB);
        self.raise(Resource::Disk, bytes(&node.data_dir).saturating_sub(log_bytes) / MB);
        Ok(())
    }
}

/// Checks for steady growth in resource usage. `rests` holds the usage measured in each idle phase. The first quarter
/// of the measurements is ignored, because caches are still warming up. The peak of the second quarter is the baseline.
/// Fails if `now` and every measurement in the last quarter exceed the baseline by more than `rise_max`.
pub(super) fn check_rise(rests: &[Usage], now: Usage) -> Result<(), String> {
    let quarter = rests.len() / 4;
    for resource in Resource::ALL {
        let early = rests[quarter..2 * quarter].iter().map(|usage| usage.of(resource)).max();
        let late = rests[rests.len() - quarter..].iter().chain([&now]).map(|usage| usage.of(resource)).min();
        if let Some((early, late)) = early.zip(late)
            && late.saturating_sub(early) > resource.rise_max()
        {
            return Err(format!("{}: rose from {early} to {late} at rest", resource.name()));
        }
    }
    Ok(())
}

/// Returns the node's task count, or 0 for a release without this metric.
async fn tasks(node: &Node) -> Result<u64, String> {
    let metrics = node.http("/metrics").await?;
    let lines = metrics.as_str().unwrap_or_default().lines().filter(|line| line.starts_with("roomraft_tasks{"));
    Ok(lines.filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok()).sum())
}

/// Disk usage of a file or directory, or 0 if it does not exist.
fn bytes(path: &Path) -> u64 {
    let inside = fs::read_dir(path).into_iter().flatten().flatten().map(|entry| bytes(&entry.path()));
    inside.sum::<u64>() + fs::metadata(path).map_or(0, |metadata| metadata.blocks() * 512)
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_steady_growth_is_reported_as_a_leak() {
        let check = |tasks: fn(u64) -> u64| {
            let rests: Vec<_> = (0..40).map(|round| super::Usage([0, 0, tasks(round), 0, 0, 0, 0])).collect();
            super::check_rise(&rests, rests[39])
        };
        assert_eq!(check(|round| 30 + round), Err("tasks: rose from 49 to 60 at rest".to_owned()));
        assert_eq!(check(|round| 5 * round.min(12)), Ok(()));
        assert_eq!(check(|round| 5 * (round % 7)), Ok(()));
    }
}
