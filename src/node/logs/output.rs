//! Standard error, for the log and for the error that ends a node.

use std::{
    io::{self, Write},
    sync::{Arc, OnceLock},
    time::Duration,
};

use super::queue::LineQueue;
use crate::platform::files;

/// How long the end of the process waits for the reader.
const FLUSH_MAX: Duration = Duration::from_secs(1);

/// Empty unless a node writes the log to a pipe, a socket or a terminal.
static QUEUE: OnceLock<Arc<LineQueue>> = OnceLock::new();

/// From now on, a reader that stalls blocks no writer of [`LogOutput`].
pub(super) fn start_queue() {
    // A file has no reader that could stall, and the handover to a thread costs more than the write.
    if files::duplicate(io::stderr()).and_then(|file| file.metadata()).is_ok_and(|file| file.is_file()) {
        return;
    }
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
            // A failure, as on a full disk, has nowhere to go.
            None => _ = io::stderr().write_all(lines),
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
