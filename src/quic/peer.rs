//! A connection to another node, which is dialled again whenever it is lost.

use std::{fmt, sync::Arc, time::Duration};

use bytes::Bytes;
use quinn::{Connection, RecvStream, SendStream};
use tokio::time::{Instant, timeout};
use tracing::{info, warn};

use super::{
    Endpoint, Hello, QuicError,
    dial::FIREWALL_ADVICE,
    frame::{FRAME_BYTES_MAX, read_end, read_frame, write_frame},
    link::{Link, State, end_revoked},
    name::Name,
};

use crate::util::{backoff::Backoff, task::spawn};

/// The first wait after a failed dial; it doubles up to [`RETRY_MAX`].
const RETRY_MIN: Duration = Duration::from_millis(20);
/// The longest wait between two dials.
const RETRY_MAX: Duration = Duration::from_millis(500);

/// A handle to the node at one address. Cheap to clone; all clones share one connection.
#[derive(Clone)]
pub struct Peer {
    shared: Arc<PeerState>,
}

struct PeerState {
    endpoint: Endpoint,
    address: String,
    name: Name,
    /// The peer's name in log messages.
    label: String,
    /// Held while dialling, so that there is only one dial at a time.
    dialling: Arc<tokio::sync::Mutex<()>>,
    link: Arc<Link>,
}

impl fmt::Debug for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Peer").field("address", &self.shared.address).finish_non_exhaustive()
    }
}

impl Peer {
    /// Creates a peer for `address` (`host:port`), which is dialled on first use.
    pub fn new(endpoint: Endpoint, address: impl Into<String>) -> Self {
        Self::labelled(endpoint, address, "a peer".to_owned())
    }

    /// Like [`new`](Self::new), with a name for log messages.
    pub(crate) fn labelled(endpoint: Endpoint, address: impl Into<String>, label: String) -> Self {
        let dialling = Arc::default();
        let link = Arc::default();
        endpoint.certificates().include(&link);
        let address = address.into();
        let name = Name::default();
        Self { shared: Arc::new(PeerState { endpoint, address, name, label, dialling, link }) }
    }

    /// Returns the peer's address.
    pub fn address(&self) -> &str {
        &self.shared.address
    }

    /// Whether a connection to the peer is open.
    pub fn is_connected(&self) -> bool {
        self.live().is_some()
    }

    /// The smoothed round-trip time; `None` without a connection.
    pub fn round_trip(&self) -> Option<Duration> {
        self.live().map(|(connection, _)| connection.rtt())
    }

    /// Whether the peer has closed the last connection because it stopped.
    #[cfg(feature = "raft")]
    pub(crate) fn has_stopped(&self) -> bool {
        use super::endpoint::STOP_REASON;
        let reason = self.shared.link.state.lock().connected.as_ref().and_then(|(last, _)| last.close_reason());
        matches!(reason, Some(quinn::ConnectionError::ApplicationClosed(close)) if close.reason == STOP_REASON)
    }

    /// How many dials have failed since the last connection.
    #[cfg(feature = "gateway")]
    pub(crate) fn failed_dials(&self) -> u32 {
        self.shared.link.state.lock().failures
    }

    /// Whether the last dial has failed, and its backoff has ended less than `age_max` ago.
    #[cfg(any(feature = "gateway", feature = "raft"))]
    pub(crate) fn has_failed_within(&self, age_max: Duration) -> bool {
        self.shared.link.state.lock().failed.as_ref().is_some_and(|(_, until)| until.elapsed() < age_max)
    }

    /// Returns the peer's hello, dialling first if necessary.
    ///
    /// # Errors
    /// [`QuicError`] if the dial fails. During the backoff that follows, the same error is returned without dialling.
    pub async fn hello(&self) -> Result<Hello, QuicError> {
        self.connection().await.map(|(_, hello)| hello)
    }

    /// Opens a stream to the peer, dialling first if necessary.
    ///
    /// # Errors
    /// [`QuicError`] if the dial fails or the connection is lost.
    pub async fn stream(&self) -> Result<(SendStream, RecvStream), QuicError> {
        let (connection, _) = self.connection().await?;
        connection.open_bi().await.map_err(|error| self.lost(&error))
    }

    /// Sends one frame on a new stream, and waits for one frame as the answer.
    ///
    /// # Errors
    /// [`QuicError`]; whether the other node acted on the request is then unknown, unless the variant says otherwise.
    pub async fn request(&self, frame: impl Into<Bytes>, deadline: Duration) -> Result<Vec<u8>, QuicError> {
        let exchange = async {
            let (mut send, mut receive) = self.stream().await?;
            write_frame(&mut send, frame).await.map_err(|error| self.lost(&error))?;
            // If the stream is lost, the read below fails too.
            let _ = send.finish();
            let answer = read_frame(&mut receive, FRAME_BYTES_MAX).await.map_err(|error| self.lost(&error))?;
            read_end(&mut receive);
            answer.ok_or_else(|| self.lost("it gave no answer"))
        };
        let answered = timeout(deadline, exchange).await;
        answered.unwrap_or_else(|_| Err(QuicError::Deadline { address: self.shared.address.clone() }))
    }

    async fn connection(&self) -> Result<(Connection, Hello), QuicError> {
        if let Some(link) = self.live() {
            return Ok(link);
        }
        let dialling = Arc::clone(&self.shared.dialling).lock_owned().await;
        if let Some(link) = self.live() {
            return Ok(link);
        }
        if let Some((error, until)) = &self.shared.link.state.lock().failed
            && Instant::now() < *until
        {
            return Err(error.clone());
        }
        // Dial in a separate task, so that the handshake continues even if the caller times out.
        let peer = self.clone();
        let dialled = spawn(async move {
            let _dialling = dialling;
            peer.dial().await
        });
        dialled.await.map_err(|error| self.lost(&error))?
    }

    async fn dial(&self) -> Result<(Connection, Hello), QuicError> {
        let began = Instant::now();
        let revocations = self.shared.endpoint.certificates().revocations();
        let dialled = self.shared.endpoint.dial(&self.shared.address, &self.shared.name).await;
        let mut state = self.shared.link.state.lock();
        match dialled {
            Ok((connection, _)) if revocations.has_changed().unwrap_or(true) => {
                end_revoked(&connection);
                Err(self.lost("the certificates have changed meanwhile"))
            }
            Ok(connected) => {
                if state.logged.is_some() {
                    info!(address = self.shared.address, "connected to {}", self.shared.label);
                }
                *state = State { connected: Some(connected.clone()), has_connected: true, ..State::default() };
                Ok(connected)
            }
            Err(error) => {
                self.log_failure(&mut state, &error);
                let wait = Backoff { first: RETRY_MIN, max: RETRY_MAX }.pause(state.failures);
                let wait = wait.saturating_sub(began.elapsed()).max(RETRY_MIN);
                // Nodes that lost the same peer should not all dial it at the same moment.
                let jitter = wait.mul_f64(rand::random::<f64>() / 4.0);
                state.failures = state.failures.saturating_add(1);
                state.failed = Some((error.clone(), Instant::now() + wait + jitter));
                Err(error)
            }
        }
    }

    /// Logs a dial error, unless it repeats the previous one.
    fn log_failure(&self, state: &mut State, error: &QuicError) {
        let cause = Some(cause(error));
        let mut error = error.to_string();
        if state.has_connected {
            error = error.replace(FIREWALL_ADVICE, "it has stopped answering");
        }
        if state.logged != cause && !self.shared.endpoint.closed.is_cancelled() {
            warn!(%error, "no connection to {}", self.shared.label);
            state.logged = cause;
        }
    }

    fn live(&self) -> Option<(Connection, Hello)> {
        let state = self.shared.link.state.lock();
        state.connected.clone().filter(|(connection, _)| connection.close_reason().is_none())
    }

    fn lost(&self, reason: &(impl ToString + ?Sized)) -> QuicError {
        QuicError::Lost { address: self.shared.address.clone(), reason: reason.to_string() }
    }
}

/// The text by which a repeated error is recognised.
fn cause(error: &QuicError) -> String {
    match error {
        // The error about an expired certificate includes the current time.
        QuicError::Certificate { reason, .. } => reason.replace(|letter: char| letter.is_ascii_digit(), ""),
        _ => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use quinn::ConnectionError;

    use super::*;
    use crate::{
        model::{NodeId, ServerId},
        quic::{
            ClusterId, ClusterSecret, ClusterSecurity, EndpointError, Identity, Refusal, own_certificate::COMMON_NAME,
            test_network::Echo,
        },
    };

    fn parse(secret: &str) -> ClusterSecret {
        ClusterSecret::parse(secret).expect("a secret")
    }

    fn serving(
        port: u16,
        number: u64,
        secret: ClusterSecret,
        cluster: Option<u128>,
    ) -> Result<Endpoint, EndpointError> {
        let server_id = ServerId::new(format!("s{number}")).expect("a name");
        let identity = Identity::new(NodeId(number), server_id, cluster.map(ClusterId));
        let listen = SocketAddr::from(([127, 0, 0, 1], port));
        let endpoint = Endpoint::bind(listen, identity, &ClusterSecurity::Secret(secret))?;
        endpoint.serve(Arc::new(Echo));
        Ok(endpoint)
    }

    fn endpoint(number: u64, secret: &str, cluster: Option<u128>) -> Endpoint {
        serving(0, number, parse(secret), cluster).expect("a free port")
    }

    fn peer(from: &Endpoint, to: &Endpoint) -> Peer {
        Peer::new(from.clone(), to.local_addr().expect("bound").to_string())
    }

    const SECRET: &str = "a secret of these tests";
    const DEADLINE: Duration = Duration::from_secs(20);

    /// Restarts node 1 as soon as its old socket is released.
    async fn restarted(address: SocketAddr, secret: ClusterSecret) -> Endpoint {
        let deadline = Instant::now() + DEADLINE;
        loop {
            match serving(address.port(), 1, secret.clone(), None) {
                Ok(again) => return again,
                Err(error) => assert!(Instant::now() < deadline, "{error}"),
            }
            tokio::task::yield_now().await;
        }
    }

    #[tokio::test]
    async fn nodes_with_the_same_secret_connect() {
        let one = endpoint(1, SECRET, Some(9));
        let two = endpoint(2, SECRET, None);
        let peer = peer(&two, &one);
        assert_eq!(peer.request("word", DEADLINE).await.expect("an echo"), b"word");
        assert_eq!(peer.hello().await.expect("a hello"), one.identity().hello());
    }

    #[tokio::test]
    async fn answered_request_sends_no_stop_sending() {
        let one = endpoint(1, SECRET, None);
        let two = endpoint(2, SECRET, None);
        let peer = peer(&two, &one);
        let mut counts = Vec::new();
        for _ in 0..10 {
            peer.request("word", DEADLINE).await.expect("an echo");
            counts.push(peer.connection().await.expect("a connection").0.stats().frame_tx.stop_sending);
        }
        assert_eq!(counts.first(), counts.last());
    }

    #[tokio::test]
    async fn peer_is_redialled_after_connection_loss() {
        let one = endpoint(1, SECRET, None);
        let two = endpoint(2, SECRET, None);
        let address = one.local_addr().expect("bound");
        let peer = peer(&two, &one);
        peer.request("word", DEADLINE).await.expect("an echo");
        one.close().await;
        drop(one);
        let _again = restarted(address, parse(SECRET)).await;
        let deadline = Instant::now() + DEADLINE;
        while peer.request("word", DEADLINE).await.is_err() {
            assert!(Instant::now() < deadline, "the peer came back and was not dialled again");
            tokio::task::yield_now().await;
        }
    }

    #[test]
    fn restarted_node_resets_stale_connections() {
        let runtime = || tokio::runtime::Runtime::new().expect("threads");
        let killed = runtime();
        let runtime = runtime();
        // On a busy machine, hashing the secret again could outlast the idle timeout.
        let secret = parse(SECRET);
        let one = killed.block_on(async { serving(0, 1, secret.clone(), None).expect("a free port") });
        let two = runtime.block_on(async { endpoint(2, SECRET, None) });
        let peer = peer(&two, &one);
        let address = one.local_addr().expect("bound");
        runtime.block_on(peer.request("word", DEADLINE)).expect("an echo");
        let (connection, _) = peer.live().expect("it is connected");
        // Simulate a crash: without its runtime, the node cannot notify its peers.
        killed.shutdown_timeout(DEADLINE);
        drop(one);
        let _again = runtime.block_on(restarted(address, secret));
        // This request fails, unless a keep-alive has already triggered the reset.
        let _ = runtime.block_on(peer.request("word", DEADLINE));
        // A stateless reset closed the connection, not the idle timeout.
        assert_eq!(connection.close_reason(), Some(ConnectionError::Reset));
    }

    #[tokio::test]
    async fn unfinished_handshakes_do_not_block_a_node() {
        let one = endpoint(1, SECRET, None);
        let two = endpoint(2, SECRET, None);
        let idler = endpoint(3, SECRET, None);
        let address = one.local_addr().expect("bound");
        let mut idle = Vec::new();
        for _ in 0..100 {
            let connecting = idler.inner.connect_with(idler.certificates().client(), address, COMMON_NAME);
            idle.push(connecting.expect("it dials").await.expect("TLS ends well"));
        }
        let echo = peer(&two, &one).request("word", DEADLINE).await.expect("an echo");
        assert_eq!(echo, b"word");
        drop(idle);
    }

    #[tokio::test]
    async fn wrong_secret_causes_a_certificate_error() {
        let one = endpoint(1, SECRET, None);
        let two = endpoint(2, "quite another secret", None);
        let error = peer(&two, &one).request("word", DEADLINE).await.expect_err("two secrets");
        assert!(matches!(error, QuicError::Certificate { .. }), "{error}");
        assert!(error.is_refusal());
    }

    #[test]
    fn expired_certificate_is_the_same_cause_at_any_time() {
        use rustls::{CertificateError, pki_types::UnixTime};
        let at = |seconds| UnixTime::since_unix_epoch(Duration::from_secs(seconds));
        let cause_of = |error: CertificateError| {
            cause(&QuicError::Certificate { address: "s1:7400".to_owned(), reason: error.to_string() })
        };
        let expired = |now| cause_of(CertificateError::ExpiredContext { time: at(now), not_after: at(5) });
        assert_eq!(expired(9), expired(100));
        assert_ne!(expired(9), cause_of(CertificateError::UnknownIssuer));
    }

    #[tokio::test]
    async fn an_older_secret_is_accepted_during_a_rotation() {
        let new = format!("quite another secret\n{SECRET}");
        let one = endpoint(1, SECRET, None);
        let two = endpoint(2, &new, None);
        let three = endpoint(3, "quite another secret", None);
        let four = endpoint(4, &format!("{SECRET}\nquite another secret"), None);
        peer(&two, &three).request("word", DEADLINE).await.expect("the new secret is used");
        peer(&four, &one).request("word", DEADLINE).await.expect("the present secret is used");
        assert!(peer(&two, &one).request("word", DEADLINE).await.is_err(), "one knows nothing of the new secret yet");
    }

    #[tokio::test]
    async fn removing_a_secret_closes_the_connections_that_used_it() {
        const NEW: &str = "quite another secret";
        let secret = parse(SECRET);
        let one = serving(0, 1, secret.clone(), None).expect("a free port");
        let thief = endpoint(2, SECRET, None);
        let friend = endpoint(3, &format!("{NEW}\n{SECRET}"), None);
        let to_thief = peer(&one, &thief);
        let from_thief = peer(&thief, &one);
        let from_friend = peer(&friend, &one);

        secret.replace(&parse(&format!("{SECRET}\n{NEW}")));
        let deadline = Instant::now() + DEADLINE;
        while let Err(error) = from_friend.request("word", DEADLINE).await {
            assert!(Instant::now() < deadline, "{error}");
        }
        to_thief.request("word", DEADLINE).await.expect("it is still accepted");
        from_thief.request("word", DEADLINE).await.expect("it is still accepted");
        let dialled = to_thief.live().expect("connected").0;
        let accepted = from_thief.live().expect("connected").0;

        secret.replace(&parse(NEW));
        timeout(DEADLINE, async { tokio::join!(dialled.closed(), accepted.closed()) }).await.expect("both end");
        to_thief.request("word", DEADLINE).await.expect_err("it has no accepted certificate");
        from_thief.request("word", DEADLINE).await.expect_err("it has no accepted certificate");
        while let Err(error) = from_friend.request("word", DEADLINE).await {
            assert!(Instant::now() < deadline + DEADLINE, "{error}");
        }
    }

    #[tokio::test]
    async fn node_of_another_cluster_is_rejected_even_with_the_same_secret() {
        let one = endpoint(1, SECRET, Some(1));
        let two = endpoint(2, SECRET, Some(2));
        let error = peer(&two, &one).request("word", DEADLINE).await.expect_err("two clusters");
        assert!(matches!(error, QuicError::Refused { refusal: Refusal::ForeignCluster { .. }, .. }), "{error}");
    }

    #[tokio::test]
    async fn request_to_a_stopped_node_fails() {
        let one = endpoint(1, SECRET, None);
        let two = endpoint(2, SECRET, None);
        let gone = peer(&two, &one);
        one.close().await;
        drop(one);
        assert!(matches!(
            gone.request("word", DEADLINE).await,
            Err(QuicError::Unreachable { .. } | QuicError::Lost { .. })
        ));
    }
}
