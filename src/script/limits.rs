//! The limits of a room's script, and what the running hook has used of them.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use serde_json::Value;

use super::long_restores::{LongRestorePermit, LongRestores, Refusal};
use crate::{
    host::migration::Fallback,
    platform::process::thread_cpu_time,
    room::RoomError,
    util::{json_nesting::depth_of, key_order::InOrder},
};

pub(super) const MEMORY_BYTES_MAX: usize = 32 << 20;
/// A quarter of the stack of Tokio's threads.
pub(super) const STACK_BYTES_MAX: usize = 512 << 10;
pub(super) const DEPTH_MAX: usize = 64;
pub(super) const VALUES_MAX: usize = 500_000;
/// Many values can be one string, which the engine's memory has only once.
pub(super) const TEXT_BYTES_MAX: usize = MEMORY_BYTES_MAX;
pub(super) const HOOK_TIME: TimeLimit =
    TimeLimit { cpu_time: Duration::from_secs(1), problem: "it has computed for more than 1 s" };
/// A restore may replay a whole match, and a room whose restore is stopped cannot run at all.
pub(super) const RESTORE_TIME: TimeLimit =
    TimeLimit { cpu_time: Duration::from_secs(5), problem: "it has computed for more than 5 s" };
/// A hook's output waits outside the engine's memory.
const OUTPUT_BYTES_MAX: usize = 32 << 20;

// No input may make an ordinary script exceed those limits, or any player could make a room restart. It
// must fit into the state, and a schema needs a kilobyte for each fault that it finds.
const INPUT_DEPTH_MAX: usize = DEPTH_MAX / 2;
const INPUT_VALUES_MAX: usize = 1000;
const INPUT_BYTES_MAX: usize = 16 << 10;

/// Returns what a player has sent as JSON, unless it is too large.
pub(super) fn from_player<'a>(name: &str, data: impl Into<InOrder<'a>>) -> Result<String, RoomError> {
    let data = data.into();
    let json = serde_json::to_string(&data)?;
    if json.len() > INPUT_BYTES_MAX
        || values_in(data.value) > INPUT_VALUES_MAX
        || depth_of(json.as_bytes()) > INPUT_DEPTH_MAX
    {
        let limits = format!("{INPUT_BYTES_MAX} bytes, {INPUT_VALUES_MAX} values and {INPUT_DEPTH_MAX} levels");
        return Err(format!("{name} is too large for a script: it may have {limits}").into());
    }
    Ok(json)
}

/// Returns the data of an input as JSON. The setting `maxInputBytes` replaces the limits of bytes and values.
pub(super) fn input(data: InOrder<'_>, max_input_bytes: Option<usize>) -> Result<String, RoomError> {
    let Some(bytes_max) = max_input_bytes else {
        let advice = "the setting maxInputBytes allows more bytes and values";
        return from_player("data", data).map_err(|error| format!("{error}; {advice}").into());
    };
    let json = serde_json::to_string(&data)?;
    if json.len() > bytes_max || depth_of(json.as_bytes()) > INPUT_DEPTH_MAX {
        let limits = format!("{bytes_max} bytes (maxInputBytes) and {INPUT_DEPTH_MAX} levels");
        return Err(format!("data is too large for this script: it may have {limits}").into());
    }
    Ok(json)
}

fn values_in(data: &Value) -> usize {
    match data {
        Value::Array(items) => items.iter().map(|item| 1 + values_in(item)).sum(),
        Value::Object(fields) => fields.values().map(|field| 1 + values_in(field)).sum(),
        _ => 0,
    }
}

fn problem_of(refusal: Refusal) -> &'static str {
    match refusal {
        Refusal::AnotherWasStopped => "it has computed for more than 1 s, and a restore before it was stopped",
        Refusal::MoveHasNoTime => "it has computed for more than 1 s, and its move has no more time",
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct TimeLimit {
    /// Wall time would stop a healthy hook on a busy machine.
    pub(super) cpu_time: Duration,
    pub(super) problem: &'static str,
}

#[derive(Debug, Default)]
pub(super) struct HookUsage {
    began: Option<(Instant, TimeLimit)>,
    cpu_time_at_start: Duration,
    /// Set while a restore may still ask for more time.
    restore: Option<(Arc<LongRestores>, Arc<Fallback>)>,
    permit: Option<LongRestorePermit>,
    output_bytes: usize,
    /// Stays set, since a script may catch the exception.
    pub(super) exceeded: Option<&'static str>,
}

impl HookUsage {
    pub(super) fn begin() -> Self {
        Self { began: Some((Instant::now(), HOOK_TIME)), cpu_time_at_start: thread_cpu_time(), ..Self::default() }
    }

    pub(super) fn begin_restore(long_restores: Arc<LongRestores>) -> Self {
        Self { restore: Some((long_restores, Fallback::of_this_restore())), ..Self::begin() }
    }

    pub(super) fn end_restore(&mut self) {
        let is_in_time = self.cpu_time() <= RESTORE_TIME.cpu_time;
        if let Some(permit) = self.permit.take().filter(|_| is_in_time) {
            permit.finish();
        }
    }

    pub(super) fn cpu_time(&self) -> Duration {
        thread_cpu_time().saturating_sub(self.cpu_time_at_start)
    }

    /// The engine asks after each 10,000 jumps and calls, and `globals.js` before each slow built-in function.
    pub(super) fn must_stop(&mut self) -> bool {
        // Only the CPU clock takes a system call.
        if let Some((began, limit)) = self.began
            && began.elapsed() > limit.cpu_time
            && self.cpu_time() > limit.cpu_time
        {
            if let Some((long_restores, fallback)) = self.restore.take() {
                self.began = Some((began, self.wait_for_more_time(long_restores, fallback)));
                return self.must_stop();
            }
            self.exceeded.get_or_insert(limit.problem);
        }
        if let Some(refusal) = self.permit.as_ref().and_then(LongRestorePermit::revocation) {
            self.permit = None;
            self.exceeded.get_or_insert(problem_of(refusal));
        }
        self.exceeded.is_some()
    }

    fn wait_for_more_time(&mut self, long_restores: Arc<LongRestores>, fallback: Arc<Fallback>) -> TimeLimit {
        let used = self.cpu_time();
        let answer = long_restores.wait_for_permit(fallback);
        // On Windows, that clock also runs during the wait.
        self.cpu_time_at_start = thread_cpu_time().saturating_sub(used);
        match answer {
            Ok(permit) => {
                self.permit = Some(permit);
                RESTORE_TIME
            }
            Err(refusal) => TimeLimit { problem: problem_of(refusal), ..HOOK_TIME },
        }
    }

    pub(super) fn add_output(&mut self, bytes: usize) -> Result<(), &'static str> {
        self.output_bytes += bytes;
        if self.output_bytes > OUTPUT_BYTES_MAX {
            self.exceeded.get_or_insert("its calls of `room` take more than 32 MiB");
        }
        self.exceeded.map_or(Ok(()), Err)
    }
}
