//! Runs one benchmark round, in which many players join, stay and then disconnect together.

use std::{
    fmt,
    time::{Duration, Instant},
};

use test_support::process::Cluster;
use tokio::time::sleep;

use super::{
    lone::{Joins, Lone},
    players::{Arrival, Crowd},
};

/// Timeout for all rooms to end after the crowd leaves.
const END_MAX: Duration = Duration::from_mins(2);
/// Poll interval for the room count.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The parameters of each round.
#[derive(Debug)]
pub struct Plan {
    pub players: usize,
    /// Number of concurrent joins.
    pub at_once: usize,
    /// How long the players stay.
    pub seconds: u64,
    /// Number of additional idle rooms.
    pub idle_rooms: usize,
}

/// The results of one round.
#[derive(Debug)]
pub struct Round {
    pub arrival: Arrival,
    /// Players who lost their connection, or were sent to another server, before they left.
    pub disturbed: usize,
    /// Number of elections, measured as the increase of the Raft term.
    pub elections: usize,
    pub registrations_lost: usize,
    /// Time from the mass disconnect until all rooms ended.
    pub end: Duration,
    pub lone: Vec<Joins>,
}

impl Round {
    pub async fn run(cluster: &Cluster, plan: &Plan) -> Self {
        let (terms, lost) = (terms(cluster).await, registrations_lost(cluster).await);
        let gateways = cluster.gateways();
        let lone = Lone::start(gateways.clone());
        let Plan { players, at_once, .. } = *plan;
        let (mut crowd, arrival) = blocking(move || Crowd::arrive(&gateways, players, at_once)).await;
        lone.next_phase();
        sleep(Duration::from_secs(plan.seconds)).await;
        let disturbed = blocking(move || {
            let disturbed = crowd.disturbed();
            (crowd, disturbed)
        });
        let (crowd, disturbed) = disturbed.await;
        lone.next_phase();
        let left = Instant::now();
        blocking(move || crowd.leave()).await;
        let ended = rooms_end(cluster, plan.idle_rooms).await;
        Self {
            arrival,
            disturbed,
            elections: self::terms(cluster).await.saturating_sub(terms),
            registrations_lost: registrations_lost(cluster).await - lost,
            end: ended.saturating_duration_since(left),
            lone: lone.finish(),
        }
    }

    /// Counts interrupted players and lost server registrations. Either makes the benchmark fail.
    pub fn faults(&self) -> usize {
        self.disturbed + self.registrations_lost
    }
}

impl fmt::Display for Round {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { arrival: Arrival { seated, refused, took }, disturbed, elections, registrations_lost, .. } = self;
        let (took, end) = (took.as_secs_f64(), self.end.as_secs_f64());
        write!(f, "{seated} seated in {took:.1} s ({refused} refused), {disturbed} disturbed, ")?;
        write!(
            f,
            "{elections} elections, {registrations_lost} registrations lost, all rooms ended after {end:.1} s; "
        )?;
        let lone: Vec<String> = self.lone.iter().map(ToString::to_string).collect();
        write!(f, "a lone join's p50 and p99: {}", lone.join(", "))
    }
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    tokio::task::spawn_blocking(work).await.expect("no panic")
}

/// Waits until only the idle rooms and the probe player's room remain. Returns the time at which the wait ended.
async fn rooms_end(cluster: &Cluster, idle_rooms: usize) -> Instant {
    let began = Instant::now();
    loop {
        let status = cluster.any().status().await;
        let rooms = status.ok().and_then(|status| status["rooms"]["total"].as_u64());
        let seen = Instant::now();
        if rooms.is_some_and(|rooms| rooms <= idle_rooms as u64 + 1) {
            return seen;
        }
        assert!(began.elapsed() < END_MAX, "{rooms:?} rooms are left although their players are gone");
        sleep(POLL_INTERVAL).await;
    }
}

async fn terms(cluster: &Cluster) -> usize {
    let status = cluster.any().status().await.expect("a status");
    usize::try_from(status["term"].as_u64().expect("a term")).expect("a small one")
}

/// How many registrations the servers have lost since they started.
async fn registrations_lost(cluster: &Cluster) -> usize {
    let mut lost = 0;
    for node in &cluster.nodes {
        let metrics = node.http("/metrics").await.expect("metrics");
        let mut lines = metrics.as_str().expect("text").lines();
        let count = lines.find_map(|line| line.strip_prefix("roomraft_registrations_lost_total "));
        lost += count.map_or(0, |count| count.parse::<usize>().expect("a number"));
    }
    lost
}
