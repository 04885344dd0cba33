//! Node configuration. In order of precedence: flags, environment variables, the TOML file, defaults.
//!
//! Each error is a [`ConfigError`]: one line that names the flag or key and how to fix it. This module
//! reads the TOML file, scripts, secrets, keys and Redis's PEM files, and looks at the folder of `--serve` and the
//! data directory. It opens no other files and no sockets.

mod arguments;
mod data_dir;
mod dev;
mod environment;
mod error;
mod file;
mod findings;
mod log_format;
mod login;
mod manager;
mod names;
mod own_address;
mod redis;
mod redis_arguments;
mod room_key;
mod room_setting;
mod rooms;
mod script_outline;
mod script_spec;
mod secret;
mod served_folder;
mod stray_text;
mod unused;
mod values;
mod webhook;

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::PathBuf,
    str::FromStr,
    time::Duration,
};

pub(crate) use self::{
    arguments::NodeArguments,
    dev::DevArguments,
    environment::{check_worker_threads, log_filter, variable_warnings},
    error::{ConfigError, clap_line, one_line},
    login::{KeySource, Login},
    own_address::OwnAddress,
    redis_arguments::RedisArguments,
    rooms::{BuiltIn, RoomSpec, room},
    script_spec::ScriptSpec,
    secret::{is_from_command_line, ops_token, secret},
    stray_text::stray_text,
    values::host_port,
    webhook::WebhookConfig,
};
use self::{
    data_dir::{data_dir, raft_data_dir},
    findings::Findings,
    rooms::rooms,
    served_folder::served_folder,
    values::{choice, number, parsed, parsed_or_default, player_data_share, socket, time},
};
use crate::{
    adapter::MemoryOptions,
    bounds::{MEMORY_SERVER_TTL, PING_INTERVAL, TTL_CHECK_INTERVAL},
    gateway::{GatewayConfig, GatewayTls},
    manager::{ManagerOptions, OverloadPolicy},
    model::{RoomType, ServerId},
    quic::{ClusterSecret, ClusterSecurity},
    raft::{FixedTimeouts, RaftConfig, RaftTiming},
    redis::RedisOptions,
    registry::{Format, SNAPSHOT_BYTES_MAX},
    relay::RelayOptions,
    util::changing_files::ChangingFiles,
};

const HOUR_MS: u64 = 3_600_000;

/// The checked configuration of a node.
#[derive(Debug, Clone)]
pub(crate) struct NodeConfig {
    /// The server's name, address, capacity, intervals and timeouts.
    pub(crate) manager: ManagerOptions,
    pub(crate) gateway: GatewayConfig,
    pub(crate) served_folder: Option<PathBuf>,
    /// Maximum number of rooms that one IP address may create; `None` uses the gateway's default.
    pub(crate) rooms_per_address: Option<usize>,
    /// Options for relaying players between servers; `None` on the memory backend.
    pub(crate) relay: Option<RelayOptions>,
    pub(crate) own_address: OwnAddress,
    /// Whether witnesses watch this process, so that its rooms fail over as soon as it exits.
    pub(crate) fast_failover: bool,
    pub(crate) overload: OverloadPolicy,
    pub(crate) ops: SocketAddr,
    /// Host names that the ops listener accepts.
    pub(crate) ops_hosts: Vec<String>,
    /// How long the node keeps serving after a stop signal.
    pub(crate) drain_wait: Duration,
    pub(crate) rooms: BTreeMap<RoomType, RoomSpec>,
    pub(crate) backend: Backend,
    /// The newest data format to which a Raft node may upgrade its cluster.
    pub(crate) format_max: Format,
    /// The quota that a Raft node states; 0 if it states none.
    pub(crate) store_quota_bytes: u64,
    /// Whether rooms may sleep on a Redis without an append-only file.
    pub(crate) accepts_no_aof: bool,
    pub(crate) log_format: LogFormat,
    /// The explicitly configured operators' token. If `None`, the token is derived from the cluster secret.
    pub(crate) ops_token: Option<String>,
    /// The key that authenticates the game's backend service.
    pub(crate) backend_key: Option<String>,
    pub(crate) webhook: Option<WebhookConfig>,
    /// The cluster secret's file and its change detector, if the secret comes from a regular file.
    secret_file: Option<(PathBuf, ChangingFiles)>,
    /// JWT authentication of players, used unless the game provides its own.
    pub(crate) login: Option<Login>,
    /// Whether a device's secret is a login too.
    pub(crate) has_guests: bool,
    /// The settings of the `dev` command; `None` for other commands.
    pub(crate) dev: Option<Dev>,
    pub(crate) findings: Findings,
}

/// The settings that only `dev` has.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Dev {
    /// Simulated latency added to each round trip between a player and the server.
    pub(crate) latency: Duration,
    /// Maximum random delay added on top of `latency`.
    pub(crate) jitter: Duration,
}

/// Where the registry is kept.
#[derive(Debug, Clone)]
pub(crate) enum Backend {
    Raft(Box<RaftConfig>, FixedTimeouts),
    Memory(MemoryOptions),
    /// Redis, with its options and the data directory that stores the node id.
    Redis(Box<RedisOptions>, PathBuf),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LogFormat {
    Text,
    Json,
}

#[derive(Clone, Copy)]
enum Kind {
    Raft,
    Memory,
    Redis,
}

impl NodeConfig {
    /// Merges the flags with the `--config` file, if any, and validates the result. `seats` is the capacity of the
    /// game's largest room type, or 0 if the program defines no room types.
    pub(crate) fn load(flags: NodeArguments, seats: u32) -> Result<Self, ConfigError> {
        environment::check_variables()?;
        stray_text::check(&flags)?;
        let mut findings = Findings::default();
        let file = flags.config.clone();
        let given = if flags.dev.is_some() { dev::settings(flags, &mut findings.warnings) } else { merged(flags) };
        let config = given.and_then(|given| {
            let config = if seats == 0 {
                Self::checked(&given, 1, findings.clone())?
            } else {
                Self::for_game(given.clone(), seats, findings.clone())?
            };
            Ok(Self { served_folder: served_folder(&given, file.as_deref(), &config)?, ..config })
        });
        config.map_err(|error| findings.explain(&error))
    }

    /// Builds the configuration with a game's defaults. The built-in room is served only if `--room` is given. The
    /// memory backend is used unless a cluster setting or a data directory is given.
    fn for_game(mut given: NodeArguments, seats: u32, findings: Findings) -> Result<Self, ConfigError> {
        let has_cluster = given.peers.is_some() || given.ca.is_some() || secret::is_given(given.secret_file.as_deref());
        if given.adapter.is_none() && !has_cluster {
            if given.data_dir.is_some() {
                let fix = "make one with `roomraft cert secret > FILE`, and give it as --secret-file. If rooms need not \
                           outlive this process, or the game has its own adapter, set --adapter memory";
                return Err(ConfigError::flag("data-dir", "keeping rooms there needs a cluster secret", fix));
            }
            given.adapter = Some("memory".to_owned());
        }
        let mut config = Self::checked(&given, seats, findings)?;
        if given.room.is_none() {
            config.rooms.clear();
        }
        Ok(config)
    }

    /// Returns the valid operators' tokens: the one from the environment if set, otherwise one derived from each
    /// accepted cluster secret. The list may be empty.
    pub(crate) fn operators_tokens(&self) -> Vec<String> {
        match (&self.ops_token, self.secret()) {
            (Some(token), _) => vec![token.clone()],
            (None, secret) => secret.map_or_default(ClusterSecret::accepted_ops_tokens),
        }
    }

    /// Returns what is needed to reload the cluster secret: the file's path, its change detector and the shared secret.
    pub(crate) fn secret_file(&self) -> Option<(PathBuf, ChangingFiles, ClusterSecret)> {
        let (path, changes) = self.secret_file.clone()?;
        Some((path, changes, self.secret()?.clone()))
    }

    /// The cluster secret, if the node uses one.
    pub(crate) fn secret(&self) -> Option<&ClusterSecret> {
        match &self.relay.as_ref()?.security {
            ClusterSecurity::Secret(secret) => Some(secret),
            ClusterSecurity::Pem { .. } => None,
        }
    }

    fn checked(given: &NodeArguments, seats: u32, mut findings: Findings) -> Result<Self, ConfigError> {
        // Start tracking the file before reading the secret, so that no change is missed. Pipes cannot be reread, so
        // they are not tracked.
        let secret_file = given.secret_file.clone().filter(|path| path.is_file());
        let secret_file = secret_file.map(|path| (path.clone(), ChangingFiles::new([path])));
        let server_id = server_id(given.server_id.as_deref())?;
        let usual: &[&str] = if given.dev.is_some() { &["relay=relay", "sync=sync"] } else { &["relay=relay"] };
        let usual = || usual.iter().map(ToString::to_string).collect();
        let rooms = rooms(&split(given.room.as_deref(), ';').unwrap_or_else(usual), given.dev.is_some())?;
        let mut gateway = gateway(given)?;
        let ops = socket("ops", given.ops.as_deref(), loopback(9400))?;
        if given.dev.is_some() {
            dev::check_loopback("gateway", gateway.listen)?;
            dev::check_loopback("ops", ops)?;
        }
        let backend = backend(given, &server_id, &mut findings)?;
        let relay = relay(given, &backend)?;
        let fast_failover = given.fast_failover == Some(true) && relay.is_some();
        findings.warnings.extend(unused::warnings(given, &backend));
        if given.player_data_bytes_max.is_none() {
            let snapshot = match &backend {
                Backend::Raft(config, _) => config.snapshots.room_bytes_max,
                Backend::Memory(options) => options.snapshots.bytes_max,
                Backend::Redis(options, _) => options.snapshots.bytes_max,
            };
            let seats = rooms.values().map(|spec| spec.config.max_players).fold(seats, u32::max);
            gateway.player_data_bytes_max =
                player_data_share(gateway.player_data_bytes_max, snapshot.min(SNAPSHOT_BYTES_MAX), seats);
        }
        let script_release = rooms.values().filter_map(|spec| Some(spec.script()?.release)).max().unwrap_or(0);
        let room_limit = |limit| number("rooms-per-address", Some(limit), 0, 0..=1_000_000);
        Ok(Self {
            rooms_per_address: given.rooms_per_address.map(room_limit).transpose()?,
            ops,
            ops_hosts: split(given.ops_hosts.as_deref(), ',').unwrap_or_default(),
            drain_wait: time("drain-wait-ms", given.drain_wait_ms, Duration::ZERO, 0..=HOUR_MS)?,
            rooms,
            backend,
            relay,
            own_address: OwnAddress::of(given),
            fast_failover,
            overload: given.overload_policy()?,
            manager: given.manager_options(server_id, &gateway, script_release)?,
            gateway,
            served_folder: None,
            log_format: choice(
                "log-format",
                given.log_format.as_deref(),
                LogFormat::Text,
                &[("text", LogFormat::Text), ("json", LogFormat::Json)],
            )?,
            format_max: Format::up_to(number(
                "format-max",
                given.format_max,
                Format::NEWEST.number(),
                Format::OLDEST_IN_USE.number()..=99,
            )?),
            store_quota_bytes: store_quota(given.store_quota_bytes)?,
            accepts_no_aof: given.redis_accept_no_aof.unwrap_or(false),
            ops_token: ops_token()?,
            backend_key: secret::backend_key()?,
            webhook: webhook::webhook(given.webhook.as_deref())?,
            secret_file,
            login: login::login(given)?,
            has_guests: given.guests.unwrap_or(false),
            dev: given.dev,
            findings,
        })
    }
}

/// Fuzzing entry point: parses `bytes` as a configuration file and validates it for the memory backend.
#[cfg(feature = "internals")]
pub(crate) fn decode(bytes: &[u8]) -> Option<Vec<u8>> {
    let given = file::merge(&NodeArguments::default(), "node.toml".as_ref(), std::str::from_utf8(bytes).ok()?).ok()?;
    let backend = Some("memory".to_owned());
    NodeConfig::checked(&NodeArguments { adapter: backend, ..given }, 1, Findings::default()).ok().and(None)
}

pub(super) fn merged(flags: NodeArguments) -> Result<NodeArguments, ConfigError> {
    let mut given = file::merge_named(flags)?;
    // A Redis URL implies `--adapter redis`. So does an empty one, or each server would form a cluster of its own.
    if given.adapter.is_none() && given.redis_url.is_some() {
        given.adapter = Some("redis".to_owned());
    }
    Ok(given)
}

fn loopback(port: u16) -> SocketAddr {
    SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), port)
}

fn server_id(given: Option<&str>) -> Result<ServerId, ConfigError> {
    let name = given.map_or_else(|| gethostname::gethostname().to_string_lossy().into_owned(), str::to_owned);
    ServerId::new(&name).map_err(|error| ConfigError::flag("server-id", error.to_string(), "give a name such as s1"))
}

fn gateway(given: &NodeArguments) -> Result<GatewayConfig, ConfigError> {
    let cert = given.gateway_tls_cert.as_ref();
    let key = given.gateway_tls_key.as_ref();
    let tls = pair("gateway-tls-cert", cert, "gateway-tls-key", key)?;
    let mut config = GatewayConfig {
        tls: tls.map(|(certificate, key)| GatewayTls { certificate, key }),
        redirect: parsed_or_default("redirect", given.redirect.as_deref())?,
        duplicate_join_policy: parsed_or_default("duplicate-join-policy", given.duplicate_join_policy.as_deref())?,
        ..GatewayConfig::default()
    };
    config.listen = socket("gateway", given.gateway.as_deref(), loopback(config.listen.port()))?;
    config.connections_max = number("connections-max", given.connections_max, config.connections_max, 1..=1_000_000)?;
    config.message_bytes_max =
        number("message-bytes-max", given.message_bytes_max, config.message_bytes_max, 1024..=64 << 20)?;
    let each = given.connections_per_address;
    config.connections_per_address =
        number("connections-per-address", each, config.connections_per_address, 1..=1_000_000)?;
    config.trusted_proxies = list("trusted-proxies", given.trusted_proxies.as_deref())?;
    config.origins = list("origins", given.origins.as_deref())?;
    let data = given.player_data_bytes_max;
    config.player_data_bytes_max = number("player-data-bytes-max", data, config.player_data_bytes_max, 64..=16 << 20)?;
    let queued = given.send_queue_bytes;
    config.send_queue_bytes = number("send-queue-bytes", queued, config.send_queue_bytes, 1024..=1 << 30)?;
    let rate = given.packets_per_second;
    let burst = given.packets_burst;
    config.packets_per_second = number("packets-per-second", rate, config.packets_per_second, 1..=1_000_000)?;
    config.packets_burst = number("packets-burst", burst, config.packets_burst, 1..=1_000_000)?;
    config.send_queue = number("send-queue", given.send_queue, config.send_queue, 1..=1_000_000)?;
    config.ping_interval =
        time("ping-interval-ms", given.ping_interval_ms, config.ping_interval, PING_INTERVAL.flag_ms)?;
    Ok(config)
}

/// Builds the relay options. Returns `None` on the memory backend, which has only one server.
fn relay(given: &NodeArguments, backend: &Backend) -> Result<Option<RelayOptions>, ConfigError> {
    let security = match backend {
        Backend::Memory(_) => return Ok(None),
        Backend::Raft(config, _) => config.security.clone(),
        Backend::Redis(..) => ClusterSecurity::Secret(secret(given.secret_file.as_deref())?.ok_or_else(|| {
            let problem = "missing on the redis adapter, whose servers need it to keep copies of each other's rooms";
            ConfigError::flag("secret-file", problem, "make one with `roomraft cert secret > FILE`, for all servers")
        })?),
    };
    let listen = socket("listen", given.listen.as_deref(), loopback(0))?;
    let mut listen = socket("relay", given.relay.as_deref(), SocketAddr::new(listen.ip(), 0))?;
    if matches!(backend, Backend::Redis(..)) && OwnAddress::of(given) == OwnAddress::Wildcard {
        // Once Redis answers, the relay moves to the address from which this machine reaches it.
        listen = loopback(listen.port());
    }
    let advertised = given.advertise.as_deref().map(|address| host_port("advertise", address)).transpose()?;
    let host = advertised.and_then(|address| Some(address.rsplit_once(':')?.0.to_owned()));
    if host.is_none() && listen.ip().is_unspecified() {
        let problem = format!("other servers cannot connect to {listen}");
        return Err(ConfigError::flag("advertise", problem, "give the HOST:PORT by which they reach this node"));
    }
    Ok(Some(RelayOptions { host, ..RelayOptions::new(listen, security) }))
}

/// Returns the paths of a certificate and its key. Fails if only one of the two is given.
fn pair(
    cert_name: &str,
    cert: Option<&PathBuf>,
    key_name: &str,
    key: Option<&PathBuf>,
) -> Result<Option<(PathBuf, PathBuf)>, ConfigError> {
    match (cert, key) {
        (Some(cert), Some(key)) => Ok(Some((cert.clone(), key.clone()))),
        (None, None) => Ok(None),
        (Some(_), None) => {
            Err(ConfigError::flag(key_name, "missing", format!("give it too, or leave out --{cert_name}")))
        }
        (None, Some(_)) => {
            Err(ConfigError::flag(cert_name, "missing", format!("give it too, or leave out --{key_name}")))
        }
    }
}

fn list<T: FromStr<Err = String>>(name: &str, given: Option<&[String]>) -> Result<Vec<T>, ConfigError> {
    split(given, ',').unwrap_or_default().iter().map(|text| parsed(name, text)).collect()
}

fn split(given: Option<&[String]>, separator: char) -> Option<Vec<String>> {
    let parts = given?.iter().flat_map(|text| text.split(separator));
    Some(parts.map(str::trim).filter(|part| !part.is_empty()).map(str::to_owned).collect())
}

fn backend(given: &NodeArguments, server_id: &ServerId, findings: &mut Findings) -> Result<Backend, ConfigError> {
    let kinds = [("raft", Kind::Raft), ("memory", Kind::Memory), ("redis", Kind::Redis)];
    match choice("adapter", given.adapter.as_deref(), Kind::Raft, &kinds)? {
        Kind::Raft => raft(given, server_id).map(|config| Backend::Raft(Box::new(config), fixed_timeouts(given))),
        Kind::Memory => {
            let mut options = MemoryOptions::default();
            options.server_ttl =
                time("server-ttl-ms", given.server_ttl_ms, options.server_ttl, MEMORY_SERVER_TTL.flag_ms)?;
            let check = given.ttl_check_interval_ms;
            options.ttl_check_interval =
                time("ttl-check-interval-ms", check, options.ttl_check_interval, TTL_CHECK_INTERVAL.flag_ms)?;
            let bytes_max = &mut options.snapshots.bytes_max;
            *bytes_max = number("room-snapshot-bytes-max", given.room_snapshot_bytes_max, *bytes_max, 1..=1 << 30)?;
            Ok(Backend::Memory(options))
        }
        Kind::Redis => Ok(Backend::Redis(Box::new(redis::redis(given, findings)?), data_dir(given, server_id)?)),
    }
}

fn raft(given: &NodeArguments, server_id: &ServerId) -> Result<RaftConfig, ConfigError> {
    if let Some(reason) = crate::platform::RAFT_UNSUPPORTED {
        return Err(ConfigError::new(&format!("--adapter: {reason}, or --adapter memory or redis")));
    }
    let security = security(given)?;
    let mut config = RaftConfig::new(server_id.clone(), raft_data_dir(given, server_id)?, security);
    config.listen = socket("listen", given.listen.as_deref(), config.listen)?;
    config.advertise = given.advertise.as_deref().map(|address| host_port("advertise", address)).transpose()?;
    let peers = split(given.peers.as_deref(), ',').unwrap_or_default();
    if given.peers.is_some() && peers.is_empty() {
        return Err(ConfigError::flag("peers", "empty", "list the nodes, or remove the setting for a cluster of one"));
    }
    config.peers = peers.iter().map(|peer| host_port("peers", peer)).collect::<Result<_, _>>()?;
    let expect = given.bootstrap_expect.map(|count| number("bootstrap-expect", Some(count), 0, 1..=99));
    config.bootstrap_expect = expect.transpose()?;
    config.voters_max = number("voters-max", given.voters_max, config.voters_max, 1..=9)?;
    let silence = given.voter_silence_max_ms;
    config.voter_silence_max = time("voter-silence-max-ms", silence, config.voter_silence_max, 1..=24 * HOUR_MS)?;
    let silence = given.member_silence_max_ms;
    config.member_silence_max = time("member-silence-max-ms", silence, config.member_silence_max, 1..=720 * HOUR_MS)?;
    config.lease = time("lease-ms", given.lease_ms, config.lease, 1..=HOUR_MS)?;
    raft_timing(given, &mut config.timing)?;
    let limits = &mut config.snapshots;
    limits.log_bytes = number("snapshot-log-bytes", given.snapshot_log_bytes, limits.log_bytes, 1..=1 << 40)?;
    limits.entries_kept = number("log-entries-kept", given.log_entries_kept, limits.entries_kept, 0..=1 << 40)?;
    limits.room_bytes_max =
        number("room-snapshot-bytes-max", given.room_snapshot_bytes_max, limits.room_bytes_max, 1..=1 << 30)?;
    // `RaftConfig` checks the limits that depend on several settings.
    config.validate().map_err(|error| ConfigError::new(&error))?;
    Ok(config)
}

/// Refuses a tiny quota, which was probably meant in another unit.
fn store_quota(given: Option<i64>) -> Result<u64, ConfigError> {
    number("store-quota-bytes", given.filter(|bytes| *bytes != 0), 0, 1_000_000..=1 << 50)
}

fn fixed_timeouts(given: &NodeArguments) -> FixedTimeouts {
    FixedTimeouts {
        election_min: given.election_min_ms.is_some(),
        election_max: given.election_max_ms.is_some(),
        lease: given.lease_ms.is_some(),
    }
}

fn raft_timing(given: &NodeArguments, timing: &mut RaftTiming) -> Result<(), ConfigError> {
    timing.heartbeat = time("raft-heartbeat-ms", given.raft_heartbeat_ms, timing.heartbeat, 1..=HOUR_MS)?;
    timing.election_min = time("election-min-ms", given.election_min_ms, timing.election_min, 1..=HOUR_MS)?;
    timing.election_max = time("election-max-ms", given.election_max_ms, timing.election_max, 1..=HOUR_MS)?;
    timing.request = time("peer-timeout-ms", given.peer_timeout_ms, timing.request, 1..=HOUR_MS)?;
    let install = given.install_snapshot_timeout_ms;
    timing.install_snapshot = time("install-snapshot-timeout-ms", install, timing.install_snapshot, 1..=HOUR_MS)?;
    Ok(())
}

fn security(given: &NodeArguments) -> Result<ClusterSecurity, ConfigError> {
    if given.dev.is_some() {
        return Ok(ClusterSecurity::Secret(ClusterSecret::random()));
    }
    let own = pair("cert", given.cert.as_ref(), "key", given.key.as_ref())?;
    match (given.ca.clone(), own) {
        (Some(ca), Some((cert, key))) if given.secret_file.is_none() => {
            return Ok(ClusterSecurity::Pem { ca, cert, key });
        }
        (Some(_), Some(_)) => {
            return Err(ConfigError::flag("secret-file", "given beside --ca", "use either a secret or PEM files"));
        }
        (Some(_), None) => return Err(ConfigError::flag("ca", "given without --cert and --key", "give all three")),
        (None, Some(_)) => return Err(ConfigError::flag("ca", "missing", "give it beside --cert and --key")),
        (None, None) => {}
    }
    secret(given.secret_file.as_deref())?.map(ClusterSecurity::Secret).ok_or_else(|| {
        let fix =
            "make a secret with `roomraft cert secret > FILE`, or give --ca --cert --key, or --adapter memory or redis";
        ConfigError::flag("secret-file", "missing on the raft adapter", fix)
    })
}
