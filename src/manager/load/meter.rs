//! Turns samples of a server's utilisation into a verdict, and into the number of rooms that fit on it. Pure.

use std::{collections::VecDeque, time::Duration};

use tokio::time::Instant;

/// The number of samples that are averaged.
const WINDOW: usize = 5;
/// The utilisation that counts as full.
pub(super) const FULL: f64 = 0.9;
/// An overload ends below this utilisation.
pub(super) const RELIEVED: f64 = 0.8;
/// It also ends if the server has not been full for so long. Its usual load may be between the two.
const RELIEF_TIME: Duration = Duration::from_mins(1);
/// Below this utilisation, fixed costs say more than the rooms do.
const MEASURABLE: f64 = 0.4;
/// How long a server must be full to be overloaded. Longer than the window, which a single stall can fill.
const PATIENCE: Duration = Duration::from_secs(6);
/// How long the estimate from a [`Starvation`] stays an upper limit.
const ESTIMATE_KEPT: Duration = Duration::from_mins(5);

#[derive(Debug, Clone, Copy)]
pub(super) struct Sample {
    pub(super) seconds: f64,
    /// The part of `seconds` in which the server had no time left.
    pub(super) busy_seconds: f64,
    /// The CPU time that it got, for each core that it can use.
    pub(super) cpu_seconds: f64,
    pub(super) rooms: f64,
}

/// An overload in which a neighbour or a hidden quota took the CPU. Such a server looks idle with a few rooms less.
#[derive(Debug, Clone, Copy)]
struct Starvation {
    ended: Instant,
    fits: f64,
    /// The rooms with which it was full last.
    rooms: f64,
}

#[derive(Debug, Default)]
pub(super) struct Meter {
    samples: VecDeque<Sample>,
    full_since: Option<Instant>,
    last_full: Option<Instant>,
    starvation: Option<Starvation>,
    pub(super) utilisation: f64,
    pub(super) is_overloaded: bool,
    /// How many rooms like the present ones fill this server; `None` while it is far from full.
    pub(super) fits: Option<f64>,
}

impl Meter {
    pub(super) fn add(&mut self, sample: Sample, now: Instant) {
        self.samples.push_back(sample);
        if self.samples.len() < WINDOW {
            return;
        }
        let sum = |part: fn(&Sample) -> f64| self.samples.iter().map(part).sum::<f64>();
        let seconds = sum(|sample| sample.seconds);
        let rooms = sum(|sample| sample.rooms * sample.seconds) / seconds;
        self.utilisation = (sum(|sample| sample.busy_seconds) / seconds).min(1.0);
        let is_starved = sum(|sample| sample.cpu_seconds) < RELIEVED * sum(|sample| sample.busy_seconds);

        if self.utilisation >= FULL {
            self.last_full = Some(now);
        }
        let needs_relief = self.is_overloaded && self.last_full.is_some_and(|last| now < last + RELIEF_TIME);
        let is_full = self.utilisation >= if needs_relief { RELIEVED } else { FULL };
        self.full_since = is_full.then(|| self.full_since.unwrap_or(now));
        self.is_overloaded = self.full_since.is_some_and(|since| now >= since + PATIENCE);
        // A full server does not know by how much, so rooms that have left prove nothing.
        let rooms = if is_full { rooms.min(sample.rooms) } else { rooms };
        let estimate = (self.utilisation >= MEASURABLE).then(|| rooms.max(0.1) * FULL / self.utilisation);
        if self.is_overloaded {
            let rooms = self.rooms_when_full(sample);
            self.starvation = estimate.filter(|_| is_starved).map(|fits| Starvation { ended: now, fits, rooms });
        }
        let copes_with = |rooms| self.utilisation < RELIEVED && self.samples.iter().all(|sample| sample.rooms >= rooms);
        self.starvation = self.starvation.filter(|last| now < last.ended + ESTIMATE_KEPT && !copes_with(last.rooms));
        self.fits = estimate.into_iter().chain(self.starvation.map(|last| last.fits)).reduce(f64::min);
        self.samples.pop_front();
    }

    /// An overload ends some seconds after its last full sample, whose rooms may have left just before its end.
    fn rooms_when_full(&self, newest: Sample) -> f64 {
        let earlier = self.starvation.filter(|_| newest.busy_seconds < FULL * newest.seconds);
        earlier.map_or_else(|| self.samples.iter().map(|sample| sample.rooms).fold(0.0, f64::max), |last| last.rooms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs ten rooms at each utilisation for so many seconds. Returns the meter, and the seconds of overload.
    fn after(phases: &[(f64, u32)]) -> (Meter, Vec<u32>) {
        let began = Instant::now();
        let mut meter = Meter::default();
        let mut overloaded = Vec::new();
        let seconds = phases.iter().flat_map(|(busy, seconds)| (0..*seconds).map(move |_| *busy));
        for (second, busy_seconds) in (1..).zip(seconds) {
            let sample = Sample { seconds: 1.0, busy_seconds, cpu_seconds: busy_seconds, rooms: 10.0 };
            meter.add(sample, began + Duration::from_secs(second.into()));
            overloaded.extend(meter.is_overloaded.then_some(second));
        }
        (meter, overloaded)
    }

    #[test]
    fn overload_begins_after_ten_seconds_and_ends_below_four_fifths() {
        let (_, overloaded) = after(&[(0.6, 10), (1.0, 20), (0.85, 10), (0.5, 10)]);
        assert_eq!(overloaded, (20..=40).collect::<Vec<_>>());
    }

    #[test]
    fn overload_ends_after_a_minute_below_nine_tenths() {
        assert_eq!(after(&[(1.0, 20), (0.85, 100)]).1.last(), Some(&82));
    }

    #[test]
    fn spikes_are_no_overload() {
        assert!(after(&[(0.55, 10), (1.0, 8), (0.55, 4), (1.0, 8), (0.55, 10)]).1.is_empty());
    }

    #[test]
    fn estimate_follows_the_last_five_seconds() {
        assert_eq!(after(&[(0.45, 10)]).0.fits.map(f64::round), Some(20.0));
        assert_eq!(after(&[(1.0, 20)]).0.fits.map(f64::round), Some(9.0));
        assert_eq!(after(&[(1.0, 20), (0.1, 5)]).0.fits, None);
    }

    #[test]
    fn starved_server_keeps_its_estimate_for_five_minutes_or_until_it_copes_with_as_many_rooms() {
        let is_kept = |cpu_seconds, later_rooms, later_seconds: u64| {
            let began = Instant::now();
            let mut meter = Meter::default();
            for second in 0..20 + later_seconds {
                let full = Sample { seconds: 1.0, busy_seconds: 1.0, cpu_seconds, rooms: 4.0 };
                let light = Sample { busy_seconds: 0.1, cpu_seconds: 0.1, rooms: later_rooms, ..full };
                meter.add(if second < 20 { full } else { light }, began + Duration::from_secs(second));
            }
            meter.fits.is_some()
        };
        assert!(is_kept(0.2, 3.0, 290) && !is_kept(0.2, 3.0, 310));
        assert!(!is_kept(0.2, 4.0, 5), "its neighbour has gone");
        assert!(!is_kept(1.0, 3.0, 5), "its own rooms have used the CPU");
    }
}
