//! Distinguishes a slow connection from a dead one while a large message is in transit.
//!
//! Pings, pongs and heartbeats queue up behind a large message, so both sides appear silent. During an upload, the
//! gateway sees the bytes arrive. During a download, socket buffers and proxies hide the progress, so the gateway
//! extends its timeout according to the message size. A browser sees no progress in either direction, so the gateway
//! sends `$busy` to keep the browser from timing out.

use std::{
    future::poll_fn,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    task::Poll,
    time::Duration,
};

use futures_util::{Stream, StreamExt};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::time::Instant;
use tokio_tungstenite::tungstenite::{self, Message};

use crate::{
    protocol::message,
    room::{Connection, Outgoing},
};

/// Minimum size of a message that extends the silence timeout. Smaller messages do not, so that ordinary traffic does
/// not delay the detection of a dead connection.
const LARGE_BYTES: usize = 16 * 1024;
/// The slowest supported download speed, in bytes per ping interval. Equals 64 kbit/s at the default interval.
const BYTES_PER_PING_INTERVAL: u32 = 80_000;
/// A backlog of large downloads extends the silence timeout by at most the time needed to transfer this many bytes. A
/// single write that is larger than this limit still gets its full transfer time.
const BACKLOG_BYTES_MAX: usize = 2 * 1024 * 1024;
/// How often the progress of an upload is reported.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// Tracks one connection's large uploads and downloads, which extend its silence timeout.
pub(in crate::gateway) struct Transfers {
    ping_interval: Duration,
    /// Whether bytes have arrived since the stream was last polled.
    has_read: AtomicBool,
    downloads: Mutex<Downloads>,
    connection: OnceLock<Connection>,
}

struct Downloads {
    /// When all large messages will have arrived at the slowest supported speed.
    deadline: Instant,
    /// The value of `deadline` when the oldest unanswered ping was sent. Data sent after a ping cannot delay the pong.
    at_ping: Option<Instant>,
    bytes_since_ping: usize,
}

impl Transfers {
    pub(in crate::gateway) fn new(ping_interval: Duration) -> Self {
        Self {
            ping_interval,
            has_read: AtomicBool::new(false),
            downloads: Mutex::new(Downloads { deadline: Instant::now(), at_ping: None, bytes_since_ping: 0 }),
            connection: OnceLock::new(),
        }
    }

    /// Sets the connection that receives `$busy` messages. This is a separate step because the socket is created first.
    pub(in crate::gateway) fn attach(&self, connection: &Connection) {
        self.connection.get_or_init(|| connection.clone());
    }

    /// Returns the `$busy` packet to send before a large message. Only clients that support compact state updates
    /// receive the packet, because simpler clients may mistake it for a response.
    pub(in crate::gateway) fn announcement(&self, message: &Outgoing) -> Option<Outgoing> {
        let bytes = message.bytes();
        (bytes >= LARGE_BYTES && self.connection.get()?.reads_compact()).then(|| busy(json!({ "bytes": bytes })))
    }

    pub(super) fn record_read(&self) {
        self.has_read.store(true, Ordering::Relaxed);
    }

    pub(in crate::gateway) fn record_write(&self, bytes: usize) {
        if bytes >= LARGE_BYTES {
            let now = Instant::now();
            let mut downloads = self.downloads.lock();
            let backlog = downloads.deadline.saturating_duration_since(now) + self.download_time(bytes);
            let backlog = backlog.min(self.download_time(bytes.max(BACKLOG_BYTES_MAX)));
            downloads.deadline = downloads.deadline.max(now + backlog);
            downloads.bytes_since_ping = downloads.bytes_since_ping.saturating_add(bytes);
        }
    }

    /// Builds the next periodic ping. The payload is normally empty, but is `again` while an earlier ping is
    /// unanswered. A pong echoes the payload, so an empty pong always answers the oldest unanswered ping.
    pub(in crate::gateway) fn ping(&self) -> Message {
        let mut downloads = self.downloads.lock();
        if downloads.at_ping.is_some() {
            return Message::Ping("again".into());
        }
        downloads.at_ping = Some(downloads.deadline);
        downloads.bytes_since_ping = 0;
        Message::Ping(Vec::new().into())
    }

    /// Records an empty pong, which confirms that the player has received all data sent before the matching ping.
    fn record_pong(&self) {
        let mut downloads = self.downloads.lock();
        if downloads.at_ping.take().is_some() {
            let rest = self.download_time(downloads.bytes_since_ping);
            downloads.deadline = downloads.deadline.min(Instant::now() + rest);
        }
    }

    /// When all large messages will have arrived at the slowest supported speed.
    pub(in crate::gateway) fn downloads_end(&self) -> Instant {
        self.downloads.lock().deadline
    }

    /// When the connection counts as dead, if nothing arrives after `last_heard`.
    pub(in crate::gateway) fn silence_deadline(&self, last_heard: Instant) -> Instant {
        let downloads = self.downloads.lock();
        last_heard.max(downloads.at_ping.unwrap_or(downloads.deadline)) + self.ping_interval.mul_f32(2.5)
    }

    fn download_time(&self, bytes: usize) -> Duration {
        (self.ping_interval / BYTES_PER_PING_INTERVAL).saturating_mul(u32::try_from(bytes).unwrap_or(u32::MAX))
    }
}

/// The stream of messages from a player, with tracking of upload progress.
pub(in crate::gateway) struct Incoming<S> {
    pub(in crate::gateway) stream: S,
    pub(in crate::gateway) transfers: Arc<Transfers>,
}

impl<S: Stream<Item = tungstenite::Result<Message>> + Unpin> Incoming<S> {
    /// Reads the next message. During a slow upload, sends `$busy` and calls `on_progress` once a second.
    pub(in crate::gateway) async fn next(
        &mut self,
        on_progress: impl Fn(Instant),
    ) -> Option<tungstenite::Result<Message>> {
        let mut reported = None;
        poll_fn(move |context| {
            let polled = self.stream.poll_next_unpin(context);
            if matches!(&polled, Poll::Ready(Some(Ok(Message::Pong(payload)))) if payload.is_empty()) {
                self.transfers.record_pong();
            }
            if self.transfers.has_read.swap(false, Ordering::Relaxed) && polled.is_pending() {
                let now = Instant::now();
                if now - *reported.get_or_insert(now) >= PROGRESS_INTERVAL.min(self.transfers.ping_interval) {
                    reported = Some(now);
                    on_progress(now);
                    if let Some(connection) = self.transfers.connection.get() {
                        connection.send(busy(json!({ "receiving": true })));
                    }
                }
            }
            polled
        })
        .await
    }
}

/// Builds `$busy`, a keepalive that acknowledges no messages.
pub(super) fn busy(data: Value) -> Outgoing {
    Outgoing::message(message::BUSY, data)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn pong_timeout_is_extended_only_by_data_sent_before_the_ping() {
        let transfers = Transfers::new(Duration::from_secs(10));
        let now = Instant::now();
        let seconds = || (transfers.silence_deadline(now) - now).as_secs();
        transfers.record_write(400_000);
        transfers.ping();
        transfers.record_write(80_000);
        assert_eq!(seconds(), 25 + 50);
        transfers.record_pong();
        assert_eq!(seconds(), 25 + 10);
    }
}
