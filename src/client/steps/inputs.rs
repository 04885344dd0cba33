//! Numbers a player's inputs, and decides which to send again.

use std::{collections::VecDeque, mem};

use serde_json::Value;

use super::smoothing::round;

/// Applied inputs are kept too, since a rollback takes them back. After one, the room takes this much at once.
const KEPT_SECONDS: usize = 2;
/// An input that the room has not counted after this time was dropped on the way.
const LOST_MS: f64 = 1000.0;
/// An input that is sent again after this time is too old for a shot.
const STALE_MS: f64 = 2000.0;
/// How far, in ticks, the room's guess of what the player saw may be off.
const SEEN_ERROR_MAX: f64 = 0.25;

/// The data of a `$step`: `[number, input, seen, repeated, buffer]`, or its beginning.
pub(in crate::client) type StepData = Vec<Value>;

#[derive(Debug)]
struct Entry {
    number: u64,
    input: Value,
    seen: Option<f64>,
    made_at: f64,
    resent_at: Option<f64>,
    /// Whether a lost server may have applied it.
    is_rolled_back: bool,
}

#[derive(Debug, Default)]
pub(super) struct Inputs {
    /// The last number that the room has applied.
    applied: u64,
    last_number: u64,
    kept: VecDeque<Entry>,
    /// The input and the seen tick that the room takes a bare number for.
    implied: Option<(Value, Option<f64>)>,
    must_repeat: bool,
    is_after_rollback: bool,
    /// The limit of the input buffer that the room was told last.
    buffer_max: u32,
}

impl Inputs {
    pub(super) fn unanswered_count(&self) -> u32 {
        self.last_number.saturating_sub(self.applied).try_into().unwrap_or(u32::MAX)
    }

    /// The inputs that the room's last state does not include.
    pub(super) fn unanswered(&self) -> Vec<Value> {
        self.kept.iter().filter(|entry| entry.number > self.applied).map(|entry| entry.input.clone()).collect()
    }

    /// A lower `buffer_max` is sent at once.
    pub(super) fn add(&mut self, input: &Value, seen: Option<f64>, rate: u32, now: f64, buffer_max: u32) -> StepData {
        self.last_number += 1;
        let number = self.last_number;
        let rounded = seen.map(|seen| round(seen * 100.0) / 100.0);
        let input = input.clone();
        let is_rolled_back = false;
        self.kept.push_back(Entry {
            number,
            input: input.clone(),
            seen: rounded,
            made_at: now,
            resent_at: None,
            is_rolled_back,
        });
        if self.kept.len() > rate as usize * KEPT_SECONDS {
            self.kept.pop_front();
        }
        // Once a second it is sent in full: the room may have this number's predecessor from before a restart.
        let is_full = number.is_multiple_of(rate.into()) || buffer_max < self.buffer_max;
        if let Some((_, guess)) = self.implied.as_mut().filter(|(implied, _)| *implied == input && !is_full) {
            *guess = guess.map(|guess| guess + 1.0);
            let is_close = guess.zip(seen).is_some_and(|(guess, seen)| (guess - seen).abs() <= SEEN_ERROR_MAX);
            if is_close || guess.or(seen).is_none() {
                return vec![number.into()];
            }
        }
        self.implied = Some((input.clone(), rounded));
        if !is_full {
            return [number.into(), input].into_iter().chain(rounded.map(Value::from)).collect();
        }
        self.buffer_max = buffer_max;
        vec![number.into(), input, rounded.into(), false.into(), buffer_max.into()]
    }

    /// The connection or the room's server was lost. The next report says what is missing.
    pub(super) fn interrupt(&mut self, is_rollback: bool) {
        self.must_repeat = true;
        self.is_after_rollback |= is_rollback;
    }

    /// When an input was sent that a report names for the first time, unless it was sent twice.
    pub(super) fn sent_at(&self, applied: u64) -> Option<f64> {
        let entry = self.kept.iter().find(|entry| applied > self.applied && entry.number == applied)?;
        entry.resent_at.is_none().then_some(entry.made_at)
    }

    /// Takes the room's report, and returns the steps to send again. Returns `None` if the kept inputs do not continue
    /// the room's: after an old snapshot, or in a new process. They are then dropped.
    pub(super) fn on_report(&mut self, applied: u64, waiting: u32, now: f64) -> Option<Vec<StepData>> {
        let received = applied + u64::from(waiting);
        let must_repeat = mem::take(&mut self.must_repeat);
        self.applied = applied;
        if mem::take(&mut self.is_after_rollback) {
            self.kept.iter_mut().for_each(|entry| entry.is_rolled_back = true);
        }
        if received == self.last_number {
            return Some(Vec::new());
        }
        let Some(first) = self.kept.iter().position(|entry| entry.number == received + 1) else {
            self.last_number = received;
            self.implied = None;
            self.kept.clear();
            return None;
        };
        if !must_repeat && now - self.kept[first].resent_at.unwrap_or(self.kept[first].made_at) < LOST_MS {
            return Some(Vec::new());
        }
        self.implied = None;
        Some(self.kept.range_mut(first..).map(|entry| entry.repeat(now)).collect())
    }
}

impl Entry {
    fn repeat(&mut self, now: f64) -> StepData {
        self.resent_at = Some(now);
        let mut data = vec![self.number.into(), self.input.clone()];
        if self.is_rolled_back || now - self.made_at > STALE_MS {
            data.extend([Value::Null, true.into()]);
        } else {
            data.extend(self.seen.map(Value::from));
        }
        data
    }
}
