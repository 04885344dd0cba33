//! Kills the leader of a Raft cluster, and times the outage.

use std::{
    thread::sleep,
    time::{Duration, Instant},
};

use bench_support::raft_node::RaftCluster;
use serde_json::json;

use super::Outage;

const AGREEMENT_TIMEOUT: Duration = Duration::from_mins(1);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Sleeps for `rest`, kills the leader, measures how long writes fail, and restarts the killed node.
pub fn lose_leader(cluster: &mut RaftCluster, rest: Duration) -> Outage {
    leader(cluster);
    sleep(rest);
    let leader = leader(cluster);
    let killed = Instant::now();
    cluster.nodes[leader].kill();
    let survivors = [(leader + 1) % 3, (leader + 2) % 3];
    for number in survivors {
        cluster.nodes[number].order(json!("write"));
    }
    let begun = killed.elapsed();
    let times = survivors.map(|number| cluster.nodes[number].answer().as_f64().expect("milliseconds"));
    cluster.restart(leader);
    Outage::new(begun, &times)
}

/// Returns the leader's index, once all nodes agree on the leader and on the applied log index.
fn leader(cluster: &mut RaftCluster) -> usize {
    let deadline = Instant::now() + AGREEMENT_TIMEOUT;
    loop {
        let seen = cluster.statuses();
        let agreed = seen.iter().all(|status| *status == seen[0]) && seen[0]["quorum"] == true;
        if agreed && let Some(leader) = (0..seen.len()).find(|number| seen[0]["leader"] == cluster.name(*number)) {
            return leader;
        }
        assert!(Instant::now() < deadline, "the nodes do not agree: {seen:?}");
        sleep(POLL_INTERVAL);
    }
}
