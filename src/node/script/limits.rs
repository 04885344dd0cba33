//! The limits of a room's script, and what the running hook has used of them.

use std::time::Duration;

use crate::platform::process::thread_cpu_time;

pub(super) const MEMORY_BYTES_MAX: usize = 32 << 20;
/// A quarter of the stack of Tokio's threads.
pub(super) const STACK_BYTES_MAX: usize = 512 << 10;
pub(super) const DEPTH_MAX: usize = 64;
/// For what a player sends. It must still fit when a script puts it into its state, or any player could cause a panic.
pub(super) const INPUT_DEPTH_MAX: usize = DEPTH_MAX / 2;
pub(super) const VALUES_MAX: usize = 500_000;
/// Many values can be one string, which the engine's memory has only once.
pub(super) const TEXT_BYTES_MAX: usize = MEMORY_BYTES_MAX;
/// Wall time would stop a healthy hook on a busy machine.
const CPU_TIME_MAX: Duration = Duration::from_secs(1);
/// A hook's output waits outside the engine's memory.
const OUTPUT_BYTES_MAX: usize = 32 << 20;

#[derive(Debug, Default)]
pub(super) struct HookUsage {
    cpu_time_at_start: Duration,
    output_bytes: usize,
    /// Stays set, since a script may catch the exception.
    pub(super) exceeded: Option<&'static str>,
}

impl HookUsage {
    pub(super) fn begin() -> Self {
        Self { cpu_time_at_start: thread_cpu_time(), ..Self::default() }
    }

    /// The engine asks after each 10,000 jumps and calls.
    pub(super) fn must_stop(&mut self) -> bool {
        if thread_cpu_time().saturating_sub(self.cpu_time_at_start) > CPU_TIME_MAX {
            self.exceeded.get_or_insert("it has computed for more than 1 s");
        }
        self.exceeded.is_some()
    }

    pub(super) fn add_output(&mut self, bytes: usize) -> Result<(), &'static str> {
        self.output_bytes += bytes;
        if self.output_bytes > OUTPUT_BYTES_MAX {
            self.exceeded.get_or_insert("its calls of `room` take more than 32 MiB");
        }
        self.exceeded.map_or(Ok(()), Err)
    }
}
