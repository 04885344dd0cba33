//! The send queue from a room to one gateway, shared by all of that gateway's players in the room.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use quinn::SendStream;
use tokio::{sync::Notify, time::timeout};

use super::frame::{ACKNOWLEDGES_FROM, ToGateway, append};
use crate::{
    connection::{Pinger, SharedQueue, gathering},
    model::ServerId,
    protocol::Acknowledgement,
    room::Outgoing,
    util::lifo_slot,
};

/// Size limit of a gateway's send queue, unless the player count raises it. Gateways never stop reading, so an overflow
/// means a network failure.
const WAITING_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Queue capacity per player, in bytes. Raises the queue's size limit in large rooms, which may send each player a
/// different message at once.
const PLAYER_BYTES_MAX: usize = 256 * 1024;
/// How long an acknowledgement is delayed, so that it can be sent along with another frame.
const REPORT_PAUSE: Duration = Duration::from_millis(20);
/// Roughly how many bytes are written at once.
const BATCH_BYTES: usize = 64 * 1024;
/// Approximate memory overhead of a frame.
const FRAME_BYTES: usize = 64;

/// The send queue for a gateway, written by the players' connections and by the stream's handler.
#[derive(Debug, Default)]
pub(super) struct GatewayQueue {
    waiting: Mutex<Waiting>,
    changed: Notify,
}

/// The frames and acknowledgements queued for a gateway. Uses no I/O and no clock.
#[derive(Debug, Default)]
struct Waiting {
    frames: VecDeque<ToGateway>,
    bytes: usize,
    /// How many players the gateway has in the room.
    players: usize,
    /// Unsent reports: the number of each player's last handled message.
    handled: BTreeMap<u32, u64>,
    acknowledged: BTreeMap<u32, Acknowledgement>,
    /// Whether the last message may wait for those of other rooms.
    gathers: bool,
    is_closed: bool,
}

impl Waiting {
    /// Queues a message for one player. Consecutive clones of one message are merged into a single frame.
    fn add_message(&mut self, player: u32, message: Outgoing) -> bool {
        if self.is_closed {
            return false;
        }
        let is_same = |last: &&mut ToGateway| match last {
            ToGateway::Message { message: last, .. } => is_same(last, &message),
            _ => false,
        };
        if let Some(ToGateway::Message { players, .. }) = self.frames.back_mut().filter(is_same) {
            players.push(player);
            self.bytes += size_of::<u32>();
            return true;
        }
        let bytes = counted_bytes(&message);
        if !self.frames.is_empty() && self.bytes + bytes > WAITING_BYTES_MAX.max(self.players * PLAYER_BYTES_MAX) {
            self.close();
            return false;
        }
        self.bytes += bytes;
        self.frames.push_back(ToGateway::Message { players: vec![player], message });
        true
    }

    fn has_reports(&self) -> bool {
        !self.handled.is_empty() || !self.acknowledged.is_empty()
    }

    fn close(&mut self) {
        *self = Self { is_closed: true, ..Self::default() };
    }

    /// Encodes pending acknowledgements and then frames, until the batch is full.
    fn write(&mut self, buffer: &mut Vec<u8>) {
        if !self.handled.is_empty() {
            append(&ToGateway::Handled { counts: std::mem::take(&mut self.handled).into_iter().collect() }, buffer);
        }
        if !self.acknowledged.is_empty() {
            let players = std::mem::take(&mut self.acknowledged).into_iter().collect();
            append(&ToGateway::Acknowledged { players }, buffer);
        }
        while buffer.len() < BATCH_BYTES
            && let Some(frame) = self.frames.pop_front()
        {
            if let ToGateway::Message { players, message } = &frame {
                self.bytes -= counted_bytes(message) + (players.len() - 1) * size_of::<u32>();
            }
            append(&frame, buffer);
        }
    }
}

/// Returns how many bytes a message counts toward the queue's size limit. The result is capped at about half the limit,
/// so that one huge message does not overflow the queue.
fn counted_bytes(message: &Outgoing) -> usize {
    message.bytes().min(WAITING_BYTES_MAX / 2) + FRAME_BYTES
}

/// Compares two messages by pointer, not by content.
fn is_same(one: &Outgoing, other: &Outgoing) -> bool {
    match (one, other) {
        (Outgoing::Text(one), Outgoing::Text(other)) => Arc::ptr_eq(one, other),
        (Outgoing::Binary(one), Outgoing::Binary(other)) => std::ptr::eq(&raw const **one, &raw const **other),
        _ => false,
    }
}

/// One player's handle to the shared [`GatewayQueue`].
#[derive(Debug)]
pub(super) struct PlayerQueue {
    /// The frame version of the stream.
    pub(super) version: u32,
    pub(super) queue: Arc<GatewayQueue>,
    pub(super) gateway: ServerId,
    pub(super) player: u32,
    /// How many of the player's messages the room has handled.
    pub(super) handled: AtomicU64,
    pub(super) pong: Notify,
}

impl Pinger for PlayerQueue {
    fn ping(&self) -> BoxFuture<'_, ()> {
        let pong = self.pong.notified();
        self.queue.add(ToGateway::Ping { player: self.player });
        Box::pin(pong)
    }
}

impl SharedQueue for PlayerQueue {
    fn send(&self, message: Outgoing) -> bool {
        let sent = {
            let mut waiting = self.queue.waiting.lock();
            waiting.gathers = gathering::is_allowed();
            waiting.add_message(self.player, message)
        };
        self.queue.changed.notify_one();
        sent
    }

    fn gateway(&self) -> &ServerId {
        &self.gateway
    }

    fn report_handled(&self, number: u64) {
        let number = self.handled.fetch_max(number, Ordering::AcqRel).max(number);
        self.queue.report(|waiting| _ = waiting.handled.insert(self.player, number));
    }

    fn acknowledge(&self, acknowledgement: Acknowledgement) {
        if self.version >= ACKNOWLEDGES_FROM {
            self.queue.report(|waiting| waiting.acknowledged.entry(self.player).or_default().add(acknowledgement));
        }
    }
}

impl GatewayQueue {
    /// Sets how many players the gateway has in the room.
    pub(super) fn set_players(&self, players: usize) {
        self.waiting.lock().players = players;
    }

    fn report(&self, add: impl FnOnce(&mut Waiting)) {
        let mut waiting = self.waiting.lock();
        if !waiting.has_reports() {
            self.changed.notify_one();
        }
        add(&mut waiting);
    }

    /// Queues a control frame behind all earlier messages.
    pub(super) fn add(&self, frame: ToGateway) {
        let mut waiting = self.waiting.lock();
        if !waiting.is_closed {
            waiting.frames.push_back(frame);
            self.changed.notify_one();
        }
    }

    /// Drops all queued frames and rejects new ones.
    pub(super) fn close(&self) {
        self.waiting.lock().close();
        self.changed.notify_one();
    }

    /// Writes queued frames to the stream until a write fails or the queue is closed.
    pub(super) async fn write_to(&self, stream: &mut SendStream) {
        let mut buffer = Vec::new();
        loop {
            self.something_to_send().await;
            let gathers = {
                let mut waiting = self.waiting.lock();
                if waiting.is_closed {
                    return;
                }
                waiting.write(&mut buffer);
                std::mem::take(&mut waiting.gathers)
            };
            if stream.write_all(&buffer).await.is_err() {
                return;
            }
            if gathers {
                lifo_slot::defer_woken_task();
            }
            buffer.clear();
            buffer.shrink_to(BATCH_BYTES);
        }
    }

    async fn something_to_send(&self) {
        loop {
            let changed = self.changed.notified();
            let only_reports = {
                let waiting = self.waiting.lock();
                if waiting.is_closed || !waiting.frames.is_empty() {
                    return;
                }
                waiting.has_reports()
            };
            if !only_reports {
                changed.await;
            } else if timeout(REPORT_PAUSE, changed).await.is_err() {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(text: &str) -> Outgoing {
        Outgoing::Text(text.into())
    }

    #[test]
    fn broadcast_to_several_players_is_queued_as_one_frame() {
        let mut waiting = Waiting::default();
        let all = text("all");
        let binary = Outgoing::Binary(vec![1].into());
        for message in [&all, &binary] {
            for player in 1..=3 {
                assert!(waiting.add_message(player, message.clone()));
            }
        }
        assert!(waiting.add_message(1, text("all")), "an equal text is another message");
        let players = waiting.frames.iter().map(|frame| match frame {
            ToGateway::Message { players, .. } => players.len(),
            _ => 0,
        });
        assert_eq!(players.collect::<Vec<_>>(), [3, 3, 1]);
    }

    #[test]
    fn overflow_closes_and_clears_the_queue() {
        let mut waiting = Waiting::default();
        let half = "x".repeat(WAITING_BYTES_MAX / 2);
        assert!(waiting.add_message(1, text(&half)));
        assert!(!waiting.add_message(1, text(&half)), "the frames themselves take memory too");
        assert!(!waiting.add_message(2, text("small")));
        assert!(waiting.frames.is_empty() && waiting.bytes == 0);
    }

    #[test]
    fn one_oversized_message_does_not_overflow_queue() {
        let mut waiting = Waiting::default();
        for message in ["before", &"x".repeat(WAITING_BYTES_MAX + 1), "after"] {
            assert!(waiting.add_message(1, text(message)));
        }
    }

    #[test]
    fn queue_limit_grows_with_player_count() {
        let mut waiting = Waiting { players: 400, ..Waiting::default() };
        assert!((0..400).all(|player| waiting.add_message(player, text(&"x".repeat(50_000)))));
    }

    #[test]
    fn writing_frees_queue_capacity() {
        let mut waiting = Waiting::default();
        let all = text(&"x".repeat(BATCH_BYTES));
        let mut buffer = Vec::new();
        waiting.handled.insert(7, 3);
        for player in 1..=3 {
            waiting.add_message(player, all.clone());
        }
        waiting.add_message(1, text("later"));
        waiting.write(&mut buffer);
        assert_eq!(waiting.frames.len(), 1, "the next batch");
        waiting.write(&mut buffer);
        buffer.clear();
        waiting.write(&mut buffer);
        assert_eq!((waiting.bytes, waiting.frames.len(), waiting.handled.len()), (0, 0, 0));
    }
}
