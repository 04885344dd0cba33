//! Queue of seats that players have left; written to the registry in batches.
//!
//! A seat release is the only registry write that may be delayed, so the releases of all rooms are collected briefly
//! and written together. Each release includes its seat id, so writing it twice is harmless. The queue is flushed
//! before any response that reports a seat as free.

use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use tokio::{
    sync::{mpsc, oneshot, watch},
    time::Instant,
};

use crate::{
    adapter::DistributedAdapter,
    model::{RoomId, SeatId, SeatRelease, ServerEpoch},
    util::task::until,
};

/// How long seat releases are collected before they are written to the registry.
const GATHER: Duration = Duration::from_millis(50);
/// Retry delay after a failed write.
const RETRY: Duration = Duration::from_millis(500);
/// Maximum number of seat releases per registry write. Consensus is blocked while a batch is applied.
const BATCH_MAX: usize = 512;

#[derive(Debug)]
enum Order {
    Release(SeatRelease),
    Cancel(SeatId, oneshot::Sender<bool>),
    Flush(oneshot::Sender<()>),
}

/// Queues the seat releases of all rooms. Cheap to clone; the writer task ends when the last clone is dropped.
#[derive(Debug, Clone)]
pub(crate) struct SeatReleases {
    orders: mpsc::UnboundedSender<Order>,
}

impl SeatReleases {
    /// Creates the queue of seats to free, and its writer. `server` identifies this server in the registry writes.
    pub(crate) fn new(
        adapter: Arc<dyn DistributedAdapter>,
        server: watch::Receiver<Option<ServerEpoch>>,
    ) -> (Self, ReleaseWriter) {
        let (orders, received) = mpsc::unbounded_channel();
        (Self { orders }, ReleaseWriter { adapter, server, received, queue: Queue::default(), due: None })
    }

    /// Frees a seat after `away_ms`; until then its player can come back.
    pub(crate) fn release(&self, room_id: RoomId, seat_id: SeatId, away_ms: u64) {
        let _ = self.orders.send(Order::Release(SeatRelease { room_id, seat_id, away_ms }));
    }

    /// Keeps the seat of a reconnecting player: cancels the queued seat release and waits for any registry write in
    /// flight. If the player has left permanently, cancels nothing and returns `false`.
    pub(crate) async fn cancel(&self, seat_id: SeatId) -> bool {
        self.order(|done| Order::Cancel(seat_id, done)).await.unwrap_or(false)
    }

    /// Writes the queued releases; returns after one attempt, even if it fails.
    pub(crate) async fn flush(&self) {
        // A missing reply means that the writer task has stopped, so there is nothing to wait for.
        let _ = self.order(Order::Flush).await;
    }

    async fn order<T: Send>(&self, order: impl FnOnce(oneshot::Sender<T>) -> Order + Send) -> Option<T> {
        let (done, answer) = oneshot::channel();
        self.orders.send(order(done)).ok()?;
        answer.await.ok()
    }
}

/// The seat releases that are not yet written to the registry, oldest first.
#[derive(Debug, Default)]
struct Queue {
    /// The queued seat releases, by sequence number. If a seat is queued again, the new entry replaces the old entry
    /// and keeps its position.
    releases: BTreeMap<u64, SeatRelease>,
    numbers: HashMap<SeatId, u64>,
    next: u64,
    /// Pending flushes. Each completes when all releases with a lower sequence number are written.
    flushes: VecDeque<(u64, oneshot::Sender<()>)>,
}

impl Queue {
    fn put(&mut self, release: SeatRelease) {
        let number = *self.numbers.entry(release.seat_id).or_insert(self.next);
        self.next = self.next.max(number + 1);
        self.releases.insert(number, release);
    }

    /// Cancels a seat's queued release. Returns `false`, without cancelling, if the player has left permanently.
    fn cancel(&mut self, seat_id: SeatId) -> bool {
        let Some(number) = self.numbers.get(&seat_id) else { return true };
        if self.releases.get(number).is_some_and(|release| release.away_ms == 0) {
            return false;
        }
        self.remove(seat_id);
        true
    }

    fn remove(&mut self, seat_id: SeatId) {
        if let Some(number) = self.numbers.remove(&seat_id) {
            self.releases.remove(&number);
        }
    }

    fn oldest(&self) -> Vec<SeatRelease> {
        self.releases.values().take(BATCH_MAX).cloned().collect()
    }

    fn clear(&mut self) {
        self.releases.clear();
        self.numbers.clear();
    }

    /// Completes the flushes whose releases are written.
    fn answer_flushed(&mut self) {
        let oldest = self.releases.first_key_value().map_or(u64::MAX, |(number, _)| *number);
        while self.flushes.front().is_some_and(|(before, _)| *before <= oldest)
            && let Some((_, done)) = self.flushes.pop_front()
        {
            // The caller may have stopped waiting.
            let _ = done.send(());
        }
    }

    /// Completes all flushes after a failed write.
    fn answer_all(&mut self) {
        for (_, done) in self.flushes.drain(..) {
            let _ = done.send(());
        }
    }
}

/// Writes the queued releases to the registry, one batch at a time.
pub(crate) struct ReleaseWriter {
    adapter: Arc<dyn DistributedAdapter>,
    server: watch::Receiver<Option<ServerEpoch>>,
    received: mpsc::UnboundedReceiver<Order>,
    queue: Queue,
    /// When the next batch is written.
    due: Option<Instant>,
}

impl ReleaseWriter {
    /// Runs until the last [`SeatReleases`] is dropped.
    pub(crate) async fn run(mut self) {
        loop {
            tokio::select! {
                order = self.received.recv() => match order {
                    Some(order) => self.take(order),
                    None => return self.write_rest().await,
                },
                () = until(self.due) => {}
            }
            self.adapter.gather_writes().await;
            // Drain the channel, so that flushes from many rooms share one write.
            while let Ok(order) = self.received.try_recv() {
                self.take(order);
            }
            if self.due.is_some_and(|due| due <= Instant::now()) {
                self.write_batch().await;
            }
        }
    }

    fn take(&mut self, order: Order) {
        match order {
            Order::Release(release) => {
                self.queue.put(release);
                self.due.get_or_insert_with(|| Instant::now() + GATHER);
            }
            Order::Cancel(seat_id, done) => {
                // The caller may have stopped waiting.
                let _ = done.send(self.queue.cancel(seat_id));
            }
            Order::Flush(done) => {
                self.queue.flushes.push_back((self.queue.next, done));
                self.due = Some(Instant::now());
            }
        }
    }

    /// Writes the oldest batch of releases, and schedules the next write if any remain.
    async fn write_batch(&mut self) {
        self.due = None;
        let server = self.server.borrow().clone();
        let batch = self.queue.oldest();
        let mut skipped = Vec::new();
        match server {
            // This server is not registered, so the registry frees the seats of its rooms automatically.
            None => self.queue.clear(),
            Some(server) if !batch.is_empty() => {
                match self.adapter.release_reachable(&server, &batch).await {
                    Err(error) if error.is_temporary() => {
                        self.due = Some(Instant::now() + RETRY);
                        return self.queue.answer_all();
                    }
                    Err(error) => tracing::debug!(%error, "seats were not released: their rooms are no longer here"),
                    Ok(rest) => skipped = rest,
                }
                for release in batch {
                    self.queue.remove(release.seat_id);
                }
            }
            Some(_) => {}
        }
        self.queue.answer_flushed();
        // The releases of a stalled shard go to the end of the queue, where they block no others.
        let pause = if skipped.is_empty() || !self.queue.flushes.is_empty() { Duration::ZERO } else { GATHER };
        for release in skipped {
            self.queue.put(release);
        }
        self.due = (!self.queue.releases.is_empty()).then(|| Instant::now() + pause);
    }

    /// Writes the remaining releases; stops if a write fails.
    async fn write_rest(&mut self) {
        self.due = Some(Instant::now());
        while self.due.is_some_and(|due| due <= Instant::now()) {
            self.write_batch().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn release(seat_id: SeatId, away_ms: u64) -> SeatRelease {
        SeatRelease { room_id: RoomId::new("arena-1").expect("a valid id"), seat_id, away_ms }
    }

    #[test]
    fn flush_completes_once_all_previously_queued_seats_are_freed() {
        let mut queue = Queue::default();
        let [first, second, third] = [(); 3].map(|()| SeatId::random());
        queue.put(release(first, 0));
        queue.put(release(second, 5));
        let (done, mut flushed) = oneshot::channel();
        queue.flushes.push_back((queue.next, done));
        queue.put(release(third, 0));
        queue.put(release(second, 0));
        assert_eq!(queue.oldest(), [release(first, 0), release(second, 0), release(third, 0)], "the newest per seat");
        queue.remove(first);
        queue.answer_flushed();
        assert!(flushed.try_recv().is_err(), "one is left");
        queue.remove(second);
        queue.answer_flushed();
        flushed.try_recv().expect("later ones do not count");
    }

    #[test]
    fn seat_release_can_be_cancelled_only_if_the_player_is_away() {
        let mut queue = Queue::default();
        let [away, gone] = [(); 2].map(|()| SeatId::random());
        queue.put(release(away, 5));
        queue.put(release(gone, 0));
        assert!(queue.cancel(away) && queue.cancel(away) && !queue.cancel(gone));
        assert_eq!(queue.oldest(), [release(gone, 0)]);
    }
}
