//! Runs each sample of the manual that is a whole program, with only the dependencies that its page names.

mod build;
mod pages;

use std::{collections::BTreeSet, fs, path::Path, process::Command};

use nix::sys::signal::Signal;
use serde_json::json;
use test_support::{player::Player, ports::free_address, process::Node, redis::RedisServer, wait::until};

use self::{
    build::Programs,
    pages::{Sample, samples},
};
use crate::manual::between;

/// For each program that ends by itself: words of its code, and what it prints.
const OUTPUTS: [(&str, &[&str]); 4] = [
    ("room.id()", &["created chat"]),
    ("handle_message", &[r#""greeting":"hello""#]),
    ("acquire_lock", &["only one server pays out", "room:created"]),
    ("LoadBalancedRouter", &["s1 has 4 rooms", "s2 has 4 rooms", "s3 has 4 rooms"]),
];

/// Words of the program that needs a Redis.
const ON_REDIS: &str = "RedisAdapter::with_data_dir";

#[test]
fn pages_name_the_crates_of_their_samples() {
    let samples = samples();
    let packages: BTreeSet<_> = samples.iter().flat_map(|sample| sample.dependencies.keys()).collect();
    // A test's sample also has the development dependencies.
    for Sample { page, code, dependencies } in samples.iter().filter(|sample| !sample.code.contains("test")) {
        for package in packages.iter().filter(|package| !dependencies.contains_key(**package)) {
            let path = format!("{}::", package.replace('-', "_"));
            assert!(!code.contains(&path), "{} does not say to add {package}", page.display());
        }
    }
}

#[tokio::test]
async fn whole_programs_do_what_their_pages_say() {
    let folder = tempfile::tempdir().expect("a folder");
    let (mut programs, samples) = (Programs::new(folder.path()), samples());
    let is_whole = |sample: &&Sample| sample.code.contains("fn main(") && !sample.code.contains(ON_REDIS);
    let mut whole: Vec<_> = samples.iter().filter(is_whole).collect();
    let mut take = |words: &str| {
        let place = whole.iter().position(|sample| sample.code.contains(words));
        whole.remove(place.unwrap_or_else(|| panic!("no program has {words}")))
    };
    let mut node_of = |sample: &Sample, code: &str| {
        let name = programs.add(code, &sample.dependencies);
        let mut node = Node::new(folder.path(), &name);
        node.data_dir.clear();
        node.with_variable("SAMPLE", &name).with_game(&folder.path().join("samples"))
    };

    let (counter, client) = (take("room::<Counter>"), take("Lobby::new"));
    let counter = node_of(counter, &counter.code);
    let client = node_of(client, &replaced(&client.code, "127.0.0.1:3000", &counter.gateway));
    let cluster = on_three_machines(take("RaftConfig::new"), &mut node_of);
    let short = OUTPUTS.map(|(words, lines)| (take(words), lines)).map(|(it, lines)| (node_of(it, &it.code), lines));
    let games: Vec<_> = whole.into_iter().map(|sample| (node_of(sample, &sample.code), sample)).collect();
    programs.link();

    client_clicks(counter, client).await;
    cluster_serves_and_stops(cluster, folder.path()).await;
    for (mut program, lines) in short {
        program.start();
        assert_succeeds(&mut program).await;
        assert!(lines.iter().all(|line| program.log().contains(line)), "{lines:?} in {}", program.log());
    }
    for (game, sample) in games {
        game_serves(game, sample).await;
    }
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn library_runs_on_redis_as_its_page_says() {
    let (folder, redis, samples) = (tempfile::tempdir().expect("a folder"), RedisServer::start(&[]), samples());
    let sample = samples.iter().find(|sample| sample.code.contains(ON_REDIS)).expect("the program");
    let mut programs = Programs::new(folder.path());
    let name = programs.add(&replaced(&sample.code, "6379", &redis.port.to_string()), &sample.dependencies);
    programs.link();

    let mut program = Command::new(folder.path().join("samples"));
    let output = program.env("SAMPLE", name).current_dir(folder.path()).output().expect("the program starts");
    assert!(output.status.success() && output.stdout.starts_with(b"created chat"), "{output:?}");
}

#[test]
fn card_game_passes_the_tests_of_the_manual() {
    let (folder, samples) = (tempfile::tempdir().expect("a folder"), samples());
    let of = |page: &str| samples.iter().find(|sample| sample.page.ends_with(page)).expect(page);
    let (game, tests) = (of("views.md"), of("testing.md"));
    let mut dependencies = game.dependencies.clone();
    dependencies.insert("tokio".into(), vec!["test-util".into()]);
    let program = Programs::new(folder.path()).tests(&format!("{}{}", game.code, tests.code), &dependencies);
    let output = Command::new(program).output().expect("the tests start");
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(report.contains("ok. 2 passed"), "{report}");
}

#[track_caller]
fn replaced(code: &str, old: &str, new: &str) -> String {
    assert!(code.contains(old), "no {old} in {code}");
    code.replace(old, new)
}

async fn assert_succeeds(program: &mut Node) {
    assert!(program.exit().await.success() && !program.log().contains("panicked"), "{}", program.log());
}

async fn stop(server: &mut Node) {
    server.signal(Signal::SIGTERM);
    assert_succeeds(server).await;
}

async fn client_clicks(mut counter: Node, mut client: Node) {
    counter.start();
    counter.ready().await;
    client.start();
    until("a click", async || client.log().contains("1 clicks").then_some(()).ok_or_else(|| client.log_tail())).await;
    client.kill();
    stop(&mut counter).await;
}

/// Gives the program of the first machine the name and the addresses of each of three.
fn on_three_machines(sample: &Sample, node_of: &mut impl FnMut(&Sample, &str) -> Node) -> Vec<Node> {
    let peers = [1, 2, 3].map(|number| (number, free_address().to_string()));
    let node = |(number, listen): &(u8, String)| {
        let (gateway, ops) = (free_address(), free_address().to_string());
        let mut code = replaced(&sample.code, "listen = \"10.0.0.1:7400", &format!("listen = \"{listen}"));
        for (number, listen) in &peers {
            code = replaced(&code, &format!("10.0.0.{number}:7400"), listen);
        }
        for (old, new) in [
            ("127.0.0.1:9400", ops.clone()),
            ("10.0.0.1:7401", free_address().to_string()),
            (".port(3000)", format!(".bind_address([127, 0, 0, 1].into()).port({})", gateway.port())),
            ("\"s1.example.com\", 3000", format!("\"127.0.0.1\", {}", gateway.port())),
            ("s1\"", format!("s{number}\"")),
        ] {
            code = replaced(&code, old, &new);
        }
        let mut node = node_of(sample, &code);
        (node.gateway, node.ops) = (gateway.to_string(), ops);
        node
    };
    peers.iter().map(node).collect()
}

async fn cluster_serves_and_stops(mut nodes: Vec<Node>, folder: &Path) {
    fs::write(folder.join("secret"), "a secret of this test alone").expect("a writable folder");
    for node in &mut nodes {
        node.run_in(folder);
        node.start();
    }
    for node in &nodes {
        node.ready().await;
    }
    let (_player, place) = Box::pin(until("a seat", async || Player::join(&nodes[0].gateway, "arena").await)).await;
    stop(&mut nodes[0]).await;
    let join = async || Player::connect(&nodes[2].gateway).await?.join_with(json!({ "roomId": place.room_id })).await;
    let _friend = Box::pin(until("a seat in the moved room", join)).await;
    for node in &mut nodes[1..] {
        stop(node).await;
    }
}

/// Runs a `Game` with nothing set but its addresses.
async fn game_serves(mut game: Node, Sample { page, code, .. }: &Sample) {
    assert!(code.contains("Game::from_"), "a program of {} needs its entry in OUTPUTS", page.display());
    game.set_flags_as_variables();
    game.start();
    game.ready().await;
    let types = ["room::<", "single::<"].into_iter().flat_map(|method| between(code, method, ")"));
    // A room with a queue may turn away a player who comes directly.
    for room_type in types.filter_map(|call| call.split('"').nth(1)).filter(|_| !code.contains(".queue(")) {
        Player::join(&game.gateway, room_type).await.unwrap_or_else(|error| panic!("{}: {error:?}", page.display()));
    }
    for path in between(code, ".route(\"", "\", get(") {
        ureq::get(format!("http://{}{path}", game.gateway)).call().expect("the game's own route");
    }
    stop(&mut game).await;
}
