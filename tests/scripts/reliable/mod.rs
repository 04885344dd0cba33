//! Reliable messages on real nodes. Single rules are in `tests/rooms/reliable.rs`.

mod phone;
mod returns;
mod sequences;

use nix::sys::signal::Signal;
use roomraft::model::RoomId;
use serde_json::json;
use test_support::{line::Line, process::Cluster, releases::Release, wait::until};

use self::phone::Phone;
use crate::fixture::{MEMORY, nodes, operate};

/// Gateways relay, so that a player stays on its own line.
fn post_nodes(count: usize, arguments: &[&str]) -> Cluster {
    let arguments = [&["--redirect", "never"], arguments].concat();
    nodes(count, include_str!("post.js"), ";bare=game.js,copy_rate=0", &arguments)
}

async fn move_room(cluster: &Cluster, room: &RoomId, to: usize) {
    let node = &cluster.nodes[to];
    until("the move", async || {
        if node.runs(room.as_str()).await? {
            return Ok(());
        }
        Err(operate(cluster, &["move", room.as_str(), &node.server_id]).stderr)
    })
    .await;
}

/// Returns two players who have read all their messages, in a room that is saved on the first node.
async fn pair(cluster: &Cluster, gateway: usize) -> [Phone; 2] {
    let join = || Phone::join(vec![cluster.nodes[gateway].gateway.clone()], "game", "table");
    let mut phones = [join().await, join().await];
    move_room(cluster, &phones[0].guest.seat.room_id, 0).await;
    phones[0].ask("post", json!({ "id": "saved", "saves": true })).await;
    for phone in &mut phones {
        phone.hears_until("saved").await;
    }
    phones
}

#[tokio::test]
#[ignore = "needs faketime"]
async fn server_whose_clock_is_behind_takes_over_without_a_loss() {
    let mut cluster = post_nodes(3, &[]);
    for node in &mut cluster.nodes {
        node.set_variable("ROOMRAFT_ROOM", "game=game.js,copy_rate=0");
    }
    cluster.nodes[0].set_clock_ahead(10);
    cluster.start().await;
    let [ada, mut bob] = pair(&cluster, 1).await;
    for _ in 0..5 {
        bob.hears_until(&ada.post().await).await;
    }
    bob.set_line(Line::Broken);
    cluster.nodes[0].kill();
    let posted = [ada.post().await, ada.post().await];
    bob.set_line(Line::Up);
    assert_eq!(bob.hears_until(&posted[1]).await[1..], posted, "after the message of `onRestore`");
}

#[tokio::test]
#[ignore = "needs the program of the last release"]
async fn last_release_relays_them_and_restores_their_room() {
    let mut cluster = post_nodes(3, &[]);
    cluster.nodes[2].set_variable("ROOMRAFT_ROOM", "relay=relay");
    for node in &mut cluster.nodes[..2] {
        node.set_variable("ROOMRAFT_ROOM", "game=game.js,reliable_messages=post");
    }
    cluster.nodes[1].program = Some(Release::Last.program());
    // With different releases of the game, the room would avoid the older one.
    for node in &mut cluster.nodes {
        node.set_variable("ROOMRAFT_GAME_RELEASE", "1");
    }
    cluster.start().await;
    let [ada, mut bob] = pair(&cluster, 1).await;
    let room = ada.guest.seat.room_id.clone();
    let misses_nothing = async |bob: &mut Phone| {
        bob.set_line(Line::Silent);
        let posted = [ada.post().await, ada.post().await];
        bob.set_line(Line::Up);
        let heard = bob.hears_until(&posted[1]).await;
        assert!(heard.ends_with(&posted) && !heard.iter().any(|id| id == "$missed"), "{heard:?}");
    };
    misses_nothing(&mut bob).await;

    bob.set_line(Line::Silent);
    let posted = ada.post().await;
    cluster.nodes[0].signal(Signal::SIGTERM);
    cluster.nodes[0].exit().await;
    bob.set_line(Line::Up);
    assert_eq!(bob.hears_until(&posted).await, [posted]);

    cluster.start().await;
    move_room(&cluster, &room, 0).await;
    misses_nothing(&mut bob).await;
}

#[tokio::test]
async fn import_keeps_the_messages_of_a_player_who_is_away() {
    let mut cluster = post_nodes(1, &MEMORY);
    cluster.start().await;
    let [ada, mut bob] = pair(&cluster, 0).await;
    bob.set_line(Line::Broken);
    let posted = ada.post().await;
    let file = operate(&cluster, &["export", "game:table"]).stdout;
    let import = |text: &str| {
        std::fs::write(cluster.folder.path().join("room.json"), text).expect("written");
        operate(&cluster, &["import", "room.json", "--replace"])
    };
    let refusal = import(&file.replace(r#"\"post\""#, "post")).stderr;
    assert!(refusal.contains("saved.recent: message"), "{refusal}");
    let ended = import(&file);
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);
    bob.set_line(Line::Up);
    assert_eq!(bob.hears_until(&posted).await, [posted]);
}
