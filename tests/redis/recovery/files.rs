//! A state that is not stored again is named in the log, and kept for `roomraft import`.

use std::{
    fs,
    time::{Duration, SystemTime},
};

use serde_json::{Value, json};
use test_support::{
    command::roomraft, player::Player, process::Cluster, redis::RedisServer, snapshots::until_saved, wait::until,
};

use crate::{
    handles::until_probed,
    nodes::{TOKEN, nodes, until_logged, until_problem, write},
    proxies::Address,
    redis_update::order,
};

/// A room runs on the first node, while the second one ends it on a promoted replica. Then the first node returns.
/// Returns the line of its log that names the room.
async fn return_to_an_ended_room(prepare: impl FnOnce(&mut Cluster)) -> (Cluster, RedisServer, String) {
    let [master, replica] = [(); 2].map(|()| RedisServer::start(&["--repl-diskless-sync", "no"]));
    let address = Address::of(master.port).await;
    let flags = ["--room", "arena=relay", "--server-ttl-ms", "2000", "--snapshot-interval-ms", "100"];
    let mut cluster = nodes(1, &[address.url()], &flags);
    let mut others = nodes(2, &[replica.url()], &flags);
    cluster.start().await;
    let (mut player, place) = Player::join(&cluster.nodes[0].gateway, "arena").await.expect("a seat");
    write(&mut player, "gold", &json!(7)).await.expect("an acknowledged write");
    until_saved(&cluster, &place.room_id, 1, |state| state["gold"] == 7).await;
    replica.cli(&["replicaof", "127.0.0.1", &master.port.to_string()]);
    replica.wait_for(&["info", "replication"], "master_link_status:up");
    replica.cli(&["replicaof", "no", "one"]);

    cluster.nodes.extend(others.nodes.pop());
    prepare(&mut cluster);
    cluster.nodes[1].start();
    let other = cluster.nodes.pop().unwrap();
    until("the takeover", async || other.runs(&place.room_id).await?.then_some(()).ok_or_else(String::new)).await;
    order(&other, &["dispose", &place.room_id]);
    until("the end", async || other.rooms().await?.is_empty().then_some(()).ok_or_else(String::new)).await;
    drop(other);
    until_probed(&master).await;
    address.pass_to(replica.port);
    drop(master);

    let line = until("the report", async || {
        let log = cluster.nodes[0].log();
        log.lines().find(|line| line.contains("is not stored again")).map(str::to_owned).ok_or(log)
    })
    .await;
    assert!(line.contains(&place.room_id), "{line}");
    assert_eq!(replica.cli(&["keys", "*}:room:*"]).trim(), "");
    (cluster, replica, line)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn kept_state_can_be_imported() {
    let (cluster, _redis, line) = return_to_an_ended_room(|_| {}).await;
    let node = &cluster.nodes[0];
    let file = fs::read_dir(node.data_dir.join("lost-rooms")).unwrap().next().unwrap().unwrap().path();
    assert!(line.contains(file.to_str().unwrap()), "{line}");
    // The node may still be registering again.
    until("the import", async || {
        let mut import = roomraft();
        import.args(["import", "--replace", "--ops", &node.ops]).arg(&file).env("ROOMRAFT_OPS_TOKEN", TOKEN);
        let output = import.output().unwrap();
        if output.status.success() { Ok(()) } else { Err(output) }
    })
    .await;
    let room = node.rooms().await.unwrap().remove(0);
    assert!(order(node, &["export", "--saved", room["roomId"].as_str().unwrap()]).contains(r#""gold": 7"#));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn full_folder_takes_no_more_files() {
    let folder = |cluster: &Cluster| cluster.nodes[0].data_dir.join("lost-rooms");
    let (cluster, _redis, line) = return_to_an_ended_room(|cluster| {
        fs::create_dir(folder(cluster)).unwrap();
        fs::File::create(folder(cluster).join("older.json")).unwrap().set_len(256 << 20).unwrap();
    })
    .await;
    assert!(line.contains("is full"), "{line}");
    assert_eq!(fs::read_dir(folder(&cluster)).unwrap().count(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn files_of_earlier_processes_are_a_problem_until_they_are_removed_or_old() {
    let redis = RedisServer::start(&[]);
    let mut cluster = nodes(2, &[redis.url()], &[]);
    let files = [(0, "a.json", 0), (0, "partial", 0), (1, "b.json", 23), (1, "c.json", 25)];
    let files = files.map(|(node, name, hours)| {
        let folder = cluster.nodes[node].data_dir.join("lost-rooms");
        fs::create_dir_all(&folder).unwrap();
        let written_at = SystemTime::now() - Duration::from_hours(hours);
        fs::File::create(folder.join(name)).unwrap().set_modified(written_at).unwrap();
        folder.join(name)
    });
    cluster.start().await;
    until_problem(cluster.any(), "lost_rooms", |problem| problem["count"] == 3).await;
    until_logged(&cluster.nodes[1], "2 of them in").await;

    fs::remove_file(&files[0]).unwrap();
    fs::remove_file(&files[2]).unwrap();
    until_problem(cluster.any(), "lost_rooms", Value::is_null).await;
    assert!(files[3].exists());
}
