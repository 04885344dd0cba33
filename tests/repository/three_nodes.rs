//! Tests the example that embeds three servers on Raft.

use metrics_exporter_prometheus::PrometheusBuilder;
use test_support::wait::until;

#[expect(dead_code, reason = "an example has a main function")]
#[path = "../../examples/three_nodes.rs"]
mod example;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn example_copies_its_room_to_a_standby_and_survives_a_server_crash() {
    let metrics = PrometheusBuilder::new().install_recorder().expect("no other test installs a recorder");
    let has_copy = |line: &str| line.strip_prefix("roomraft_standby_bytes ").is_some_and(|bytes| bytes != "0");
    let copied = until("a copy on a standby", async || metrics.render().lines().any(has_copy).then_some(()).ok_or(()));
    let (count, ()) = tokio::join!(Box::pin(example::run()), copied);
    assert!(count.expect("every step works") > 0, "the room has lost its state");
}
