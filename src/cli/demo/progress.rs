//! Progress output of the demo: timestamped lines, plus a status line on a terminal.

use std::time::Duration;

use indicatif::ProgressBar;
use tokio::time::{Instant, sleep};

use super::board::Board;
use crate::cli::output;

/// Time between two updates of the status line.
const UPDATE_INTERVAL: Duration = Duration::from_millis(100);

/// Prints progress. The status line appears only on a terminal.
pub(super) struct Progress {
    begin: Instant,
    spinner: ProgressBar,
}

impl Progress {
    pub(super) fn new() -> Self {
        Self { begin: Instant::now(), spinner: ProgressBar::new_spinner() }
    }

    /// Prints one line, prefixed with the elapsed time.
    pub(super) fn tell(&self, text: &str) {
        let line = format!("[{:>6.2} s] {text}", self.begin.elapsed().as_secs_f64());
        self.spinner.suspend(|| output::line(&line));
    }

    /// Waits for `time` while showing the bots' statistics in the status line.
    pub(super) async fn pass(&self, time: Duration, board: &Board) {
        let end = Instant::now() + time;
        while Instant::now() < end {
            let (joins, redirects, writes) = board.counts();
            let seated = board.seated_count();
            self.spinner
                .set_message(format!("{seated} bots play: {joins} joins, {redirects} redirects, {writes} writes"));
            self.spinner.tick();
            sleep(UPDATE_INTERVAL.min(end - Instant::now())).await;
        }
        self.spinner.finish_and_clear();
    }
}
