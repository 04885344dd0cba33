//! Shows a progress bar during each load test phase, if standard error is a terminal.

use std::{
    pin::pin,
    time::{Duration, Instant},
};

use indicatif::{ProgressBar, ProgressStyle};

use super::tally::Tally;
use crate::clock::millis;

/// Time between two updates of the bar.
const UPDATE_INTERVAL: Duration = Duration::from_millis(100);
const TEMPLATE: &str = "{prefix:<9} {bar:30} {msg}";

/// Runs a load test phase while showing a progress bar.
pub(super) async fn show_progress<T>(
    name: &'static str,
    time: Duration,
    tally: &Tally,
    work: impl Future<Output = T>,
) -> T {
    let style = ProgressStyle::with_template(TEMPLATE).unwrap_or_else(|_| ProgressStyle::default_bar());
    let bar = ProgressBar::new(millis(time)).with_style(style).with_prefix(name);
    let began = Instant::now();
    let mut updates = tokio::time::interval(UPDATE_INTERVAL);
    let mut work = pin!(work);
    loop {
        tokio::select! {
            done = &mut work => {
                bar.finish_and_clear();
                return done;
            }
            _ = updates.tick() => {
                let (done, failed) = tally.counts();
                let passed = began.elapsed();
                bar.set_position(millis(passed));
                bar.set_message(format!("{:.0} of {} s, {done} {name}, {failed} errors", passed.as_secs_f64(), time.as_secs()));
            }
        }
    }
}
