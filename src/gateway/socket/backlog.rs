//! Tells a player who falls ever further behind from one who works off a burst. Pure: time is passed in.
//!
//! The limits of the send queue leave space for a burst, such as a room's history. A steady stream would fill that space
//! too, and the player would be minutes behind. A reconnect gives it the present state instead.

use std::time::Duration;

use tokio::time::Instant;

const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// A queue of at most this many messages is never too long.
const HARMLESS_MESSAGES: usize = 1024;
/// One is not enough, since a check may come while a burst is being queued.
const GROWTHS_MAX: u8 = 2;

/// What a player's send queue has done since it was last empty.
#[derive(Debug, Default)]
pub(in crate::gateway) struct Backlog(Option<Check>);

#[derive(Debug)]
struct Check {
    time: Instant,
    length: usize,
    /// How many of those messages still wait.
    untaken: usize,
    /// How many checks in a row have found the queue longer.
    growths: u8,
}

impl Backlog {
    /// Records that a message has left the queue.
    pub(in crate::gateway) fn taken(&mut self, was_last: bool) {
        if was_last {
            self.0 = None;
        } else if let Some(check) = &mut self.0 {
            check.untaken = check.untaken.saturating_sub(1);
        }
    }

    /// When [`is_too_slow`](Self::is_too_slow) can next change its answer, after one call of it.
    pub(in crate::gateway) fn next_check(&self) -> Option<Instant> {
        self.0.as_ref().map(|check| check.time + CHECK_INTERVAL)
    }

    /// Whether the queue is long, keeps growing, and has a message that has waited since the last check. Growth does
    /// not count until `downloads_end`, because large messages hold up the queue even on a line that is fast enough.
    pub(in crate::gateway) fn is_too_slow(&mut self, now: Instant, length: usize, downloads_end: Instant) -> bool {
        if self.next_check().is_some_and(|next| now < next) {
            return false;
        }
        let last = self.0.take();
        let grown_from = last.filter(|last| length > last.length && last.time >= downloads_end);
        let growths = grown_from.as_ref().map_or(0, |last| last.growths.saturating_add(1));
        self.0 = Some(Check { time: now, length, untaken: length, growths });
        length > HARMLESS_MESSAGES && growths >= GROWTHS_MAX && grown_from.is_some_and(|last| last.untaken > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the second in which the player is too slow, if that is one of the first 300.
    fn closed_at(queued: impl Fn(u64) -> usize, taken: impl Fn(u64) -> usize, download_seconds: u64) -> Option<u64> {
        let (start, mut backlog, mut length) = (Instant::now(), Backlog::default(), 0);
        let at = |second| start + Duration::from_secs(second);
        (0..300).find(|second| {
            length += queued(*second);
            for _ in 0..taken(*second).min(length) {
                length -= 1;
                backlog.taken(length == 0);
            }
            length > 0 && backlog.is_too_slow(at(*second), length, at(download_seconds))
        })
    }

    fn history_and_chat(second: u64) -> usize {
        if second < 2 { 10_000 } else { 20 }
    }

    #[test]
    fn steady_stream_is_too_much_for_a_slow_or_stalled_line() {
        assert_eq!(closed_at(|_| 110, |_| 55, 0), Some(20));
        assert_eq!(closed_at(|_| 110, |_| 0, 0), Some(20));
    }

    #[test]
    fn short_queue_may_grow() {
        assert_eq!(closed_at(|_| 3, |_| 0, 0), None);
    }

    #[test]
    fn player_may_be_one_interval_behind() {
        assert_eq!(closed_at(|_| 1000, |_| 900, 0), Some(100));
    }

    #[test]
    fn burst_may_take_minutes() {
        assert_eq!(closed_at(history_and_chat, |_| 60, 0), None);
    }

    #[test]
    fn growing_bursts_are_not_a_backlog_if_each_is_read() {
        let burst = |second| if second % 10 == 0 { 5000 + usize::try_from(second).unwrap() } else { 0 };
        assert_eq!(closed_at(burst, |_| 1000, 0), None);
    }

    #[test]
    fn large_message_excuses_growth_only_while_it_may_be_under_way() {
        assert_eq!(closed_at(history_and_chat, |second| if second < 60 { 0 } else { 60 }, 60), None);
        assert_eq!(closed_at(history_and_chat, |_| 0, 60), Some(80));
    }
}
