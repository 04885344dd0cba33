//! Decides when to send a heartbeat, and tells a dead connection from a slow one.
//!
//! A heartbeat queues behind a large message. So the server announces those that it sends, and reports progress while
//! it receives one.

use std::{collections::VecDeque, time::Duration};

const SILENT_SECONDS: usize = 3;
/// The slowest supported download.
const DOWNLOAD_BYTES_PER_SECOND: usize = 8 * 1024;
/// The slowest supported upload without progress reports: to an older server, or through a proxy that buffers.
const UPLOAD_BYTES_PER_SECOND: usize = 32 * 1024;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Wait,
    Send,
    Silent,
}

#[derive(Debug)]
struct Unanswered {
    sent_at: Duration,
    /// How many messages were sent before it.
    sent_count: usize,
    upload_seconds: usize,
}

#[derive(Debug, Default)]
pub(super) struct Heartbeat {
    /// How many times the timeout is doubled.
    pub(super) doublings: u32,
    /// The last round trip.
    pub(super) ping: Option<Duration>,
    /// Seconds since the last heartbeat or sign of progress.
    pub(super) age: usize,
    unanswered: VecDeque<Unanswered>,
    /// Whether nothing has arrived since the last tick or heartbeat.
    is_quiet: bool,
    /// How much longer the announced message may take.
    download_seconds: usize,
}

impl Heartbeat {
    /// Whether a large message is under way, in either direction.
    pub(super) fn is_transferring(&self) -> bool {
        self.download_seconds > 0 || self.unanswered.front().is_some_and(|first| first.upload_seconds > self.age)
    }

    /// Called once a second. The reply to a heartbeat confirms the messages before it.
    pub(super) fn tick(&mut self, has_unconfirmed: bool) -> Verdict {
        if self.download_seconds > 0 {
            self.download_seconds -= 1;
            // The server's pings queue behind the message too, so it gets no pongs.
            return Verdict::Send;
        }
        self.age += 1;
        if let Some(first) = self.unanswered.front() {
            if self.age < (SILENT_SECONDS << self.doublings) + first.upload_seconds {
                return Verdict::Wait;
            }
            if self.is_quiet {
                return Verdict::Silent;
            }
            // The server drops heartbeats above its rate limit.
            self.unanswered.clear();
        }
        if self.is_quiet || has_unconfirmed || self.ping.is_none() {
            return Verdict::Send;
        }
        self.is_quiet = true;
        Verdict::Wait
    }

    pub(super) fn on_sent(&mut self, now: Duration, sent_count: usize, unconfirmed_bytes: usize) {
        let upload_seconds = unconfirmed_bytes / UPLOAD_BYTES_PER_SECOND;
        self.unanswered.push_back(Unanswered { sent_at: now, sent_count, upload_seconds });
        (self.age, self.is_quiet) = (0, true);
    }

    pub(super) fn on_packet(&mut self) {
        (self.is_quiet, self.download_seconds) = (false, 0);
    }

    pub(super) fn on_busy(&mut self, announced_bytes: usize, is_receiving: bool) {
        self.download_seconds = announced_bytes.div_ceil(DOWNLOAD_BYTES_PER_SECOND);
        if is_receiving {
            (self.age, self.is_quiet) = (0, true);
        }
    }

    /// Returns how many messages the reply confirms, counted from the connection's first.
    pub(super) fn on_reply(&mut self, now: Duration) -> usize {
        let Some(answered) = self.unanswered.pop_front() else { return 0 };
        self.ping = Some(now.saturating_sub(answered.sent_at));
        answered.sent_count
    }
}
