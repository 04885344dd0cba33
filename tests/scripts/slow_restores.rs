//! `upgrade` and `onRestore` have more time than other hooks, because they may replay a whole match.

use std::{
    fs,
    thread::available_parallelism,
    time::{Duration, SystemTime},
};

use futures_util::{StreamExt, future::join_all, stream};
use nix::sys::signal::Signal;
use roomraft::client::{Event, JoinOptions};
use serde_json::json;
use test_support::{
    process::{Cluster, Node},
    wait::{DEADLINE, poll, until},
};

use crate::fixture::{
    Guest, MEMORY, copy_bytes_above, in_memory, logged, metric, new_room, nodes, operate, owner, script_log,
    write_script,
};

/// `spin` computes for this long. A gap between two readings of the clock is a wait for a core, and does not count.
const SCRIPT: &str = "
    function spin(ms) {
      for (let last = performance.now(), now; ms > 0; last = now) {
        now = performance.now()
        if (now - last < 0.2) ms -= now - last
      }
    }
    export default {
      state: () => ({ ms: 0, hooks: [] }),
      upgrade: (version, old) => (spin(old.ms), { ...old, hooks: [...old.hooks, 'upgrade'] }),
      onRestore: ({ state }) => (console.log('the restore begins'), spin(state.ms), state.hooks.push('onRestore')),
      inputs: { run: (room, player, code) => eval(code) },
    }";

/// With these flags, only its CPU time ends a restore, however busy the machine is.
const LONG_MOVES: [&str; 2] = ["--migration-timeout-ms", "600000"];

async fn update(cluster: &mut Cluster, state_version: u32) {
    cluster.nodes[0].signal(Signal::SIGTERM);
    cluster.nodes[0].exit().await;
    write_script(cluster.folder.path(), SCRIPT, SystemTime::now());
    cluster.nodes[0].set_variable("ROOMRAFT_ROOM", &format!("game=game.js,state_version={state_version}"));
    cluster.start().await;
}

/// Rooms have a low priority, so each second of CPU time gets the usual deadline.
async fn logged_after_computing(node: &Node, seconds: u32, text: &str) {
    let is_logged = async || if node.log().contains(text) { Ok(()) } else { Err(node.log_tail()) };
    poll(text, seconds * DEADLINE, Duration::from_millis(100), is_logged).await;
}

#[tokio::test]
async fn slow_restore_is_named_and_its_match_goes_on() {
    let mut cluster = nodes(1, SCRIPT, "", &["--bootstrap-expect", "1"]);
    cluster.start().await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    update(&mut cluster, 2).await;
    assert_eq!(ada.run("room.state.ms = 1300; room.state.hooks.splice(0)").await, json!(["upgrade", "onRestore"]));
    assert_eq!(script_log(&cluster, &ada, "WARN").await.iter().find(|line| line.contains("has computed")), None);

    update(&mut cluster, 3).await;
    for hook in ["upgrade", "onRestore"] {
        logged_after_computing(cluster.any(), 2, &format!("{hook} has computed for")).await;
    }
    assert_eq!(ada.run("room.state.hooks").await, json!(["upgrade", "onRestore"]));

    ada.client.send("run", json!("spin(1300)")).await.expect("sent");
    logged(cluster.any(), "inputs.run has failed: it has computed for more than 1 s").await;
}

#[tokio::test]
async fn endless_restore_is_stopped_and_holds_up_no_other_room() {
    let mut cluster = nodes(1, SCRIPT, "", &MEMORY);
    cluster.nodes[0].set_variable("TOKIO_WORKER_THREADS", "1");
    cluster.start().await;
    let ada = Guest::join(&cluster, "ada", new_room()).await;
    let bob = Guest::join(&cluster, "bob", new_room()).await;
    ada.run("room.state.ms = 1e9; room.save()").await;
    ada.client.send("run", json!("throw null")).await.expect("sent");
    logged(cluster.any(), "the restore begins").await;

    let stopped = "onRestore has failed: it has computed for more than 5 s";
    assert!(!script_log(&cluster, &bob, "ERROR").await.concat().contains(stopped));
    logged_after_computing(cluster.any(), 5, stopped).await;
    assert!(script_log(&cluster, &bob, "ERROR").await.concat().contains(stopped));
}

#[tokio::test]
async fn endless_restores_get_five_seconds_only_once_for_each_core() {
    let cluster = in_memory(SCRIPT, "").await;
    let mut guests = Vec::new();
    for _ in 0..=available_parallelism().expect("a number").get().max(2) {
        let guest = Guest::join(&cluster, "ada", new_room()).await;
        guest.run("room.state.ms = 1e9; room.save()").await;
        guests.push(guest);
    }
    for guest in &guests {
        guest.client.send("run", json!("throw null")).await.expect("sent");
    }
    logged_after_computing(cluster.any(), 6, "more than 1 s, and a restore before it was stopped").await;
}

/// Starts two nodes. The first has a room for each of these times of a restore, in the order in which it drains them.
async fn rooms_on_the_first_node(restores_ms: &[u32]) -> (Cluster, Vec<Guest>) {
    let mut cluster = nodes(2, SCRIPT, "", &LONG_MOVES);
    cluster.start().await;
    let mut guests = Vec::new();
    for _ in restores_ms {
        let guest = Guest::join(&cluster, "ada", new_room()).await;
        if owner(&cluster, &guest.seat.room_id).await != 0 {
            let moved = operate(&cluster, &["move", guest.seat.room_id.as_str(), &cluster.nodes[0].server_id]);
            assert_eq!(moved.code, Some(0), "{}", moved.stderr);
        }
        guests.push(guest);
    }
    guests.sort_by(|a, b| a.seat.room_id.cmp(&b.seat.room_id));
    for (guest, ms) in guests.iter().zip(restores_ms) {
        guest.run(&format!("room.state.ms = {ms}")).await;
    }
    (cluster, guests)
}

#[tokio::test]
async fn drain_offers_no_more_rooms_during_the_first_restores() {
    let (cluster, _guests) = rooms_on_the_first_node(&[2500, 2500, 0, 0]).await;
    assert_eq!(operate(&cluster, &["drain"]).code, Some(0));
    logged_after_computing(&cluster.nodes[1], 5, "onRestore has computed for").await;
    let log = cluster.nodes[1].log();
    let (during_first, _) = log.split_once("onRestore has computed for").expect("a warning");
    assert_eq!(during_first.matches("the restore begins").count(), 2);
}

#[tokio::test]
async fn after_an_endless_restore_a_slow_room_goes_back_from_a_move_and_still_survives_a_drain() {
    let (cluster, guests) = rooms_on_the_first_node(&[1_000_000_000, 1300]).await;
    let [endless, slow] = [0, 1].map(|index| guests[index].seat.room_id.as_str());
    let target = &cluster.nodes[1];
    operate(&cluster, &["move", endless, &target.server_id]);
    logged_after_computing(target, 5, "it has computed for more than 5 s").await;
    operate(&cluster, &["dispose", endless]);

    assert_eq!(operate(&cluster, &["move", slow, &target.server_id]).code, Some(1));
    logged_after_computing(target, 2, "more than 1 s, and a restore before it was stopped").await;
    logged(cluster.any(), &format!("a room move ordered by an operator failed room={slow}")).await;
    assert_eq!(operate(&cluster, &["drain"]).code, Some(0));
    logged_after_computing(target, 3, "onRestore has computed for").await;
    assert_eq!(guests[1].run("room.state.ms").await, json!(1300));
}

/// Starts the nodes, the last with a release that loops in each restore, and gives the node `home` so many rooms.
async fn with_a_bad_release(mut cluster: Cluster, home: usize, rooms: usize) -> (Cluster, Vec<Guest>) {
    fs::write(cluster.folder.path().join("bad.js"), SCRIPT.replace("spin(state.ms)", "spin(1e9)")).expect("written");
    for node in &mut cluster.nodes {
        node.set_variable("ROOMRAFT_GAME_RELEASE", "1");
        // On a busy machine, new rooms would avoid `home`.
        node.set_variable("ROOMRAFT_OVERLOAD", "ignore");
    }
    let last = cluster.nodes.last_mut().expect("a node");
    last.set_variable("ROOMRAFT_ROOM", "game=bad.js");
    last.set_variable("ROOMRAFT_GAME_RELEASE", "2");
    cluster.start().await;
    let mut guests = Vec::new();
    for _ in 0..rooms {
        guests.push(room_on(&cluster, home).await);
    }
    (cluster, guests)
}

/// A gateway prefers its own server for a new room.
async fn room_on(cluster: &Cluster, home: usize) -> Guest {
    let mut gateways = cluster.gateways();
    gateways.swap(0, home);
    let guest = Guest::join_through(gateways, "ada", new_room()).await.expect("a seat");
    assert_eq!(owner(cluster, &guest.seat.room_id).await, home);
    guest.run("room.state.points = 7; room.save()").await;
    guest
}

#[tokio::test]
async fn first_long_restore_of_a_moved_room_ends_with_the_move_and_the_room_returns() {
    let (cluster, guests) = with_a_bad_release(nodes(2, SCRIPT, "", &["--migration-timeout-ms", "7000"]), 0, 1).await;
    let target = &cluster.nodes[1];
    operate(&cluster, &["move", guests[0].seat.room_id.as_str(), &target.server_id]);
    logged_after_computing(target, 2, "more than 1 s, and its move has no more time").await;
    until_intact_on(&cluster.nodes[0], &guests[0]).await;
    assert!(!target.log().contains("more than 5 s"));
}

#[tokio::test]
async fn drain_prefers_other_servers_to_one_whose_restores_loop() {
    let (cluster, guests) = with_a_bad_release(nodes(3, SCRIPT, "", &LONG_MOVES), 0, 20).await;
    operate(&cluster, &["drain"]);
    // Of the restores that are stopped together, any one is logged.
    logged_after_computing(&cluster.nodes[2], 6, "onRestore has failed").await;
    for guest in &guests {
        until_intact_on(&cluster.nodes[1], guest).await;
    }
    let offered = cluster.nodes[2].log().matches("the restore begins").count();
    assert!(offered <= 8, "{offered} rooms are more than a drain moves at once");
}

#[tokio::test]
async fn after_an_endless_restore_the_next_room_goes_to_another_release_after_one_second() {
    // A panic would try the copy first, which always gets 5 s.
    let (cluster, guests) = with_a_bad_release(nodes(2, SCRIPT, ",copy_rate=0", &[]), 1, 2).await;
    let problems = ["it has computed for more than 5 s", "more than 1 s, and a restore before it was stopped"];
    for (guest, problem) in guests.iter().zip(problems) {
        guest.client.send("run", json!("throw null")).await.expect("sent");
        logged_after_computing(&cluster.nodes[1], 5, problem).await;
        until_intact_on(&cluster.nodes[0], guest).await;
    }
}

/// Starts three nodes. The second has a good release, but has just stopped the restore of a room that loops. The third
/// has a bad release, and takes over no rooms by itself.
async fn with_a_wrongly_suspected_release() -> Cluster {
    let mut cluster = nodes(3, SCRIPT, ",snapshot_interval_ms=86400000", &[]);
    cluster.nodes[2].set_variable("ROOMRAFT_ENABLE_FAILOVER", "false");
    let (cluster, guests) = with_a_bad_release(cluster, 1, 1).await;
    let endless = guests[0].seat.room_id.as_str();
    guests[0].run("room.state.ms = 1e9; room.save()").await;
    guests[0].client.send("run", json!("throw null")).await.expect("sent");
    logged_after_computing(&cluster.nodes[1], 5, "it has computed for more than 5 s").await;
    let is_gone = async || {
        operate(&cluster, &["dispose", endless]);
        let rooms = json!(cluster.nodes[1].rooms().await?).to_string();
        if rooms.contains(endless) { Err(rooms) } else { Ok(()) }
    };
    poll("the end of that room", 5 * DEADLINE, Duration::from_millis(100), is_gone).await;
    cluster
}

#[tokio::test]
async fn slow_room_is_restored_from_its_copy_also_after_an_endless_restore() {
    let mut cluster = with_a_wrongly_suspected_release().await;
    let mut ada = room_on(&cluster, 1).await;
    // The move cancels the snapshot that follows a join. It would get the state that only the copy should have.
    assert_eq!(operate(&cluster, &["move", ada.seat.room_id.as_str(), &cluster.nodes[0].server_id]).code, Some(0));
    ada.run("room.state.ms = 1300; room.state.text = Array.from({ length: 5000 }, Math.random).join(); 0").await;
    // The hash of the server ids makes the third node the standby of the first.
    copy_bytes_above(&cluster.nodes[2], 40_000).await;
    cluster.nodes[0].kill();
    logged_after_computing(&cluster.nodes[1], 2, "onRestore has computed for").await;
    ada.until(|event| *event == Event::RolledBack).await;
    assert_eq!(ada.run("room.state.ms").await, json!(1300));
    assert_eq!(metric(&cluster.nodes[1], "roomraft_rooms_restored_from_copy_total").await, Some(1));
}

#[tokio::test]
async fn slow_room_is_left_to_another_release_only_once() {
    let cluster = with_a_wrongly_suspected_release().await;
    let ada = room_on(&cluster, 1).await;
    assert_eq!(operate(&cluster, &["drain"]).code, Some(0));
    ada.run("room.state.ms = 1300; room.save()").await;
    ada.client.send("run", json!("throw null")).await.expect("sent");
    logged_after_computing(&cluster.nodes[1], 9, "onRestore has computed for").await;
    until_intact_on(&cluster.nodes[1], &ada).await;
    // One restore follows the exception, the next is a counted attempt, and the third follows the room's pause.
    let restores = cluster.nodes[1].log().matches(&format!("the restore begins room={}", ada.seat.room_id)).count();
    assert!(restores <= 3, "{restores}");
}

async fn until_intact_on(node: &Node, guest: &Guest) {
    let runs = async || node.runs(guest.seat.room_id.as_str()).await?.then_some(()).ok_or_else(|| node.log_tail());
    until("the room on that server", runs).await;
    assert_eq!(guest.run("room.state.points").await, json!(7));
}

#[tokio::test]
async fn awaited_rooms_are_restored_before_the_backlog() {
    const ROOMS: usize = 96;
    /// With one worker thread, at most so many restores run at once.
    const ROUND: usize = 16;
    let script = "export default {
      settings: { autoDispose: false },
      state: () => ({}),
      onRestore(room) { console.log(`it begins ${room.id};`); for (const end = Date.now() + 900; Date.now() < end; ); },
    }";
    let mut cluster = nodes(1, script, "", &["--bootstrap-expect", "1"]);
    cluster.nodes[0].set_variable("TOKIO_WORKER_THREADS", "1");
    cluster.start().await;
    let create = async || {
        let guest = Guest::join(&cluster, "ada", new_room()).await;
        guest.client.leave().await.expect("it leaves");
        guest.seat.room_id
    };
    let mut rooms: Vec<_> = stream::repeat_with(create).take(ROOMS).buffered(8).collect().await;
    cluster.nodes[0].signal(Signal::SIGTERM);
    cluster.nodes[0].exit().await;
    cluster.start().await;

    let begun = || -> Vec<_> {
        let log = cluster.any().log();
        log.split("it begins ").skip(1).filter_map(|rest| Some(rest.split_once(';')?.0.to_owned())).collect()
    };
    let before = until("the second round", async || Some(begun()).filter(|it| it.len() > ROUND).ok_or("none")).await;
    rooms.retain(|room| !before.iter().any(|begun| begun == room.as_str()));
    let awaited: Vec<_> = rooms.into_iter().rev().step_by(ROUND).collect();
    join_all(awaited.iter().map(|room| Guest::join(&cluster, "bob", JoinOptions::room_id(room.clone())))).await;
    for room in awaited {
        let is_begun = async || begun().iter().position(|begun| begun == room.as_str()).ok_or("not yet");
        let place = until("its line in the log", is_begun).await;
        assert!(place < ROOMS - ROUND, "{room} was the restore number {place}");
    }
}
