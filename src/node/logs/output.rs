//! Standard error, for the log and for the error that ends a node.

use std::{
    io::{self, Write},
    sync::{Arc, OnceLock},
    time::Duration,
};

use super::queue::LineQueue;

/// How long the end of the process waits for the reader.
const FLUSH_MAX: Duration = Duration::from_secs(1);

/// Empty unless a node writes the log.
static QUEUE: OnceLock<Arc<LineQueue>> = OnceLock::new();

/// From now on, a reader that stalls blocks no writer of [`LogOutput`].
pub(super) fn start_queue() {
    let report = |lines| tracing::warn!(lines, "log lines were dropped, because standard error was not read");
    match LineQueue::start(io::stderr(), report) {
        Ok(queue) => _ = QUEUE.set(queue),
        Err(error) => tracing::warn!(%error, "the log has no thread: this node stalls if its reader does"),
    }
}

/// Waits briefly for the queued lines. Returns `false` if the reader has stalled.
pub(crate) fn flush() -> bool {
    QUEUE.get().is_none_or(|queue| queue.flush(FLUSH_MAX))
}

/// Each write must consist of whole lines.
pub(super) struct LogOutput;

impl Write for LogOutput {
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        match QUEUE.get() {
            None => io::stderr().write_all(lines)?,
            Some(queue) if queue.add(lines.to_vec()) => {}
            Some(_) => metrics::counter!("roomraft_log_lines_dropped_total").increment(1),
        }
        Ok(lines.len())
    }

    /// Does not wait, since a subscriber may call it for each line.
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
