//! Chooses when a room makes its next copy. Rooms that copy at the same moment share a wake-up and a write.

use std::time::Duration;

use tokio::time::Instant;

use crate::{model::RoomId, util::phase::next_in_phase};

/// Target number of rooms that copy their state at the same instant. Larger groups would delay the rooms' hooks.
pub(super) const ROOMS_PER_MOMENT: usize = 64;
/// Maximum number of instants within one copy interval over which the rooms' copies are spread.
const MOMENTS_MAX: usize = 10;
/// Requests for a moment are counted in windows of this length.
const WINDOW: Duration = Duration::from_millis(100);
/// How long the highest count holds. Each change of the number of moments makes some rooms copy early.
const PEAK_HOLD: Duration = Duration::from_secs(3);

#[derive(Debug)]
pub(super) struct Moments {
    origin: Instant,
    current: Window,
    peak: Window,
}

#[derive(Debug, Clone, Copy)]
struct Window {
    start: Instant,
    requests: usize,
}

impl Moments {
    pub(super) fn new() -> Self {
        let empty = Window { start: Instant::now(), requests: 0 };
        Self { origin: empty.start, current: empty, peak: empty }
    }

    /// Returns a time within `period` after `earliest`. `rooms` is how many have a copy.
    pub(super) fn next(&mut self, room_id: &RoomId, rooms: usize, period: Duration, earliest: Instant) -> Instant {
        self.count_request();
        let windows = usize::try_from(period.as_nanos().div_ceil(WINDOW.as_nanos())).unwrap_or(1);
        let busy_rooms = rooms.min(self.peak.requests * windows);
        let moments = u32::try_from((1 + busy_rooms / ROOMS_PER_MOMENT).min(MOMENTS_MAX)).unwrap_or(1);
        let offset = period / moments * (crc32fast::hash(room_id.as_str().as_bytes()) % moments);
        next_in_phase(self.origin, period, offset, earliest)
    }

    fn count_request(&mut self) {
        let now = Instant::now();
        if now >= self.current.start + WINDOW {
            if now >= self.peak.start + PEAK_HOLD {
                self.peak = self.current;
            }
            self.current = Window { start: now, requests: 0 };
        }
        self.current.requests += 1;
        if self.current.requests >= self.peak.requests {
            self.peak = self.current;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use tokio::time::advance;

    use super::*;

    const ROOMS: usize = 1_000;
    const PERIOD: Duration = Duration::from_millis(100);

    /// Lets each room change once, `pause` after the one before. Returns how many rooms share each moment.
    async fn groups(moments: &mut Moments, period: Duration, pause: Duration) -> Vec<usize> {
        let mut groups = BTreeMap::<Instant, usize>::new();
        for number in 0..ROOMS {
            let now = Instant::now();
            let moment = moments.next(&format!("room{number}").parse().unwrap(), ROOMS, period, now);
            assert!(now < moment && moment <= now + period);
            *groups.entry(moment).or_default() += 1;
            advance(pause).await;
        }
        groups.into_values().collect()
    }

    #[tokio::test(start_paused = true)]
    async fn rooms_that_rarely_change_share_one_moment_also_after_a_burst() {
        let mut moments = Moments::new();
        groups(&mut moments, PERIOD, Duration::ZERO).await;
        groups(&mut moments, PERIOD, PERIOD / 20).await;
        assert_eq!(groups(&mut moments, PERIOD, PERIOD / 20).await, [20; 50]);
    }

    #[tokio::test(start_paused = true)]
    async fn busy_rooms_are_spread_from_their_first_burst_on_and_at_any_rate() {
        for (period, pause) in [(PERIOD, Duration::ZERO), (10 * PERIOD, PERIOD / 100)] {
            let mut moments = Moments::new();
            assert!(groups(&mut moments, period, pause).await.iter().all(|rooms| *rooms < ROOMS / 4));
            assert!(groups(&mut moments, period, pause).await.iter().all(|rooms| *rooms < ROOMS / 8));
        }
    }
}
