//! Options of the Redis backend, and their checks.

use std::{borrow::Cow, collections::BTreeSet, fmt, ops::RangeInclusive, sync::Arc, time::Duration};

use redis::{ClientTlsConfig, ConnectionAddr, ConnectionInfo, IntoConnectionInfo, TlsCertificates};

use crate::{
    adapter::{AdapterError, AdapterResult, SnapshotTerms, SnapshotTransform},
    bounds::{CALL_MAX, REDIS_SERVER_TTL},
    clock::Clock,
    model::NodeId,
};

/// How many shards a room type may have.
pub(super) const SHARDS: RangeInclusive<u32> = 1..=64;
/// Maximum length of the prefix and of the channel name, in bytes.
const NAME_BYTES_MAX: usize = 128;
const DEFAULT_PREFIX: &str = "dist:";
const DEFAULT_CHANNEL: &str = "distributed:events";

/// Options of a [`RedisAdapter`](super::RedisAdapter).
///
/// No connection is opened before the adapter's `connect`. Any time may be `Duration::MAX`.
#[derive(Clone)]
pub struct RedisOptions {
    /// `redis://` or `rediss://` URLs of a single server, of one or more nodes of a Redis Cluster, or of Sentinels
    /// (with `?sentinel_master=NAME`). Credentials can be in the URLs or in the fields below. Never logged.
    pub urls: Vec<String>,
    /// Overrides the user in the URLs.
    pub user: Option<String>,
    /// Overrides the password in the URLs. Never logged.
    pub password: Option<String>,
    /// Certificates for `rediss://`; by default the system's root certificates and no client certificate.
    pub tls: RedisTls,
    /// Prefix of all keys and channels; `dist:` by default. Must not contain braces. Adapters with
    /// the same prefix share one registry.
    pub prefix: String,
    /// How long a server counts as alive after its last heartbeat; 30 s by default, 100 ms at least. A short
    /// lease [has a price](crate::guide::redis#choosing-the-lease).
    pub server_ttl: Duration,
    /// TTL of an owned room, counted from its last claim, save or change by the owner. A room whose state does not change
    /// writes nothing, and expires even with players. Zero, the default, means no expiry.
    pub room_ttl: Duration,
    /// Size limit and TTL of snapshots. The TTL is one day by default; zero means no expiry.
    pub snapshots: SnapshotTerms,
    /// Encrypts or compresses snapshots; `None` by default. Set the same one on all servers.
    pub snapshot_transform: Option<Arc<dyn SnapshotTransform>>,
    /// Name of the Pub/Sub channel for events, appended to `prefix`; `distributed:events` by default.
    pub channel: String,
    /// Shards per room type, 1 to 64; 1 by default. Use more if one type is too busy for one Redis process. The first
    /// adapter stores the number, and only [`raise-shards`](crate::guide::redis#redis-cluster) changes it. An adapter with a
    /// lower number uses the stored one, and one with a higher number fails to connect.
    pub shards: u32,
    /// Timeout of a call, including retries; 5 s by default, 1 ms at least. The call then fails with `Unavailable`
    /// or `Timeout`.
    pub call_max: Duration,
    /// This node's id; random by default. After a crash, a server with the same node id can re-register immediately.
    /// With a new id it must wait for its old lease to expire.
    pub node_id: NodeId,
    /// The source of time. If this is the system clock, the scripts use the Redis server's time instead.
    pub clock: Clock,
}

/// PEM-encoded TLS certificates for `rediss://` connections.
#[derive(Clone, Default)]
pub struct RedisTls {
    /// Trusted CA certificates. `None` uses the system trust store.
    pub ca: Option<Vec<u8>>,
    /// The client certificate and its private key, if Redis asks for one.
    pub identity: Option<(Vec<u8>, Vec<u8>)>,
}

impl RedisOptions {
    /// Returns the default options for `urls`.
    pub fn new(urls: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self {
            urls: urls.into_iter().map(Into::into).collect(),
            user: None,
            password: None,
            tls: RedisTls::default(),
            prefix: DEFAULT_PREFIX.to_owned(),
            server_ttl: Duration::from_secs(30),
            room_ttl: Duration::ZERO,
            snapshots: SnapshotTerms { ttl: Duration::from_hours(24), ..SnapshotTerms::default() },
            snapshot_transform: None,
            channel: DEFAULT_CHANNEL.to_owned(),
            shards: 1,
            call_max: Duration::from_secs(5),
            node_id: NodeId(rand::random::<u64>().max(1)),
            clock: Clock::system(),
        }
    }

    pub(super) fn capped(self) -> Self {
        Self { server_ttl: REDIS_SERVER_TTL.cap(self.server_ttl), call_max: CALL_MAX.cap(self.call_max), ..self }
    }

    /// Checks the options; the error contains no passwords.
    pub(crate) fn check(&self) -> AdapterResult<()> {
        self.problem().map_or(Ok(()), |problem| Err(AdapterError::Startup(problem)))
    }

    /// The host and port of each URL.
    pub(crate) fn hosts(&self) -> Vec<(String, u16)> {
        let host = |endpoint: ConnectionInfo| match endpoint.addr() {
            ConnectionAddr::Tcp(host, port) | ConnectionAddr::TcpTls { host, port, .. } => Some((host.clone(), *port)),
            _ => None,
        };
        self.endpoints().filter_map(host).collect()
    }

    /// The number of the database. With Sentinels, one URL that names it is enough.
    pub(super) fn database(&self) -> i64 {
        self.endpoints().map(|endpoint| endpoint.redis_settings().db()).find(|number| *number != 0).unwrap_or_default()
    }

    fn endpoints(&self) -> impl Iterator<Item = ConnectionInfo> {
        self.urls.iter().filter_map(|url| url.as_str().into_connection_info().ok())
    }

    fn problem(&self) -> Option<String> {
        let named = |what, name: &str| {
            name_problem(name).map(|problem| format!("the {what} {name:?} is not usable: {problem}"))
        };
        if self.channel.is_empty() {
            return Some("the channel has no name: give one such as distributed:events".to_owned());
        }
        if !SHARDS.contains(&self.shards) {
            return Some(format!("{} shards: give {} to {}", self.shards, SHARDS.start(), SHARDS.end()));
        }
        if let Err(problem) = REDIS_SERVER_TTL.check(self.server_ttl).and(CALL_MAX.check(self.call_max)) {
            return Some(problem);
        }
        named("prefix", &self.prefix).or_else(|| named("channel", &self.channel)).or_else(|| urls_problem(&self.urls))
    }
}

/// Returns an error message if `name` is not a valid prefix or channel name.
pub(crate) fn name_problem(name: &str) -> Option<String> {
    let bad = name.len() > NAME_BYTES_MAX || name.contains(|c: char| c.is_control() || matches!(c, '{' | '}'));
    bad.then(|| format!("give at most {NAME_BYTES_MAX} bytes, without {{ and }}"))
}

/// Returns an error message if the URLs are invalid. The message contains no passwords.
pub(crate) fn urls_problem(urls: &[String]) -> Option<String> {
    let form = "write redis://[user:password@]host:port, or rediss:// for TLS";
    if urls.is_empty() {
        return Some(format!("no Redis URL: {form}"));
    }
    let usable = |url: &String| {
        let parsed = url.as_str().into_connection_info();
        parsed.is_ok_and(|info| !matches!(info.addr(), ConnectionAddr::Unix(_)))
    };
    if let Some(bad) = urls.iter().position(|url| !usable(url)) {
        return Some(format!("Redis URL number {} is not usable: {form}, and percent-encode the password", bad + 1));
    }
    let is_obeyed = |(name, _): &(Cow<'_, str>, Cow<'_, str>)| ["sentinel_master", "protocol"].contains(&&**name);
    let parsed = urls.iter().filter_map(|url| redis::parse_redis_url(url));
    // The names are not shown: they may be the rest of a password.
    if let Some(bad) = parsed.into_iter().position(|url| !url.query_pairs().all(|pair| is_obeyed(&pair))) {
        let fix = "in place of ?db=2 write /2, and in place of ?ssl=true write rediss:// for TLS";
        return Some(format!("Redis URL number {} has a parameter that would be ignored: {fix}", bad + 1));
    }
    let names = sentinel_masters(urls);
    (names.len() > 1 || names.contains("")).then(|| "sentinel_master must be one name, the same in all URLs".to_owned())
}

/// Collects the `sentinel_master` values. If any URL has this parameter, all URLs are treated as Sentinels.
pub(super) fn sentinel_masters(urls: &[String]) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for url in urls.iter().filter_map(|url| redis::parse_redis_url(url)) {
        names.extend(url.query_pairs().filter(|(key, _)| key == "sentinel_master").map(|(_, name)| name.into_owned()));
    }
    names
}

impl RedisTls {
    pub(super) fn certificates(&self) -> TlsCertificates {
        let identity = self.identity.clone();
        TlsCertificates {
            client_tls: identity.map(|(client_cert, client_key)| ClientTlsConfig { client_cert, client_key }),
            root_cert: self.ca.clone(),
        }
    }
}

/// Omits the URLs and the password.
impl fmt::Debug for RedisOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RedisOptions")
            .field("urls", &self.urls.len())
            .field("prefix", &self.prefix)
            .field("server_ttl", &self.server_ttl)
            .field("room_ttl", &self.room_ttl)
            .field("snapshots", &self.snapshots)
            .field("snapshot_transform", &self.snapshot_transform)
            .field("channel", &self.channel)
            .field("shards", &self.shards)
            .field("call_max", &self.call_max)
            .field("node_id", &self.node_id)
            .finish_non_exhaustive()
    }
}

/// Omits the private key.
impl fmt::Debug for RedisTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ca = self.ca.is_some();
        let identity = self.identity.is_some();
        f.debug_struct("RedisTls").field("ca", &ca).field("identity", &identity).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_output_and_errors_hide_passwords() {
        let options = RedisOptions {
            password: Some("sesame-1".to_owned()),
            tls: RedisTls { identity: Some((b"cert".to_vec(), b"sesame-2".to_vec())), ..RedisTls::default() },
            ..RedisOptions::new(["redis://me:sesame-3@127.0.0.1:1"])
        };
        assert!(!format!("{options:?} {:?}", options.tls).contains("sesame"));
        let bad = RedisOptions::new(["redis://127.0.0.1", "http://me:sesame-4@host"]);
        let problem = bad.check().unwrap_err().to_string();
        assert!(problem.contains("number 2") && !problem.contains("sesame"), "{problem}");
    }

    #[test]
    fn validation_errors_name_the_invalid_option() {
        let good = RedisOptions::new(["redis://127.0.0.1:6379"]);
        assert!(good.check().is_ok());
        for (bad, word) in [
            (RedisOptions { urls: Vec::new(), ..good.clone() }, "no Redis URL"),
            (RedisOptions { prefix: "a{b}".to_owned(), ..good.clone() }, "prefix"),
            (RedisOptions { channel: String::new(), ..good.clone() }, "channel"),
            (RedisOptions { shards: 0, ..good.clone() }, "shards"),
            (RedisOptions { shards: 65, ..good.clone() }, "shards"),
            (RedisOptions { server_ttl: Duration::from_millis(1), ..good.clone() }, "server_ttl"),
            (RedisOptions::new(["redis://a?sentinel_master=x", "redis://b?sentinel_master=y"]), "one name"),
            (RedisOptions::new(["redis://a?sentinel_master="]), "one name"),
            (RedisOptions { urls: vec!["unix:///tmp/redis".to_owned()], ..good }, "URL"),
        ] {
            let problem = bad.check().unwrap_err().to_string();
            assert!(problem.contains(word), "{problem}");
        }
    }
}
