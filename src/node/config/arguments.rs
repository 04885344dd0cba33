//! The flags of `node`. Each is also an environment variable and a key in the TOML file.
//!
//! All fields are optional, so that the three sources can be merged. Defaults and range checks are applied afterwards,
//! in `manager_options` and [`super::NodeConfig`].

use std::path::PathBuf;

use clap::{Arg, Args, Command};
use serde::{Deserialize, Serialize};

use super::{
    Dev,
    names::unless_service_link,
    values::{RedisUrl, one_or_many, whole_number},
};

/// The flags that `-h` shows.
const COMMON: [&str; 10] =
    ["server-id", "listen", "peers", "gateway", "ops", "data-dir", "secret-file", "capacity", "redis-url", "config"];

fn shorten_help(flag: Arg) -> Arg {
    let is_rare = flag.get_help_heading().is_some() && flag.get_long().is_some_and(|name| !COMMON.contains(&name));
    flag.hide_short_help(is_rare)
}

/// Runs one game server in the foreground.
///
/// Each flag can also be set as an environment variable (`ROOMRAFT_` and its name in upper case, with `_` for `-`) or
/// as a key in the TOML file. Flags override variables, which override the file.
#[derive(Debug, Clone, Default, Args, Serialize, Deserialize)]
#[command(mut_args = shorten_help, after_help = "`--help` lists all flags.", after_long_help = "")]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub(crate) struct NodeArguments {
    /// Unique name of this game server [default: the host name]
    #[arg(long, help_heading = "Node", env = "ROOMRAFT_SERVER_ID", value_name = "NAME")]
    pub(crate) server_id: Option<String>,
    /// Address for peer connections (QUIC, UDP) [default: 127.0.0.1:7400]
    #[arg(long, help_heading = "Node", env = "ROOMRAFT_LISTEN", value_name = "IP:PORT")]
    pub(crate) listen: Option<String>,
    /// Address that peers connect to [default: the listen address]
    #[arg(long, help_heading = "Node", env = "ROOMRAFT_ADVERTISE", value_name = "HOST:PORT")]
    pub(crate) advertise: Option<String>,
    /// Comma-separated addresses of the other nodes; may include this node's [default: a one-node cluster]
    #[arg(long, help_heading = "Node", env = "ROOMRAFT_PEERS", value_name = "A,B,…", value_delimiter = ',')]
    #[serde(deserialize_with = "one_or_many")]
    pub(crate) peers: Option<Vec<String>>,
    /// Number of new nodes to wait for before forming a cluster [default: peers + 1, counting this node once]
    #[arg(long, help_heading = "Node", env = "ROOMRAFT_BOOTSTRAP_EXPECT", value_name = "N", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) bootstrap_expect: Option<i64>,
    /// WebSocket address for players [default: 127.0.0.1:3000]
    #[arg(long, help_heading = "Node", env = "ROOMRAFT_GATEWAY", value_name = "IP:PORT")]
    pub(crate) gateway: Option<String>,
    /// Folder whose files the --gateway address serves, such as the game's page [default: none]
    #[arg(long, help_heading = "Node", env = "ROOMRAFT_SERVE", value_name = "DIR")]
    pub(crate) serve: Option<PathBuf>,
    /// Host at which players reach this server directly; a `ws://` or `wss://` prefix is kept [default: none; clients
    /// do not learn this server's address, and are relayed to it]
    #[arg(long, help_heading = "Node", env = "ROOMRAFT_PUBLIC_ADDRESS", value_name = "HOST")]
    pub(crate) public_address: Option<String>,
    /// Port that players are redirected to [default: the --gateway port]
    #[arg(long, help_heading = "Node", env = unless_service_link("ROOMRAFT_PUBLIC_PORT"), value_name = "PORT", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) public_port: Option<i64>,
    /// How players reach a room on another server. auto: redirect if the client supports it and that server has a
    /// --public-address, otherwise relay their packets. always: redirect all players. never: relay all players, so one
    /// public address serves the whole cluster. A redirect to a server without --public-address names its --gateway
    /// address, or its machine's outbound address if that is a wildcard [default: auto]
    #[arg(long, help_heading = "Node", env = "ROOMRAFT_REDIRECT", value_name = "WHEN")]
    pub(crate) redirect: Option<String>,
    /// Address for relayed players and for the room copies that a standby keeps (QUIC, UDP) [default: a free port
    /// of the --listen address; on redis, if that is missing or a wildcard without --advertise, of the private
    /// address that reaches Redis]
    #[arg(long, help_heading = "Node", env = "ROOMRAFT_RELAY", value_name = "IP:PORT")]
    pub(crate) relay: Option<String>,
    /// HTTP address for health checks, status and metrics [default: 127.0.0.1:9400]
    #[arg(long, help_heading = "Node", env = "ROOMRAFT_OPS", value_name = "IP:PORT")]
    pub(crate) ops: Option<String>,
    /// Host names that the --ops listener accepts, besides IP addresses and localhost [default: none]
    #[arg(long, help_heading = "Node", env = "ROOMRAFT_OPS_HOSTS", value_name = "NAME,…", value_delimiter = ',')]
    #[serde(deserialize_with = "one_or_many")]
    pub(crate) ops_hosts: Option<Vec<String>>,
    /// URL that receives the end of each room and the game's own events, signed with `ROOMRAFT_WEBHOOK_SECRET`
    /// [default: none]
    #[arg(long, help_heading = "Node", env = "ROOMRAFT_WEBHOOK", value_name = "URL", hide_env_values = true)]
    pub(crate) webhook: Option<String>,
    /// How long to keep serving after a stop signal while /readyz fails, so that load balancers notice [default: 0]
    #[arg(long, help_heading = "Node", env = "ROOMRAFT_DRAIN_WAIT_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) drain_wait_ms: Option<i64>,
    /// Data directory; on redis it only holds the node id, crash markers and lost rooms [default: ./roomraft-data/NAME;
    /// on raft without --server-id, the only node in ./roomraft-data]
    #[arg(long, help_heading = "Node", env = "ROOMRAFT_DATA_DIR", value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// File with the cluster secret (at least 16 bytes); alternatively, set `ROOMRAFT_SECRET` to the secret
    #[arg(long, help_heading = "Cluster security", env = "ROOMRAFT_SECRET_FILE", value_name = "FILE")]
    pub(crate) secret_file: Option<PathBuf>,
    /// PEM file of the certificate authority, instead of a secret
    #[arg(long, help_heading = "Cluster security", env = "ROOMRAFT_CA", value_name = "FILE")]
    pub(crate) ca: Option<PathBuf>,
    /// PEM file of this node's certificate, with --ca
    #[arg(long, help_heading = "Cluster security", env = "ROOMRAFT_CERT", value_name = "FILE")]
    pub(crate) cert: Option<PathBuf>,
    /// PEM file of this node's private key, with --ca
    #[arg(long, help_heading = "Cluster security", env = "ROOMRAFT_KEY", value_name = "FILE")]
    pub(crate) key: Option<PathBuf>,
    /// A room type to serve: `NAME=relay[,max_players=4,tick_rate=0,reconnect_grace_ms=60000,auto_dispose=true,copy_rate=10,snapshot_interval_ms=30000,clients_may_create=true]`;
    /// or `NAME=sync` with these and the settings in src/guide/sync.md; or `NAME=FILE.js` for the rules in a script, with
    /// those in src/guide/rooms.md; repeatable, or separated by `;`. Without it, `dev` also serves `sync=sync` [default: relay=relay]
    #[arg(long, help_heading = "Server", env = "ROOMRAFT_ROOM", value_name = "NAME=KIND", value_delimiter = ';')]
    #[serde(deserialize_with = "one_or_many")]
    pub(crate) room: Option<Vec<String>>,
    /// Region of this server; shown in its metadata, and used by --strategy geo
    #[arg(long, help_heading = "Server", env = "ROOMRAFT_REGION", value_name = "NAME")]
    pub(crate) region: Option<String>,
    /// Latitude and longitude of this server in degrees, such as 50.11,8.68; used by --strategy geo
    #[arg(
        long,
        help_heading = "Server",
        env = "ROOMRAFT_COORDINATES",
        value_name = "LAT,LON",
        allow_hyphen_values = true
    )]
    pub(crate) coordinates: Option<String>,
    /// Maximum rooms on this server [default: 100]
    #[arg(long, help_heading = "Server", env = "ROOMRAFT_CAPACITY", value_name = "N", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) capacity: Option<i64>,
    /// The game's release number, which grows with each release, such as the time of its commit [default: the latest
    /// modification time of the binary and its scripts, in seconds since 1970]
    #[arg(long, help_heading = "Server", env = "ROOMRAFT_GAME_RELEASE", value_name = "N", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) game_release: Option<i64>,
    /// The backend: raft, memory or redis [default: redis with --redis-url, otherwise raft; memory for a game without
    /// --peers, --ca, --data-dir or a secret]
    #[arg(long, help_heading = "Server", env = "ROOMRAFT_ADAPTER", value_name = "KIND")]
    pub(crate) adapter: Option<String>,
    /// URL of a Redis server (`redis://` or `rediss://`, optionally with user and password), or comma-separated URLs of
    /// the nodes of one Redis Cluster, or of Sentinels with `?sentinel_master=NAME`;
    /// use the environment variable if it contains a password
    #[arg(
        long,
        help_heading = "Redis",
        env = "ROOMRAFT_REDIS_URL",
        value_name = "URL,…",
        value_delimiter = ',',
        hide_env_values = true
    )]
    #[serde(deserialize_with = "one_or_many")]
    pub(crate) redis_url: Option<Vec<RedisUrl>>,
    /// Redis user; overrides the user in the URL
    #[arg(long, help_heading = "Redis", env = "ROOMRAFT_REDIS_USER", value_name = "NAME")]
    pub(crate) redis_user: Option<String>,
    /// File with the Redis password; overrides the password in the URL; alternatively, set `ROOMRAFT_REDIS_PASSWORD` to
    /// the password
    #[arg(long, help_heading = "Redis", env = "ROOMRAFT_REDIS_PASSWORD_FILE", value_name = "FILE")]
    pub(crate) redis_password_file: Option<PathBuf>,
    /// PEM file of the certificate authority for `rediss://` [default: the system trust store]
    #[arg(long, help_heading = "Redis", env = "ROOMRAFT_REDIS_CA", value_name = "FILE")]
    pub(crate) redis_ca: Option<PathBuf>,
    /// PEM file of the client certificate for Redis
    #[arg(long, help_heading = "Redis", env = "ROOMRAFT_REDIS_CERT", value_name = "FILE")]
    pub(crate) redis_cert: Option<PathBuf>,
    /// PEM file of the client private key for Redis
    #[arg(long, help_heading = "Redis", env = "ROOMRAFT_REDIS_KEY", value_name = "FILE")]
    pub(crate) redis_key: Option<PathBuf>,
    /// Prefix of all keys and channels in Redis [default: dist:]
    #[arg(long, help_heading = "Redis", env = "ROOMRAFT_REDIS_PREFIX", value_name = "TEXT")]
    pub(crate) redis_prefix: Option<String>,
    /// Pub/Sub channel for events, appended to the prefix [default: distributed:events]
    #[arg(long, help_heading = "Redis", env = "ROOMRAFT_REDIS_CHANNEL", value_name = "NAME")]
    pub(crate) redis_channel: Option<String>,
    /// Number of Redis Cluster slots that each room type is spread over in a new registry; see raise-shards [default: 1]
    #[arg(long, help_heading = "Redis", env = "ROOMRAFT_REDIS_SHARDS", value_name = "N", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) redis_shards: Option<i64>,
    /// Timeout for a Redis request, including retries [default: 5000]
    #[arg(long, help_heading = "Redis", env = "ROOMRAFT_REDIS_CALL_MAX_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) redis_call_max_ms: Option<i64>,
    /// Let rooms sleep on a Redis without an append-only file, whose crash loses their latest changes [default: false]
    #[arg(long, help_heading = "Redis", env = "ROOMRAFT_REDIS_ACCEPT_NO_AOF", value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    pub(crate) redis_accept_no_aof: Option<bool>,
    /// Time to live in Redis of a room that has an owner, counted from its last change or save, unless its type sleeps.
    /// An unchanged room is not saved, and expires; 0 = no expiry [default: 0]
    #[arg(long, help_heading = "Redis", env = "ROOMRAFT_ROOM_TTL_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) room_ttl_ms: Option<i64>,
    /// How long Redis keeps a room that is not running, if it is one that ends when it is empty; 0 = no expiry
    /// [default: 86400000]
    #[arg(long, help_heading = "Redis", env = "ROOMRAFT_SNAPSHOT_TTL_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) snapshot_ttl_ms: Option<i64>,
    /// PEM file of the gateway's certificate: players connect over wss://
    #[arg(long, help_heading = "Players", env = "ROOMRAFT_GATEWAY_TLS_CERT", value_name = "FILE")]
    pub(crate) gateway_tls_cert: Option<PathBuf>,
    /// PEM file of the gateway's private key
    #[arg(long, help_heading = "Players", env = "ROOMRAFT_GATEWAY_TLS_KEY", value_name = "FILE")]
    pub(crate) gateway_tls_key: Option<PathBuf>,
    /// File with the public keys that verify players' tokens (JWT), as PEM, JWK or a key set (JWKS); reloaded when it
    /// changes. Or the `https://` URL of a provider's key set.
    /// Players send the token with Authenticate or as `?token=` in the URL, and its `sub` becomes the player id
    /// [default: no login required]
    #[arg(long, help_heading = "Players", env = "ROOMRAFT_JWT_KEY", value_name = "FILE|URL")]
    pub(crate) jwt_key: Option<PathBuf>,
    /// File with the secret that signs players' tokens with HS256 (at least 32 bytes), also beside --jwt-key; reloaded
    /// when it changes
    #[arg(long, help_heading = "Players", env = "ROOMRAFT_JWT_SECRET_FILE", value_name = "FILE")]
    pub(crate) jwt_secret_file: Option<PathBuf>,
    /// Accept only tokens whose `aud` is one of these; required with a key set [default: only tokens without `aud`]
    #[arg(long, help_heading = "Players", env = "ROOMRAFT_JWT_AUDIENCE", value_name = "NAME,…", value_delimiter = ',')]
    #[serde(deserialize_with = "one_or_many")]
    pub(crate) jwt_audience: Option<Vec<String>>,
    /// Accept only tokens whose `iss` is exactly one of these [default: any]
    #[arg(long, help_heading = "Players", env = "ROOMRAFT_JWT_ISSUER", value_name = "NAME,…", value_delimiter = ',')]
    #[serde(deserialize_with = "one_or_many")]
    pub(crate) jwt_issuer: Option<Vec<String>>,
    /// Let players log in without an account: a token of `guest:` and a secret of at least 32 characters gives a lasting
    /// player id. Other tokens go to --jwt-key or --jwt-secret-file, and players without a token are refused
    /// [default: false]
    #[arg(long, help_heading = "Players", env = "ROOMRAFT_GUESTS", value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    pub(crate) guests: Option<bool>,
    /// Addresses or ranges of proxies that are trusted to report the client address, in X-Forwarded-For or with the
    /// PROXY protocol [default: none]
    #[arg(
        long,
        help_heading = "Players",
        env = "ROOMRAFT_TRUSTED_PROXIES",
        value_name = "CIDR,…",
        value_delimiter = ','
    )]
    #[serde(deserialize_with = "one_or_many")]
    pub(crate) trusted_proxies: Option<Vec<String>>,
    /// Web origins that may connect, such as `https://play.example.com`, or `null` for all local files and sandboxed
    /// frames; does not restrict non-browser clients [default: all, but cookies count only for pages of this host]
    #[arg(long, help_heading = "Players", env = "ROOMRAFT_ORIGINS", value_name = "URL,…", value_delimiter = ',')]
    #[serde(deserialize_with = "one_or_many")]
    pub(crate) origins: Option<Vec<String>>,
    /// Maximum connections from one IP address; loopback is exempt [default: 1000]
    #[arg(long, help_heading = "Players", env = "ROOMRAFT_CONNECTIONS_PER_ADDRESS", value_name = "N", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) connections_per_address: Option<i64>,
    /// Maximum existing rooms that one IP address has created through this server; loopback is exempt; 0 = unlimited
    /// [default: twice --connections-per-address]
    #[arg(long, help_heading = "Players", env = "ROOMRAFT_ROOMS_PER_ADDRESS", value_name = "N", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) rooms_per_address: Option<i64>,
    /// Maximum concurrent player connections; further ones get HTTP 503. Reduced if the open file limit is too low
    /// [default: 10000]
    #[arg(long, help_heading = "Players", env = "ROOMRAFT_CONNECTIONS_MAX", value_name = "N", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) connections_max: Option<i64>,
    /// Maximum size of a message from a player [default: 1048576]
    #[arg(long, help_heading = "Players", env = "ROOMRAFT_MESSAGE_BYTES_MAX", value_name = "BYTES", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) message_bytes_max: Option<i64>,
    /// Maximum size of playerData in a join request [default: 16384, or less if a full room's player data would exceed
    /// half of the snapshot limit]
    #[arg(long, help_heading = "Players", env = "ROOMRAFT_PLAYER_DATA_BYTES_MAX", value_name = "BYTES", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) player_data_bytes_max: Option<i64>,
    /// Maximum average packet rate of one player; also limits its bandwidth to this many KiB per second [default: 200]
    #[arg(long, help_heading = "Players", env = "ROOMRAFT_PACKETS_PER_SECOND", value_name = "N", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) packets_per_second: Option<i64>,
    /// Maximum packets from one player in a burst [default: 1200]
    #[arg(long, help_heading = "Players", env = "ROOMRAFT_PACKETS_BURST", value_name = "N", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) packets_burst: Option<i64>,
    /// Maximum messages queued for a slow player before it is disconnected [default: 65536]
    #[arg(long, help_heading = "Players", env = "ROOMRAFT_SEND_QUEUE", value_name = "N", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) send_queue: Option<i64>,
    /// Maximum bytes queued for a slow player before it is disconnected [default: 4194304]
    #[arg(long, help_heading = "Players", env = "ROOMRAFT_SEND_QUEUE_BYTES", value_name = "BYTES", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) send_queue_bytes: Option<i64>,
    /// Maximum delay for batching messages to a player; reduces CPU use at high message rates [default: 0]
    #[arg(long, help_heading = "Players", env = "ROOMRAFT_FLUSH_INTERVAL_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) flush_interval_ms: Option<i64>,
    /// Interval between pings to a player; a connection that is silent for 2.5 intervals is closed [default: 10000]
    #[arg(long, help_heading = "Players", env = "ROOMRAFT_PING_INTERVAL_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) ping_interval_ms: Option<i64>,
    /// Duration of a server's lease on the raft backend, renewed six times per period; the leader's value applies to
    /// all nodes [default: 1200, plus 8 round trips between distant nodes]
    #[arg(long, help_heading = "Raft", env = "ROOMRAFT_LEASE_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) lease_ms: Option<i64>,
    /// Highest data format that the cluster moves to; set it on every node to allow a rollback after an update
    /// [default: the newest]
    #[arg(long, help_heading = "Raft", env = "ROOMRAFT_FORMAT_MAX", value_name = "N", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) format_max: Option<i64>,
    /// Maximum number of voters, which must be odd; further nodes are learners [default: 5]
    #[arg(long, help_heading = "Raft", env = "ROOMRAFT_VOTERS_MAX", value_name = "N", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) voters_max: Option<i64>,
    /// How long a voter may be unreachable before a learner replaces it [default: 30000]
    #[arg(long, help_heading = "Raft", env = "ROOMRAFT_VOTER_SILENCE_MAX_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) voter_silence_max_ms: Option<i64>,
    /// How long a member may be unreachable before it is removed, a learner after an hour at most; it rejoins when it returns [default: 86400000, a day]
    #[arg(long, help_heading = "Raft", env = "ROOMRAFT_MEMBER_SILENCE_MAX_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) member_silence_max_ms: Option<i64>,
    /// Heartbeat interval of the Raft leader [default: 100]
    #[arg(long, help_heading = "Raft", env = "ROOMRAFT_RAFT_HEARTBEAT_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) raft_heartbeat_ms: Option<i64>,
    /// Minimum election timeout [default: 200, plus the round trip between distant voters]
    #[arg(long, help_heading = "Raft", env = "ROOMRAFT_ELECTION_MIN_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) election_min_ms: Option<i64>,
    /// Maximum election timeout [default: 250, plus the round trip between distant voters]
    #[arg(long, help_heading = "Raft", env = "ROOMRAFT_ELECTION_MAX_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) election_max_ms: Option<i64>,
    /// Timeout for a request to a peer [default: 2000]
    #[arg(long, help_heading = "Raft", env = "ROOMRAFT_PEER_TIMEOUT_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) peer_timeout_ms: Option<i64>,
    /// Timeout for transferring each chunk of a registry snapshot, and for installing each 100,000 rooms [default: 60000]
    #[arg(long, help_heading = "Raft", env = "ROOMRAFT_INSTALL_SNAPSHOT_TIMEOUT_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) install_snapshot_timeout_ms: Option<i64>,
    /// Log size that triggers a new registry snapshot [default: 134217728]
    #[arg(long, help_heading = "Raft", env = "ROOMRAFT_SNAPSHOT_LOG_BYTES", value_name = "BYTES", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) snapshot_log_bytes: Option<i64>,
    /// Log entries kept after a snapshot for lagging peers, up to --snapshot-log-bytes [default: 100000]
    #[arg(long, help_heading = "Raft", env = "ROOMRAFT_LOG_ENTRIES_KEPT", value_name = "N", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) log_entries_kept: Option<i64>,
    /// Maximum size of a room snapshot [default: 1048576]
    #[arg(long, help_heading = "Rooms and placement", env = "ROOMRAFT_ROOM_SNAPSHOT_BYTES_MAX", value_name = "BYTES", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) room_snapshot_bytes_max: Option<i64>,
    /// Size limit of all stored rooms on raft; 0 = derived from the disks [default: 0]
    #[arg(long, help_heading = "Raft", env = "ROOMRAFT_STORE_QUOTA_BYTES", value_name = "BYTES", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) store_quota_bytes: Option<i64>,
    /// Heartbeat interval of this server [default: 5000; derived from the lease on raft]
    #[arg(long, help_heading = "Rooms and placement", env = "ROOMRAFT_HEARTBEAT_INTERVAL_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) heartbeat_interval_ms: Option<i64>,
    /// Interval between snapshots of a room; 0 = disabled [default: 30000]
    #[arg(long, help_heading = "Rooms and placement", env = "ROOMRAFT_SNAPSHOT_INTERVAL_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) snapshot_interval_ms: Option<i64>,
    /// Timeout for moving one room [default: 10000]
    #[arg(long, help_heading = "Rooms and placement", env = "ROOMRAFT_MIGRATION_TIMEOUT_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) migration_timeout_ms: Option<i64>,
    /// Duration of a server's lease on the memory and redis backends [default: 15000 on memory, 30000 on redis]
    #[arg(long, help_heading = "Rooms and placement", env = "ROOMRAFT_SERVER_TTL_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) server_ttl_ms: Option<i64>,
    /// How often the memory backend checks for expired server leases [default: 5000]
    #[arg(long, help_heading = "Rooms and placement", env = "ROOMRAFT_TTL_CHECK_INTERVAL_MS", value_name = "MS", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) ttl_check_interval_ms: Option<i64>,
    /// Placement strategy for new rooms: least-rooms, least-players, round-robin, random, weighted, geo or latency;
    /// with the last two, players also join the nearest open room [default: least-rooms]
    #[arg(long, help_heading = "Rooms and placement", env = "ROOMRAFT_STRATEGY", value_name = "NAME")]
    pub(crate) strategy: Option<String>,
    /// Create new rooms on the server that the player is connected to while its load is low [default: true]
    #[arg(long, help_heading = "Rooms and placement", env = "ROOMRAFT_PREFER_LOCAL", value_name = "BOOL")]
    pub(crate) prefer_local: Option<bool>,
    /// Load (rooms as a percentage of --capacity, or of those that fill the CPU) below which --prefer-local applies [default: 80]
    #[arg(long, help_heading = "Rooms and placement", env = "ROOMRAFT_LOCAL_PREFERENCE_PERCENT", value_name = "N", value_parser = whole_number, allow_negative_numbers = true)]
    pub(crate) local_preference_percent: Option<i64>,
    /// What a server does that lacks CPU time or memory: avoid (new rooms go elsewhere), move (running rooms also leave
    /// it, for CPU time or after a cut link) or ignore [default: move]
    #[arg(long, help_heading = "Rooms and placement", env = "ROOMRAFT_OVERLOAD", value_name = "POLICY")]
    pub(crate) overload: Option<String>,
    /// Take over rooms that have lost their server [default: true]
    #[arg(long, help_heading = "Rooms and placement", env = "ROOMRAFT_ENABLE_FAILOVER", value_name = "BOOL")]
    pub(crate) enable_failover: Option<bool>,
    /// Have two other servers watch this process over TCP, so that its rooms are taken over as soon as it ends, not when
    /// its lease does. A firewall that resets connections can imitate that end [default: false]
    #[arg(long, help_heading = "Rooms and placement", env = "ROOMRAFT_FAST_FAILOVER", value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    pub(crate) fast_failover: Option<bool>,
    /// How to handle a second join on one connection: auto-leave or reject [default: auto-leave]
    #[arg(long, help_heading = "Rooms and placement", env = "ROOMRAFT_DUPLICATE_JOIN_POLICY", value_name = "POLICY")]
    pub(crate) duplicate_join_policy: Option<String>,
    /// Format of the logs on standard error: text or json; `RUST_LOG` sets the filter [default: text]
    #[arg(long, help_heading = "Other", env = "ROOMRAFT_LOG_FORMAT", value_name = "FORMAT")]
    pub(crate) log_format: Option<String>,
    /// TOML configuration file whose keys are the flag names
    #[arg(long, help_heading = "Other", env = "ROOMRAFT_CONFIG", value_name = "FILE")]
    #[serde(skip)]
    pub(crate) config: Option<PathBuf>,
    /// Set by the command `dev`.
    #[arg(skip)]
    #[serde(skip)]
    pub(crate) dev: Option<Dev>,
}

/// The flags of `node`, without the dashes in front.
pub(super) fn flag_names() -> Vec<String> {
    let node = NodeArguments::augment_args(Command::new("node"));
    node.get_arguments().filter_map(|flag| flag.get_long().map(str::to_owned)).collect()
}
