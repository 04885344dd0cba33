//! Decides when to send a heartbeat, and tells a dead connection from a slow one.
//!
//! A heartbeat queues behind a large message. So the server announces those that it sends, and reports progress while
//! it receives one.

use std::{collections::VecDeque, time::Duration};

const SILENT_SECONDS: usize = 3;
/// Within the promised 5 s, also if ticks are late.
const PERIOD_SECONDS: usize = 4;
/// The slowest supported download.
const DOWNLOAD_BYTES_PER_SECOND: usize = 8 * 1024;
/// The slowest supported upload without progress reports, as through a proxy that buffers.
const UPLOAD_BYTES_PER_SECOND: usize = 32 * 1024;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Wait,
    Send(Kind),
    Silent,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// Starts a deadline.
    Check,
    /// Only keeps the ping current.
    Periodic,
}

#[derive(Debug, Clone, Copy)]
struct Unanswered {
    number: i64,
    kind: Kind,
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
    /// That of the last check that met its deadline.
    pub(super) clock_ping: Option<Duration>,
    /// Seconds since the last check or sign of progress.
    pub(super) age: usize,
    /// The checks whose deadline runs.
    pending: VecDeque<Unanswered>,
    /// All heartbeats whose echo may still come.
    unanswered: Vec<Unanswered>,
    last_number: i64,
    seconds_since_sent: usize,
    /// How many messages need no further check.
    checked_count: usize,
    /// Whether nothing has arrived since the last tick or check.
    is_quiet: bool,
    /// How much longer the announced message may take.
    download_seconds: usize,
}

impl Heartbeat {
    /// Whether a large message is under way, in either direction.
    pub(super) fn is_transferring(&self) -> bool {
        self.download_seconds > 0 || self.pending.front().is_some_and(|first| first.upload_seconds > self.age)
    }

    /// Called once a second, with the number of the newest message that no echo has confirmed, or 0.
    pub(super) fn tick(&mut self, last_unconfirmed: usize) -> Verdict {
        if self.download_seconds > 0 {
            self.download_seconds -= 1;
            // The server's pings queue behind the message too, so it gets no pongs.
            return Verdict::Send(Kind::Check);
        }
        self.age += 1;
        self.seconds_since_sent += 1;
        let is_periodic_due = self.seconds_since_sent >= PERIOD_SECONDS;
        let without_check = if is_periodic_due { Verdict::Send(Kind::Periodic) } else { Verdict::Wait };
        if let Some(first) = self.pending.front() {
            if self.age < (SILENT_SECONDS << self.doublings) + first.upload_seconds {
                return without_check;
            }
            if self.is_quiet {
                return Verdict::Silent;
            }
            // The server drops heartbeats above its rate limit.
            self.pending.clear();
        }
        if self.is_quiet || last_unconfirmed > self.checked_count || self.ping.is_none() {
            return Verdict::Send(Kind::Check);
        }
        self.is_quiet = true;
        without_check
    }

    /// Returns the heartbeat's number.
    pub(super) fn on_sent(&mut self, kind: Kind, now: Duration, sent_count: usize, unconfirmed_bytes: usize) -> i64 {
        self.last_number += 1;
        let upload_seconds = unconfirmed_bytes / UPLOAD_BYTES_PER_SECOND;
        let sent = Unanswered { number: self.last_number, kind, sent_at: now, sent_count, upload_seconds };
        self.unanswered.push(sent);
        self.seconds_since_sent = 0;
        if kind == Kind::Check {
            self.pending.push_back(sent);
            self.restart();
        }
        sent.number
    }

    /// Called for each packet except an echo.
    pub(super) fn on_packet(&mut self) {
        self.is_quiet = false;
        self.download_seconds = 0;
    }

    pub(super) fn on_busy(&mut self, announced_bytes: usize, is_receiving: bool) {
        self.download_seconds = announced_bytes.div_ceil(DOWNLOAD_BYTES_PER_SECOND);
        if is_receiving {
            self.restart();
        }
    }

    /// Returns how many messages the reply confirms, counted from the connection's first.
    pub(super) fn on_reply(&mut self, now: Duration, number: Option<i64>) -> usize {
        let answered = self.unanswered.iter().find(|sent| Some(sent.number) == number).copied();
        // The echo of a periodic heartbeat can meet a deadline, but must not postpone the next check.
        if answered.is_none_or(|sent| sent.kind == Kind::Check) || !self.pending.is_empty() {
            self.on_packet();
        }
        let Some(answered) = answered else { return 0 };
        self.unanswered.retain(|sent| sent.number > answered.number);
        self.ping = Some(now.saturating_sub(answered.sent_at));
        // The late echo of an earlier check also shows that the server is alive.
        if answered.kind == Kind::Check
            && let Some(check) = self.pending.pop_front()
        {
            self.checked_count = check.sent_count;
            if check.number == answered.number {
                self.clock_ping = self.ping;
            }
        }
        answered.sent_count
    }

    fn restart(&mut self) {
        self.age = 0;
        self.is_quiet = true;
    }
}
