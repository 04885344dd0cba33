//! What a seed chooses: the number of servers, the players' distance, and the order and size of the faults.

use std::time::Duration;

use rand::{RngExt, SeedableRng, rngs::StdRng, seq::SliceRandom};

pub const SERVERS_MAX: usize = 7;
/// The default seed. Its faults are shortened.
pub const SHORT_SEED: u64 = 0;
/// Longer than the players' grace of 20 s.
const OUTAGE_MIN: Duration = Duration::from_secs(25);
/// Longer than the minute for which empty rooms and copies are kept.
const OUTAGE_MAX: Duration = Duration::from_secs(75);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Setup {
    Raft,
    Sentinel,
    RedisCluster,
}

/// `master` counts the masters of a Redis Cluster, beginning with the one that has the leases.
#[derive(Debug, Clone)]
pub enum Fault {
    /// The busy room's server is killed and restarted, each time as soon as the room plays again.
    Kills { count: usize },
    /// The same, but the server returns with an empty directory, and on Redis under another name.
    Replacements { count: usize },
    /// All servers get SIGTERM, `gap` apart, and then start in the same order.
    Stops { order: Vec<usize>, gap: Duration },
    /// All servers are killed. Their next starts get SIGTERM while they restore rooms.
    InterruptedStarts { count: usize },
    /// The Raft leader is cut off, or `server` together with the Redis masters up to `master`. The other side fails
    /// over, and plays on for `length`.
    Partition { server: usize, master: usize, length: Duration },
    /// A follower or replica gets nothing for `length`. Then its leader or master is killed.
    Lag { master: usize, length: Duration },
    /// The shards are raised while replicas lag. A master is killed when a room has just arrived there.
    Raise { shards: u32 },
    /// No server reaches the store for `length`. Just before, some players lose their connection.
    Outage { length: Duration },
    /// The same, because a majority of the voters, or every server on Redis, gets SIGTERM and stays down.
    Reboots { length: Duration },
    /// A server is killed. Once all rooms play again, another one gets SIGTERM. Both stay down for `length`.
    StopWhileDead { length: Duration },
    /// A server is killed a few seconds after its matches have changed.
    QuietKill,
    /// The same, but they change while all other servers are drained. Those restart before the kill.
    LateStandby,
    /// For each server, one with another name and address starts, and the old one gets SIGTERM. Steps are `gap` apart.
    NewMachines { gap: Duration },
}

impl Fault {
    fn shorten(&mut self) {
        match self {
            Self::Kills { count } => *count = 2,
            Self::Replacements { count } | Self::InterruptedStarts { count } => *count = 1,
            Self::Stops { gap: time, .. } | Self::Lag { length: time, .. } => *time /= 2,
            Self::Partition { length, .. } => *length = Duration::from_secs(5),
            Self::Raise { shards } => *shards = 8,
            Self::Outage { length } | Self::Reboots { length } => *length = OUTAGE_MIN,
            Self::StopWhileDead { length: time } | Self::NewMachines { gap: time } => *time = Duration::from_secs(2),
            Self::QuietKill | Self::LateStandby => {}
        }
    }
}

#[derive(Debug)]
pub struct Plan {
    pub setup: Setup,
    pub seed: u64,
    pub servers: usize,
    /// Between players and gateways.
    pub round_trip: Duration,
    pub fast_failover: bool,
    pub faults: Vec<Fault>,
}

impl Plan {
    pub fn new(setup: Setup, servers: usize, seed: u64) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        let masters = if setup == Setup::RedisCluster { 3 } else { 1 };
        // A partitioned Redis gives a room two owners, and the grace runs out at the one that lacks the players.
        let partition_max_ms = if setup == Setup::Raft { 60_000 } else { 10_000 };
        let mut order: Vec<usize> = (0..servers).collect();
        order.shuffle(&mut random);
        let mut faults = vec![
            Fault::Kills { count: random.random_range(3..=6) },
            Fault::Replacements { count: random.random_range(1..=3) },
            Fault::Stops { order, gap: Duration::from_millis(random.random_range(0..1000)) },
            Fault::InterruptedStarts { count: 3 },
            Fault::Partition {
                server: random.random_range(0..servers),
                master: random.random_range(0..masters),
                length: Duration::from_millis(random.random_range(2000..partition_max_ms)),
            },
            Fault::Lag {
                master: random.random_range(0..masters),
                length: Duration::from_millis(random.random_range(100..4000)),
            },
            Fault::Outage { length: random.random_range(OUTAGE_MIN..OUTAGE_MAX) },
            Fault::Reboots { length: random.random_range(OUTAGE_MIN..OUTAGE_MAX) },
            Fault::StopWhileDead { length: random.random_range(Duration::ZERO..OUTAGE_MAX) },
            Fault::QuietKill,
            Fault::LateStandby,
            Fault::NewMachines { gap: Duration::from_secs(random.random_range(2..=5)) },
        ];
        if setup == Setup::RedisCluster {
            faults.push(Fault::Raise { shards: 8 * random.random_range(1..=2) });
        }
        faults.shuffle(&mut random);
        let round_trip = Duration::from_millis(if seed % 4 == 3 { 0 } else { 80 });
        Self { setup, seed, servers, round_trip, fast_failover: random.random_ratio(1, 3), faults }
    }

    /// Shortens each fault, and divides the slow ones among the drills.
    pub fn shorten(&mut self) {
        let is_large = self.servers == SERVERS_MAX;
        self.faults.retain(|fault| match fault {
            Fault::Reboots { .. } | Fault::NewMachines { .. } => self.setup == Setup::Raft && !is_large,
            Fault::Outage { .. } => self.setup == Setup::Sentinel || is_large,
            Fault::LateStandby => self.setup == Setup::Sentinel,
            Fault::QuietKill => self.setup == Setup::RedisCluster,
            Fault::StopWhileDead { .. } => is_large,
            _ => !is_large,
        });
        self.faults.iter_mut().for_each(Fault::shorten);
        self.fast_failover = is_large || self.setup == Setup::Sentinel;
        // A later fault would have to wait until the last old machine has lost its vote.
        self.faults.sort_by_key(|fault| matches!(fault, Fault::NewMachines { .. }));
    }

    /// Drops the faults that are not in a list such as `Kills,Lag`.
    pub fn keep_only(&mut self, names: &str) {
        self.faults.retain(|fault| names.split(',').any(|name| format!("{fault:?}").starts_with(name)));
        assert!(!self.faults.is_empty(), "{:?} has no fault named {names}", self.setup);
    }
}
