//! Stops of a whole cluster, in generated orders.

use crate::simulate;

#[test]
fn graceful_stops_lose_nothing_and_end_promptly() {
    // In 4 and 14, of five and three nodes, a call is under way when the majority leaves.
    for seed in [1, 4, 14] {
        simulate(&["run", &seed.to_string(), "--stops"]);
    }
}
