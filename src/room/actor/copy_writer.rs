//! Writes a room's copies in words or as JSON.
//!
//! A few copies in words are also written as JSON. These samples show whether words are too large, and give the size
//! and the time that the others would take as JSON.

use std::time::Duration;

use tokio::time::Instant;

use crate::{registry::limits::SNAPSHOT_BYTES_MAX, room::RoomError, util::words::Writer};

/// A smaller copy is cheap in any form, and says little about the state that the room will have.
const JSON_BYTES_MIN: usize = 2048;
/// Leaves space for the JSON to grow between two samples.
const JSON_BYTES_MAX: usize = SNAPSHOT_BYTES_MAX / 4;
/// The number of samples in a row, at first and whenever the state has grown by a quarter.
const SAMPLES: usize = 3;
const SAMPLE_EVERY: usize = 128;

#[derive(Default)]
pub(super) struct CopyWriter {
    words: Option<Box<Words>>,
    has_fallen_back: bool,
    json_bytes: usize,
    /// The duration and size of the last copies as JSON.
    costs: [(Duration, usize); SAMPLES],
}

#[derive(Default)]
struct Words {
    writer: Writer,
    sample_bytes: usize,
    /// The size in words from which the state counts as grown.
    grown_bytes: usize,
    copies_since_growth: usize,
}

impl CopyWriter {
    pub(super) fn json(
        &mut self,
        write: impl FnOnce(&mut Vec<u8>) -> Result<(), RoomError>,
    ) -> Result<Vec<u8>, RoomError> {
        // Their `sample_bytes` belong to the newest cost, which this replaces.
        self.words = None;
        let (began, mut bytes) = (Instant::now(), Vec::with_capacity(self.json_bytes / 8 * 9));
        let written = write(&mut bytes);
        self.json_bytes = bytes.len();
        self.costs.rotate_right(1);
        self.costs[0] = (began.elapsed(), bytes.len());
        written.map(|()| bytes)
    }

    /// Writes words, unless they have ever been refused or half as large again as JSON.
    pub(super) fn cheaper_form(
        &mut self,
        write_json: impl FnOnce(&mut Vec<u8>) -> Result<(), RoomError>,
        write_words: impl Fn(&mut Writer) -> Option<()>,
    ) -> Result<Vec<u8>, RoomError> {
        if let Some(words) = &mut self.words
            && let Some(record) = words.writer.list(&write_words)
            && !words.needs_sample(record.len())
        {
            self.json_bytes = scaled(self.costs[0].1, record.len(), words.sample_bytes);
            return Ok(record);
        }
        let (words, json) = (self.words.take(), self.json(write_json)?);
        if self.has_fallen_back || (words.is_none() && json.len() < JSON_BYTES_MIN) {
            return Ok(json);
        }
        let mut words = words.unwrap_or_default();
        let record = if json.len() <= JSON_BYTES_MAX { words.writer.list(write_words) } else { None };
        let Some(record) = record.filter(|record| record.len() <= json.len().max(JSON_BYTES_MIN) * 3 / 2) else {
            self.has_fallen_back = true;
            return Ok(json);
        };
        words.sample_bytes = record.len();
        self.words = Some(words);
        Ok(record)
    }

    /// The size of the last copy as JSON.
    pub(super) fn json_bytes(&self) -> usize {
        self.json_bytes
    }

    /// How long that takes to write. The fastest copy counts, because the thread may have been preempted in the others.
    pub(super) fn json_time(&self) -> Duration {
        let nanos = |(time, bytes): (Duration, usize)| time.as_nanos() * self.json_bytes as u128 / bytes.max(1) as u128;
        Duration::from_nanos_u128(self.costs.into_iter().map(nanos).min().unwrap_or_default())
    }
}

impl Words {
    /// Counts a copy of this size.
    fn needs_sample(&mut self, bytes: usize) -> bool {
        self.copies_since_growth = if bytes >= self.grown_bytes { 0 } else { self.copies_since_growth + 1 };
        let is_periodic = self.copies_since_growth.is_multiple_of(SAMPLE_EVERY);
        if is_periodic {
            self.grown_bytes = bytes + bytes / 4;
        }
        is_periodic || self.copies_since_growth < SAMPLES
    }
}

fn scaled(bytes: usize, numerator: usize, denominator: usize) -> usize {
    usize::try_from(bytes as u64 * numerator as u64 / denominator as u64).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use serde::Serialize;

    use super::*;
    use crate::util::{json_text::write_short_json, words::is_record};

    /// Returns whether the copy is in words, and whether JSON was written.
    fn copy(writer: &mut CopyWriter, state: &impl Serialize) -> (bool, bool) {
        let mut wrote_json = false;
        let json = |bytes: &mut Vec<u8>| {
            wrote_json = true;
            Ok(write_short_json(&[state], bytes).map(drop)?)
        };
        let copy = writer.cheaper_form(json, |list| list.add(state)).unwrap();
        (is_record(&copy), wrote_json)
    }

    fn places(count: usize) -> Vec<f32> {
        vec![123.456; count]
    }

    #[test]
    fn state_of_changing_size_is_rarely_written_as_json_and_has_its_size() {
        let (mut writer, mut samples) = (CopyWriter::default(), 0);
        assert_eq!(copy(&mut writer, &places(10)), (false, true), "too small to judge");
        for count in [600, 2000, 900].repeat(100) {
            let (in_words, wrote_json) = copy(&mut writer, &vec![false; count]);
            assert!(in_words && writer.json_bytes().abs_diff(count * 6) < 100, "{}", writer.json_bytes());
            samples += u32::from(wrote_json);
        }
        assert!(samples < 15, "{samples}");
    }

    fn assert_falls_back_for_good(state: &impl Serialize) {
        for copies_before in [0, 10] {
            let mut writer = CopyWriter::default();
            assert!((0..copies_before).all(|_| copy(&mut writer, &places(500)).0));
            assert!(!copy(&mut writer, state).0 && !copy(&mut writer, &places(500)).0);
        }
    }

    #[test]
    fn state_that_is_larger_or_refused_in_words_goes_as_json() {
        assert_falls_back_for_good(&vec![1_u8; 5000]);
        assert_falls_back_for_good(&(places(500), f32::NAN));
        assert_falls_back_for_good(&"a script's state".repeat(200));
        assert_falls_back_for_good(&vec!["x".repeat(1000); JSON_BYTES_MAX / 1000]);
    }

    #[test]
    fn copy_in_words_counts_with_the_time_of_its_json() {
        let mut writer = CopyWriter::default();
        (0..10).for_each(|_| _ = copy(&mut writer, &places(2000)));
        writer.costs = [30, 9, 11].map(|ms| (Duration::from_millis(ms), writer.json_bytes()));
        assert_eq!(copy(&mut writer, &places(1000)), (true, false));
        assert_eq!(writer.json_time().as_millis(), 4);
    }
}
