//! Concurrent callers with one read in flight each.

use std::{
    future::Future,
    time::{Duration, Instant},
};

use bench_support::figures::{count, percentile};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};

/// A caller yields after this many reads, because a local read never yields on its own.
const IN_A_ROW: usize = 64;

/// The results of one measurement interval.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Slice {
    pub per_second: f64,
    pub p50_us: f64,
    pub p99_us: f64,
}

/// Calls `read` repeatedly from `callers` concurrent tasks for `seconds`. The argument of `read` is the sum of the
/// task's index and its number of reads so far.
pub async fn run<F, R>(callers: usize, seconds: u64, read: F) -> Slice
where
    F: Fn(usize) -> R + Clone + Send + 'static,
    R: Future<Output = ()> + Send,
{
    let length = Duration::from_secs(seconds);
    let until = Instant::now() + length;
    let callers = (0..callers).map(|caller| {
        let read = read.clone();
        tokio::spawn(async move {
            let mut times = Vec::new();
            loop {
                let began = Instant::now();
                if began >= until {
                    break times;
                }
                read(caller + times.len()).await;
                times.push(began.elapsed());
                if times.len().is_multiple_of(IN_A_ROW) {
                    tokio::task::yield_now().await;
                }
            }
        })
    });
    let times = join_all(callers).await.into_iter().flat_map(|times| times.expect("no caller fails"));
    slice(times.collect(), length)
}

/// Computes throughput and latency percentiles.
pub fn slice(mut times: Vec<Duration>, length: Duration) -> Slice {
    times.sort_unstable();
    let at = |thousandth| percentile(&times, thousandth).map_or(0.0, |time| time.as_secs_f64() * 1e6);
    Slice { per_second: count(times.len()) / length.as_secs_f64(), p50_us: at(500), p99_us: at(990) }
}
