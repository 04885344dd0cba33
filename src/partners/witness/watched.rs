//! The watched server's side: asks each partner to act as a witness for the current epoch.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use metrics::{counter, gauge};
use quinn::SendStream;
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};
use tokio_util::task::AbortOnDropHandle;
use tracing::{debug, info, warn};

use super::{
    connection::ConnectionEnd,
    messages::{FromWitness, ToWitness, WatchRequest},
    port::{OpenPort, Port},
    witness_count::WitnessCount,
};
use crate::{
    adapter::WITNESSES,
    health::{HealthProblem, ProblemKind},
    manager::DistributedRoomManager,
    model::ServerEpoch,
    partners::{Kind, Partner, Partners, stream},
    quic::QuicError,
    util::{backoff::Backoff, log_limit::log_limited, task::spawn},
};

/// Backoff between requests to a witness. Grows while its TCP connections fail or close early.
const RETRY: Backoff = Backoff { first: Duration::from_millis(100), max: Duration::from_secs(30) };
/// The retry backoff is reset once a witness has stayed connected this long.
const STEADY: Duration = Duration::from_secs(2);
/// Interval between round-trip updates to the witness.
const ROUND_TRIP_EVERY: Duration = Duration::from_secs(1);
/// How long a registered server may have too few witnesses before it logs a warning.
const SHORTAGE_MAX: Duration = Duration::from_secs(5);

struct Watched {
    manager: DistributedRoomManager,
    port: Arc<Port>,
    /// The TCP address (`host:port`) that witnesses connect to.
    address: String,
    count: watch::Sender<WitnessCount>,
    /// Whether the warning about an unreachable port was logged.
    logged_blocked: AtomicBool,
    /// Whether the warning about a proxy was logged.
    logged_proxied: AtomicBool,
}

/// Guard that decrements the witness count when dropped.
struct Counted<'a>(&'a watch::Sender<WitnessCount>);

impl Partners {
    /// Keeps asking the partners to act as witnesses, until `close` is called. `listen` is the configured address of
    /// the QUIC socket. The TCP listener uses the same port, or a free one if the port is 0.
    pub fn request_watches(&self, listen: SocketAddr) {
        self.spawn(self.clone().be_watched(listen));
    }

    async fn be_watched(self, listen: SocketAddr) {
        gauge!("roomraft_witnesses").set(0);
        let manager = self.inner.manager.clone();
        let OpenPort { port, address } = match self.port(listen).await {
            Ok(open) => open.clone(),
            Err(error) => {
                let problem =
                    format!("fast failover cannot listen on TCP {listen}: {error}. Failover waits for the lease");
                warn!("{problem}");
                let _listed = manager.own_health().report(HealthProblem::of_server(ProblemKind::NoWitnesses, problem));
                return std::future::pending().await;
            }
        };
        let (count, logged_blocked, logged_proxied) = Default::default();
        let watched = Arc::new(Watched { manager, port, address, count, logged_blocked, logged_proxied });
        tokio::join!(watched.follow(self.chosen()), watched.log_shortages());
    }
}

impl Watched {
    /// Runs one task per partner, and restarts the tasks when this server's epoch changes.
    async fn follow(self: &Arc<Self>, mut chosen: watch::Receiver<Vec<Partner>>) {
        let mut registration = self.manager.registrations();
        let mut tasks = BTreeMap::new();
        loop {
            let own = registration.borrow_and_update().clone();
            let partners = chosen.borrow_and_update().clone();
            let mut before = std::mem::take(&mut tasks);
            for (own, partner) in own.iter().flat_map(|own| partners.iter().map(move |partner| (own, partner))) {
                let key = (own.epoch, partner.server().clone());
                let start = || spawn(Arc::clone(self).keep_watched_by(own.clone(), partner.clone()));
                let task = before.remove(&key).unwrap_or_else(|| AbortOnDropHandle::new(start()));
                tasks.insert(key, task);
            }
            drop(before);
            let is_partner = |witness: &_| partners.iter().any(|partner| partner.server().server_id == *witness);
            self.count.send_modify(|count| count.keep_only(is_partner));
            tokio::select! {
                Ok(()) = registration.changed() => {}
                Ok(()) = chosen.changed() => {}
                else => return,
            }
        }
    }

    async fn keep_watched_by(self: Arc<Self>, own: ServerEpoch, partner: Partner) {
        let mut failures = 0_u32;
        loop {
            match self.request_watch(&own, &partner).await {
                Ok(lasted) if lasted < STEADY => failures = failures.saturating_add(1),
                Ok(_) => failures = 0,
                Err(error) => debug!(witness = %partner.server().server_id, %error, "a watch could not be requested"),
            }
            sleep(RETRY.pause(failures)).await;
        }
    }

    /// Asks `partner` to watch this server, and waits until the watch ends. Returns the duration of the watch, or zero
    /// if the partner could not connect directly.
    async fn request_watch(&self, own: &ServerEpoch, partner: &Partner) -> Result<Duration, QuicError> {
        let (mut send, mut receive) = partner.open(Kind::Witness).await?;
        let (nonce, connection) = self.port.issue();
        let address = self.address.clone();
        let request = WatchRequest { server: own.clone(), address, nonce, round_trip_us: round_trip_us(partner) };
        stream::write(&mut send, &request).await?;
        let mut said = pin!(stream::expect(&mut receive));
        let mut connection = tokio::select! {
            biased;
            Ok(connection) = connection => connection,
            message = &mut said => {
                if let FromWitness::Unreachable(reason) = message? {
                    self.log_blocked(partner, &reason);
                }
                return Ok(Duration::ZERO);
            }
        };
        // Reject proxied connections: a proxy may close them at any time or keep them open after this process dies.
        if partner.attribute().marks_tcp && !connection.0.is_marked() {
            self.log_proxied(partner);
            return Ok(Duration::ZERO);
        }
        let _counted = Counted::new(&self.count);
        let began = Instant::now();
        let is_released = tokio::select! {
            biased;
            end = connection.ended() => end == ConnectionEnd::Released,
            _ = said => false,
            _ = send_round_trips(&mut send, partner) => false,
        };
        if !is_released {
            self.lose(partner);
        }
        // Ignore a write error: this server's next heartbeat also proves that it is alive.
        let _ = stream::write(&mut send, &ToWitness::Alive).await;
        Ok(began.elapsed())
    }

    fn lose(&self, witness: &Partner) {
        let mut is_in_doubt = false;
        self.count.send_modify(|count| is_in_doubt = count.lose(&witness.server().server_id, Instant::now()));
        if is_in_doubt {
            self.manager.pause_until_confirmed();
            counter!("roomraft_witness_pauses_total").increment(1);
            log_limited!(warn, "this server has lost its witnesses: its rooms pause until its lease is confirmed");
        }
    }

    fn log_blocked(&self, witness: &Partner, reason: &str) {
        let witness = &witness.server().server_id;
        let address = &self.address;
        if !self.logged_blocked.swap(true, Ordering::Relaxed) {
            warn!(
                reason,
                "server {witness} cannot connect to TCP {address}: open that port for fast failover. Until then failover \
                 waits for the lease"
            );
        }
    }

    fn log_proxied(&self, witness: &Partner) {
        let witness = &witness.server().server_id;
        let address = &self.address;
        if !self.logged_proxied.swap(true, Ordering::Relaxed) {
            warn!(
                "server {witness} reaches TCP {address} through a proxy, such as a sidecar: exclude that port from it for \
                 fast failover. Until then failover waits for the lease"
            );
        }
    }

    /// Logs when this server has enough witnesses, and when it has had too few for a while.
    async fn log_shortages(&self) {
        let mut count = self.count.subscribe();
        let mut registration = self.manager.registrations();
        let mut logged_enough = None;
        while registration.wait_for(Option::is_some).await.is_ok() {
            let is_enough = timeout(SHORTAGE_MAX, count.wait_for(|count| count.watching >= WITNESSES)).await.is_ok();
            if logged_enough.replace(is_enough) != Some(is_enough) {
                if is_enough {
                    info!("fast failover is active: two servers watch this process");
                } else if !self.logged_blocked.load(Ordering::Relaxed) && !self.logged_proxied.load(Ordering::Relaxed) {
                    let witnesses = count.borrow().watching;
                    warn!(
                        witnesses,
                        "fast failover needs two other servers with a relay: failover waits for the lease"
                    );
                }
            }
            let problem = "fast failover needs two other servers that reach this one's --relay port by TCP: \
                           see its log";
            let problem = HealthProblem::of_server(ProblemKind::NoWitnesses, problem);
            let _listed = (!is_enough).then(|| self.manager.own_health().report(problem));
            drop(count.wait_for(|count| (count.watching >= WITNESSES) != is_enough).await);
        }
    }
}

impl<'a> Counted<'a> {
    fn new(count: &'a watch::Sender<WitnessCount>) -> Self {
        count.send_modify(|count| count.watching += 1);
        gauge!("roomraft_witnesses").increment(1);
        Self(count)
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        self.0.send_modify(|count| count.watching -= 1);
        gauge!("roomraft_witnesses").decrement(1);
    }
}

/// Periodically sends the round-trip time to the witness, until the stream is lost.
async fn send_round_trips(send: &mut SendStream, partner: &Partner) -> Result<(), QuicError> {
    loop {
        sleep(ROUND_TRIP_EVERY).await;
        stream::write(send, &ToWitness::RoundTrip(round_trip_us(partner))).await?;
    }
}

fn round_trip_us(partner: &Partner) -> u32 {
    u32::try_from(partner.round_trip().unwrap_or_default().as_micros()).unwrap_or(u32::MAX)
}
