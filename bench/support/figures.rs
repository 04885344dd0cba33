//! Benchmark results, printed as a table or as JSON.

use serde_json::{Value, json};

/// One result, with an optional baseline for comparison.
#[derive(Debug)]
pub struct Figure {
    /// The name of the measurement.
    pub case: String,
    /// The measured value.
    pub ours: f64,
    /// The baseline's value, such as that of another system.
    pub peer: Option<f64>,
    /// The unit of both values.
    pub unit: &'static str,
}

impl Figure {
    /// Creates a result that has no baseline.
    pub fn alone(case: String, ours: f64, unit: &'static str) -> Self {
        Self { case, ours, peer: None, unit }
    }

    fn json(&self, bench: &str) -> Value {
        let ratio = self.peer.map(|peer| round(self.ours / peer));
        let (ours, peer) = (round(self.ours), self.peer.map(round));
        json!({ "bench": bench, "case": self.case, "ours": ours, "peer": peer, "unit": self.unit, "ratio": ratio })
    }
}

/// Prints one figure per line.
pub fn print(bench: &str, figures: &[Figure], as_json: bool) {
    for figure in figures {
        if as_json {
            println!("{}", figure.json(bench));
        } else {
            let peer = figure.peer.map_or_default(|peer| format!(", peer {}", round(peer)));
            println!("{:<58} {:>9} {}{peer}", figure.case, round(figure.ours), figure.unit);
        }
    }
}

/// The lower median, or 0 for an empty slice.
pub fn median(values: &[f64]) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    sorted.get(sorted.len().saturating_sub(1) / 2).copied().unwrap_or_default()
}

/// The `thousandth / 1000` quantile of a sorted slice, or `None` if it is empty.
pub fn percentile<T: Copy>(sorted: &[T], thousandth: usize) -> Option<T> {
    sorted.get(sorted.len() * thousandth / 1000).copied()
}

/// The maximum, or 0 for an empty slice.
pub fn maximum(values: &[f64]) -> f64 {
    values.iter().copied().max_by(f64::total_cmp).unwrap_or_default()
}

/// Converts a count to `f64`, saturating at `u32::MAX`.
pub fn count(number: usize) -> f64 {
    f64::from(u32::try_from(number).unwrap_or(u32::MAX))
}

fn round(value: f64) -> f64 {
    (value * 100.0).round() / 100.0
}
