//! The flags of `node`, which are also its variables and the keys of its TOML file.
//!
//! Everything is optional here, so that the three sources can be merged first. Defaults and ranges are
//! checked where the values are read: the room manager's below, all others in [`super::NodeConfig`].

use std::{path::PathBuf, sync::Arc};

use clap::Args;
use serde::{Deserialize, Serialize};

use super::{
    ConfigError, HOUR_MS, manager,
    redis::RedisUrl,
    values::{number, one_or_many, time, whole_number},
};
use crate::{
    clock::millis,
    gateway::GatewayConfig,
    model::ServerId,
    room::{FLUSH_INTERVAL_LIMIT, ManagerOptions},
};

/// Runs one game server in the foreground.
///
/// Each flag can also be given as a variable (`ROOMRAFT_` and its name in upper case, `_` for `-`) or as a key of the
/// TOML file; flags override variables, and variables override the file.
#[derive(Debug, Clone, Default, Args, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub(crate) struct NodeArguments {
    /// Unique name of this game server [default: the host name]
    #[arg(long, env = "ROOMRAFT_SERVER_ID", value_name = "NAME")]
    pub(crate) server_id: Option<String>,
    /// Where this node listens for its peers (QUIC, UDP) [default: 127.0.0.1:7400]
    #[arg(long, env = "ROOMRAFT_LISTEN", value_name = "IP:PORT")]
    pub(crate) listen: Option<String>,
    /// Address that peers connect to [default: the listen address]
    #[arg(long, env = "ROOMRAFT_ADVERTISE", value_name = "HOST:PORT")]
    pub(crate) advertise: Option<String>,
    /// Addresses of other nodes, separated by commas; may include its own [default: a one-node cluster]
    #[arg(long, env = "ROOMRAFT_PEERS", value_name = "A,B,…", value_delimiter = ',')]
    #[serde(deserialize_with = "one_or_many")]
    pub(crate) peers: Option<Vec<String>>,
    /// Number of new nodes to wait for at the first start [default: peers + 1, its own address not counted twice]
    #[arg(long, env = "ROOMRAFT_BOOTSTRAP_EXPECT", value_name = "N", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) bootstrap_expect: Option<i64>,
    /// Players' WebSocket address [default: 127.0.0.1:3000]
    #[arg(long, env = "ROOMRAFT_GATEWAY", value_name = "IP:PORT")]
    pub(crate) gateway: Option<String>,
    /// Host that players are redirected to; a ws:// or wss:// prefix is kept [default: the gateway's, or if it listens on
    /// all addresses, the one by which this machine reaches others]
    #[arg(long, env = "ROOMRAFT_PUBLIC_ADDRESS", value_name = "HOST")]
    pub(crate) public_address: Option<String>,
    /// Port that players are redirected to [default: the gateway's]
    #[arg(long, env = "ROOMRAFT_PUBLIC_PORT", value_name = "PORT", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) public_port: Option<i64>,
    /// Players whose room is on another server. auto: they are redirected there if their client says that it follows
    /// redirects and that server has a --public-address; for all others this server carries their packets there and back.
    /// always: all are redirected. never: nobody is, so one public address serves the whole cluster [default: auto]
    #[arg(long, env = "ROOMRAFT_REDIRECT", value_name = "WHEN")]
    pub(crate) redirect: Option<String>,
    /// Where this node takes the packets of players who are connected to other nodes (QUIC, UDP); on redis only with a
    /// cluster secret [default: a free port of the --listen address]
    #[arg(long, env = "ROOMRAFT_RELAY", value_name = "IP:PORT")]
    pub(crate) relay: Option<String>,
    /// Health, status and metrics address [default: 127.0.0.1:9400]
    #[arg(long, env = "ROOMRAFT_OPS", value_name = "IP:PORT")]
    pub(crate) ops: Option<String>,
    /// Names by which the --ops listener may be called, besides addresses and localhost [default: none]
    #[arg(long, env = "ROOMRAFT_OPS_HOSTS", value_name = "NAME,…", value_delimiter = ',')]
    #[serde(deserialize_with = "one_or_many")]
    pub(crate) ops_hosts: Option<Vec<String>>,
    /// How long a node that was told to stop goes on serving after /readyz has failed, so that a load balancer sees it
    /// [default: 0]
    #[arg(long, env = "ROOMRAFT_DRAIN_WAIT_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) drain_wait_ms: Option<i64>,
    /// Folder for this node's data; on redis it only holds the node's id [default: ./roomraft-data/NAME]
    #[arg(long, env = "ROOMRAFT_DATA_DIR", value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// File with the cluster secret, 16 bytes or more; `ROOMRAFT_SECRET` may hold the secret itself instead
    #[arg(long, env = "ROOMRAFT_SECRET_FILE", value_name = "FILE")]
    pub(crate) secret_file: Option<PathBuf>,
    /// Accept a secret with a comment, quotes, a variable name or a byte order mark in it, exactly as it is written; for new
    /// nodes of a cluster that already runs with such a secret [default: false]
    #[arg(long, env = "ROOMRAFT_SECRET_VERBATIM", value_name = "BOOL")]
    pub(crate) secret_verbatim: Option<bool>,
    /// PEM file of the certificate authority, instead of a secret
    #[arg(long, env = "ROOMRAFT_CA", value_name = "FILE")]
    pub(crate) ca: Option<PathBuf>,
    /// PEM file of this node's certificate, with --ca
    #[arg(long, env = "ROOMRAFT_CERT", value_name = "FILE")]
    pub(crate) cert: Option<PathBuf>,
    /// PEM file of this node's private key, with --ca
    #[arg(long, env = "ROOMRAFT_KEY", value_name = "FILE")]
    pub(crate) key: Option<PathBuf>,
    /// A room type to serve: `NAME=relay[,max_players=4,tick_rate=0,reconnect_grace_ms=10000,auto_dispose=true]`;
    /// repeatable, or separated by `;` [default: relay=relay]
    #[arg(long, env = "ROOMRAFT_ROOM", value_name = "NAME=KIND", value_delimiter = ';')]
    #[serde(deserialize_with = "one_or_many")]
    pub(crate) room: Option<Vec<String>>,
    /// Region of this server; shown in its metadata, and used by --strategy geo
    #[arg(long, env = "ROOMRAFT_REGION", value_name = "NAME")]
    pub(crate) region: Option<String>,
    /// Place of this server in degrees north and east, such as 50.11,8.68; used by --strategy geo
    #[arg(long, env = "ROOMRAFT_COORDINATES", value_name = "LAT,LON", allow_hyphen_values = true)]
    pub(crate) coordinates: Option<String>,
    /// The most rooms on this server [default: 100]
    #[arg(long, env = "ROOMRAFT_CAPACITY", value_name = "N", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) capacity: Option<i64>,
    /// The backend: raft, memory or redis [default: raft, or redis where --redis-url is given]
    #[arg(long, env = "ROOMRAFT_ADAPTER", value_name = "KIND")]
    pub(crate) adapter: Option<String>,
    /// URL of one Redis server (redis:// or rediss://, with or without user and password), or of nodes of one Redis
    /// Cluster, separated by commas; if it holds a password, use the variable instead
    #[arg(long, env = "ROOMRAFT_REDIS_URL", value_name = "URL,…", value_delimiter = ',', hide_env_values = true)]
    #[serde(deserialize_with = "one_or_many")]
    pub(crate) redis_url: Option<Vec<RedisUrl>>,
    /// User for Redis; overrides that of the URL
    #[arg(long, env = "ROOMRAFT_REDIS_USER", value_name = "NAME")]
    pub(crate) redis_user: Option<String>,
    /// File with the password for Redis; overrides that of the URL; `ROOMRAFT_REDIS_PASSWORD` may hold the password
    /// itself instead
    #[arg(long, env = "ROOMRAFT_REDIS_PASSWORD_FILE", value_name = "FILE")]
    pub(crate) redis_password_file: Option<PathBuf>,
    /// PEM file of the certificate authority of Redis, with rediss:// [default: the system's]
    #[arg(long, env = "ROOMRAFT_REDIS_CA", value_name = "FILE")]
    pub(crate) redis_ca: Option<PathBuf>,
    /// PEM file of this node's certificate for Redis
    #[arg(long, env = "ROOMRAFT_REDIS_CERT", value_name = "FILE")]
    pub(crate) redis_cert: Option<PathBuf>,
    /// PEM file of this node's private key for Redis
    #[arg(long, env = "ROOMRAFT_REDIS_KEY", value_name = "FILE")]
    pub(crate) redis_key: Option<PathBuf>,
    /// Prefix of all keys and channels in Redis [default: dist:]
    #[arg(long, env = "ROOMRAFT_REDIS_PREFIX", value_name = "TEXT")]
    pub(crate) redis_prefix: Option<String>,
    /// The Pub/Sub channel of events, after the prefix [default: distributed:events]
    #[arg(long, env = "ROOMRAFT_REDIS_CHANNEL", value_name = "NAME")]
    pub(crate) redis_channel: Option<String>,
    /// Number of slots of a Redis Cluster over which a room type is spread; the same on every server [default: 1]
    #[arg(long, env = "ROOMRAFT_REDIS_SHARDS", value_name = "N", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) redis_shards: Option<i64>,
    /// How long a call to Redis may take, including retries [default: 5000]
    #[arg(long, env = "ROOMRAFT_REDIS_CALL_MAX_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) redis_call_max_ms: Option<i64>,
    /// How long Redis keeps a room that has an owner and is neither changed nor saved; 0 = for ever [default: 0]
    #[arg(long, env = "ROOMRAFT_ROOM_TTL_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) room_ttl_ms: Option<i64>,
    /// How long Redis keeps the snapshot of a room that nobody runs; 0 = for ever [default: 86400000]
    #[arg(long, env = "ROOMRAFT_SNAPSHOT_TTL_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) snapshot_ttl_ms: Option<i64>,
    /// PEM file of the gateway's certificate: players connect over wss://
    #[arg(long, env = "ROOMRAFT_GATEWAY_TLS_CERT", value_name = "FILE")]
    pub(crate) gateway_tls_cert: Option<PathBuf>,
    /// PEM file of the gateway's private key
    #[arg(long, env = "ROOMRAFT_GATEWAY_TLS_KEY", value_name = "FILE")]
    pub(crate) gateway_tls_key: Option<PathBuf>,
    /// File with the key of the players' login: a public key or certificate (PEM, DER, base64, JWK), a key set (JWKS), or a
    /// secret for HS256. Players then call Authenticate with a token (JWT) that is signed with it; its `sub` is the player's
    /// id [default: everybody comes in]
    #[arg(long, env = "ROOMRAFT_JWT_KEY", value_name = "FILE")]
    pub(crate) jwt_key: Option<PathBuf>,
    /// Accept only tokens whose `aud` is one of these; required with a key set [default: any]
    #[arg(long, env = "ROOMRAFT_JWT_AUDIENCE", value_name = "NAME,…", value_delimiter = ',')]
    #[serde(deserialize_with = "one_or_many")]
    pub(crate) jwt_audience: Option<Vec<String>>,
    /// Accept only tokens whose `iss` is exactly one of these [default: any]
    #[arg(long, env = "ROOMRAFT_JWT_ISSUER", value_name = "NAME,…", value_delimiter = ',')]
    #[serde(deserialize_with = "one_or_many")]
    pub(crate) jwt_issuer: Option<Vec<String>>,
    /// Proxies that may name a player's address, in X-Forwarded-For or by the PROXY protocol: addresses or ranges
    /// [default: none]
    #[arg(long, env = "ROOMRAFT_TRUSTED_PROXIES", value_name = "CIDR,…", value_delimiter = ',')]
    #[serde(deserialize_with = "one_or_many")]
    pub(crate) trusted_proxies: Option<Vec<String>>,
    /// Web pages whose players may connect, such as <https://play.example.com>; other programs always may
    /// [default: all]
    #[arg(long, env = "ROOMRAFT_ORIGINS", value_name = "URL,…", value_delimiter = ',')]
    #[serde(deserialize_with = "one_or_many")]
    pub(crate) origins: Option<Vec<String>>,
    /// The most connections from one network address; those of this machine are not counted [default: 1000]
    #[arg(long, env = "ROOMRAFT_CONNECTIONS_PER_ADDRESS", value_name = "N", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) connections_per_address: Option<i64>,
    /// The most players connected at a time; others get the HTTP status 503. Fewer if the system allows too few open
    /// files [default: 10000]
    #[arg(long, env = "ROOMRAFT_CONNECTIONS_MAX", value_name = "N", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) connections_max: Option<i64>,
    /// The largest message of a player [default: 1048576]
    #[arg(long, env = "ROOMRAFT_MESSAGE_BYTES_MAX", value_name = "BYTES", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) message_bytes_max: Option<i64>,
    /// The largest playerData of a join [default: 16384, or less if a room type has so many seats that its players' data
    /// would fill more than half of a snapshot]
    #[arg(long, env = "ROOMRAFT_PLAYER_DATA_BYTES_MAX", value_name = "BYTES", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) player_data_bytes_max: Option<i64>,
    /// The most packets per second from one player, on average, and with each 1 KiB [default: 200]
    #[arg(long, env = "ROOMRAFT_PACKETS_PER_SECOND", value_name = "N", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) packets_per_second: Option<i64>,
    /// The most packets from one player in a short burst [default: 400]
    #[arg(long, env = "ROOMRAFT_PACKETS_BURST", value_name = "N", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) packets_burst: Option<i64>,
    /// The most messages queued for a slow player; one more disconnects it [default: 1024]
    #[arg(long, env = "ROOMRAFT_SEND_QUEUE", value_name = "N", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) send_queue: Option<i64>,
    /// The most bytes queued for a slow player; one more disconnects it [default: 4194304]
    #[arg(long, env = "ROOMRAFT_SEND_QUEUE_BYTES", value_name = "BYTES", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) send_queue_bytes: Option<i64>,
    /// How long messages to a player wait at most for others, to be written at once; reduces CPU use at high
    /// message rates [default: 0]
    #[arg(long, env = "ROOMRAFT_FLUSH_INTERVAL_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) flush_interval_ms: Option<i64>,
    /// Time between pings to a player; one that is silent for 2.5 times as long is disconnected [default: 10000]
    #[arg(long, env = "ROOMRAFT_PING_INTERVAL_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) ping_interval_ms: Option<i64>,
    /// A server's lease on the raft backend, renewed six times in this time; that of the node that leads holds for all
    /// [default: 1200, plus 8 round trips between distant nodes]
    #[arg(long, env = "ROOMRAFT_LEASE_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) lease_ms: Option<i64>,
    /// The most voters of the cluster, an odd number; further nodes are learners [default: 5]
    #[arg(long, env = "ROOMRAFT_VOTERS_MAX", value_name = "N", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) voters_max: Option<i64>,
    /// How long a voter may be silent until a learner replaces it [default: 30000]
    #[arg(long, env = "ROOMRAFT_VOTER_SILENCE_MAX_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) voter_silence_max_ms: Option<i64>,
    /// How long a member may be silent until it is removed; it joins again when it comes back [default: 86400000, a day]
    #[arg(long, env = "ROOMRAFT_MEMBER_SILENCE_MAX_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) member_silence_max_ms: Option<i64>,
    /// Time between the heartbeats of the Raft leader [default: 100]
    #[arg(long, env = "ROOMRAFT_RAFT_HEARTBEAT_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) raft_heartbeat_ms: Option<i64>,
    /// The shortest wait before an election [default: 200, plus the round trip between distant voters]
    #[arg(long, env = "ROOMRAFT_ELECTION_MIN_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) election_min_ms: Option<i64>,
    /// The longest wait before an election [default: 250, plus the round trip between distant voters]
    #[arg(long, env = "ROOMRAFT_ELECTION_MAX_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) election_max_ms: Option<i64>,
    /// How long a peer may take to answer [default: 2000]
    #[arg(long, env = "ROOMRAFT_PEER_TIMEOUT_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) peer_timeout_ms: Option<i64>,
    /// How long a peer may take for the next part of a snapshot of the registry, and to install it [default: 60000]
    #[arg(long, env = "ROOMRAFT_INSTALL_SNAPSHOT_TIMEOUT_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) install_snapshot_timeout_ms: Option<i64>,
    /// Size of the log at which a new snapshot of the registry is made [default: 134217728]
    #[arg(long, env = "ROOMRAFT_SNAPSHOT_LOG_BYTES", value_name = "BYTES", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) snapshot_log_bytes: Option<i64>,
    /// Log entries kept after a snapshot for peers that lag, up to --snapshot-log-bytes [default: 100000]
    #[arg(long, env = "ROOMRAFT_LOG_ENTRIES_KEPT", value_name = "N", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) log_entries_kept: Option<i64>,
    /// The largest snapshot of a room [default: 1048576]
    #[arg(long, env = "ROOMRAFT_ROOM_SNAPSHOT_BYTES_MAX", value_name = "BYTES", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) room_snapshot_bytes_max: Option<i64>,
    /// Time between heartbeats of this server [default: 5000; on raft the lease sets it]
    #[arg(long, env = "ROOMRAFT_HEARTBEAT_INTERVAL_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) heartbeat_interval_ms: Option<i64>,
    /// Time between a room's snapshots; 0 = none [default: 30000]
    #[arg(long, env = "ROOMRAFT_SNAPSHOT_INTERVAL_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) snapshot_interval_ms: Option<i64>,
    /// The longest time for moving one room [default: 10000]
    #[arg(long, env = "ROOMRAFT_MIGRATION_TIMEOUT_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) migration_timeout_ms: Option<i64>,
    /// A server's lease on the memory and redis backends [default: 15000 on memory, 30000 on redis]
    #[arg(long, env = "ROOMRAFT_SERVER_TTL_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) server_ttl_ms: Option<i64>,
    /// How often the memory backend looks for servers whose lease has ended [default: 5000]
    #[arg(long, env = "ROOMRAFT_TTL_CHECK_INTERVAL_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) ttl_check_interval_ms: Option<i64>,
    /// Which server gets a new room: least-rooms, least-players, round-robin, random or weighted; with geo or latency
    /// players also join the nearest open room [default: least-rooms]
    #[arg(long, env = "ROOMRAFT_STRATEGY", value_name = "NAME")]
    pub(crate) strategy: Option<String>,
    /// Whether new rooms go to the player's own server while its load is low [default: true]
    #[arg(long, env = "ROOMRAFT_PREFER_LOCAL", value_name = "BOOL")]
    pub(crate) prefer_local: Option<bool>,
    /// The load (rooms in percent of the capacity) below which the player's own server is preferred [default: 80]
    #[arg(long, env = "ROOMRAFT_LOCAL_PREFERENCE_PERCENT", value_name = "N", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) local_preference_percent: Option<i64>,
    /// Whether this server takes over rooms that lost their server [default: true]
    #[arg(long, env = "ROOMRAFT_ENABLE_FAILOVER", value_name = "BOOL")]
    pub(crate) enable_failover: Option<bool>,
    /// What a second join on one connection does: auto-leave or reject [default: auto-leave]
    #[arg(long, env = "ROOMRAFT_DUPLICATE_JOIN_POLICY", value_name = "POLICY")]
    pub(crate) duplicate_join_policy: Option<String>,
    /// Form of the log lines on standard error: text or json; `RUST_LOG` filters them [default: text]
    #[arg(long, env = "ROOMRAFT_LOG_FORMAT", value_name = "FORMAT")]
    pub(crate) log_format: Option<String>,
    /// TOML file with the same keys
    #[arg(long, env = "ROOMRAFT_CONFIG", value_name = "FILE")]
    #[serde(skip)]
    pub(crate) config: Option<PathBuf>,
}

impl NodeArguments {
    /// The room manager's options, from the flags that are about them.
    pub(super) fn manager_options(
        &self,
        server_id: ServerId,
        gateway: &GatewayConfig,
    ) -> Result<ManagerOptions, ConfigError> {
        let default = ManagerOptions::default();
        let interval = |name, given, default, least| time(name, given, default, least..=24 * HOUR_MS);
        Ok(ManagerOptions {
            server_id,
            server_address: manager::public_host(self, gateway)?,
            server_port: number("public-port", self.public_port, default.server_port, 1..=u16::MAX)?,
            heartbeat_interval: interval(
                "heartbeat-interval-ms",
                self.heartbeat_interval_ms,
                default.heartbeat_interval,
                10,
            )?,
            snapshot_interval: interval(
                "snapshot-interval-ms",
                self.snapshot_interval_ms,
                default.snapshot_interval,
                0,
            )?,
            flush_interval: time(
                "flush-interval-ms",
                self.flush_interval_ms,
                default.flush_interval,
                0..=millis(FLUSH_INTERVAL_LIMIT),
            )?,
            migration_timeout: interval(
                "migration-timeout-ms",
                self.migration_timeout_ms,
                default.migration_timeout,
                100,
            )?,
            enable_failover: self.enable_failover.unwrap_or(default.enable_failover),
            capacity: number("capacity", self.capacity, default.capacity, 1..=1_000_000)?,
            place: manager::place(self)?,
            router: Arc::new(manager::router(self)?),
            ..default
        })
    }
}
