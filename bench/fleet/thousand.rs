//! Runs many room managers in a few processes, then kills a third of the processes at once. Each manager has its own
//! Redis connections.

use std::{
    collections::BTreeMap,
    thread::sleep,
    time::{Duration, Instant},
};

use bench_support::{
    child::{self, Child},
    figures::{count, maximum, median},
    meter::Meter,
};
use futures_util::future::join_all;
use roomraft::{redis::RedisOptions, room::ManagerOptions};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use test_support::{
    managers::{Held, join, saved_room, start_manager},
    redis::{RedisCluster, RedisServer},
};

use crate::{
    Rows,
    usage::{counts_per_join, reset_counts},
};

const PROCESSES: usize = 6;
/// These room types hash to different masters of a three-master Redis Cluster.
const TYPES: [&str; 3] = ["arena", "lobby", "race"];
/// Number of extra rooms that each server creates before the kill, in addition to the rooms created by joins.
const ROOMS: usize = 9;
/// Joins per second.
const RATE: usize = 100;
const TAKEOVER_MAX: Duration = Duration::from_mins(1);

#[derive(Serialize, Deserialize)]
enum Order {
    Start {
        server: usize,
    },
    Join {
        server: usize,
        room_type: String,
        held: Option<Held>,
    },
    Fill,
    /// Returns each server's epoch and number of running rooms.
    Report,
}

/// Child process entry point.
pub fn serve(role: &Value) {
    let (urls, lease_ms): (Vec<String>, u64) = serde_json::from_value(role.clone()).expect("a role");
    let (runtime, mut managers) = (bench_support::runtime(), BTreeMap::new());
    child::serve(|line| match serde_json::from_str(line).expect("an order") {
        Order::Start { server } => {
            let redis = RedisOptions { server_ttl: Duration::from_millis(lease_ms), ..RedisOptions::new(&urls) };
            managers.insert(server, runtime.block_on(start_manager(server, redis, ManagerOptions::default(), &TYPES)));
            Value::Null
        }
        Order::Join { server, room_type, held } => {
            json!(runtime.block_on(join(&managers[&server], &room_type, held)).expect("a seat"))
        }
        Order::Fill => {
            for manager in managers.values() {
                runtime.block_on(join_all(TYPES.iter().cycle().take(ROOMS).map(|name| saved_room(manager, name))));
            }
            Value::Null
        }
        Order::Report => managers.values().map(|one| json!([one.server_epoch(), one.rooms().len()])).collect(),
    });
}

pub fn run(servers: usize, is_cluster: bool, lease_ms: usize, seconds: usize) -> Rows {
    let redis = if is_cluster { RedisCluster::start().servers } else { vec![RedisServer::start(&[])] };
    let masters = &redis[..redis.len().div_ceil(2)];
    let role = json!([masters.iter().map(RedisServer::url).collect::<Vec<_>>(), lease_ms]);
    let mut children: Vec<Child> = (0..PROCESSES).map(|_| Child::start(&role)).collect();
    for server in 0..servers {
        children[server % PROCESSES].ask(json!(Order::Start { server }));
    }
    let lease = Duration::from_millis(lease_ms as u64);
    sleep(lease);
    let processes: Vec<u32> = masters.iter().map(RedisServer::pid).collect();
    let meter = Meter::start(&processes);
    sleep(Duration::from_secs(seconds as u64));
    let rest = meter.stop();

    reset_counts(masters);
    let (meter, joins) = (Meter::start(&processes), RATE * seconds);
    let times = join_players(&mut children, servers, joins);
    let busy = meter.stop();
    let mut rows = vec![
        ("registry CPU at rest", rest.percent(), "% of a core"),
        ("registry CPU for a join", busy.per_join(&rest, joins), "µs"),
        ("the busiest master's share of it all", 100.0 * maximum(&busy.cpu) / busy.cpu.iter().sum::<f64>(), "%"),
        ("median join", median(&times), "ms"),
    ];
    rows.extend(counts_per_join(masters, joins));
    rows.extend(kill_a_third(children, lease));
    rows
}

/// Performs `joins` joins and returns the latency of each in milliseconds.
fn join_players(children: &mut [Child], servers: usize, joins: usize) -> Vec<f64> {
    let start = Instant::now();
    let mut ask = |server: usize, room_type: &str, held| -> Option<Held> {
        let order = Order::Join { server, room_type: room_type.to_owned(), held };
        serde_json::from_value(children[server % PROCESSES].ask(json!(order))).expect("an outcome")
    };
    let times = TYPES.iter().cycle().take(joins).enumerate().map(|(number, room_type)| {
        sleep(Duration::from_secs_f64(count(number) / count(RATE)).saturating_sub(start.elapsed()));
        let began = Instant::now();
        if let Some(held) = ask(rand::random_range(0..servers), room_type, None) {
            ask(held.server, room_type, Some(held));
        }
        began.elapsed().as_secs_f64() * 1e3
    });
    times.collect()
}

fn report(children: &mut [Child]) -> (Vec<Value>, Vec<f64>) {
    let reports = children.iter_mut().map(|child| child.ask(json!(Order::Report)));
    reports.flat_map(|report| serde_json::from_value::<Vec<(Value, f64)>>(report).expect("a report")).unzip()
}

fn kill_a_third(mut children: Vec<Child>, lease: Duration) -> Rows {
    for child in &mut children {
        child.ask(json!(Order::Fill));
    }
    // Wait for the last snapshots: a room is saved within a second of a join.
    sleep(Duration::from_secs(2));
    let mut dying = children.split_off(PROCESSES * 2 / 3);
    let ((epochs, kept), orphans) = (report(&mut children), report(&mut dying).1.iter().sum::<f64>());
    drop(dying);
    let killed = Instant::now();
    loop {
        sleep(Duration::from_millis(100));
        let (_, running) = report(&mut children);
        let missing = kept.iter().sum::<f64>() + orphans - running.iter().sum::<f64>();
        if missing < 1.0 || killed.elapsed() > TAKEOVER_MAX {
            let seconds = killed.elapsed().as_secs_f64();
            // Wait one lease period, because a server notices that its lease expired only at its next heartbeat.
            sleep(lease);
            let expired = epochs.iter().zip(&report(&mut children).0).filter(|(before, now)| before != now).count();
            return vec![
                ("rooms of the killed third", orphans, "rooms"),
                ("all taken over after", seconds, "s"),
                ("rooms on the fullest survivor", maximum(&running), "rooms"),
                ("rooms not taken over", missing, "in all runs"),
                ("healthy servers expired", count(expired), "in all runs"),
            ];
        }
    }
}
