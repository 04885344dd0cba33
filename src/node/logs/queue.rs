//! Writes lines on a thread of its own, so that a reader that stalls cannot stop the threads that log.

use std::{collections::VecDeque, io, sync::Arc, thread, time::Duration};

use parking_lot::{Condvar, Mutex, MutexGuard};

/// How long a caller waits for its line. Well below the Raft heartbeat's timeouts.
const WAIT_MAX: Duration = Duration::from_millis(50);
/// Beyond this size of the queue, lines are dropped.
const BYTES_MAX: usize = 1 << 20;

#[derive(Default)]
pub(super) struct LineQueue {
    state: Mutex<State>,
    added: Condvar,
    written: Condvar,
}

#[derive(Default)]
struct State {
    lines: VecDeque<Vec<u8>>,
    bytes: usize,
    added: u64,
    written: u64,
    /// Since the last report.
    dropped: u64,
    /// From a timeout until the queue is empty. No caller waits meanwhile.
    is_stalled: bool,
}

impl LineQueue {
    /// `report` gets the number of dropped lines once the output accepts lines again. It may add a line itself.
    pub(super) fn start(
        output: impl io::Write + Send + 'static,
        report: impl Fn(u64) + Send + 'static,
    ) -> io::Result<Arc<Self>> {
        let queue = Arc::new(Self::default());
        let writer = Arc::clone(&queue);
        thread::Builder::new().name("roomraft-log".to_owned()).spawn(move || writer.write_to(output, report))?;
        Ok(queue)
    }

    /// Returns once the line is written, so that a kill loses none, unless the output has stalled. Returns `false` if
    /// the line was dropped.
    pub(super) fn add(&self, line: Vec<u8>) -> bool {
        let mut state = self.state.lock();
        if state.bytes >= BYTES_MAX {
            state.dropped += 1;
            state.is_stalled = true;
            return false;
        }
        state.bytes += line.len();
        state.added += 1;
        state.lines.push_back(line);
        self.added.notify_one();
        if !state.is_stalled && !self.wait_for_all(&mut state, WAIT_MAX) {
            state.is_stalled = true;
        }
        true
    }

    /// Returns whether all lines so far were written within `limit`.
    pub(super) fn flush(&self, limit: Duration) -> bool {
        self.wait_for_all(&mut self.state.lock(), limit)
    }

    fn wait_for_all(&self, state: &mut MutexGuard<'_, State>, limit: Duration) -> bool {
        let last = state.added;
        self.written.wait_while_for(state, |state| state.written < last, limit);
        state.written >= last
    }

    fn write_to(&self, mut output: impl io::Write, report: impl Fn(u64)) {
        let mut state = self.state.lock();
        loop {
            let Some(line) = state.lines.pop_front() else {
                state.is_stalled = false;
                self.added.wait(&mut state);
                continue;
            };
            state.bytes -= line.len();
            // One write for each line, since other processes may share the pipe. A failure has nowhere to go.
            let _ = MutexGuard::unlocked(&mut state, || output.write_all(&line));
            state.written += 1;
            self.written.notify_all();
            // The report's own line needs space.
            if state.dropped > 0 && state.bytes <= BYTES_MAX / 2 {
                let dropped = std::mem::take(&mut state.dropped);
                MutexGuard::unlocked(&mut state, || report(dropped));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{sync::mpsc, time::Instant};

    use super::*;

    const PATIENCE: Duration = Duration::from_mins(1);

    /// Accepts a line only when the test receives it.
    struct Reader(mpsc::SyncSender<Vec<u8>>);

    impl io::Write for Reader {
        fn write(&mut self, line: &[u8]) -> io::Result<usize> {
            self.0.send(line.to_vec()).map(|()| line.len()).map_err(io::Error::other)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    fn queue(capacity: usize) -> (Arc<LineQueue>, mpsc::Receiver<Vec<u8>>, mpsc::Receiver<u64>) {
        let (sender, lines) = mpsc::sync_channel(capacity);
        let (report, reports) = mpsc::channel();
        (LineQueue::start(Reader(sender), move |count| report.send(count).unwrap()).unwrap(), lines, reports)
    }

    /// On a loaded machine the writer may be late, but a caller then has waited for the whole timeout.
    fn assert_waits_for_its_line(queue: &LineQueue, lines: &mpsc::Receiver<Vec<u8>>) {
        while queue.state.lock().is_stalled {
            thread::yield_now();
        }
        let began = Instant::now();
        queue.add(b"line".to_vec());
        assert!(lines.try_recv().is_ok() || (began.elapsed() >= WAIT_MAX && lines.recv().is_ok()));
    }

    #[test]
    fn call_returns_only_once_its_line_is_written() {
        let (queue, lines, _) = queue(1);
        (0..1_000).for_each(|_| assert_waits_for_its_line(&queue, &lines));
    }

    #[test]
    fn every_line_for_a_stalled_reader_arrives_in_order_or_is_counted() {
        let (queue, lines, reports) = queue(0);
        let line = |number: u32| format!("{number:1024}").into_bytes();
        let began = Instant::now();
        let kept: Vec<_> = (0..5_000).filter(|number| queue.add(line(*number))).collect();
        assert!(began.elapsed() < WAIT_MAX * 1_000, "each call has waited");
        assert!((1_024..=1_025).contains(&kept.len()) && !queue.flush(WAIT_MAX), "{}", kept.len());
        assert!(reports.try_recv().is_err(), "nobody would read it");

        for number in &kept {
            assert_eq!(lines.recv_timeout(PATIENCE), Ok(line(*number)));
        }
        assert!(queue.flush(PATIENCE));
        assert_eq!(reports.try_iter().collect::<Vec<_>>(), [5_000 - kept.len() as u64]);
        assert_waits_for_its_line(&queue, &lines);
    }
}
