//! Two of five machines stop answering while people play.

use std::time::{Duration, Instant};

use roomraft::client::SeatEvent;
use test_support::{lan, process::Cluster, snapshots::until_saved, steady_player::SteadyPlayer};

use super::is_inside;

/// Half of the send buffer. A socket that was full becomes writable only below that.
const UNSENT_BYTES_MAX: usize = 208 * 1024;
/// Ten packets that wait for ARP.
const UNSENT_BYTES_MIN: usize = 10 * 1200;
/// Linux asks for an address for 3 s, drops the packets that wait for it, and begins again.
const TWO_ARP_ROUNDS: Duration = Duration::from_secs(6);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs ip and user namespaces"]
async fn lost_machines_harm_no_other_room_and_their_players_return_in_user_namespace() {
    if !is_inside("power_loss::lost_machines_harm_no_other_room_and_their_players_return_in_user_namespace") {
        return;
    }
    let machines = lan::create(5);
    let mut cluster = Cluster::on_machines(&machines, &["--room", "arena=relay,reconnect_grace_ms=20000"]);
    cluster.start().await;
    let leader = cluster.leader().await;
    let live = [0, 1, 2].map(|offset| (leader + offset) % 5);
    let lost = [3, 4].map(|offset| (leader + offset) % 5);
    let mut displaced = Vec::new();
    for owner in lost {
        displaced.extend(SteadyPlayer::in_new_room(&cluster, owner, [owner, leader]).await);
    }
    // One lost machine may be the standby of the other.
    for room in cluster.nodes[leader].rooms().await.expect("rooms") {
        until_saved(&cluster, room["roomId"].as_str().expect("an id"), 2, |_| true).await;
    }
    let mut bystanders = Vec::new();
    let mut reconnecting = Vec::new();
    for (turn, owner) in live.into_iter().enumerate() {
        let gateways = [owner, live[(turn + 1) % 3], lost[turn % 2]];
        let [direct, relayed, cut_off] = SteadyPlayer::in_new_room(&cluster, owner, gateways).await;
        bystanders.extend([direct, relayed]);
        reconnecting.push(cut_off);
    }

    for place in lost {
        machines[place].unplug();
    }
    let unplugged = Instant::now();
    for player in displaced.iter().chain(&reconnecting) {
        player.plays_after(unplugged).await;
    }
    for (place, other) in live.into_iter().flat_map(|place| lost.map(|other| (place, other))) {
        machines[place].forget(machines[other]);
    }
    let forgotten = Instant::now();
    let mut unsent = 0;
    while forgotten.elapsed() < TWO_ARP_ROUNDS {
        unsent = live.into_iter().map(|place| machines[place].unsent_bytes()).fold(unsent, usize::max);
        assert!(unsent < UNSENT_BYTES_MAX, "a socket holds {unsent} bytes");
        let now = Instant::now();
        for player in &bystanders {
            player.plays_after(now).await;
        }
    }

    assert!(unsent > UNSENT_BYTES_MIN, "no packets have waited for ARP: {unsent} bytes");
    for seen in bystanders.iter().map(SteadyPlayer::interruptions) {
        assert!(seen.is_empty(), "{seen:?}");
    }
    for seen in reconnecting.iter().map(SteadyPlayer::interruptions) {
        assert!(seen.iter().any(|event| matches!(event, SeatEvent::Reconnected)), "{seen:?}");
    }
    for seen in displaced.iter().map(SteadyPlayer::interruptions) {
        assert!(seen.iter().any(|event| matches!(event, SeatEvent::RolledBack)), "{seen:?}");
    }
}
