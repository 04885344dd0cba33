//! Bots play `examples/ranked` through faults. Each result that one of them has seen is credited once.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    process::{Command, Stdio},
    time::Duration,
};

use nix::sys::signal::Signal;
use serde_json::Value;
use test_support::{
    command::number_variable,
    process::{Cluster, Node},
    redis::RedisServer,
    wait::{DEADLINE, until},
};
use tokio::{
    io::{AsyncBufReadExt, BufReader, Lines},
    process::{Child, ChildStdout},
    sync::{Mutex, MutexGuard},
    time::timeout,
};

use crate::fixture::{ask_room, nodes, operate, owner, retry_requests, until_backlog, until_problem};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");
const BOARD: &str = "board:main";
/// Wraps the rules of a type, to list the duel of each result that they have taken.
const LISTING: &str = "onRemoteRequest(room, type, data, duel) {
    if (type === 'credits') return room.state.credits ?? []
    const answer = rules.onRemoteRequest(room, type, data)
    if (type === 'result') (room.state.credits ??= []).push(duel)
    return answer
}";

/// One game takes most of two cores.
static CORES: Mutex<()> = Mutex::const_new(());

#[tokio::test]
#[ignore = "needs node and npm"]
async fn results_are_credited_once_on_raft() {
    play_through_faults(&[]).await;
}

#[tokio::test]
#[ignore = "needs node, npm and redis-server"]
async fn results_are_credited_once_on_redis() {
    let redis = RedisServer::start(&[]);
    play_through_faults(&["--redis-url", &redis.url(), "--server-ttl-ms", "2000"]).await;
}

#[tokio::test]
#[ignore = "needs node and npm"]
async fn a_broken_board_stops_no_duel_and_misses_no_result() {
    let mut game = Game::start(&[]).await;
    game.play(4).await;
    for (bug, problem) in [("onRemoteRequest", "failing_service"), ("onRestore", "failed_room")] {
        game.update(&format!("{bug}() {{ throw new Error('a bug') }}")).await;
        until_problem(&game.cluster, problem).await;
        let last = game.play(8).await;
        for profile in &game.seen[&last] {
            until("a credit", async || game.credits(profile).await.contains(&last).then_some(()).ok_or("none")).await;
        }
    }
    game.update("").await;
    operate(&game.cluster, &["retry", "--all"]);
    game.credits(BOARD).await;
    retry_requests(&game.cluster);
    game.check_credits().await;
}

async fn play_through_faults(arguments: &[&str]) {
    let matches = usize::try_from(number_variable("MATCHES").unwrap_or(40)).expect("a number");
    let between_faults = (matches / 5).min(40);
    let mut game = Game::start(arguments).await;
    while game.seen.len() < matches {
        game.play(between_faults).await;
        let board = owner(&game.cluster, &BOARD.parse().expect("an id")).await;
        for victim in [board, (board + 1) % 3] {
            game.cluster.nodes[victim].kill();
            game.play(between_faults).await;
            game.cluster.start().await;
        }
        game.update("").await;
        game.play(between_faults).await;
        game.cluster.nodes.iter().for_each(|node| node.signal(Signal::SIGTERM));
        for node in &mut game.cluster.nodes {
            node.exit().await;
        }
        game.cluster.start().await;
        game.play(between_faults).await;
    }
    game.cluster.nodes.iter_mut().for_each(Node::kill);
    game.cluster.start().await;
    game.check_credits().await;
}

struct Game {
    cluster: Cluster,
    bots: Child,
    output: Lines<BufReader<ChildStdout>>,
    /// The profiles of each duel whose result a bot has seen.
    seen: BTreeMap<String, [String; 2]>,
    _cores: MutexGuard<'static, ()>,
}

impl Game {
    async fn start(arguments: &[&str]) -> Self {
        let cores = CORES.lock().await;
        let rooms = ["--guests", "--room", "duel=duel.js;profile=profile.js;board=board.js"];
        let mut cluster = nodes(3, "", "", &[&rooms, arguments].concat());
        bundle(&cluster, "");
        cluster.start().await;
        let mut command = tokio::process::Command::new("node");
        command.arg(format!("{ROOT}/bench/ranked/bots.mjs")).args(["8", "5"]).args(cluster.gateways());
        let mut bots = command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn().expect("node");
        let output = BufReader::new(bots.stdout.take().expect("a pipe")).lines();
        Self { cluster, bots, output, seen: BTreeMap::new(), _cores: cores }
    }

    /// Returns the next duel that a bot reports; `None` once the bots have ended.
    async fn next_result(&mut self) -> Option<String> {
        loop {
            let line = self.output.next_line().await.expect("text")?;
            let result: Value = serde_json::from_str(&line).expect(&line);
            let Some(duel) = result["duel"].as_str() else { continue };
            let profiles = ["winner", "loser"].map(|side| format!("profile:{}", result[side].as_str().expect("an id")));
            match self.seen.insert(duel.to_owned(), profiles.clone()) {
                Some(seen_by_opponent) => assert_eq!(seen_by_opponent, profiles),
                None => return Some(duel.to_owned()),
            }
        }
    }

    /// Waits for so many further duels, and returns the last one.
    async fn play(&mut self, duels: usize) -> String {
        // Those in the pipe have ended before the last fault.
        while let Ok(Some(_)) = timeout(Duration::from_millis(1), self.next_result()).await {}
        let mut last = None;
        for _ in 0..duels {
            last = timeout(DEADLINE, self.next_result()).await.expect("a result in time");
        }
        last.expect("the bots run")
    }

    /// Makes a rolling update, in which `board_hook` replaces that of the board.
    async fn update(&mut self, board_hook: &str) {
        bundle(&self.cluster, board_hook);
        for node in &mut self.cluster.nodes {
            node.signal(Signal::SIGTERM);
            node.exit().await;
            node.start();
            node.ready().await;
        }
    }

    async fn credits(&self, room: &str) -> Vec<String> {
        serde_json::from_value(ask_room(&self.cluster, room, "credits", Value::Null).await).expect("a list")
    }

    async fn check_credits(mut self) {
        drop(self.bots.stdin.take());
        while self.next_result().await.is_some() {}
        until_backlog(&self.cluster, 0, 0).await;
        let rooms: BTreeSet<_> = self.seen.values().flatten().map(String::as_str).chain([BOARD]).collect();
        for room in rooms {
            let credits = self.credits(room).await;
            let distinct: BTreeSet<_> = credits.iter().collect();
            assert_eq!(distinct.len(), credits.len(), "{room} has a result twice: {credits:?}");
            let due = self.seen.iter().filter(|(_, profiles)| room == BOARD || profiles.iter().any(|id| id == room));
            let lost: Vec<_> = due.filter(|(duel, _)| !distinct.contains(duel)).collect();
            assert!(lost.is_empty(), "{room} lacks {lost:?}");
        }
        eprintln!("{} results were seen, and credited once", self.seen.len());
    }
}

fn bundle(cluster: &Cluster, board_hook: &str) {
    for (name, hook) in [("duel", ""), ("profile", ""), ("board", board_hook)] {
        let import = format!("import rules from {:?}", format!("{ROOT}/examples/ranked/src/{name}.ts"));
        let source = format!("{import}\nexport default {{ ...rules, {LISTING}, ...{{ {hook} }} }}");
        fs::write(cluster.folder.path().join("source.js"), source).expect("written");
        let status = Command::new("esbuild")
            .args(["source.js", "--bundle", "--format=esm", "--log-level=error", &format!("--outfile={name}.js")])
            .arg(format!("--alias:roomraft/room={ROOT}/src/gateway/web/roomraft-room.js"))
            .current_dir(cluster.folder.path())
            .status();
        assert!(status.expect("esbuild").success());
    }
}
