//! Tests fetching copies from a slow, stalled or dead standby. Each server has its own runtime and loopback socket.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::join_all;
use quinn::{RecvStream, SendStream, VarInt};
use tokio::{
    runtime::{Builder, Runtime},
    time::{Instant, sleep, timeout},
};

use super::outbox::Outbox;
use crate::{
    adapter::{DistributedAdapter, MemoryAdapter},
    host::{
        Standby,
        standby::{NewCopy, SnapshotId},
    },
    model::{Epoch, RoomEpoch, RoomId},
    partners::{
        Kind, Partners, stream,
        tests::{PATIENCE, chosen, start, start_with},
    },
    quic::{Hello, StreamHandler},
};

const STORED: SnapshotId = SnapshotId { version: 3, timestamp: 1_000 };
/// Duration of an injected delay or stall. Exceeds the connection's idle timeout.
const LONG: Duration = Duration::from_secs(2);

/// The fault injected into the first request for copies.
#[derive(Clone, Copy)]
enum Trouble {
    /// The response is delayed, but the connection stays alive.
    Delay,
    /// The standby's only thread is blocked.
    Stall,
    /// The response is lost.
    LostAnswer,
}

struct Troubled {
    partners: Partners,
    trouble: Trouble,
    requests: AtomicUsize,
}

#[async_trait]
impl StreamHandler for Troubled {
    async fn handle(&self, from: Hello, mut send: SendStream, mut receive: RecvStream) {
        let Some(kind) = stream::read(&mut receive).await.ok().flatten().and_then(Kind::from_number) else { return };
        if kind == Kind::Fetch && self.requests.fetch_add(1, Ordering::Relaxed) == 0 {
            match self.trouble {
                Trouble::Delay => sleep(LONG).await,
                Trouble::Stall => std::thread::sleep(LONG),
                Trouble::LostAnswer => send.reset(VarInt::from_u32(0)).unwrap(),
            }
        }
        self.partners.serve(kind, from, send, receive).await;
    }
}

struct Pair {
    adapter: Arc<MemoryAdapter>,
    taker: Partners,
    standby: Partners,
    takers_runtime: Runtime,
    standbys_runtime: Runtime,
}

fn rooms() -> impl Iterator<Item = (RoomId, Bytes)> {
    (0..200).map(|number| (format!("room-{number}").parse().unwrap(), format!("{number:5000}").into()))
}

impl Pair {
    /// Starts a standby that holds copies of all [`rooms`], and a second server that will fetch them. No owner has to
    /// die first, because a newly started server always queries its own partners.
    fn new(trouble: Trouble) -> Self {
        let runtime = || Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let takers_runtime = runtime();
        let standbys_runtime = runtime();
        let adapter = takers_runtime.block_on(async { Arc::new(MemoryAdapter::default()) });
        let troubled = |partners| Troubled { partners, trouble, requests: AtomicUsize::new(0) };
        let standby = standbys_runtime.block_on(start_with("standby", &adapter, troubled));
        let taker = takers_runtime.block_on(start("taker", &adapter));
        takers_runtime.block_on(chosen(&taker, &["standby"]));

        let mut outbox = Outbox::default();
        let now = Instant::now();
        for (room_id, content) in rooms() {
            let copy = NewCopy { follows: vec![STORED], content, changed_at: now };
            outbox.put(&RoomEpoch { room_id, epoch: Epoch(1) }, copy);
        }
        while let Some(batch) = outbox.next_batch(now) {
            let mut store = standby.inner.copies.store.lock();
            let source = store.new_source();
            assert_eq!(store.apply(source, batch.encode().updates, now), []);
        }
        Self { adapter, taker, standby, takers_runtime, standbys_runtime }
    }
}

/// Fetches all copies, and returns how many are correct.
async fn take_over(taker: &Partners) -> usize {
    let fetch = async |(room_id, content)| taker.inner.copies.fetch(&room_id, STORED).await == Some(content);
    timeout(PATIENCE, join_all(rooms().map(fetch))).await.unwrap().into_iter().filter(|is_right| *is_right).count()
}

fn assert_no_copy_is_lost(trouble: Trouble) {
    let pair = Pair::new(trouble);
    assert_eq!(pair.takers_runtime.block_on(take_over(&pair.taker)), rooms().count());
}

#[test]
fn fetch_waits_for_a_slow_standby() {
    assert_no_copy_is_lost(Trouble::Delay);
}

#[test]
fn fetch_retries_after_the_standby_stalls() {
    assert_no_copy_is_lost(Trouble::Stall);
}

#[test]
fn copies_are_deleted_only_after_delivery() {
    let pair = Pair::new(Trouble::LostAnswer);
    pair.takers_runtime.block_on(async {
        assert_eq!(take_over(&pair.taker).await, rooms().count());
        let deleted = async {
            while pair.standby.inner.copies.store.lock().bytes() > 0 {
                sleep(Duration::from_millis(10)).await;
            }
        };
        timeout(PATIENCE, deleted).await.expect("the standby deletes them");
    });
}

#[test]
fn fetch_stops_when_dead_standby_is_unregistered() {
    let Pair { adapter, taker, standby, takers_runtime, standbys_runtime } = Pair::new(Trouble::Delay);
    let server_id = standby.inner.manager.options().server_id.clone();
    // Simulate a crash: without its runtime, the standby cannot notify its peers.
    standbys_runtime.shutdown_timeout(PATIENCE);
    takers_runtime.block_on(async {
        let server = adapter.server(&server_id).await.unwrap().unwrap();
        let mut taking_over = std::pin::pin!(take_over(&taker));
        timeout(Duration::from_millis(300), &mut taking_over).await.expect_err("it may be only busy");
        adapter.unregister_server(&server.server_epoch()).await.unwrap();
        // If the standby were still registered, the retries would take another 4.7 s.
        assert_eq!(timeout(Duration::from_secs(4), taking_over).await, Ok(0));
    });
}

#[test]
fn fetch_gives_up_on_an_unreachable_standby() {
    let Pair { taker, standby, takers_runtime, .. } = &Pair::new(Trouble::Delay);
    takers_runtime.block_on(async {
        standby.inner.endpoint.close().await;
        assert_eq!(take_over(taker).await, 0);
    });
}
