//! Configuration of a Raft node, and its validation.
//!
//! Pure: it resolves no names and opens no files. Each error names the flag and says how to fix it.

use std::{net::SocketAddr, path::PathBuf, sync::Arc, time::Duration};

use super::machine::Machine;
use crate::{model::ServerId, quic::ClusterSecurity};

pub(super) const DEFAULT_LEASE: Duration = Duration::from_millis(1200);

/// The settings of one node of the cluster.
#[derive(Debug, Clone)]
pub struct RaftConfig {
    /// The unique name of the game server that runs in this node.
    pub server_id: ServerId,
    /// The listen address for peer connections (QUIC, UDP). Port 0 picks a free port. Default 127.0.0.1:7400.
    pub listen: SocketAddr,
    /// The address that peers connect to, `host:port`. Defaults to `listen`. Required if `listen` is `0.0.0.0` or
    /// `[::]`.
    pub advertise: Option<String>,
    /// Addresses of the other nodes, as `host:port`. The list may include this node, and a host name may resolve to
    /// several nodes. An empty list creates a single-node cluster. A new node refuses that unless it listens on loopback
    /// or `bootstrap_expect` is 1: it could be a cluster's first node, back with a new disk.
    pub peers: Vec<String>,
    /// The number of new nodes, including this one, required to form the cluster. Must be at least a majority of the
    /// listed nodes. Defaults to the number of distinct peers plus this node. If a host name resolves to several
    /// nodes, no new cluster forms without it.
    pub bootstrap_expect: Option<usize>,
    /// This node's data directory.
    pub data_dir: PathBuf,
    /// How nodes authenticate each other.
    pub security: ClusterSecurity,
    /// The timeouts and intervals of Raft.
    pub timing: RaftTiming,
    /// The length of a server's lease: 500 ms to 5 minutes, at least 4 × `heartbeat` and 2 × `election_max`. Default
    /// 1,200 ms. If the round trip to the farthest member exceeds 25 ms, the default grows by eight round trips; any
    /// other value is fixed. The leader's setting applies to the whole cluster, so a rolling restart can change it.
    pub lease: Duration,
    /// The maximum number of voters: odd, from 1 to 9. Further nodes are learners. Default 5.
    pub voters_max: usize,
    /// How long a voter may be unresponsive before an up-to-date learner replaces it: 2 s to a day. Default 30 s.
    pub voter_silence_max: Duration,
    /// How long a member may be silent before it is removed, provided a majority is alive: 2 s to 30 days. Default one
    /// day. A learner is removed after an hour at most, unless `voter_silence_max` is longer. Each leader counts anew.
    /// A removed node keeps its data, and rejoins automatically when it comes back.
    pub member_silence_max: Duration,
    /// Thresholds for Raft snapshots, and the size limit of room snapshots.
    pub snapshots: SnapshotLimits,
    /// A simulated network and disk to use instead of the real ones. Default `None`.
    #[doc(hidden)]
    pub machine: Option<Arc<dyn Machine>>,
}

/// The timeouts and intervals of Raft. The defaults work with round trips of up to 300 ms: where the farthest voter is over
/// 25 ms away, `election_min` and `election_max` each grow by that round trip. A value other than the default is fixed.
///
/// While a disk takes longer than three quarters of `election_min` to make a vote durable, elections wait for the disks
/// instead, and take seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RaftTiming {
    /// Time between a leader's heartbeats: 10 ms to 5 s. Default 100 ms.
    pub heartbeat: Duration,
    /// Minimum election timeout; must exceed `heartbeat`. Default 200 ms.
    pub election_min: Duration,
    /// Maximum election timeout, at least 20 ms above `election_min`. A voter also rejects candidates for this long
    /// after a message from the leader. Default 250 ms.
    pub election_max: Duration,
    /// Timeout for sending each chunk of a Raft snapshot, and for installing each 100,000 rooms of it: 5 s to 1 h.
    /// Default 60 s.
    pub install_snapshot: Duration,
    /// Timeout for a request to a peer: 100 ms to 60 s. Default 2 s.
    pub request: Duration,
}

impl RaftTiming {
    /// Time without a quorum response after which a leader counts as partitioned. Spans several heartbeat intervals and
    /// election timeouts.
    pub(super) fn quorum_silence(&self) -> Duration {
        Duration::from_secs(1).max(self.heartbeat * 4).max(self.election_max * 2)
    }
}

impl Default for RaftTiming {
    fn default() -> Self {
        Self {
            heartbeat: Duration::from_millis(100),
            election_min: Duration::from_millis(200),
            election_max: Duration::from_millis(250),
            install_snapshot: Duration::from_mins(1),
            request: Duration::from_secs(2),
        }
    }
}

/// Thresholds for Raft snapshots, and the size limit of room snapshots.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SnapshotLimits {
    /// Log growth in bytes that triggers a Raft snapshot: 64 KiB to 16 GiB. Default 128 MiB. At most 32 MiB of it apply
    /// here. If the last snapshot is larger, its size is the threshold instead.
    pub log_bytes: u64,
    /// The number of log entries kept behind a Raft snapshot for lagging nodes: 0 to 10 million. Default 100,000. Fewer
    /// are kept if their size exceeds `log_bytes`, or 16 MiB while no node lags, or if they are an hour old.
    pub entries_kept: u64,
    /// Maximum size of a room snapshot in bytes: 1 KiB to 16 MiB. Default 1 MiB.
    pub room_bytes_max: usize,
}

impl Default for SnapshotLimits {
    fn default() -> Self {
        Self { log_bytes: 128 * 1024 * 1024, entries_kept: 100_000, room_bytes_max: 1024 * 1024 }
    }
}

/// Why a setting is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RaftConfigError {
    /// An address that is not `host:port`.
    #[error("{flag}: {address:?} is not HOST:PORT: give an address such as 10.0.0.1:7400")]
    Address {
        /// The command-line flag of the invalid setting.
        flag: &'static str,
        /// The invalid address.
        address: String,
    },
    /// Peers could not connect to the address that this node would advertise.
    #[error("--advertise: peers cannot connect to {listen}: give the HOST:PORT by which they reach this node")]
    Unreachable {
        /// The listen address.
        listen: SocketAddr,
    },
    /// `peers` lists only the node itself.
    #[error(
        "--peers lists only this node's own address: add the other nodes', or give --bootstrap-expect 1 for a \
         cluster of one"
    )]
    OnlyItself,
    /// `bootstrap_expect` is less than a majority, so the other nodes could form a second cluster.
    #[error(
        "--bootstrap-expect {expect} is not a majority of the {listed} nodes listed, this one included: give \
         {majority} or more"
    )]
    NoMajority {
        /// The configured `bootstrap_expect`.
        expect: usize,
        /// The number of listed nodes, including this one.
        listed: usize,
        /// The smallest number that is allowed.
        majority: usize,
    },
    /// `bootstrap_expect` exceeds the number of listed nodes.
    #[error("--bootstrap-expect {expect} can never be met: --peers names {listed} nodes, this one included")]
    TooMany {
        /// The configured `bootstrap_expect`.
        expect: usize,
        /// The number of listed nodes, including this one.
        listed: usize,
    },
    /// An even number of voters, or too many.
    #[error("--voters-max {0} must be an odd number from 1 to 9")]
    Voters(usize),
    /// A number or a time outside of its range.
    #[error("{flag} {value} must be {range}")]
    Range {
        /// The command-line flag of the invalid setting.
        flag: &'static str,
        /// The invalid value.
        value: String,
        /// The allowed range.
        range: String,
    },
}

impl RaftConfig {
    /// The settings of a one-node cluster with all defaults.
    pub fn new(server_id: ServerId, data_dir: PathBuf, security: ClusterSecurity) -> Self {
        Self {
            server_id,
            listen: SocketAddr::from(([127, 0, 0, 1], 7400)),
            advertise: None,
            peers: Vec::new(),
            bootstrap_expect: None,
            data_dir,
            security,
            timing: RaftTiming::default(),
            lease: DEFAULT_LEASE,
            voters_max: 5,
            voter_silence_max: Duration::from_secs(30),
            member_silence_max: Duration::from_hours(24),
            snapshots: SnapshotLimits::default(),
            machine: None,
        }
    }

    /// Checks everything that can be checked without the network and the disk.
    ///
    /// # Errors
    /// The first [`RaftConfigError`] found.
    pub fn validate(&self) -> Result<(), RaftConfigError> {
        self.check_addresses()?;
        self.expected_nodes(&self.own_address())?;
        if self.voters_max.is_multiple_of(2) || self.voters_max > 9 {
            return Err(RaftConfigError::Voters(self.voters_max));
        }
        self.check_times()?;
        self.check_snapshots()
    }

    /// The configured address that peers connect to. Listen port 0 is not replaced by the bound port.
    pub fn own_address(&self) -> String {
        self.advertise.clone().unwrap_or_else(|| self.listen.to_string())
    }

    /// Returns `peers` in order, without duplicates and without this node's own address.
    pub fn other_peers(&self, own_address: &str) -> Vec<String> {
        let mut others: Vec<String> = Vec::new();
        for peer in &self.peers {
            let own = same_address(peer, own_address) || same_address(peer, &self.listen.to_string());
            if !own && !others.iter().any(|other| same_address(other, peer)) {
                others.push(peer.clone());
            }
        }
        others
    }

    /// The number of new nodes required to form the cluster, including this one. A host name may resolve to this node
    /// or to several nodes, so a running node adjusts the number from its peers' responses.
    ///
    /// # Errors
    /// If `--peers` or `--bootstrap-expect` is invalid.
    pub fn expected_nodes(&self, own_address: &str) -> Result<usize, RaftConfigError> {
        let others = self.other_peers(own_address);
        let listed = others.len() + 1;
        let has_names = others.iter().any(|peer| normalised(peer).parse::<SocketAddr>().is_err());
        let may_name_itself = has_names && others.len() == self.peers.len();
        let majority = if may_name_itself { (others.len() / 2 + 1).max(2) } else { listed / 2 + 1 };
        match self.bootstrap_expect {
            None if listed == 1 && !self.peers.is_empty() => Err(RaftConfigError::OnlyItself),
            None => Ok(listed),
            Some(expect) if expect < majority => Err(RaftConfigError::NoMajority { expect, listed, majority }),
            Some(expect) if expect > listed && !has_names => Err(RaftConfigError::TooMany { expect, listed }),
            Some(expect) => Ok(expect),
        }
    }

    fn check_addresses(&self) -> Result<(), RaftConfigError> {
        let advertise = self.advertise.iter().map(|address| ("--advertise", address));
        for (flag, address) in advertise.chain(self.peers.iter().map(|address| ("--peers", address))) {
            if !is_host_and_port(address) {
                return Err(RaftConfigError::Address { flag, address: address.clone() });
            }
        }
        if self.advertise.is_none() && self.listen.ip().is_unspecified() {
            return Err(RaftConfigError::Unreachable { listen: self.listen });
        }
        Ok(())
    }

    fn check_times(&self) -> Result<(), RaftConfigError> {
        let RaftTiming { heartbeat, election_min, election_max, install_snapshot, request } = self.timing;
        let ms = Duration::from_millis;
        check_time("--raft-heartbeat-ms", heartbeat, ms(10), ms(5_000))?;
        check_time("--election-min-ms", election_min, heartbeat + ms(1), ms(60_000))?;
        check_time("--election-max-ms", election_max, election_min + ms(20), ms(120_000))?;
        check_time("--install-snapshot-timeout-ms", install_snapshot, ms(5_000), ms(3_600_000))?;
        check_time("--peer-timeout-ms", request, ms(100), ms(60_000))?;
        let least = ms(500).max(heartbeat * 4).max(election_max * 2);
        check_time("--voter-silence-max-ms", self.voter_silence_max, ms(2_000), ms(86_400_000))?;
        check_time("--member-silence-max-ms", self.member_silence_max, ms(2_000), ms(30 * 86_400_000))?;
        check_time("--lease-ms", self.lease, least, ms(300_000))
    }

    fn check_snapshots(&self) -> Result<(), RaftConfigError> {
        const KIB: u64 = 1024;
        let SnapshotLimits { log_bytes, entries_kept, room_bytes_max } = self.snapshots;
        check_number("--snapshot-log-bytes", log_bytes, 64 * KIB, 16 * KIB * KIB * KIB)?;
        check_number("--log-entries-kept", entries_kept, 0, 10_000_000)?;
        check_number("--room-snapshot-bytes-max", room_bytes_max as u64, KIB, 16 * KIB * KIB)
    }
}

fn check_time(flag: &'static str, time: Duration, least: Duration, most: Duration) -> Result<(), RaftConfigError> {
    if (least..=most).contains(&time) {
        return Ok(());
    }
    let range = format!("from {} to {}", least.as_millis(), most.as_millis());
    Err(RaftConfigError::Range { flag, value: time.as_millis().to_string(), range })
}

fn check_number(flag: &'static str, number: u64, least: u64, most: u64) -> Result<(), RaftConfigError> {
    if (least..=most).contains(&number) {
        return Ok(());
    }
    Err(RaftConfigError::Range { flag, value: number.to_string(), range: format!("from {least} to {most}") })
}

fn is_host_and_port(address: &str) -> bool {
    let Some((host, port)) = address.rsplit_once(':') else { return false };
    let host_is_fine = match host.strip_prefix('[') {
        Some(inner) => inner.strip_suffix(']').is_some_and(|ip| ip.parse::<std::net::Ipv6Addr>().is_ok()),
        None => !host.is_empty() && host.bytes().all(|b| b.is_ascii_alphanumeric() || b"-._".contains(&b)),
    };
    host_is_fine && port.parse::<u16>().is_ok_and(|port| port > 0)
}

/// Whether two texts mean the same address. No names are resolved, but `localhost` counts as 127.0.0.1.
fn same_address(one: &str, other: &str) -> bool {
    normalised(one) == normalised(other)
}

fn normalised(address: &str) -> String {
    let local = address.strip_prefix("localhost:").map(|port| format!("127.0.0.1:{port}"));
    let address = local.unwrap_or_else(|| address.to_ascii_lowercase());
    address.parse::<SocketAddr>().map_or(address, |parsed| parsed.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quic::ClusterSecret;

    fn config(peers: &[&str]) -> RaftConfig {
        let secret = ClusterSecret::parse("a secret of a test's own").expect("long enough");
        let server_id = ServerId::new("s1").expect("a name");
        let mut config = RaftConfig::new(server_id, "data".into(), ClusterSecurity::Secret(secret));
        config.peers = peers.iter().map(|peer| (*peer).to_owned()).collect();
        config
    }

    #[test]
    fn node_that_lists_itself_as_a_peer_is_counted_once() {
        let config = config(&["localhost:7400", "127.0.0.1:7401", "127.0.0.1:7402", "127.0.0.1:7402"]);
        assert_eq!(config.expected_nodes(&config.own_address()), Ok(3));
    }

    #[test]
    fn node_count_must_be_set_if_a_node_lists_only_itself_as_a_peer() {
        assert_eq!(config(&[]).validate(), Ok(()));
        let mut alone = config(&["127.0.0.1:7400"]);
        assert_eq!(alone.validate(), Err(RaftConfigError::OnlyItself));
        alone.bootstrap_expect = Some(1);
        assert_eq!(alone.validate(), Ok(()));
    }

    #[test]
    fn expected_node_count_must_be_a_majority_of_listed_nodes() {
        let mut config = config(&["127.0.0.1:7401", "127.0.0.1:7402", "127.0.0.1:7403"]);
        config.bootstrap_expect = Some(2);
        assert_eq!(config.validate(), Err(RaftConfigError::NoMajority { expect: 2, listed: 4, majority: 3 }));
        config.bootstrap_expect = Some(3);
        assert_eq!(config.validate(), Ok(()));
        config.bootstrap_expect = Some(5);
        assert_eq!(config.validate(), Err(RaftConfigError::TooMany { expect: 5, listed: 4 }));
    }

    #[test]
    fn limits_on_expected_node_count_are_relaxed_for_host_names() {
        let accepts = |peers, expect| RaftConfig { bootstrap_expect: Some(expect), ..config(peers) }.validate().is_ok();
        assert!(accepts(&["nodes:7400"], 5) && !accepts(&["nodes:7400"], 1));
        assert!(accepts(&["a:1", "b:1", "c:1"], 2) && !accepts(&["localhost:7400", "a:1", "b:1", "c:1"], 2));
    }

    #[test]
    fn invalid_address_is_reported_with_the_name_of_its_flag() {
        for bad in ["", "host", "host:", ":7400", "host:0", "host:70000", "ho st:1", "[::1:7400"] {
            let error = config(&[bad]).validate().expect_err(bad);
            assert!(error.to_string().starts_with("--peers"), "{error}");
        }
        assert!(is_host_and_port("[::1]:7400") && is_host_and_port("node-1.example.org:7400"));
        let mut everywhere = config(&[]);
        everywhere.listen = SocketAddr::from(([0, 0, 0, 0], 7400));
        assert!(matches!(everywhere.validate(), Err(RaftConfigError::Unreachable { .. })));
    }

    #[test]
    fn out_of_range_durations_are_rejected() {
        let mut config = config(&[]);
        config.lease = Duration::from_millis(100);
        assert!(config.validate().is_err_and(|error| error.to_string().contains("--lease-ms 100 must be from 500")));
        config.lease = Duration::from_millis(1200);
        config.timing.election_min = Duration::from_millis(50);
        assert!(config.validate().is_err_and(|error| error.to_string().contains("--election-min-ms")));
    }
}
