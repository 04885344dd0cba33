//! The backends and settings under test.

use crate::{process::Cluster, redis::RedisServer};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Backend {
    Memory,
    Raft,
    Redis,
}

impl Backend {
    pub const ALL: [Self; 3] = [Self::Memory, Self::Raft, Self::Redis];

    pub fn name(self) -> &'static str {
        match self {
            Self::Memory => "memory",
            Self::Raft => "raft",
            Self::Redis => "redis",
        }
    }

    /// Returns the settings that are relevant to this backend.
    pub fn settings(self) -> &'static [Setting] {
        if self == Self::Memory { &[Setting::Usual, Setting::NoSnapshots] } else { &Setting::ALL }
    }
}

/// The baseline configuration and its variations.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Setting {
    Usual,
    NoCopies,
    NoSnapshots,
    NoRelay,
    NoRedirects,
    NoFailover,
    FastFailover,
    AllOff,
}

impl Setting {
    pub const ALL: [Self; 8] = [
        Self::Usual,
        Self::NoCopies,
        Self::NoSnapshots,
        Self::NoRelay,
        Self::NoRedirects,
        Self::NoFailover,
        Self::FastFailover,
        Self::AllOff,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Usual => "usual",
            Self::NoCopies => "no-copies",
            Self::NoSnapshots => "no-snapshots",
            Self::NoRelay => "no-relay",
            Self::NoRedirects => "no-redirects",
            Self::NoFailover => "no-failover",
            Self::FastFailover => "fast-failover",
            Self::AllOff => "all-off",
        }
    }

    /// Whether this setting enables failover. Without failover, the rooms of a killed server stay parked by design.
    pub(super) fn has_failover(self) -> bool {
        !matches!(self, Self::NoFailover | Self::AllOff)
    }

    fn flags(self) -> &'static [&'static str] {
        match self {
            Self::Usual | Self::NoCopies => &[],
            Self::NoSnapshots => &["--snapshot-interval-ms", "0"],
            Self::NoRelay => &["--redirect", "always"],
            Self::NoRedirects => &["--redirect", "never"],
            Self::NoFailover => &["--enable-failover", "false"],
            Self::FastFailover => &["--fast-failover", "true"],
            Self::AllOff => &["--snapshot-interval-ms", "0", "--redirect", "always", "--enable-failover", "false"],
        }
    }

    /// Returns room definitions with a short reconnect grace period and frequent saves, so short rounds do a lot of
    /// work.
    fn rooms(self) -> [String; 2] {
        let copies = if matches!(self, Self::NoCopies | Self::AllOff) { ",copy_rate=0" } else { "" };
        let saves = if matches!(self, Self::NoSnapshots | Self::AllOff) { "" } else { ",snapshot_interval_ms=1000" };
        [
            format!("relay=relay,reconnect_grace_ms=1000{copies}"),
            format!("large=relay,reconnect_grace_ms=1000{copies}{saves}"),
        ]
    }
}

/// Configures the servers without starting them.
pub(super) fn cluster(backend: Backend, setting: Setting, redis: Option<&RedisServer>) -> Cluster {
    let ([small, large], url) = (setting.rooms(), redis.map(RedisServer::url));
    let mut flags = vec!["--adapter", backend.name(), "--room", &small, "--room", &large];
    // Allow large player data. The test needs it to build large rooms, because a relay room's state is limited to 64
    // KiB.
    flags.extend(["--player-data-bytes-max", "200000"]);
    flags.extend(setting.flags());
    if let Some(url) = &url {
        flags.extend(["--redis-url", url, "--server-ttl-ms", "3000"]);
    }
    let mut cluster = Cluster::new(if backend == Backend::Memory { 1 } else { 3 }, &flags);
    for node in &mut cluster.nodes {
        node.set_variable("TOKIO_WORKER_THREADS", "1");
    }
    cluster
}
