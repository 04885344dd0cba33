//! Checks with Redis's MONITOR that no script leaves its slot, and that a join's cost does not grow with the number of
//! rooms.

use std::{
    io::{BufRead, BufReader},
    process::{Child, ChildStdout, Command, Stdio},
};

use futures_util::{StreamExt, TryStreamExt, stream};
use roomraft::{
    adapter::{Consistency, DistributedAdapter},
    model::{
        Metadata, NewRoom, NewServer, NodeId, OrphanClaim, PlayerId, RoomState, RoomTypeSpec, SeatId, SeatRequest,
        SeatTarget, ServerEpoch, TokenHash,
    },
    redis::{RedisAdapter, RedisOptions},
};
use test_support::redis::RedisServer;

use super::side::{room_type, server_id};

/// Redis commands whose cost grows with the number of rooms.
const SCANS: [&str; 8] = ["keys", "scan", "smembers", "hvals", "hkeys", "hscan", "zscan", "sscan"];

/// A command as MONITOR writes it.
#[derive(Debug)]
struct Seen {
    by_script: bool,
    words: Vec<String>,
}

struct Monitor {
    process: Child,
    lines: BufReader<ChildStdout>,
    port: u16,
}

impl Drop for Monitor {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl Monitor {
    fn start(port: u16) -> Self {
        let mut process = Command::new("redis-cli")
            .args(["-p", &port.to_string(), "monitor"])
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut lines = BufReader::new(process.stdout.take().unwrap());
        let mut first = String::new();
        lines.read_line(&mut first).unwrap();
        assert!(first.contains("OK"), "{first}");
        Self { process, lines, port }
    }

    /// Returns the commands that Redis has run since the last call.
    fn so_far(&mut self) -> Vec<Seen> {
        let mark = format!("mark-{:016x}", rand::random::<u64>());
        let port = self.port.to_string();
        assert!(Command::new("redis-cli").args(["-p", &port, "ping", &mark]).output().unwrap().status.success());
        let mut all = Vec::new();
        loop {
            let mut line = String::new();
            assert!(self.lines.read_line(&mut line).unwrap() > 0, "MONITOR goes on");
            if line.contains(&mark) {
                return all;
            }
            // Line format: `1700000000.000001 [0 127.0.0.1:4000] "GET" "key"`. Commands from scripts have `[0 lua]`.
            let Some((head, words)) = line.split_once("] ") else { continue };
            let words = words.trim().trim_matches('"').split("\" \"").map(str::to_owned).collect();
            all.push(Seen { by_script: head.ends_with("lua"), words });
        }
    }
}

fn tag(key: &str) -> Option<&str> {
    key.split_once('{')?.1.split_once('}').map(|(tag, _)| tag)
}

/// Asserts that each script only accesses keys with the same hash tag as the key it declares. Returns the number of
/// keys checked.
fn check_slots(seen: &[Seen], prefix: &str) -> usize {
    let (mut script, mut checked) = (None, 0);
    for one in seen {
        let command = one.words[0].to_lowercase();
        if !one.by_script {
            script = (command == "evalsha" || command == "eval").then(|| one.words[3].clone());
        } else if command != "publish" {
            let named = script.as_deref().and_then(tag).unwrap();
            // The members of the sweeps' lists are the prefixes of other slots.
            let keys_max = if named == "sweeps" { 1 } else { usize::MAX };
            for key in one.words[1..].iter().take(keys_max).filter(|word| word.starts_with(prefix)) {
                assert_eq!(tag(key), Some(named), "{one:?}");
                checked += 1;
            }
        }
    }
    checked
}

async fn joins(adapter: &RedisAdapter, caller: &ServerEpoch, metadata: &Metadata) -> u128 {
    let seat_id = SeatId::random();
    let request = SeatRequest {
        seat_id,
        player_id: PlayerId::new("player").unwrap(),
        target: SeatTarget::Type {
            room_type: room_type(0),
            metadata: metadata.clone(),
            candidates: vec![caller.server_id.clone()],
            options: String::new(),
        },
        caller: caller.clone(),
        token: TokenHash([1; 32]),
        // Use a long hold time, so that no seat expires. Freeing expired seats would add to the measured cost of a
        // join.
        hold_ms: 300_000,
        address_hash: 5,
    };
    // Like a gateway, read the servers for routing, then reserve the seat.
    adapter.servers(Consistency::Local).await.unwrap();
    adapter.reserve_seat(request).await.unwrap().seat.seat_id.0
}

async fn make_rooms(adapter: &RedisAdapter, owner: &ServerEpoch, count: usize) {
    let room = NewRoom {
        state: RoomState::Live,
        ..NewRoom::new(room_type(0), RoomTypeSpec { max_players: 1000, ..RoomTypeSpec::default() })
    };
    let made = (0..count).map(|_| adapter.register_room(owner, room.clone()));
    let rooms: Vec<_> = stream::iter(made).buffer_unordered(32).try_collect().await.unwrap();
    // A capacity check may have timed out and still be queued in Redis. This read uses the same connection, so the read
    // returns only after the check has run.
    adapter.room(&rooms[0].room_id, Consistency::Linearizable).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn redis_scripts_stay_within_one_hash_slot_and_joins_never_scan() {
    let redis = RedisServer::start(&[]);
    let mut monitor = Monitor::start(redis.port);
    // Redis is slow under MONITOR, and these servers send no heartbeats.
    let long = std::time::Duration::from_mins(5);
    let options = RedisOptions { call_max: long, server_ttl: long, ..RedisOptions::new([redis.url()]) };
    let prefix = options.prefix.clone();
    let adapter = RedisAdapter::new(options);
    adapter.connect().await.unwrap();
    let spec = RoomTypeSpec { max_players: 2, ..RoomTypeSpec::default() };
    let server = |number| NewServer {
        server_id: server_id(number),
        address: "game.example".to_owned(),
        port: 3000,
        capacity: 100_000,
        metadata: Metadata::default(),
        room_types: [0, 1].map(|number| (room_type(number), spec.clone())).into(),
        node_id: NodeId(0),
    };
    let mut epochs = Vec::new();
    for number in 0..2 {
        let epoch = adapter.register_server(server(number)).await.unwrap();
        epochs.push(ServerEpoch { server_id: server_id(number), epoch });
    }
    let mut costs = Vec::new();
    for rooms in [10, 2000] {
        make_rooms(&adapter, &epochs[0], rooms).await;
        check_slots(&monitor.so_far(), &prefix);
        let plain = Metadata::default();
        joins(&adapter, &epochs[0], &plain).await;
        let seen = monitor.so_far();
        let base = format!("{prefix}{{{}#0}}:", room_type(0));
        let of_join = |one: &&Seen| one.by_script && one.words.get(1).is_some_and(|key| key.starts_with(&base));
        // Ignore the adapter's periodic tick, which may run during the join.
        let is_tick = |call: &Seen| call.words.iter().any(|word| word.contains(r#"\"op\":\"tick\""#));
        let scripts = seen.chunk_by(|_, next| next.by_script);
        let asked: Vec<&Seen> = scripts.filter(|script| !is_tick(&script[0])).flatten().filter(of_join).collect();
        for one in &asked {
            assert!(!SCANS.contains(&one.words[0].to_lowercase().as_str()), "{one:?}");
        }
        costs.push(asked.len());
    }
    assert_eq!(costs[0], costs[1], "a join asks for as much among 2,000 rooms as among 10");
    // Operations that span several slots: removing a server and claiming its rooms.
    adapter.unregister_server(&epochs[0]).await.unwrap();
    make_rooms(&adapter, &epochs[1], 3).await;
    let again = adapter.register_server(server(1)).await.unwrap();
    let claimant = ServerEpoch { server_id: server_id(1), epoch: again };
    let claim = OrphanClaim { claimant, room_types: vec![room_type(0), room_type(1)], limit: 10 };
    adapter.claim_orphans(claim).await.unwrap();
    adapter.acquire_lock("key", std::time::Duration::from_secs(1)).await.unwrap();
    adapter.disconnect().await.unwrap();
    assert!(check_slots(&monitor.so_far(), &prefix) > 1000, "the scripts were seen");
}
