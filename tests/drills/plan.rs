//! What a seed chooses: each kind of fault once, in some order.

use std::time::Duration;

use rand::{Rng, SeedableRng, rngs::StdRng, seq::SliceRandom};

pub const SERVERS: usize = 3;
/// The default seed. Its faults are shortened.
pub const SHORT_SEED: u64 = 0;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Setup {
    Raft,
    Sentinel,
    RedisCluster,
}

/// `master` counts the masters of a Redis Cluster, beginning with the one that has the leases.
#[derive(Debug, Clone, Copy)]
pub enum Fault {
    /// The busy room's server is killed and restarted, each time as soon as the room plays again.
    Kills { count: usize },
    /// The same, but the server returns with an empty directory, and on Redis under another name.
    Replacements { count: usize },
    /// All servers get SIGTERM, `gap` apart, and then start in the same order.
    Stops { order: [usize; SERVERS], gap: Duration },
    /// All servers are killed. Their next starts get SIGTERM while they restore rooms.
    InterruptedStarts { count: usize },
    /// The Raft leader is cut off, or `server` together with the Redis masters up to `master`. The other side fails
    /// over, and plays on for `length`.
    Partition { server: usize, master: usize, length: Duration },
    /// A follower or replica gets nothing for `length`. Then its leader or master is killed.
    Lag { master: usize, length: Duration },
    /// The shards are raised while replicas lag. A master is killed when a room has just arrived there.
    Raise { shards: u32 },
}

impl Fault {
    fn shorten(&mut self) {
        match self {
            Self::Kills { count } => *count = 2,
            Self::Replacements { count } | Self::InterruptedStarts { count } => *count = 1,
            Self::Stops { gap: time, .. } | Self::Lag { length: time, .. } => *time /= 2,
            Self::Partition { length, .. } => *length = Duration::from_secs(5),
            Self::Raise { shards } => *shards = 8,
        }
    }
}

#[derive(Debug)]
pub struct Plan {
    pub setup: Setup,
    pub seed: u64,
    pub fast_failover: bool,
    pub faults: Vec<Fault>,
}

impl Plan {
    pub fn new(setup: Setup, seed: u64) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        let masters = if setup == Setup::RedisCluster { 3 } else { 1 };
        let mut order = std::array::from_fn(|server| server);
        order.shuffle(&mut random);
        let mut faults = vec![
            Fault::Kills { count: random.random_range(3..=6) },
            Fault::Replacements { count: random.random_range(1..=3) },
            Fault::Stops { order, gap: Duration::from_millis(random.random_range(0..1000)) },
            Fault::InterruptedStarts { count: 3 },
            Fault::Partition {
                server: random.random_range(0..SERVERS),
                master: random.random_range(0..masters),
                length: Duration::from_millis(random.random_range(2000..10_000)),
            },
            Fault::Lag {
                master: random.random_range(0..masters),
                length: Duration::from_millis(random.random_range(100..4000)),
            },
        ];
        if setup == Setup::RedisCluster {
            faults.push(Fault::Raise { shards: 8 * random.random_range(1..=2) });
        }
        faults.shuffle(&mut random);
        if seed == SHORT_SEED {
            faults.iter_mut().for_each(Fault::shorten);
        }
        Self { setup, seed, fast_failover: random.random_ratio(1, 3), faults }
    }

    /// Drops the faults that are not in a list such as `Kills,Lag`.
    pub fn keep_only(&mut self, names: &str) {
        self.faults.retain(|fault| names.split(',').any(|name| format!("{fault:?}").starts_with(name)));
        assert!(!self.faults.is_empty(), "{:?} has no fault named {names}", self.setup);
    }
}
