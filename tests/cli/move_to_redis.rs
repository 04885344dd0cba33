//! `move-to-redis` copies rooms from a Raft node to Redis.

use std::{
    path::Path,
    process::{Command, Stdio},
};

use roomraft::{adapter::Consistency, clock::Clock, model::RoomRegistration, prelude::*};
use test_support::{
    command::{ended, roomraft},
    player::Player,
    process::{Cluster, Node},
    redis::RedisServer,
    wait::until,
    web_backend::{BACKEND_KEY, call, persist},
};

const ROOM: [&str; 2] = ["--room", "world=relay,auto_dispose=false"];
const BANK: &str = "export default {
    settings: { named: true },
    state: () => ({ credits: 0 }),
    onRemoteRequest(room, type) {
        if (type === 'pay') room.request('bank:ada', 'credit')
        if (type === 'credit') room.state.credits++
        return room.state.credits
    },
}";

/// An empty Redis, and a Raft node with one public and one private room. Each room stores its own id as state.
struct Move {
    raft: Cluster,
    redis: RedisServer,
    rooms: Vec<String>,
}

impl Move {
    async fn new() -> Self {
        let (mut raft, mut rooms) = (Cluster::new(1, &[ROOM, ["--bootstrap-expect", "1"]].concat()), Vec::new());
        raft.nodes[0].set_variable("ROOMRAFT_BACKEND_KEY", BACKEND_KEY);
        raft.start().await;
        for private in [false, true] {
            let (mut player, room_id) = join(raft.any(), json!({ "roomType": "world", "private": private })).await;
            set_name(&mut player, &room_id).await;
            rooms.push(room_id);
        }
        Self { raft, redis: RedisServer::start(&[]), rooms }
    }

    fn command(&self, line: &str) -> Command {
        let (mut command, folder) = (roomraft(), self.raft.folder.path());
        command.args(line.split(' ')).current_dir(folder).env("ROOMRAFT_SECRET_FILE", "secret");
        command.env("ROOMRAFT_OPS", &self.raft.nodes[0].ops).env("ROOMRAFT_REDIS_URL", self.redis.url());
        command
    }

    #[track_caller]
    fn expect(&self, line: &str, code: i32, text: &str) {
        let ended = ended(self.command(line).output().expect("the binary starts"));
        let printed = ended.stdout + &ended.stderr;
        assert!(ended.code == Some(code) && printed.contains(text), "{line}: {:?}: {printed}", ended.code);
    }

    /// Starts a server on Redis, and checks that players find their state there.
    async fn rejoin(&self) -> Node {
        let mut node = Node::new(self.raft.folder.path(), "r1").with(&ROOM).with(&["--redis-url", &self.redis.url()]);
        node.set_variable("ROOMRAFT_BACKEND_KEY", BACKEND_KEY);
        node.start();
        node.ready().await;
        for room_id in &self.rooms {
            let (mut player, _) = join(&node, json!({ "roomId": room_id })).await;
            assert_eq!(player.heard("$state").await.expect("the state"), json!({ "name": room_id }));
        }
        node
    }

    async fn adapter(&self) -> RedisAdapter {
        let adapter = RedisAdapter::new(RedisOptions::new([self.redis.url()]));
        adapter.connect().await.expect("Redis answers");
        adapter
    }
}

async fn join(node: &Node, input: Value) -> (Player, String) {
    let (player, seat) =
        Box::pin(until("a seat", async || Player::connect(&node.gateway).await?.join_with(input.clone()).await)).await;
    (player, seat.room_id)
}

async fn set_name(player: &mut Player, name: &str) {
    player.say("$set", json!({ "key": "name", "value": name })).await.expect("sent");
    while player.heard("$state").await.expect("the state")["name"] != name {}
}

async fn record(adapter: &RedisAdapter, room_id: &str) -> Option<RoomRegistration> {
    adapter.room(&RoomId::new(room_id).expect("an id"), Consistency::Linearizable).await.expect("Redis answers")
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn move_to_redis_copies_each_room_only_once() {
    let game = Move::new().await;
    game.expect("move-to-redis", 1, "`roomraft drain` on s1");
    game.expect("kick cheater --ban 60", 0, "");
    game.expect("drain", 0, "2 parked");
    game.expect("move-to-redis --dry-run", 0, "2 rooms would be copied");
    game.expect("move-to-redis --dry-run --room-snapshot-bytes-max 9", 1, "raise --room-snapshot-bytes-max");
    assert_eq!(game.redis.cli(&["DBSIZE"]).trim(), "0");

    game.expect("move-to-redis", 0, "2 rooms copied");
    game.rejoin().await.kill();
    let adapter = game.adapter().await;
    let ban = adapter.lock_holder("roomraft:ban:cheater", Consistency::Linearizable).await.expect("Redis answers");
    assert!(ban.is_some_and(|ban| (3000..=3600).contains(&ban.left.as_secs())), "{ban:?}");
    let room = record(&adapter, &game.rooms[0]).await.expect("it was copied");
    adapter.unregister_room(&room.room_epoch(), "the match is over").await.expect("disposed of");
    game.expect("move-to-redis", 0, "0 rooms copied, 1 already in Redis, 1 copied earlier");
    assert_eq!(record(&adapter, &game.rooms[0]).await, None);
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn node_on_an_empty_redis_names_the_rooms_left_on_raft() {
    let mut game = Move::new().await;
    game.expect("drain", 0, "2 parked");
    game.expect("backup --output backup", 0, "2 rooms");
    game.raft.nodes[0].kill();
    let warns = async |name: &str, has_raft_data: bool| {
        let mut node = Node::new(game.raft.folder.path(), name).with(&["--redis-url", &game.redis.url()]);
        if has_raft_data {
            node.data_dir.clone_from(&game.raft.nodes[0].data_dir);
        }
        node.start();
        node.ready().await;
        node.log().contains("run `roomraft move-to-redis`")
    };
    assert!(!warns("new", false).await);
    // Another node's start has made a registry, and so has the first of these.
    assert!(warns("first", true).await && warns("again", true).await);
    game.expect("move-to-redis --input backup", 0, "2 rooms copied");
    assert!(!warns("copied", true).await);
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn interrupted_move_can_be_rerun_immediately() {
    let mut game = Move::new().await;
    game.expect(&format!("lock {}", game.rooms[1]), 0, "");
    game.expect("drain", 0, "2 parked");
    game.expect("backup --output backup", 0, "2 rooms");
    let drained_at = Clock::system().wall_ms();
    game.raft.nodes[0].kill();
    let adapter = game.adapter().await;
    for (point, is_saved) in [("registered", false), ("saved", true)] {
        let mut command = tokio::process::Command::from(game.command("move-to-redis --input backup"));
        command.env("FAILPOINTS", format!("carry_over::{point}=pause")).stderr(Stdio::null()).kill_on_drop(true);
        let mut paused = command.spawn().expect("the binary starts");
        for room_id in &game.rooms {
            let is_there = |room: &RoomRegistration| room.snapshot_version.is_some() == is_saved;
            until(point, async || record(&adapter, room_id).await.filter(is_there).ok_or("not yet")).await;
        }
        paused.kill().await.expect("kill -9");
    }
    game.expect("move-to-redis --input backup", 0, "2 already in Redis");
    for room_id in &game.rooms {
        assert!(record(&adapter, room_id).await.is_some_and(|room| room.created_at < drained_at));
    }
    assert!(record(&adapter, &game.rooms.remove(1)).await.is_some_and(|room| room.is_locked));
    game.rejoin().await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn diverged_room_is_reported_instead_of_being_overwritten() {
    let mut game = Move::new().await;
    game.expect("drain", 0, "2 parked");
    game.expect("move-to-redis", 0, "no server on this Redis");
    game.raft.nodes[0].kill();
    game.raft.start().await;
    let (mut player, room_id) = join(game.raft.any(), json!({ "roomId": game.rooms[0] })).await;
    set_name(&mut player, "changed").await;
    game.expect("drain", 0, "parked");
    game.expect("move-to-redis", 1, &format!("{room_id}: the new backend has another room, or another version"));
    game.rejoin().await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn move_to_redis_copies_idempotency_keys() {
    let (game, body) = (Move::new().await, json!({ "roomType": "world" }));
    let create = async |node: &Node| persist(std::slice::from_ref(&node.ops), "create", "key", &body).await;
    let room = create(game.raft.any()).await;
    game.expect("drain", 0, "3 parked");
    game.expect("move-to-redis", 0, "3 rooms copied");
    assert_eq!(create(&game.rejoin().await).await, room);
}

/// Starts a node with the type `bank`.
async fn start_bank(node: &mut Node, folder: &Path) {
    std::fs::write(folder.join("bank.js"), BANK).expect("written");
    node.run_in(folder);
    node.set_variable("ROOMRAFT_ROOM", "bank=bank.js");
    node.set_variable("ROOMRAFT_BACKEND_KEY", BACKEND_KEY);
    node.start();
    node.ready().await;
}

/// Returns a node on Redis. Before the move, `bank:ada` has handled `credit` and a script's request, but the registry has
/// stored neither answer.
async fn move_unfinished_requests(game: &mut Move, credit: &Value) -> Node {
    let old = &mut game.raft.nodes[0];
    "delivery::answered=pause;backend::done=pause".clone_into(&mut old.failpoints);
    start_bank(old, game.raft.folder.path()).await;
    let until_logged = async |text| until(text, async || old.log().contains(text).then_some(()).ok_or(())).await;
    assert_eq!(call(&old.ops, "request", None, &json!({ "roomId": "bank:bob", "type": "pay" })).await.0, 200);
    until_logged("crash point delivery::answered").await;
    tokio::select! {
        reply = call(&old.ops, "request", Some("credit"), credit) => panic!("it has finished: {reply:?}"),
        () = until_logged("crash point backend::done") => {}
    }
    game.expect("drain", 0, "2 parked");
    game.expect("move-to-redis", 0, "2 rooms copied");
    game.raft.nodes[0].kill();
    let mut new = Node::new(game.raft.folder.path(), "r1").with(&["--redis-url", &game.redis.url()]);
    start_bank(&mut new, game.raft.folder.path()).await;
    new
}

#[tokio::test]
#[ignore = "needs redis-server, and --all-features for its failpoint"]
async fn unfinished_requests_take_effect_once_after_the_move() {
    let raft = Cluster::new(1, &["--bootstrap-expect", "1"]);
    let mut game = Move { raft, redis: RedisServer::start(&[]), rooms: Vec::new() };
    let credit = json!({ "roomId": "bank:ada", "type": "credit" });
    let node = move_unfinished_requests(&mut game, &credit).await;
    let ops = [node.ops.clone()];
    assert_eq!(persist(&ops, "request", "credit", &credit).await["answer"], 2);
    until("an empty backlog", async || {
        let services = node.http("/services").await?;
        if services["services"] == json!({}) { Ok(()) } else { Err(services.to_string()) }
    })
    .await;
    assert_eq!(persist(&ops, "request", "read", &json!({ "roomId": "bank:ada", "type": "read" })).await["answer"], 2);
}
