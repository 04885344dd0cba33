//! Nodes that lack CPU time or memory.

use std::{
    fs,
    net::SocketAddr,
    process::Command,
    thread,
    time::{Duration, Instant},
};

use futures_util::FutureExt;
use nix::sys::signal::Signal;
use roomraft::{
    client::{Client, ClientConfig, Event, Events, JoinOptions},
    prelude::*,
};
use serde_json::json;
use test_support::{
    command::run,
    network::{FAR_HOST, Network},
    player,
    process::{ARGUMENTS, Cluster, Node},
    standby::standby_bytes,
    wait::{DEADLINE, poll, until},
    witnesses::metric,
};
use tokio::{task::unconstrained, time::sleep};

const TICK_RATE: u32 = 4;
const MIB: u64 = 1 << 20;

/// Takes a quarter of a thread. On a loaded machine a thread waits for a core at each tick, so its ticks are few, and
/// block instead of computing.
#[derive(Default, Serialize, Deserialize)]
struct Heavy {
    ticks: u32,
    inputs: u32,
}

impl Room for Heavy {
    type Input = Value;
    const CONFIG: RoomConfig = RoomConfig::new().tick_rate(TICK_RATE);

    fn on_tick(&mut self, _: &mut RoomContext, _: f32) {
        self.ticks += 1;
        thread::sleep(Duration::from_millis(5));
        // Not in the hook: if one wait for a core made that slow, its next calls would get threads of their own.
        tokio::spawn(async { thread::sleep(Duration::from_millis(57)) });
    }

    fn on_input(&mut self, _: &mut RoomContext, _: &Player, _: Value) -> Result<(), RoomError> {
        self.inputs += 1;
        Ok(())
    }
}

/// Has 2 MiB in small blocks, which the system's allocator keeps once they are freed.
#[derive(Default, Serialize, Deserialize)]
struct Map {
    #[serde(skip)]
    rows: Vec<Vec<u8>>,
}

impl Room for Map {
    type Input = Value;
    const CONFIG: RoomConfig = RoomConfig::new().max_players(1).reconnect_grace(Duration::ZERO);

    fn on_create(&mut self, _: &mut RoomContext, _: Value) -> Result<(), RoomError> {
        self.rows = vec![vec![1; 4096]; 512];
        Ok(())
    }
}

#[test]
#[ignore = "a child process of other tests"]
fn serve() {
    if std::env::var_os(ARGUMENTS).is_some() {
        let game = Game::from_env().expect("valid settings");
        game.room::<Heavy>("heavy").room::<Map>("map").run().expect("the game serves");
    }
}

struct Guest {
    client: Client,
    events: Events,
    room_id: String,
    state: Value,
}

impl Guest {
    async fn join(node: &Node, room_type: &str) -> Self {
        let config = ClientConfig { call_timeout: DEADLINE, ..ClientConfig::default() };
        let (client, events) = Client::connect([node.gateway.clone()], config).await.expect("a connection");
        let options = JoinOptions::room_type(room_type.parse().expect("a type")).private();
        let room_id = client.join(options).await.expect("a seat").room_id.to_string();
        Self { client, events, room_id, state: Value::Null }
    }

    /// Returns a number of the latest state. Fails if the player has noticed more than a pause.
    fn sees(&mut self, field: &str) -> u64 {
        while let Some(event) = unconstrained(self.events.next()).now_or_never().flatten() {
            match event {
                Event::Message { message_type, data } if message_type == "$state" => self.state = data,
                event => assert!(matches!(event, Event::Message { .. }), "{event:?}"),
            }
        }
        self.state[field].as_u64().unwrap_or(0)
    }
}

async fn problem(node: &Node, kind: &str) -> Result<Value, String> {
    let problems = node.status().await?["problems"].take();
    let found = problems.as_array().into_iter().flatten().find(|problem| problem["kind"] == kind).cloned();
    found.ok_or_else(|| problems.to_string())
}

async fn until_servers(node: &Node, count: usize) {
    until("the servers", async || match node.status().await?["servers"].as_array().map(Vec::len) {
        Some(listed) if listed == count => Ok(()),
        listed => Err(format!("{listed:?}")),
    })
    .await;
}

/// Lets a node run this file's game, with so many threads for rooms.
fn playing(mut node: Node, threads: &str) -> Node {
    node.serve_by("overload::serve");
    node.set_flags_as_variables();
    node.set_variable("TOKIO_WORKER_THREADS", threads);
    // Like copies of one file, whose times differ.
    node.set_variable("ROOMRAFT_GAME_RELEASE", threads);
    node
}

/// Starts one node with one thread for rooms, and overloads it with five rooms. The second node does not run yet. It has
/// enough threads for all rooms, even while they wait for a core.
async fn overloaded(policy: &str) -> (Cluster, Vec<Guest>) {
    let mut cluster = Cluster::new(1, &["--redirect", "never", "--overload", policy]);
    cluster.nodes = vec![playing(cluster.nodes.remove(0), "1"), playing(cluster.another("s2"), "8")];
    cluster.nodes[0].set_variable("ROOMRAFT_BOOTSTRAP_EXPECT", "1");
    cluster.nodes[0].start();
    cluster.nodes[0].ready().await;
    let mut guests = Vec::new();
    for _ in 0..5 {
        guests.push(Guest::join(&cluster.nodes[0], "heavy").await);
    }
    let named = until("the overload", async || problem(&cluster.nodes[0], "overloaded_server").await).await;
    assert_eq!([&named["servers"], &named["failsCheck"]], [&json!(["s1"]), &json!(false)]);
    (cluster, guests)
}

async fn rooms_stay(node: &Node, guests: &[Guest]) {
    // Longer than a round of moves.
    sleep(Duration::from_secs(8)).await;
    for guest in guests {
        assert_eq!(node.runs(&guest.room_id).await, Ok(true));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn heavy_rooms_get_their_rate_back_on_an_added_node() {
    let (mut cluster, mut guests) = overloaded("move").await;
    let ops = cluster.nodes[0].ops.clone();
    let checked = run(&["status", "--check", "--ops", &ops]);
    assert!(checked.code == Some(0) && checked.stdout.contains("overloaded_server"), "{}", checked.stdout);
    cluster.nodes[0].http("/readyz").await.expect("it is ready");
    let table = run(&["servers", "--ops", &ops]).stdout;
    assert!(table.contains("busy") && table.contains('%'), "{table}");

    cluster.start().await;
    let mut sent = 0;
    poll("the rate of every room", 2 * DEADLINE, Duration::ZERO, async || {
        let before: Vec<_> = guests.iter_mut().map(|guest| guest.sees("ticks")).collect();
        let began = Instant::now();
        for _ in 0..30 {
            sent += 1;
            for guest in &guests {
                guest.client.send("input", Value::Null).await.expect("sent");
            }
            sleep(Duration::from_millis(100)).await;
        }
        let due = began.elapsed().as_millis() * u128::from(TICK_RATE) / 1000;
        let ticks = guests.iter_mut().zip(before).map(|(guest, before)| u128::from(guest.sees("ticks") - before));
        let slowest = ticks.min().expect("a room");
        if slowest * 10 >= due * 9 { Ok(()) } else { Err(format!("{slowest} of {due} ticks")) }
    })
    .await;
    for guest in &mut guests {
        until("every input", async || Some(guest.sees("inputs")).filter(|seen| *seen == sent).ok_or(sent)).await;
    }
    assert!(metric(&cluster.nodes[0], "roomraft_room_move_seconds_count").await.is_ok_and(|moves| moves > 0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_moves_only_the_policy_avoid_sends_new_rooms_elsewhere() {
    let next_room_is_local = async |policy| {
        let (mut cluster, guests) = overloaded(policy).await;
        cluster.start().await;
        let node = &cluster.nodes[0];
        until_servers(node, 2).await;
        let is_local = node.runs(&Guest::join(node, "heavy").await.room_id).await.expect("an answer");
        rooms_stay(node, &guests).await;
        is_local
    };
    assert_eq!(tokio::join!(next_room_is_local("avoid"), next_room_is_local("ignore")), (false, true));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_room_moves_to_another_executable() {
    let (mut cluster, guests) = overloaded("move").await;
    let program = cluster.folder.path().join("next_release");
    // In a process of its own, or a child of another test could inherit the open file, which then cannot be run.
    let mut copy = Command::new("sh");
    copy.args(["-c", r#"cp "$0" "$1" && echo >> "$1""#]).arg(std::env::current_exe().expect("a path")).arg(&program);
    assert!(copy.status().expect("a shell").success());
    cluster.nodes[1].program = Some(program);
    cluster.start().await;
    let node = &cluster.nodes[0];
    until("the reason", async || node.log().contains("another script or executable").then_some(()).ok_or("none")).await;
    rooms_stay(node, &guests).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rooms_go_past_a_node_whose_relay_port_is_not_reached() {
    let (mut cluster, mut guests) = overloaded("move").await;
    let listen: SocketAddr = cluster.nodes[1].listen.parse().expect("an address");
    let _only_for_raft = Network::slow(&[listen], Duration::ZERO).await;
    cluster.nodes[1].set_variable("ROOMRAFT_ADVERTISE", &format!("{FAR_HOST}:{}", listen.port()));
    cluster.start().await;
    let node = &cluster.nodes[0];
    until("the cut link", async || problem(node, "unreachable_server").await).await;
    guests.push(Guest::join(node, "heavy").await);
    rooms_stay(node, &guests).await;

    // It takes no moved rooms, so the first node stays overloaded.
    let mut third = playing(cluster.another("s3"), "8");
    third.set_variable("ROOMRAFT_OVERLOAD", "avoid");
    third.start();
    third.ready().await;
    until_servers(node, 3).await;
    assert_eq!(third.runs(&Guest::join(node, "heavy").await.room_id).await, Ok(true));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_node_still_redirects_to_one_whose_relay_port_is_not_reached() {
    let mut cluster = Cluster::new(2, &["--capacity", "1", "--public-address", "127.0.0.1"]);
    let listen: SocketAddr = cluster.nodes[1].listen.parse().expect("an address");
    let _only_for_raft = Network::slow(&[listen], Duration::ZERO).await;
    cluster.nodes[1].set_variable("ROOMRAFT_ADVERTISE", &format!("{FAR_HOST}:{}", listen.port()));
    cluster.start().await;
    let node = &cluster.nodes[0];
    let _first = Guest::join(node, "relay").await;
    until("the cut link", async || problem(node, "unreachable_server").await).await;
    assert_eq!(cluster.nodes[1].runs(&Guest::join(node, "relay").await.room_id).await, Ok(true));
}

const MAPS: &str = "
    let map
    const build = () => void (map = new Uint8Array(8 << 20).fill(1))
    export default {
      settings: { reconnectGraceMs: 120000 },
      state: () => ({ points: 0 }),
      onCreate: build,
      onRestore: build,
      inputs: {
        score: ({ state }, _, text) => (state.text = text, ++state.points),
        points: ({ state }) => state.points,
      },
    }";
const MAP_ROOMS: usize = 40;

fn anonymous_bytes(node: &Node) -> u64 {
    let status = fs::read_to_string(format!("/proc/{}/status", node.process().expect("it runs"))).expect("its status");
    let kibibytes =
        status.split("RssAnon:").nth(1).and_then(|rest| rest.split_whitespace().next()?.parse::<u64>().ok());
    kibibytes.expect("a size") * 1024
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs user namespaces"]
async fn game_whose_memory_was_full_takes_as_many_rooms_on_the_next_days() {
    let limit = 200 * MIB;
    let mut cluster = Cluster::new(1, &["--bootstrap-expect", "1", "--capacity", "1000"]);
    cluster.nodes = vec![playing(cluster.nodes.remove(0), "2")];
    cluster.nodes[0].set_memory_limit(limit);
    cluster.start().await;
    let node = &cluster.nodes[0];
    let mut players = Vec::new();
    let mut counts = Vec::new();
    loop {
        let refusal = until("a full node", async || {
            loop {
                match player::Player::join(&node.gateway, "map").await {
                    Ok((player, _)) => players.push(tokio::spawn(player.undisturbed())),
                    Err(refusal) if anonymous_bytes(node) > limit * 85 / 100 => return Ok(format!("{refusal:?}")),
                    Err(refusal) => return Err(refusal),
                }
            }
        })
        .await;
        assert!(refusal.contains("memory") && !refusal.contains("raise"), "{refusal}");
        assert!(anonymous_bytes(node) < limit);
        counts.push(players.len());
        if counts.len() == 3 {
            break;
        }
        // The newest room lasts, so the allocator cannot simply shorten its heap.
        players.drain(..players.len() - 1).for_each(|player| player.abort());
        until("the whole capacity", async || {
            let capacity = node.status().await?["servers"][0]["capacity"].take();
            if capacity == 1000 { Ok(()) } else { Err(capacity.to_string()) }
        })
        .await;
    }
    assert!(counts.iter().all(|count| count * 10 > counts[0] * 8), "{counts:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs user namespaces"]
async fn node_without_a_measure_of_its_memory_says_so_once() {
    let mut cluster = Cluster::new(1, &["--bootstrap-expect", "1"]);
    cluster.nodes[0].hide_process_status();
    cluster.start().await;
    let node = &cluster.nodes[0];
    // Each new room lets it read the memory.
    for _ in 0..3 {
        Guest::join(node, "relay").await;
    }
    until("a measure of the CPU", async || {
        let load = node.status().await?["servers"][0]["metadata"]["$load"].take();
        load["cores"].as_f64().ok_or_else(|| load.to_string())
    })
    .await;
    assert_eq!(node.log().matches("finds no measure of its memory").count(), 1, "{}", node.log_tail());
}

/// The first node is killed, and starts again with too little memory for its rooms. The others lack its room type.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs user namespaces"]
async fn restarted_node_stops_at_its_memory_limit_and_its_other_rooms_lose_nothing() {
    let mut cluster = Cluster::new(3, &["--redirect", "never", "--snapshot-interval-ms", "86400000"]);
    let script = cluster.folder.path().join("maps.js");
    fs::write(&script, MAPS).expect("written");
    cluster.nodes[0].set_variable("ROOMRAFT_ROOM", &format!("map={}", script.display()));
    cluster.start().await;
    let mut guests = Vec::new();
    for _ in 0..MAP_ROOMS {
        guests.push(Guest::join(&cluster.nodes[1], "map").await);
    }
    let text = "x".repeat(10_000);
    // The sum cannot tell whether the latest copy is missing. It is measured once a second, so the last room scores right
    // after one measurement, and has its copy by the next.
    let mut copied = 0;
    for group in guests.chunks(MAP_ROOMS - 1) {
        for guest in group {
            guest.client.request::<u32>("score", json!(text)).await.expect("a point");
        }
        copied = until("the copies", async || {
            let bytes = standby_bytes(&cluster.nodes[1]).await? + standby_bytes(&cluster.nodes[2]).await?;
            if bytes >= copied + group.len() * text.len() { Ok(bytes) } else { Err(bytes.to_string()) }
        })
        .await;
    }

    let limit = 250 * MIB;
    cluster.nodes[0].kill();
    cluster.nodes[0].set_memory_limit(limit);
    cluster.start().await;
    let node = &cluster.nodes[0];
    for kind in ["no_capacity", "waiting_room"] {
        until(kind, async || {
            assert!(anonymous_bytes(node) < limit, "{}", node.log_tail());
            let message = problem(node, kind).await?["message"].to_string();
            if message.contains("memory") { Ok(()) } else { Err(message) }
        })
        .await;
    }
    assert!(anonymous_bytes(node) > limit * 7 / 10);
    assert_eq!(metric(node, "roomraft_memory_limit_bytes").await, Ok(limit));
    // A second write takes back the attempt that a claim has counted.
    let rooms = until("no failed attempt", async || {
        let rooms = node.rooms().await?;
        let is_clean = rooms.iter().all(|room| room["failure"]["attempts"].as_u64() < Some(1));
        if is_clean { Ok(rooms) } else { Err(json!(rooms).to_string()) }
    })
    .await;
    assert!(rooms.iter().any(|room| room["serverId"].is_null()));
    assert_eq!(metric(node, "roomraft_rooms_failed_total").await, Ok(0));
    let log = node.log();
    let claims =
        log.split("no server any more rooms=").skip(1).filter_map(|rest| rest.lines().next()?.parse::<usize>().ok());
    assert!(claims.sum::<usize>() < MAP_ROOMS + 5, "rooms go to and fro: {log}");

    cluster.nodes[2].signal(Signal::SIGTERM);
    cluster.nodes[2].exit().await;
    cluster.nodes[2].set_variable("ROOMRAFT_ROOM", &format!("map={}", script.display()));
    cluster.start().await;
    for guest in &guests {
        assert_eq!(guest.client.request::<u32>("points", Value::Null).await.expect("an answer"), 1);
    }
}
