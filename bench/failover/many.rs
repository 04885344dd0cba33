//! Measures failure detection, failover and restart of a server with many rooms.
//!
//! Each room is saved and has one disconnected player. All rooms are on the leader, which is the worst case.

use std::time::{Duration, Instant};

use bench_support::figures::{Figure, count};
use futures_util::{StreamExt, stream};
use test_support::{
    player::{CallError, Player},
    process::Cluster,
};
use tokio::time::sleep;

use super::watch::{self, Survivor};

/// Node arguments: higher capacity limits, and a long reconnect grace period that keeps the rooms alive.
const ARGUMENTS: [&str; 8] = [
    "--capacity",
    "1000000",
    "--connections-max",
    "100000",
    "--room",
    "arena=relay,max_players=1,reconnect_grace_ms=3600000",
    "--room",
    "lobby=relay",
];
/// Number of concurrent room creations.
const AT_ONCE: usize = 512;
/// Poll interval for the room list.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Timeout for each stage of the measurement.
const DEADLINE: Duration = Duration::from_mins(3);

/// Creates `rooms` rooms on the leader, then kills and restarts the leader.
pub async fn measure(rooms: usize) -> Vec<Figure> {
    let mut cluster = Cluster::started(3, &ARGUMENTS).await;
    let place = cluster.leader().await;
    let victim = Survivor::of(&cluster.nodes[place]);
    let survivors: Vec<Survivor> =
        cluster.nodes.iter().map(Survivor::of).filter(|node| node.server_id != victim.server_id).collect();
    let made = stream::iter(0..rooms).map(|_| make_room(&victim.gateway)).buffer_unordered(AT_ONCE);
    made.for_each(async |made| made.expect("a room")).await;
    let saved = until_rooms(&victim.ops, |_, version| version > 0, rooms).await;
    eprintln!("{rooms} rooms saved {:.1} s after the last was made", saved.as_secs_f64());

    let killed = Instant::now();
    cluster.nodes[place].kill();
    let ops = &survivors[0].ops;
    let dead = Some(victim.server_id.as_str());
    let (offline, joins, restored) = tokio::join!(
        watch::until_offline(survivors.clone(), victim.server_id.clone(), killed),
        watch::until_joins(survivors.clone(), killed),
        until_rooms(ops, |owner, _| owner.is_some() && owner != dead, rooms),
    );
    let restarted = Instant::now();
    cluster.start().await;
    let back = restarted.elapsed();
    let seconds = |time: Duration| time.as_secs_f64();
    let figure =
        |what: &str, value, unit| Figure::alone(format!("a leader with many rooms killed: {what}"), value, unit);
    vec![
        figure("rooms", count(rooms), "rooms"),
        figure("until it is known to be offline", seconds(offline.expect("it is noticed")), "s"),
        figure("until joins are accepted by every survivor", seconds(joins.expect("joins work again")), "s"),
        figure("until the last room has another owner", seconds(restored), "s"),
        figure("restarted, until it serves players", seconds(back), "s"),
    ]
}

/// Creates a room by joining, then drops the connection.
async fn make_room(gateway: &str) -> Result<(), CallError> {
    Player::join(gateway, "arena").await.map(|(player, _)| player.cut())
}

/// Returns the time until `rooms` rooms satisfy `wanted`, which receives the owner and snapshot version.
async fn until_rooms(ops: &str, wanted: impl Fn(Option<&str>, u64) -> bool, rooms: usize) -> Duration {
    let began = Instant::now();
    loop {
        let seen = watch::rooms(ops).await;
        let ready = seen.values().filter(|(owner, version)| wanted(owner.as_deref(), *version)).count();
        if ready >= rooms {
            return began.elapsed();
        }
        assert!(began.elapsed() < DEADLINE, "{ready} of {rooms} rooms are as wanted");
        sleep(POLL_INTERVAL).await;
    }
}
