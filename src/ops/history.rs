//! Keeps the last 15 minutes of this server's metrics, for the charts on the operator page.
//!
//! Samples are parsed from the `/metrics` output, so the two always agree.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use parking_lot::Mutex;
use serde::Serialize;
use serde_json::{Value, json};

use super::{
    metrics::rendered,
    script_figures::{ScriptFigures, script_figures},
};
use crate::clock::Clock;

/// Time between two samples.
const PERIOD: Duration = Duration::from_secs(5);
/// Maximum number of samples kept, which covers 15 minutes.
const SAMPLES_MAX: usize = 180;

/// The metrics of one sampling period.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Sample {
    /// End of the period, as a Unix timestamp in milliseconds.
    at: u64,
    /// Players connected to this server at the end of the period.
    connections: f64,
    /// Joins per second.
    joins: f64,
    /// Mean join latency in milliseconds; 0 if there were no joins.
    join_ms: f64,
    /// Messages received from players per second.
    messages: f64,
    /// Mean registry commit latency in milliseconds; 0 if there were no commits.
    commit_ms: f64,
}

/// Metric totals since the process started.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
struct Sums {
    joins: f64,
    join_seconds: f64,
    messages: f64,
    commits: f64,
    commit_seconds: f64,
}

#[derive(Debug, Default)]
pub(super) struct History {
    samples: Mutex<VecDeque<Sample>>,
    scripts: Mutex<Vec<ScriptFigures>>,
}

impl History {
    /// Returns the samples, the oldest first, and the figures of each script at the last one.
    pub(super) fn to_json(&self) -> Value {
        json!({ "samples": *self.samples.lock(), "scripts": *self.scripts.lock() })
    }

    /// Samples the metrics once per `PERIOD`. Never returns.
    pub(super) async fn record(self: Arc<Self>) {
        let mut periods = tokio::time::interval(PERIOD);
        let mut before = None;
        loop {
            periods.tick().await;
            let text = rendered();
            *self.scripts.lock() = script_figures(&text);
            let now = sums(&text);
            if let Some(before) = before.replace(now) {
                let mut samples = self.samples.lock();
                if samples.len() == SAMPLES_MAX {
                    samples.pop_front();
                }
                let connections = value(&text, "roomraft_gateway_connections");
                samples.push_back(sample(Clock::system().wall_ms(), connections, before, now));
            }
        }
    }
}

fn sums(text: &str) -> Sums {
    Sums {
        joins: value(text, "roomraft_gateway_join_seconds_count"),
        join_seconds: value(text, "roomraft_gateway_join_seconds_sum"),
        messages: value(text, "roomraft_gateway_messages_total"),
        commits: value(text, "roomraft_commit_seconds_count"),
        commit_seconds: value(text, "roomraft_commit_seconds_sum"),
    }
}

fn sample(at: u64, connections: f64, before: Sums, now: Sums) -> Sample {
    let seconds = PERIOD.as_secs_f64();
    let mean_ms = |sum: f64, count: f64| if count > 0.0 { 1000.0 * sum / count } else { 0.0 };
    let joins = now.joins - before.joins;
    let commits = now.commits - before.commits;
    Sample {
        at,
        connections,
        joins: joins / seconds,
        join_ms: mean_ms(now.join_seconds - before.join_seconds, joins),
        messages: (now.messages - before.messages) / seconds,
        commit_ms: mean_ms(now.commit_seconds - before.commit_seconds, commits),
    }
}

/// The value of a metric in Prometheus text, summed over its labels; 0 if there is none.
fn value(text: &str, name: &str) -> f64 {
    let of_it = text.lines().filter_map(|line| line.strip_prefix(name));
    let values = of_it.filter(|rest| rest.starts_with([' ', '{'])).filter_map(|rest| rest.rsplit(' ').next());
    values.filter_map(|value| value.parse::<f64>().ok()).fold(0.0, |sum, value| sum + value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metric_lookup_matches_exact_name_and_sums_labels() {
        let text = "# TYPE a counter\na{way=\"x y\"} 2\na{way=\"z\"} 3.5\na_total 9\n";
        let found = ["a", "a_total", "b"].map(|name| value(text, name).to_string());
        assert_eq!(found, ["5.5", "9", "0"]);
    }

    #[test]
    fn sample_computes_rates_from_counter_deltas() {
        let before = Sums { joins: 10.0, join_seconds: 1.0, messages: 100.0, ..Sums::default() };
        let now = Sums { joins: 20.0, join_seconds: 1.05, messages: 150.0, ..before };
        let sample = sample(7, 3.0, before, now);
        assert!((sample.join_ms - 5.0).abs() < 1e-9, "{sample:?}");
        assert_eq!((sample.joins, sample.messages, sample.commit_ms), (2.0, 10.0, 0.0));
    }
}
