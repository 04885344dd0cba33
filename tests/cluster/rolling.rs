//! Rolling restarts and rolling updates while players are active.

use std::time::Duration;

use futures_util::future::join_all;
use nix::sys::signal::Signal;
use roomraft::{
    client::{Client, ClientConfig, Event, Events, JoinOptions},
    model::RoomType,
    registry::Format,
};
use serde_json::{Value, json};
use test_support::{
    player::{Place, Player},
    process::{Cluster, Node},
    redis::RedisServer,
    releases::Release,
    wait::{DEADLINE, until},
};
use tokio::time::{Instant, interval, timeout};
use tokio_util::sync::CancellationToken;

use crate::relay::{comes_back, saved};

const PLAYERS: usize = 100;
const SEATS: usize = 4;
/// How often a player writes.
const PACE: Duration = Duration::from_millis(100);

/// A player that increments a counter in the room's state, waiting for each acknowledgement.
struct Counter {
    client: Client,
    events: Events,
    key: String,
    acknowledged: u64,
    /// True from a reconnect until the next state arrives.
    returned: bool,
    longest_pause: Duration,
}

impl Counter {
    async fn join(gateways: Vec<String>) -> Self {
        let (client, events) = Client::connect(gateways, ClientConfig::default()).await.expect("a connection");
        let arena = JoinOptions::room_type(RoomType::new("arena").expect("a name"));
        let key = client.join(arena).await.expect("a seat").player_id.to_string();
        Self { client, events, key, acknowledged: 0, returned: false, longest_pause: Duration::ZERO }
    }

    async fn play(mut self, enough: CancellationToken) -> Self {
        let mut pace = interval(PACE);
        while !enough.is_cancelled() {
            pace.tick().await;
            let begun = Instant::now();
            self.count().await;
            self.longest_pause = self.longest_pause.max(begun.elapsed());
        }
        self
    }

    /// Writes the next number, and resends it after each reconnect until it is acknowledged.
    async fn count(&mut self) {
        let next = self.acknowledged + 1;
        let write = json!({ "key": self.key, "value": next });
        // A failed write is retried after the reconnect.
        let _ = self.client.send("$set", write.clone()).await;
        while self.acknowledged < next {
            let event = timeout(DEADLINE, self.events.next()).await;
            let event = event.unwrap_or_else(|_| panic!("{} heard nothing after {}", self.key, self.acknowledged));
            match event.expect("the client lives") {
                Event::Message { message_type, data } if message_type == "$state" => self.read(&data),
                Event::Reconnected => {
                    self.returned = true;
                    let _ = self.client.send("$set", write.clone()).await;
                }
                Event::Closed { reason } => panic!("{} was given up: {reason}", self.key),
                _ => {}
            }
        }
    }

    /// Asserts that no acknowledged write is lost. The first state after a reconnect must be complete.
    fn read(&mut self, state: &Value) {
        let whole = std::mem::take(&mut self.returned);
        assert!(!whole || self.acknowledged == 0 || state[&self.key].is_u64(), "{}: all is lost: {state}", self.key);
        if let Some(value) = state[&self.key].as_u64() {
            assert!(value >= self.acknowledged, "{}: {value} after {} was acknowledged", self.key, self.acknowledged);
            self.acknowledged = value;
        }
    }
}

async fn room_ids(cluster: &Cluster) -> Vec<String> {
    until("every room live with all its players", || async {
        let rooms = cluster.any().rooms().await?;
        // A retried join on a busy machine may leave a seat unused, so the number of rooms varies.
        let players: Option<u64> =
            rooms.iter().map(|room| room["playerCount"].as_u64().filter(|count| *count > 0)).sum();
        if players == Some(PLAYERS as u64) && rooms.iter().all(|room| room["state"] == "live") {
            let mut ids: Vec<_> = rooms.iter().map(|room| room["roomId"].to_string()).collect();
            ids.sort();
            Ok(ids)
        } else {
            Err(format!("{rooms:?}"))
        }
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rolling_restart_loses_no_rooms_players_or_writes() {
    restarted(Version::Current, &[Version::Current]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the program of the last release"]
async fn cluster_on_last_release_can_upgrade_and_roll_back() {
    let old = Version::Old(Release::Last);
    restarted(old, &[Version::CurrentInFormatOf(Release::Last), old, Version::Current]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the program of the last release"]
async fn kills_while_updating_the_last_release_lose_no_save() {
    update_and_roll_back_with_kills(&[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server and the program of the last release"]
async fn kills_while_updating_the_last_release_lose_no_save_on_redis() {
    let redis = RedisServer::start(&[]);
    update_and_roll_back_with_kills(&["--adapter", "redis", "--redis-url", &redis.url()]).await;
}

/// Before each node is replaced, it saves one more room. Every other node is killed instead of stopped.
async fn update_and_roll_back_with_kills(backend: &[&str]) {
    let arena = "arena=relay,max_players=1,reconnect_grace_ms=600000,snapshot_interval_ms=50";
    let mut cluster = Cluster::new(3, &[backend, &["--room", arena, "--drain-wait-ms", "0"]].concat());
    let old = Version::Old(Release::Last);
    cluster.nodes.iter_mut().for_each(|node| old.install(node));
    cluster.start().await;
    let mut places = Vec::new();
    let mut signals = [Signal::SIGKILL, Signal::SIGTERM].into_iter().cycle();
    for version in [Version::CurrentInFormatOf(Release::Last), old, Version::Current] {
        for (at, signal) in (0..cluster.nodes.len()).zip(&mut signals) {
            let node = &mut cluster.nodes[at];
            places.push(room_with_saved_number(node, places.len()).await);
            node.signal(signal);
            assert_eq!(node.exit().await.success(), signal == Signal::SIGTERM, "{}", node.log_tail());
            version.install(node);
            cluster.start().await;
            for (number, place) in places.iter().enumerate() {
                let mut player = comes_back(&cluster.nodes[at].gateway, place).await;
                assert_eq!(player.heard("$state").await.expect("the state")["number"], number);
            }
        }
    }
}

async fn room_with_saved_number(node: &Node, number: usize) -> Place {
    let mut seat = until("a seat", || Player::join(&node.gateway, "arena")).await;
    seat.0.say("$set", json!({ "key": "number", "value": number })).await.expect("a connection");
    while seat.0.heard("$state").await.expect("an acknowledged write")["number"] != number {}
    saved(node, &mut seat).await;
    seat.1
}

#[derive(Clone, Copy)]
enum Version {
    Old(Release),
    CurrentInFormatOf(Release),
    Current,
}

impl Version {
    fn install(self, node: &mut Node) {
        let newest = Format::NEWEST.number().to_string();
        let (program, format) = match self {
            Self::Old(release) => (Some(release.program()), release.format()),
            Self::CurrentInFormatOf(release) => (None, release.format()),
            Self::Current => (None, newest.as_str()),
        };
        node.program = program;
        node.set_variable("ROOMRAFT_FORMAT_MAX", format);
    }
}

/// Starts a cluster on version `first` with 100 players, then does a rolling restart into each version in `rounds`.
async fn restarted(first: Version, rounds: &[Version]) {
    let arena = format!("arena=relay,max_players={SEATS},reconnect_grace_ms=60000");
    // All stops are graceful. The long lease prevents spurious expiry on a busy machine.
    let mut cluster = Cluster::new(3, &["--lease-ms", "60000", "--room", &arena]);
    for node in &mut cluster.nodes {
        first.install(node);
    }
    cluster.start().await;
    let gateways = cluster.gateways();
    let enough = CancellationToken::new();
    let joins = (0..PLAYERS).map(|number| {
        let mut gateways = gateways.clone();
        gateways.rotate_left(number % 3);
        Counter::join(gateways)
    });
    let players = join_all(joins).await;
    let before = room_ids(&cluster).await;
    let players: Vec<_> = players.into_iter().map(|player| tokio::spawn(player.play(enough.clone()))).collect();

    for version in rounds {
        for place in 0..cluster.nodes.len() {
            cluster.nodes[place].signal(Signal::SIGTERM);
            assert!(cluster.nodes[place].exit().await.success());
            version.install(&mut cluster.nodes[place]);
            cluster.start().await;
        }
    }
    assert_eq!(room_ids(&cluster).await, before);
    enough.cancel();
    let players = join_all(players).await.into_iter().map(|player| player.expect("no player lost anything"));
    let mut pauses: Vec<_> = players.map(|player| player.longest_pause).collect();
    pauses.sort();
    eprintln!("longest pause of a player: median {:?}, maximum {:?}", pauses[PLAYERS / 2], pauses[PLAYERS - 1]);
}
