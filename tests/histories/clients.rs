//! Clients that call all nodes, and the recorder of their history.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};
use tokio::time::{Instant, sleep, timeout};

use crate::{
    cluster::Cluster,
    history::{Answer, Call, Object, Request},
};

/// How long a client waits for an answer before its next call. Late answers are still recorded.
const PATIENCE: Duration = Duration::from_millis(300);
/// Clients switch to a new lock and room at this interval, which keeps each history short enough to check.
const GENERATION: Duration = Duration::from_secs(4);
/// The lock TTLs that clients choose from.
const LOCK_TIMES_MS: [u64; 3] = [60, 300, 2500];
/// Number of distinct seats that clients request. Exceeds a room's capacity.
const SEATS_ASKED: u32 = 7;

/// Number of rooms needed for a run of length `time`.
pub fn rooms_needed(time: Duration) -> u32 {
    generation(time) + 1
}

fn generation(elapsed: Duration) -> u32 {
    u32::try_from(elapsed.as_millis() / GENERATION.as_millis()).expect("a short history")
}

/// Records all calls and their answers.
pub struct Recorder {
    cluster: Arc<Cluster>,
    start: Instant,
    record: Mutex<Record>,
}

#[derive(Default)]
struct Record {
    /// All recorded calls, indexed by call number.
    calls: Vec<Call>,
    /// The newest token of each lock.
    tokens: BTreeMap<Object, u64>,
}

impl Recorder {
    pub fn new(cluster: Arc<Cluster>) -> Self {
        Self { cluster, start: Instant::now(), record: Mutex::default() }
    }

    pub fn elapsed(&self) -> Duration {
        self.start.elapsed()
    }

    /// Returns the calls recorded so far. A call without an answer has an unknown outcome.
    pub fn calls(&self) -> Vec<Call> {
        self.record.lock().calls.clone()
    }

    /// Makes a call and waits up to `patience` for its answer.
    pub async fn call(
        self: &Arc<Self>,
        node: usize,
        object: Object,
        request: Request,
        patience: Duration,
    ) -> Option<Answer> {
        let (call, answered) = {
            let mut record = self.record.lock();
            let number = u32::try_from(record.calls.len()).expect("a short history");
            let call = Call { number, node, object, request, begin_us: self.since_start(Instant::now()), answer: None };
            let answered = self.cluster.nodes[node].call(&call)?;
            record.calls.push(call.clone());
            (call, answered)
        };
        let recorder = Arc::clone(self);
        let ending = tokio::spawn(async move {
            let (end, answer) = answered.await.ok()?;
            recorder.end(&call, end, answer.clone()?);
            answer
        });
        timeout(patience, ending).await.ok()?.expect("recording does not panic")
    }

    fn end(&self, call: &Call, end: Instant, answer: Answer) {
        let mut record = self.record.lock();
        if let Answer::Acquired { token } = answer {
            record.tokens.insert(call.object, token);
        }
        record.calls[call.number as usize].answer = Some((self.since_start(end), answer));
    }

    fn since_start(&self, time: Instant) -> u64 {
        u64::try_from((time - self.start).as_micros()).expect("a short history")
    }

    fn choose(&self, random: &mut StdRng) -> (Object, Request) {
        let elapsed = self.elapsed();
        let number = generation(elapsed);
        match random.random_range(0..3) {
            0 => (Object::Lock(number), self.lock_request(random, Object::Lock(number))),
            1 => (Object::Snapshot(number), snapshot_request(random, elapsed)),
            _ => (Object::Seats(number), seats_request(random)),
        }
    }

    fn lock_request(&self, random: &mut StdRng, lock: Object) -> Request {
        let ttl_ms = *LOCK_TIMES_MS.choose(random).expect("some");
        match (self.record.lock().tokens.get(&lock), random.random_range(0..20)) {
            // Extend and release rarely, so that most locks expire.
            (Some(token), 0) => Request::Extend { token: *token, ttl_ms },
            (Some(token), 1) => Request::Release { token: *token },
            _ => Request::Acquire { ttl_ms },
        }
    }
}

/// Picks a snapshot request. Versions grow over time, with occasional duplicates.
fn snapshot_request(random: &mut StdRng, elapsed: Duration) -> Request {
    match random.random_range(0..20) {
        0 => Request::Delete,
        1..10 => {
            let version = u64::try_from(elapsed.as_millis() / 10).expect("a short history");
            Request::Save { version: version + random.random_range(0..3) }
        }
        _ => Request::Load,
    }
}

fn seats_request(random: &mut StdRng) -> Request {
    let seat = random.random_range(0..SEATS_ASKED);
    match random.random_range(0..10) {
        0..4 => Request::Reserve { seat, joined: random.random() },
        4..6 => Request::Join { seat },
        6..9 => Request::Leave { seat },
        _ => Request::Count,
    }
}

/// Runs one client, which makes random calls in sequence for `time`.
pub async fn run_client(recorder: Arc<Recorder>, seed: u64, time: Duration) {
    let mut random = StdRng::seed_from_u64(seed);
    while recorder.elapsed() < time {
        let (object, request) = recorder.choose(&mut random);
        let node = random.random_range(0..recorder.cluster.nodes.len());
        recorder.call(node, object, request, PATIENCE).await;
        // Leave CPU time for the nodes.
        sleep(Duration::from_millis(random.random_range(0..10))).await;
    }
}
