//! Checks that a room's bug ends at most three processes, and one more when the parked room is retried.

use std::collections::BTreeMap;

const DEATHS_MAX: usize = 3;
/// The shortest pause before the first retry. The second comes later than any run ends.
const RETRY_MS: u64 = 59_000;

/// The times at which each room has ended a process.
#[derive(Debug, Default)]
pub(crate) struct Aborts(BTreeMap<String, Vec<u64>>);

impl Aborts {
    pub(crate) fn aborted(&mut self, room: &str, now_ms: u64) -> Result<(), String> {
        let deaths = self.0.entry(room.to_owned()).or_default();
        let is_retry = deaths.last().is_some_and(|last_ms| now_ms >= last_ms + RETRY_MS);
        deaths.push(now_ms);
        if deaths.len() <= DEATHS_MAX + usize::from(is_retry) {
            return Ok(());
        }
        Err(format!("room {room} has ended {} processes", deaths.len()))
    }
}
