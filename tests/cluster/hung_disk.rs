//! A node whose disk hangs gives up its rooms, and a start on such a disk names it.

use std::{net::TcpStream, process::Command, time::Duration};

use futures_util::StreamExt;
use nix::sys::signal::Signal;
use roomraft::prelude::Game;
use serde_json::json;
use test_support::{
    player::Player,
    process::{ARGUMENTS, Cluster, Node},
    wait::{DEADLINE, poll, until},
};
use tokio::{
    signal::unix::{SignalKind, signal},
    time::{interval, timeout},
};
use tokio_tungstenite::tungstenite::{Message, protocol::frame::coding::CloseCode};
use tokio_util::task::AbortOnDropHandle;

/// More than a start and a first room need.
const GOOD_FLUSHES: u32 = 60;

/// An application that outlives its game, as a process does that waits for its disk. SIGUSR1 hangs the disk.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a child process of other tests"]
async fn serve() {
    if std::env::var_os(ARGUMENTS).is_none() {
        return;
    }
    let mut hang = signal(SignalKind::user_defined1()).expect("a handler");
    tokio::spawn(async move {
        hang.recv().await;
        fail::cfg("log::flush", "sleep(600000)").expect("a failpoint");
    });
    let ended = Game::from_env().expect("valid settings").serve().await;
    println!("the game has ended: {ended:?}");
    std::future::pending::<()>().await;
}

/// Three nodes whose leases outlast a busy machine. Without a grace, a room that sees its player go ends.
fn cluster() -> Cluster {
    let [chat, duel] = ["chat", "duel"].map(|name| format!("{name}=relay,reconnect_grace_ms=0"));
    Cluster::new(3, &["--lease-ms", "5000", "--room", &chat, "--room", &duel])
}

/// Makes the cluster write until the result is dropped.
fn keep_writing(node: &Node) -> AbortOnDropHandle<()> {
    let gateway = node.gateway.clone();
    AbortOnDropHandle::new(tokio::spawn(async move {
        let mut pace = interval(Duration::from_millis(100));
        loop {
            pace.tick().await;
            drop(Player::join(&gateway, "chat").await);
        }
    }))
}

fn names_hung_disk(line: &str, node: &Node) -> bool {
    line.contains(&format!("the disk of {} has hung for 10 s", node.data_dir.display()))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_closes_its_connections_and_exits_as_in_a_crash() {
    let mut cluster = cluster();
    cluster.nodes[0].failpoints = format!("log::flush={GOOD_FLUSHES}*off->sleep(600000)");
    cluster.start().await;
    let [hung, healthy, _] = &mut cluster.nodes[..] else { unreachable!("there are three") };
    let (player, place) = Player::join(&hung.gateway, "duel").await.expect("a seat");
    assert_eq!(hung.runs(&place.room_id).await, Ok(true));
    until("a snapshot", async || healthy.snapshot_version(&place.room_id).await).await;
    let _writer = keep_writing(healthy);

    let mut socket = player.into_socket();
    let closed = async {
        loop {
            if let Message::Close(frame) = socket.next().await.expect("a close frame").expect("a close frame") {
                return frame.map(|frame| frame.code);
            }
        }
    };
    assert_eq!(timeout(DEADLINE * 2, closed).await, Ok(Some(CloseCode::Restart)));
    assert_eq!(hung.exit().await.code(), Some(1));
    assert!(hung.log().lines().last().is_some_and(|line| names_hung_disk(line, hung)));
    until("the player's return", async || {
        let mut player = Player::connect(&healthy.gateway).await?;
        player.call("ReconnectRoom", json!({ "sessionToken": place.session_token })).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ports_close_although_the_process_lives_on() {
    let mut cluster = cluster();
    cluster.nodes[0].serve_by("hung_disk::serve");
    cluster.nodes[0].set_flags_as_variables();
    cluster.start().await;
    let [hung, healthy, _] = &mut cluster.nodes[..] else { unreachable!("there are three") };
    hung.signal(Signal::SIGUSR1);
    let _writer = keep_writing(healthy);
    poll("the error", DEADLINE * 2, Duration::from_millis(100), async || {
        let is_error = |line: &str| line.contains("the game has ended: Err") && names_hung_disk(line, hung);
        hung.log().lines().any(is_error).then_some(()).ok_or("it serves")
    })
    .await;
    for address in [&hung.gateway, &hung.ops] {
        until("a closed port", async || TcpStream::connect(address).err().ok_or(address)).await;
    }
    assert!(!hung.has_exited());
}

#[tokio::test]
async fn start_that_waits_for_the_disk_says_so() {
    let mut cluster = Cluster::new(1, &["--bootstrap-expect", "1"]);
    let node = &mut cluster.nodes[0];
    // Reading a pipe without a writer blocks, as a hung disk does.
    std::fs::create_dir(&node.data_dir).expect("a folder");
    assert!(Command::new("mkfifo").arg(node.data_dir.join("rejected.json")).status().expect("mkfifo").success());
    node.start();
    let problem = format!("still opening {}: unless the store is large, check its disk", node.data_dir.display());
    until("a warning", async || node.log().contains(&problem).then_some(()).ok_or("none")).await;
    let request = ureq::get(format!("http://{}/readyz", node.ops)).config().http_status_as_error(false).build();
    let mut answer = request.call().expect("an answer");
    assert_eq!(answer.status(), 503);
    assert!(answer.body_mut().read_to_string().expect("a body").contains(&problem));
}
