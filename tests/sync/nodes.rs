//! The settings of the kind `sync`, on real nodes.

use std::{
    collections::BTreeMap,
    ops::Range,
    time::{Duration, Instant},
};

use futures_util::future::{join5, try_join_all};
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;
use test_support::{
    command::run,
    player::{CallError, Place, Player},
    process::{Cluster, Node},
    queues::Seeker,
    redis::RedisServer,
    releases::Release,
    standby::standby_bytes,
    tokens::{now_seconds, signed_with_secret},
    wait::until,
};

use crate::{client::Client, sync::PLAYERS_MAX};

/// A player or a spectator on a WebSocket.
struct Guest {
    line: Player,
    place: Place,
    client: Client,
}

impl Guest {
    async fn join(node: &Node, input: Value) -> Result<Self, CallError> {
        let line = Player::connect(&node.gateway).await?;
        Ok(Box::pin(Self::seated(Box::pin(line.join_with(input)).await?)).await)
    }

    async fn seated((line, place): (Player, Place)) -> Self {
        let mut guest = Self { line, place, client: Client::default() };
        guest.until(|client| client.state.is_object()).await;
        guest
    }

    async fn until(&mut self, holds: impl Fn(&Client) -> bool) {
        while !holds(&self.client) {
            let next = self.line.next_message().await;
            let (name, data) = next.unwrap_or_else(|error| panic!("{error:?} with {}", self.client.state));
            self.client.take(&name, &data);
        }
    }

    async fn ask(&mut self, call: &str, data: Value) -> Result<Value, String> {
        self.line.say("$request", self.client.request(call, &data)).await.expect("a connection");
        self.until(|client| client.answer().is_some()).await;
        self.client.answer().expect("an answer")
    }

    async fn does(&mut self, call: &str, data: Value) {
        assert_eq!(self.ask(call, data).await, Ok(json!(true)), "{call}");
    }

    async fn leave(mut self) {
        self.line.call("LeaveRoom", json!({})).await.expect("it leaves");
    }
}

async fn node(arguments: &[&str]) -> (TempDir, Node) {
    let folder = tempfile::tempdir().expect("a throwaway folder");
    let mut node = Node::new(folder.path(), "s1").with(&["--adapter", "memory"]).with(arguments);
    node.start();
    node.ready().await;
    (folder, node)
}

#[test]
fn a_wrong_setting_is_named() {
    for (settings, cause) in [
        ("sync,max_players=101", "1 to 100"),
        ("sync,shared_writers=me", "host or all"),
        ("sync,colour=red", "host_wait_ms"),
        ("sync,expire_after_ms=5", "sleep_after_ms"),
        ("sync,named=true,expire_after_ms=0", "expire_after_ms"),
        ("sync,match_size=4-2", "such as 2-8"),
        ("sync,match_size=9", "max_players"),
        ("sync,match_size=2-5,teams=2", "multiples of 2"),
        ("sync,match_size=2,named=true", "no named rooms"),
        ("sync,teams=2", "match_size"),
        ("relay,spectators=2", "the keys of relay"),
        ("chess", "relay and sync"),
    ] {
        let ended = run(&["node", "--adapter", "memory", "--room", &format!("quiz={settings}")]);
        assert!(ended.code == Some(2) && ended.stderr.contains(cause), "{settings}: {}", ended.stderr);
    }
}

#[tokio::test]
async fn dev_serves_the_type_and_keeps_a_saved_write() {
    let folder = tempfile::tempdir().expect("a throwaway folder");
    let mut node = Node::dev(folder.path());
    node.start();
    node.ready().await;
    let mut ada = Guest::join(&node, json!({ "roomType": "sync" })).await.expect("a room");
    ada.does("set", json!({ "shared": { "winner": "ada" }, "save": true })).await;
    node.kill();
    node.start();
    node.ready().await;
    let bob = until("the room", async || Guest::join(&node, json!({ "roomId": ada.place.room_id })).await).await;
    assert_eq!(
        (&bob.client.state["shared"]["winner"], &bob.client.state["host"]),
        (&json!("ada"), &json!(ada.place.player_id))
    );
}

#[tokio::test]
async fn each_type_has_its_own_rules_and_ticks() {
    let (_folder, node) =
        node(&["--room", "open=sync;ruled=sync,shared_writers=host,host_wait_ms=0,tick_rate=30"]).await;
    for (room_type, is_ruled) in [("open", false), ("ruled", true)] {
        let ada = Guest::join(&node, json!({ "roomType": room_type, "private": true })).await.expect("a room");
        let mut bob = Guest::join(&node, json!({ "roomId": ada.place.room_id })).await.expect("a seat");
        assert_eq!(bob.ask("set", json!({ "shared": { "a": 1 } })).await.is_err(), is_ruled);
        bob.line.say("$step", json!([1, { "dx": 1 }])).await.expect("a connection");
        assert!(bob.line.heard("$error").await.expect("a refusal").to_string().contains("no such type"));
        if is_ruled {
            assert_eq!(bob.line.message("$tick").await.expect("a tick")[1], 30);
        }
    }
}

#[tokio::test]
async fn a_creator_chooses_fewer_seats_also_while_others_join() {
    choose_fewer_seats(Cluster::started(3, &["--room", "quiz=sync"]).await).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn a_creator_chooses_fewer_seats_on_redis() {
    let redis = RedisServer::start(&[]);
    choose_fewer_seats(Cluster::started(3, &["--room", "quiz=sync", "--redis-url", &redis.url()]).await).await;
}

#[tokio::test]
async fn an_invalid_choice_of_seats_is_ignored_with_a_warning() {
    let cluster = Cluster::started(1, &["--bootstrap-expect", "1", "--room", "quiz=sync"]).await;
    for (table, seats) in [json!(0), json!(9), json!(2.5), json!("2")].iter().enumerate() {
        for private in [false, true] {
            let (options, metadata) = (json!({ "maxPlayers": seats }), json!({ "table": table }));
            let input = json!({ "roomType": "quiz", "private": private, "options": options, "metadata": metadata });
            let mut guest = Guest::join(cluster.any(), input).await.expect("a seat");
            let info = guest.line.call("GetRoomInfo", json!({ "roomId": guest.place.room_id })).await;
            assert_eq!(info.expect("the room")["maxPlayers"], 8, "{seats}");
        }
    }
    let warning = "options.maxPlayers is ignored: it must be a whole number from 1 to 8";
    until("the warning", async || cluster.any().log().contains(warning).then_some(()).ok_or("not logged")).await;
}

/// Two players ask for two seats at the same moment, at different servers.
async fn assert_pairs_meet(cluster: &Cluster) {
    for table in 0..10 {
        let input = json!({ "roomType": "quiz", "options": { "maxPlayers": 2 }, "metadata": { "table": table } });
        let began = Instant::now();
        let joins = [table, table + 1].map(|number| Guest::join(&cluster.nodes[number % 3], input.clone()));
        let pair = try_join_all(joins).await.expect("a seat for each");
        // A server waits for another one's room for at most a second.
        assert!(pair[0].place.room_id == pair[1].place.room_id || began.elapsed() > Duration::from_millis(900));
        for guest in pair {
            guest.leave().await;
        }
    }
}

#[tokio::test]
async fn pairs_that_choose_their_seats_meet_on_raft() {
    assert_pairs_meet(&Cluster::started(3, &["--room", "quiz=sync"]).await).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn pairs_that_choose_their_seats_meet_on_redis() {
    let redis = RedisServer::start(&[]);
    assert_pairs_meet(&Cluster::started(3, &["--room", "quiz=sync", "--redis-url", &redis.url()]).await).await;
}

#[tokio::test]
async fn players_who_choose_their_seats_stay_in_their_region() {
    let regions = ["europe", "europe", "asia"];
    let mut cluster = Cluster::new(3, &["--room", "quiz=sync,max_players=8", "--strategy", "geo"]);
    for (node, region) in cluster.nodes.iter_mut().zip(regions) {
        node.set_variable("ROOMRAFT_REGION", region);
    }
    cluster.start().await;
    for seats in [4, 8] {
        let input = |region| {
            let options = json!({ "maxPlayers": seats });
            json!({ "roomType": "quiz", "options": options, "metadata": options, "place": { "region": region } })
        };
        let joins = cluster.nodes.iter().zip(regions).map(|(node, region)| Guest::join(node, input(region)));
        let mut guests = Vec::new();
        for join in joins {
            guests.push(join.await.expect("a seat"));
        }
        assert_eq!(guests[0].place.room_id, guests[1].place.room_id);
        assert_eq!(cluster.nodes[2].runs(&guests[0].place.room_id).await, Ok(false));
        assert_eq!(cluster.nodes[2].runs(&guests[2].place.room_id).await, Ok(true));
    }
}

async fn choose_fewer_seats(mut cluster: Cluster) {
    let input = |seats: Value| json!({ "roomType": "quiz", "options": { "maxPlayers": seats } });
    let joins = (0..24).map(|number| Guest::join(&cluster.nodes[number % 3], input(json!(2.0))));
    let guests = try_join_all(joins).await.expect("a seat for each");
    let mut rooms = BTreeMap::<_, usize>::new();
    for guest in &guests {
        *rooms.entry(guest.place.room_id.clone()).or_default() += 1;
    }
    // Each server may have created a room at the same moment.
    let alone = rooms.values().filter(|players| **players == 1).count();
    assert!(alone <= 3 && rooms.values().all(|players| *players <= 2), "{rooms:?}");

    // Players meet across servers, so any server may be without a room.
    let (full, _) = rooms.iter().find(|(_, players)| **players == 2).expect("a full room");
    let mut owner = None;
    for (number, node) in cluster.nodes.iter().enumerate() {
        owner = owner.or((node.runs(full).await == Ok(true)).then_some(number));
    }
    let owner = owner.expect("its server");
    let survivor = (owner + 1) % 3;
    let mut other = Guest::join(&cluster.nodes[survivor], json!({ "roomType": "quiz" })).await.expect("another room");
    assert_ne!(other.place.room_id, *full);
    let private = json!({ "roomType": "quiz", "private": true, "options": { "maxPlayers": 1 } });
    let single = Guest::join(&cluster.nodes[survivor], private).await.expect("a private room");
    cluster.nodes[owner].signal(Signal::SIGTERM);
    cluster.nodes[owner].exit().await;
    for (room_id, seats) in [(full, 2), (&single.place.room_id, 1)] {
        let info = other.line.call("GetRoomInfo", json!({ "roomId": room_id })).await.expect("the room");
        let refusal =
            Guest::join(&cluster.nodes[survivor], json!({ "roomId": room_id })).await.map(drop).expect_err("full");
        assert_eq!((&info["maxPlayers"], refusal.code()), (&json!(seats), "NOT_FOUND"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(target_os = "linux"), ignore = "needs the address 127.0.0.2")]
async fn a_burst_of_joins_with_fewer_seats_fills_its_rooms_on_distant_nodes() {
    let (mut cluster, _network) = Cluster::far_apart(3, Duration::from_millis(150), &["--room", "quiz=sync"]).await;
    cluster.start().await;
    let input = json!({ "roomType": "quiz", "options": { "maxPlayers": 2 } });
    let joins = (0..120).map(|number| Guest::join(&cluster.nodes[number % 3], input.clone()));
    let guests = try_join_all(joins).await.expect("a seat for each");
    let rooms = cluster.nodes[cluster.leader().await].rooms().await.expect("the rooms");
    let players = |room: &Value| guests.iter().filter(|guest| room["roomId"] == guest.place.room_id).count();
    let players: Vec<_> = rooms.iter().map(players).collect();
    // The last room of each server may have a free seat.
    assert!(matches!(players.len(), 60 | 61) && players.iter().all(|count| matches!(count, 1 | 2)), "{players:?}");
}

/// All cases run at once, since each waits for the real times.
#[tokio::test]
async fn only_a_host_that_stays_silent_is_replaced_and_it_keeps_its_seat() {
    let cluster = Cluster::started(2, &["--room", "quiz=sync"]).await;
    let table = async |gateway: usize, players: usize| {
        let mut others =
            vec![Guest::join(&cluster.nodes[0], json!({ "roomType": "quiz", "private": true })).await.expect("a room")];
        let input = json!({ "roomId": others[0].place.room_id });
        let mut host = Guest::join(&cluster.nodes[gateway], input).await.expect("a seat");
        others[0].does("handOver", json!({ "player": host.place.player_id })).await;
        for other in others.drain(players - 1..) {
            other.leave().await;
        }
        host.does("set", json!({ "expect": { "host": host.place.player_id } })).await;
        host.line.stop_reading();
        (host, others)
    };
    let silent = async |gateway| {
        let (mut host, mut others) = table(gateway, 2).await;
        let (began, next) = (Instant::now(), others[0].place.player_id.clone());
        others[0].until(|client| client.state["host"] == next).await;
        assert!((9..15).contains(&began.elapsed().as_secs()), "{:?}", began.elapsed());
        assert_eq!(host.ask("set", json!({ "expect": { "host": host.place.player_id } })).await, Ok(json!(false)));
    };
    let stalling = async |gateway, players, pauses: &[u64]| {
        let (mut host, _others) = table(gateway, players).await;
        for seconds in pauses {
            host.line.stop_reading();
            tokio::time::sleep(Duration::from_secs(*seconds)).await;
            host.does("set", json!({ "expect": { "host": host.place.player_id } })).await;
        }
    };
    // The second node relays. A host that is alone keeps its role.
    let cases = (silent(0), silent(1), stalling(0, 2, &[7, 7]), stalling(1, 2, &[7, 7]), stalling(0, 1, &[15]));
    Box::pin(join5(cases.0, cases.1, cases.2, cases.3, cases.4)).await;
}

#[tokio::test]
async fn a_write_beyond_the_limits_of_a_packet_is_not_handled() {
    let (_folder, node) = node(&["--room", "quiz=sync"]).await;
    let mut ada = Guest::join(&node, json!({ "roomType": "quiz" })).await.expect("a room");
    let error = ada.ask("set", json!({ "shared": { "map": vec![0; 20_000] } })).await.expect_err("too many values");
    assert!(error.contains("INVALID_REQUEST") && error.contains("at most 20000"), "{error}");
    ada.does("set", json!({ "shared": { "map": [0] } })).await;
}

#[tokio::test]
async fn a_spectator_sees_nothing_hidden_even_with_the_login_of_the_host() {
    let (key, secret) = (tempfile::NamedTempFile::new().expect("a file"), "a secret of this test, and long enough");
    std::fs::write(&key, secret).expect("written");
    let (_folder, node) =
        node(&["--room", "quiz=sync,spectators=1", "--jwt-secret-file", key.path().to_str().expect("text")]).await;
    let claims = json!({ "sub": "ada", "exp": now_seconds() + 600 });
    let token = signed_with_secret(secret, claims);
    let enter = async |input: Value| {
        let mut line = Player::connect(&node.gateway).await.expect("a connection");
        line.call("Authenticate", json!({ "token": token })).await.expect("a login");
        Guest::seated(line.join_with(input).await.expect("a place")).await
    };
    let mut ada = enter(json!({ "roomType": "quiz" })).await;
    let mut eye = enter(json!({ "roomId": ada.place.room_id, "watch": true })).await;
    eye.line.say("set", json!({ "shared": { "forged": 1 } })).await.expect("a connection");
    eye.line.call("GetRoomInfo", json!({ "roomId": ada.place.room_id })).await.expect("an answer");
    ada.does("set", json!({ "shared": { "a": 1 }, "hidden": { "ada": { "b": 2 } }, "secret": { "c": 3 } })).await;
    assert_eq!(ada.client.own, json!({ "hidden": { "ada": { "b": 2 } }, "secret": { "c": 3 } }));
    for (name, to) in [("psst", json!("host")), ("psst", json!(["ada"])), ("hello", json!("others"))] {
        ada.does("emit", json!({ "type": name, "to": to })).await;
    }
    eye.until(|client| client.heard.iter().any(|(name, _)| name == "hello")).await;
    assert!(eye.client.heard.iter().all(|(name, _)| name != "psst"));
    assert_eq!((&eye.client.state["shared"], &eye.client.own), (&json!({ "a": 1 }), &Value::Null));
}

#[tokio::test]
async fn a_queue_makes_teams_and_a_list_shows_the_lobby() {
    let (_folder, node) = node(&["--room", "duel=sync,match_size=2,teams=2"]).await;
    let seek = async || Seeker::enter(&node.gateway, None, json!({ "queue": "duel" })).await.expect("a ticket");
    let (one, other) = (seek().await, seek().await);
    let (mut host, _other) = (Guest::seated(one.play().await).await, other.play().await);
    host.until(|client| client.state["players"].as_object().is_some_and(|players| players.len() == 2)).await;
    let players = host.client.state["players"].as_object().expect("players").values();
    assert_eq!(players.map(|player| player["team"].as_u64().expect("a team")).sum::<u64>(), 1);
    host.does("setMetadata", json!({ "map": "ice" })).await;

    let mut ada = Guest::join(&node, json!({ "roomType": "duel", "metadata": { "mode": 1 } })).await.expect("a room");
    ada.does("setMetadata", json!({ "map": "ice" })).await;
    ada.does("lock", Value::Null).await;
    until("the listed lobby", async || {
        let list = ada.line.call("ListRooms", json!({ "roomType": "duel" })).await.expect("a list");
        let room = &list["rooms"][0];
        if room["locked"] == true && room["metadata"] == json!({ "mode": 1, "map": "ice" }) {
            Ok(())
        } else {
            Err(list)
        }
    })
    .await;
}

#[tokio::test]
async fn a_named_room_sleeps_unlocked_with_its_keys_and_expires() {
    let types = "club=sync,named=true,sleep_after_ms=0;brief=sync,named=true,sleep_after_ms=0,expire_after_ms=100";
    let (_folder, node) = node(&["--room", types, "--ttl-check-interval-ms", "50"]).await;
    for room_type in ["club", "brief"] {
        let mut ada = Guest::join(&node, json!({ "roomType": room_type, "roomKey": "chess" })).await.expect("a room");
        ada.does("set", json!({ "mine": { "a": 1 }, "shared": { "b": 2 }, "secret": { "c": 3 } })).await;
        ada.does("lock", Value::Null).await;
        ada.leave().await;
    }
    until("one sleeping room, and no other", async || {
        let (asleep, brief) = (node.http("/rooms?asleep=true").await?, node.http("/rooms/brief:chess").await);
        if asleep["rooms"][0]["roomId"] == "club:chess" && brief.is_err() { Ok(()) } else { Err(asleep.to_string()) }
    })
    .await;
    let mut bob = Guest::join(&node, json!({ "roomType": "club", "roomKey": "chess" })).await.expect("an open room");
    bob.until(|client| client.own["secret"]["c"] == 3).await;
    let id = &bob.place.player_id;
    let player = json!({ "order": 2, "data": null, "team": null, "connected": true, "keys": {} });
    let state = json!({ "host": id, "locked": false, "players": { id: player }, "shared": { "b": 2 }, "timer": null });
    assert_eq!(bob.client.state, state);
}

/// Fills all that a room saves: every space, the players' data, and the answers that it keeps.
#[tokio::test]
async fn a_room_at_all_its_limits_can_be_saved() {
    let room = format!("quiz=sync,max_players={PLAYERS_MAX}");
    let cluster = Cluster::started(1, &["--bootstrap-expect", "1", "--room", &room]).await;
    let input = json!({ "roomType": "quiz", "playerData": "x".repeat(1022) });
    let mut host = Guest::join(cluster.any(), input.clone()).await.expect("a room");
    let mut others = Vec::new();
    for _ in 1..PLAYERS_MAX {
        let line = Player::connect(&cluster.any().gateway).await.expect("a connection");
        others.push(line.join_with(input.clone()).await.expect("a seat"));
    }
    let keys = |bytes: usize| json!({ "a": "x".repeat(bytes - 7) });
    assert!(host.ask("set", json!({ "mine": keys(1967) })).await.is_err());
    for (line, Place { player_id, .. }) in &mut others {
        let mut client = Client::default();
        line.say("$request", client.request("set", &json!({ "save": "x".repeat(2000) }))).await.expect("sent");
        line.say("set", json!({ "mine": keys(1966), "hidden": { &*player_id: keys(1966) } })).await.expect("sent");
    }
    host.until(|client| client.own.to_string().len() > 1966 * others.len()).await;
    host.does("set", json!({ "shared": keys(65_536), "secret": keys(65_536), "save": true })).await;
}

#[tokio::test]
#[ignore = "needs the program of the last release"]
async fn nodes_of_the_last_release_pass_players_on_and_never_get_the_room() {
    let mut cluster = Cluster::new(3, &[]);
    cluster.nodes[0].program = Some(Release::Last.program());
    let newer: Vec<_> = cluster.nodes.drain(1..).map(|node| node.with(&["--room", "relay=relay;quiz=sync"])).collect();
    cluster.nodes.extend(newer);
    cluster.start().await;
    let mut ada = until("a room", async || Guest::join(&cluster.nodes[0], json!({ "roomType": "quiz" })).await).await;
    ada.does("set", json!({ "secret": { "answer": 42 }, "save": true })).await;
    let owner = if cluster.nodes[1].runs(&ada.place.room_id).await == Ok(true) { 1 } else { 2 };
    cluster.nodes[owner].kill();
    ada.line.message("$restored").await.expect("the room again");
    ada.does("set", json!({ "expect": { "secret": { "answer": 42 } } })).await;
    assert_eq!(cluster.nodes[3 - owner].runs(&ada.place.room_id).await, Ok(true));
}

const IN_WORDS: Range<usize> = 12_000..15_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the program of the last release"]
async fn a_copy_is_in_words_beside_the_last_release_and_survives_a_kill_in_any_mix() {
    // The hash of the server ids makes node 2 the standby of node 0.
    let (owner, taker, standby) = (0, 1, 2);
    let flags = json!(vec![false; 3000]);
    for older in [None, Some(taker), Some(standby), Some(owner)] {
        let mut cluster = Cluster::new(3, &["--room", "quiz=sync,snapshot_interval_ms=0", "--redirect", "never"]);
        let node = cluster.nodes.remove(standby).with(&["--enable-failover", "false"]);
        cluster.nodes.push(node);
        if let Some(older) = older {
            cluster.nodes[older].program = Some(Release::Last.program());
        }
        cluster.start().await;
        let room = json!({ "roomType": "quiz", "private": true, "preferredServerId": cluster.nodes[owner].server_id });
        let mut ada = until("a room on the owner", async || {
            let ada = Guest::join(&cluster.nodes[taker], room.clone()).await.map_err(|error| format!("{error:?}"))?;
            if cluster.nodes[owner].runs(&ada.place.room_id).await? { Ok(ada) } else { Err("elsewhere".to_owned()) }
        })
        .await;
        let copied = async |bytes: &Range<usize>| {
            let kept = standby_bytes(&cluster.nodes[standby]).await?;
            if bytes.contains(&kept) { Ok(()) } else { Err(format!("{kept} bytes, with {older:?} older")) }
        };
        ada.does("set", json!({ "shared": { "round": 1 }, "save": true })).await;
        ada.does("set", json!({ "shared": { "round": 2 } })).await;
        until("a first copy", async || copied(&(1..3000)).await).await;
        ada.does("set", json!({ "shared": { "flags": flags } })).await;
        until("the flags on the standby", async || copied(&IN_WORDS).await).await;
        cluster.nodes[owner].kill();
        ada.line.message("$restored").await.expect("the room again");
        ada.does("set", json!({ "expect": { "shared": { "flags": flags } } })).await;
    }
}

#[tokio::test]
async fn packet_rate_grows_with_the_seats() {
    let cluster =
        Cluster::started(1, &["--adapter", "memory", "--room", "six=sync,max_players=6;many=sync,max_players=50"])
            .await;
    for (room_type, rate) in [("six", 600), ("many", 1000)] {
        let mut player = Player::connect(&cluster.any().gateway).await.expect("connected");
        let input = json!({ "roomType": room_type, "private": true, "reservations": true, "reasons": true });
        player.call("JoinRoom", input).await.expect("a seat");
        let limits = until("the rate", async || {
            player.send_text("[9]").await.expect("sent");
            let limits = tokio::time::timeout(Duration::from_millis(200), player.message("$limits")).await;
            limits.ok().and_then(Result::ok).filter(|limits| limits["packetsPerSecond"] != 200).ok_or("none")
        });
        assert_eq!(limits.await["packetsPerSecond"], rate);
    }
}
