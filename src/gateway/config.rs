//! The gateway's settings.

use std::{net::SocketAddr, path::PathBuf, str::FromStr, time::Duration};

use super::{AddressRange, WebOrigin};
use crate::{
    bounds::{HANDSHAKE_TIMEOUT, PING_INTERVAL},
    connection::SEND_QUEUE_BYTES,
    protocol::MESSAGE_BYTES_MAX,
};

/// What happens when a connection that is in a room joins another one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum DuplicateJoinPolicy {
    /// The player leaves the first room.
    #[default]
    AutoLeave,
    /// The second join is rejected.
    Reject,
}

impl FromStr for DuplicateJoinPolicy {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "auto-leave" => Ok(Self::AutoLeave),
            "reject" => Ok(Self::Reject),
            other => Err(format!("{other:?} is not a policy for a second join: use auto-leave or reject")),
        }
    }
}

/// The certificate and key files with which the gateway serves `wss://`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GatewayTls {
    /// The certificate and the intermediate certificates, as PEM.
    pub certificate: PathBuf,
    /// The private key, as PEM.
    pub key: PathBuf,
}

/// What happens to players whose room is on another server.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum RedirectPolicy {
    /// Redirect a client if it declares that it follows redirects and the other server has a public address configured.
    /// Otherwise relay its packets to and from the other server.
    #[default]
    Auto,
    /// Redirect every client.
    Always,
    /// Always relay, so that one public address serves the whole cluster.
    Never,
}

impl RedirectPolicy {
    /// Whether to redirect a client. `follows` is true if the client supports redirects. `public` is true if the target
    /// server has a public address.
    pub(super) fn redirects(self, follows: bool, public: bool) -> bool {
        match self {
            Self::Auto => follows && public,
            Self::Always => true,
            Self::Never => false,
        }
    }
}

impl FromStr for RedirectPolicy {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "auto" => Ok(Self::Auto),
            "always" => Ok(Self::Always),
            "never" => Ok(Self::Never),
            other => Err(format!("{other:?} is not known: use auto, always or never")),
        }
    }
}

/// The address, TLS and limits of a gateway. Times are at least 1 ms, and may be `Duration::MAX`.
#[derive(Debug, Clone)]
pub struct GatewayConfig {
    /// The address to listen on; port 0 picks a free port. Default 0.0.0.0:3000: every IPv4 address of this machine.
    pub listen: SocketAddr,
    /// The certificate and key with which players connect over `wss://`. Default none.
    pub tls: Option<GatewayTls>,
    /// The largest message from a player, in bytes; a larger one ends the connection with code 1009. Default 1 MiB.
    pub message_bytes_max: usize,
    /// The largest `playerData` of a join, in bytes of JSON. A room's snapshot holds the data of all its players, so
    /// this limit times `max_players` must stay well below the snapshot size limit. Default 16 KiB.
    pub player_data_bytes_max: usize,
    /// The maximum number of messages in a player's send queue; one more closes the connection. Default 65,536.
    /// Above 1,024, a queue that [keeps growing](crate::guide::sizing#slow-connections) closes it too.
    pub send_queue: usize,
    /// The maximum size of a player's send queue, in bytes; a message that does not fit closes the connection, unless
    /// it is the only one. Each waiting message counts 80 bytes more than its size. Default 4 MiB.
    pub send_queue_bytes: usize,
    /// Packets per second that a player may send on average; more are read later. Default 200. A player's bandwidth is
    /// limited to the same number of KiB per second, with bursts of up to half of
    /// [`send_queue_bytes`](Self::send_queue_bytes).
    pub packets_per_second: u32,
    /// Packets that a player may send in one burst. Default 1,200, which holds all that a client repeats when it
    /// returns.
    pub packets_burst: u32,
    /// The maximum number of malformed packets from a player; one more closes the connection. Default 32.
    pub malformed_max: u32,
    /// Interval between pings. A connection that has been silent for 2.5 intervals is closed at the next ping. Default
    /// 10 s, which closes a connection after 25 to 35 s of silence.
    pub ping_interval: Duration,
    /// The maximum number of open connections. Reduced if the process's open-file limit is too low. Default 10,000.
    pub connections_max: usize,
    /// The maximum number of connections from one IPv4 address or IPv6 /64 network. Loopback is exempt. Default 1,000.
    pub connections_per_address: usize,
    /// Proxies that are trusted to report the player's address, in `X-Forwarded-For` or by the PROXY protocol. Default
    /// none.
    pub trusted_proxies: Vec<AddressRange>,
    /// The origins from which browsers may connect. Other clients are not affected. Default empty: all pages may
    /// connect, but the authenticator gets `Cookie` and `Authorization` only from those of the gateway's own host.
    pub origins: Vec<WebOrigin>,
    /// How long the HTTP handshake of a new connection may take. Default 10 s.
    pub handshake_timeout: Duration,
    /// What happens when a connection that is in a room joins another one. Default auto-leave.
    pub duplicate_join_policy: DuplicateJoinPolicy,
    /// What happens to players whose room is on another server. Players are relayed only between servers that have
    /// [`RelayOptions`](crate::relay::RelayOptions). Default auto.
    pub redirect: RedirectPolicy,
}

impl GatewayConfig {
    /// Caps the times, and refuses those that are too short.
    pub(super) fn checked(self) -> Result<Self, String> {
        PING_INTERVAL.check(self.ping_interval)?;
        HANDSHAKE_TIMEOUT.check(self.handshake_timeout)?;
        Ok(Self {
            ping_interval: PING_INTERVAL.cap(self.ping_interval),
            handshake_timeout: HANDSHAKE_TIMEOUT.cap(self.handshake_timeout),
            ..self
        })
    }
}

impl Default for GatewayConfig {
    fn default() -> Self {
        Self {
            listen: SocketAddr::from(([0, 0, 0, 0], 3000)),
            tls: None,
            message_bytes_max: MESSAGE_BYTES_MAX,
            player_data_bytes_max: 16 * 1024,
            send_queue: 65_536,
            send_queue_bytes: SEND_QUEUE_BYTES,
            packets_per_second: 200,
            packets_burst: 1200,
            malformed_max: 32,
            ping_interval: Duration::from_secs(10),
            connections_max: 10_000,
            connections_per_address: 1000,
            trusted_proxies: Vec::new(),
            origins: Vec::new(),
            handshake_timeout: Duration::from_secs(10),
            duplicate_join_policy: DuplicateJoinPolicy::default(),
            redirect: RedirectPolicy::default(),
        }
    }
}
