//! Sleeping rooms outlive their cluster.

use std::{ffi::OsString, fs, time::Duration};

use roomraft::{internals::game_from, prelude::*};
use test_support::{
    command::{ended, roomraft},
    player::Player as Client,
    process::{ARGUMENTS, Cluster, Node},
    redis::RedisServer,
    wait::until,
};

/// Makes parked rooms expire immediately, unless they are asleep.
const SHORT_TTL: [&str; 2] = ["--snapshot-ttl-ms", "1"];

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Diary {
    visits: u32,
}

impl Room for Diary {
    type Input = ();
    const SAVING: SaveConfig = SaveConfig::new().sleep_after(Duration::ZERO);

    fn on_join(&mut self, ctx: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        self.visits += 1;
        player.send("found", &json!([self.visits, ctx.time_left("reminder").is_some()]));
        ctx.set_timer("reminder", Duration::from_hours(1), &());
        Ok(())
    }
}

#[test]
#[ignore = "a child process of other tests"]
fn serve() {
    let Ok(arguments) = std::env::var(ARGUMENTS) else { return };
    let words: Vec<OsString> = ["game"].into_iter().chain(arguments.lines()).map(Into::into).collect();
    game_from(&words).room::<Diary>("diary").named::<Diary>("journal").run().expect("the game serves");
}

async fn until_asleep(node: &Node) {
    until("the room's sleep", async || {
        let answer: Value = node.http("/rooms?asleep=true").await?;
        answer["rooms"].as_array().filter(|rooms| rooms.len() == 1).map(|_| ()).ok_or(answer.to_string())
    })
    .await;
}

async fn visit(node: &Node, input: Value) -> (String, Value) {
    let visited = join_and_leave(node, input).await;
    until_asleep(node).await;
    visited
}

/// Joins a room and leaves again. Returns the room's id, its number of visits, and whether it had a timer.
pub(crate) async fn join_and_leave(node: &Node, input: Value) -> (String, Value) {
    let client = Client::connect(&node.gateway).await.expect("connected");
    let (mut client, place) = client.join_with(input).await.expect("a seat");
    let found = client.heard("found").await.expect("the room greets");
    client.call("LeaveRoom", json!({})).await.expect("it leaves");
    (place.room_id, found)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn sleeping_room_survives_backup_and_move_to_redis() {
    let mut cluster = Cluster::new(1, &[SHORT_TTL, ["--bootstrap-expect", "1"]].concat());
    let (redis, folder) = (RedisServer::start(&[]), cluster.folder.path().to_owned());
    let ops = cluster.nodes[0].ops.clone();
    let run = |line: &str| {
        let mut command = roomraft();
        command.args(line.split(' ')).current_dir(&folder).env("ROOMRAFT_SECRET_FILE", "secret");
        let told = ended(command.env("ROOMRAFT_OPS", &ops).output().expect("the binary starts"));
        assert_eq!(told.code, Some(0), "{line}: {}{}", told.stdout, told.stderr);
        told.stdout
    };
    cluster.nodes[0].serve_by("sleep::serve");
    cluster.start().await;
    let (id, _) = visit(&cluster.nodes[0], json!({ "roomType": "diary" })).await;
    assert!(run("rooms --asleep").contains(&id));

    run("backup --output backup");
    cluster.nodes[0].kill();
    fs::remove_dir_all(&cluster.nodes[0].data_dir).expect("its disk is gone");
    run(&format!("restore --input backup --data-dir {}", cluster.nodes[0].server_id));
    cluster.start().await;
    until_asleep(&cluster.nodes[0]).await;
    assert_eq!(visit(&cluster.nodes[0], json!({ "roomId": id })).await.1, json!([2, true]));

    run("drain");
    run(&format!("move-to-redis --redis-url {} {}", redis.url(), SHORT_TTL.join(" ")));
    let mut node = Node::new(&folder, "r1").with(&SHORT_TTL).with(&["--redis-url", &redis.url()]);
    node.serve_by("sleep::serve");
    node.start();
    node.ready().await;
    until_asleep(&node).await;
    assert_eq!(visit(&node, json!({ "roomId": id })).await.1, json!([3, true]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn room_list_finds_named_rooms_by_type_and_key() {
    let mut cluster = Cluster::new(1, &["--bootstrap-expect", "1"]);
    cluster.nodes[0].serve_by("sleep::serve");
    cluster.start().await;
    let node = &cluster.nodes[0];
    visit(node, json!({ "roomType": "journal", "roomKey": "F\u{fc}chse" })).await;
    let listed = crate::health::with_token(node, &["rooms", "--type", "journal"]).stdout;
    let found = node.http("/rooms?search=%C3%BCch").await.expect("a list");
    assert_eq!(found["rooms"][0]["key"], "F\u{fc}chse");
    assert!(listed.contains("asleep") && listed.contains("F\u{fc}chse"), "{listed}");
}
