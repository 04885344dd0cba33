//! Turns samples of a server's utilisation into a verdict, and into the number of rooms that fit on it. Pure.

use std::{collections::VecDeque, time::Duration};

use tokio::time::Instant;

/// The number of samples that are averaged.
const WINDOW: usize = 5;
/// The utilisation that counts as full.
pub(super) const FULL: f64 = 0.9;
/// An overload ends below this utilisation.
pub(super) const RELIEVED: f64 = 0.8;
/// Below this utilisation, fixed costs say more than the rooms do.
const MEASURABLE: f64 = 0.4;
/// How long a server must be full to be overloaded. Longer than the window, which a single stall can fill.
const PATIENCE: Duration = Duration::from_secs(6);

#[derive(Debug, Clone, Copy)]
pub(super) struct Sample {
    pub(super) seconds: f64,
    /// The part of `seconds` in which the server had no time left.
    pub(super) busy_seconds: f64,
    pub(super) rooms: f64,
}

#[derive(Debug, Default)]
pub(super) struct Meter {
    samples: VecDeque<Sample>,
    full_since: Option<Instant>,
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
        self.samples.pop_front();

        let is_full = self.utilisation >= if self.is_overloaded { RELIEVED } else { FULL };
        self.full_since = is_full.then(|| self.full_since.unwrap_or(now));
        self.is_overloaded = self.full_since.is_some_and(|since| now >= since + PATIENCE);
        // A full server does not know by how much, so rooms that have left prove nothing.
        let rooms = if is_full { rooms.min(sample.rooms) } else { rooms };
        self.fits = (self.utilisation >= MEASURABLE).then(|| rooms.max(0.1) * FULL / self.utilisation);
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
            meter.add(Sample { seconds: 1.0, busy_seconds, rooms: 10.0 }, began + Duration::from_secs(second.into()));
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
    fn spikes_are_no_overload() {
        assert!(after(&[(0.55, 10), (1.0, 8), (0.55, 4), (1.0, 8), (0.55, 10)]).1.is_empty());
    }

    #[test]
    fn estimate_follows_the_last_five_seconds() {
        assert_eq!(after(&[(0.45, 10)]).0.fits.map(f64::round), Some(20.0));
        assert_eq!(after(&[(1.0, 20)]).0.fits.map(f64::round), Some(9.0));
        assert_eq!(after(&[(1.0, 20), (0.1, 5)]).0.fits, None);
    }
}
