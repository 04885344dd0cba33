//! Writes a room's copies in words or as JSON.
//!
//! A few copies in words are also written as JSON. These samples show whether words are too large, and give the size
//! that the others would have as JSON.

use std::time::Duration;

use tokio::time::Instant;

use crate::{
    host::json_fallback::JsonFallback,
    room::RoomError,
    util::words::{Writer, is_quoting, json_bytes_min},
};

/// A smaller copy is cheap in any form, and says little about the state that the room will have.
const JSON_BYTES_MIN: usize = 2048;
/// Turning larger copies into JSON would delay a takeover, and they are made less often anyway.
const JSON_BYTES_MAX: usize = 256 * 1024;
/// A sample is also due when the state has grown by a quarter.
const SAMPLE_EVERY: usize = 64;
/// Writing is a smaller part of a copy's whole cost for words than for JSON. That is not so for a script, where most
/// of the time goes into reading the engine.
const WORDS_COST_FACTOR: u32 = 2;

#[derive(Default)]
pub(crate) struct CopyWriter {
    words: Option<Box<Words>>,
    has_fallen_back: bool,
    json_bytes: usize,
    /// Durations of the last three copies.
    costs: [Duration; 3],
}

#[derive(Default)]
struct Words {
    writer: Writer,
    sample: Sample,
}

#[derive(Default)]
struct Sample {
    is_quoting: bool,
    json_bytes: usize,
    record_bytes: usize,
    copies_since: usize,
}

impl CopyWriter {
    pub(super) fn json(
        &mut self,
        write: impl FnOnce(&mut Vec<u8>) -> Result<(), RoomError>,
    ) -> Result<Vec<u8>, RoomError> {
        let began = Instant::now();
        let mut bytes = Vec::with_capacity(self.json_bytes + self.json_bytes / 8);
        let written = write(&mut bytes);
        self.note(bytes.len(), began.elapsed());
        written.map(|()| bytes)
    }

    /// Writes words, unless they have ever been refused or half as large again as JSON.
    pub(super) fn cheaper_form(
        &mut self,
        write_json: impl FnOnce(&mut Vec<u8>) -> Result<(), RoomError>,
        write_words: impl Fn(&mut Writer) -> Option<()>,
    ) -> Result<Vec<u8>, RoomError> {
        let began = Instant::now();
        let mut record = self.words.as_mut().and_then(|words| words.writer.list(&write_words));
        if let Some((words, record)) = self.words.as_mut().zip(record.as_mut())
            && let Some(json_bytes) = words.sample.estimate(record.len())
        {
            let factor = if words.sample.is_quoting { 1 } else { WORDS_COST_FACTOR };
            self.note(json_bytes, began.elapsed() * factor);
            return Ok(std::mem::take(record));
        }
        let json = self.json(write_json)?;
        if self.has_fallen_back || (self.words.is_none() && json.len() < JSON_BYTES_MIN) {
            return Ok(json);
        }
        match self.words.get_or_insert_default().take_sample(json.len(), record, write_words) {
            Ok(record) => Ok(record),
            Err(fallback) => {
                fallback.count();
                self.words = None;
                self.has_fallen_back = true;
                Ok(json)
            }
        }
    }

    /// The size of the last copy as JSON.
    pub(super) fn json_bytes(&self) -> usize {
        self.json_bytes
    }

    /// How long a copy takes. The fastest counts, because the thread may have been preempted in the others.
    pub(super) fn cost(&self) -> Duration {
        self.costs.into_iter().min().unwrap_or_default()
    }

    fn note(&mut self, json_bytes: usize, cost: Duration) {
        self.json_bytes = json_bytes;
        self.costs = [cost, self.costs[0], self.costs[1]];
    }
}

impl Words {
    /// Compares a copy in words with its JSON, and returns it unless JSON is better. Writes it if `record` is `None`.
    fn take_sample(
        &mut self,
        json_bytes: usize,
        record: Option<Vec<u8>>,
        write: impl Fn(&mut Writer) -> Option<()>,
    ) -> Result<Vec<u8>, JsonFallback> {
        if json_bytes > JSON_BYTES_MAX {
            return Err(JsonFallback::LargeState);
        }
        let record = record.or_else(|| self.writer.list(write)).ok_or(JsonFallback::Unsupported)?;
        if json_bytes_min(&record) > json_bytes.max(JSON_BYTES_MIN) {
            return Err(JsonFallback::LargerCopy);
        }
        self.sample =
            Sample { is_quoting: is_quoting(&record), json_bytes, record_bytes: record.len(), copies_since: 0 };
        Ok(record)
    }
}

impl Sample {
    /// Counts a copy in words, and returns its size as JSON; `None` if a new sample is due.
    fn estimate(&mut self, record_bytes: usize) -> Option<usize> {
        self.copies_since += 1;
        if self.copies_since >= SAMPLE_EVERY || record_bytes > self.record_bytes + self.record_bytes / 4 {
            return None;
        }
        usize::try_from(self.json_bytes as u64 * record_bytes as u64 / self.record_bytes as u64).ok()
    }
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
        let mut writer = CopyWriter::default();
        let mut samples = 0;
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
        assert_falls_back_for_good(&"one long message".repeat(200));
        assert_falls_back_for_good(&vec!["x".repeat(1000); JSON_BYTES_MAX / 1000 + 1]);
    }

    #[test]
    fn fallback_is_counted_once_with_its_reason() {
        fn counted(state: &impl Serialize) -> Vec<String> {
            let mut writer = CopyWriter::default();
            JsonFallback::counted_in(|| (0..3).for_each(|_| _ = copy(&mut writer, state)))
        }
        assert!(counted(&places(10)).is_empty() && counted(&places(500)).is_empty());
        assert_eq!(counted(&places(JSON_BYTES_MAX / 4)), [r#"{reason="large state"} 1"#]);
        assert_eq!(counted(&(places(500), "x".repeat(1025))), [r#"{reason="unsupported"} 1"#]);
        assert_eq!(counted(&vec![1_u8; 5000]), [r#"{reason="larger copy"} 1"#]);
    }

    #[test]
    fn state_that_changes_without_growing_is_sampled_again() {
        let mut writer = CopyWriter::default();
        copy(&mut writer, &vec![200; 4000]);
        (0..SAMPLE_EVERY).for_each(|_| _ = copy(&mut writer, &vec![0; 4000]));
        assert_eq!((writer.json_bytes(), writer.has_fallen_back), (8003, true));
    }

    #[tokio::test(start_paused = true)]
    async fn slow_copies_stop_counting_with_the_next_one() {
        let mut writer = CopyWriter::default();
        copy(&mut writer, &places(2000));
        writer.costs = [Duration::from_secs(1); 3];
        assert_eq!((copy(&mut writer, &places(2000)), writer.cost()), ((true, false), Duration::ZERO));
    }
}
