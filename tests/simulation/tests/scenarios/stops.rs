//! Stops of a whole cluster, in generated orders.

use crate::simulate;

#[test]
fn graceful_stops_lose_nothing_and_end_promptly() {
    for seed in 1..=3 {
        simulate(&["run", &seed.to_string(), "--stops"]);
    }
}
