//! Follows the tutorial of `examples/typescript` in a copy outside the checkout, and plays the result in Chromium.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use nix::sys::signal::Signal;
use serde_json::json;
use test_support::{
    command::{binary, ended},
    manual::snippet,
    process::Cluster,
};

use crate::{
    chromium::{Browser, Page},
    scripts::write_samples,
};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");
const TUTORIAL: &str = "src/guide/typescript.md";
const TESTING: &str = "src/guide/testing.md";
const CHANGE: &str = "Change it while you play";
const TEXT: &str = "document.body.innerText";
const HAND: &str = "[...document.querySelectorAll('#hand button')].map((card) => card.textContent)";

/// One test, because the installation takes most of its time.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium and npm"]
async fn starter_plays_in_chromium_through_a_kill_and_an_update() {
    let folder = tempfile::tempdir().expect("a throwaway folder");
    let game = install(folder.path());
    shell(&game, &snippet(TUTORIAL, "Test and build", "sh"));
    fs::write(game.join("manual.test.mjs"), snippet(TESTING, "Test a script", "js")).expect("written");
    // The test must build the rules itself.
    shell(&game, "rm dist/rooms/cards.js; node --test manual.test.mjs");
    // No turn must run out on a slow machine.
    insert(&game.join("src/rules.ts"), "const TURN_MS = ", "100 * ");
    shell(&game, "node bundle.mjs");
    assert_page_is_one_file(&game);
    // Projects with this option need a name for each inferred type.
    insert(&game.join("tsconfig.json"), r#""strict": true,"#, r#""declaration": true,"#);
    let mut cluster = Cluster::new(3, &[]);
    follow_recipe(&game, &mut cluster);
    cluster.start().await;

    let browser = Browser::start();
    let (mut ada, mut bob) = (enter(&browser, &cluster, "Ada").await, enter(&browser, &cluster, "Bob").await);
    ada.click("Deal").await;
    take_turn(&mut ada, "Draw").await;
    let hand = ada.run(HAND).await.expect("a hand");
    assert_eq!(hand.as_array().map(Vec::len), Some(6));
    assert_eq!(bob.run(&format!("{hand}.some((card) => {TEXT}.includes(card))")).await, Ok(json!(false)));

    let owner = cluster.any().rooms().await.expect("the rooms")[0]["serverId"].clone();
    cluster.nodes.iter_mut().find(|node| owner == node.server_id).expect("the room's server").kill();
    take_turn(&mut bob, "Draw").await;

    insert(&game.join("src/rules.ts"), "inputs: {\n", &snippet(TUTORIAL, CHANGE, "ts"));
    insert(&game.join("src/App.tsx"), r#"<section id="pile">"#, &snippet(TUTORIAL, CHANGE, "tsx"));
    shell(&game, "npm run build");
    follow_recipe(&game, &mut cluster);
    cluster.start().await;
    for node in cluster.nodes.iter_mut().filter(|node| owner != node.server_id) {
        node.signal(Signal::SIGTERM);
        assert!(node.exit().await.success());
        node.start();
        node.ready().await;
    }
    ada.reload().await;
    take_turn(&mut ada, "Pass").await;
    take_turn(&mut bob, "Draw").await;
    assert_eq!(ada.run(HAND).await, Ok(hand));
    ada.until(&format!("{TEXT}.includes('7 in hand')"), TEXT).await;
    assert_bots_play(&game, &cluster);
}

/// The command fails after an error, and if no bot has made a move.
fn assert_bots_play(game: &Path, cluster: &Cluster) {
    let load = snippet(TESTING, "Load", "sh");
    let load = load.trim().replace("127.0.0.1:3000 100 30", &format!("{} 8 5", cluster.gateways().join(",")));
    shell(game, &format!("set -o pipefail; {load} | tee report; grep '^joins: 8 (median' report"));
}

/// Returns the game's folder. Its compiler also checks the type tests and the reference, with the starter's options.
fn install(folder: &Path) -> PathBuf {
    let clone = r#"
        mkdir roomraft
        tar -cC "$0" --exclude={node_modules,dist,package-lock.json} examples/typescript src/gateway/web |
            tar -xC roomraft
    "#;
    let types = r#"mkdir src/types; cp "$0"/tests/sdk/types/{quiz,race,scripts,testing}.ts src/types"#;
    shell(folder, &[clone, &snippet(TUTORIAL, "Start", "sh"), types].concat());
    write_samples(&folder.join("cards/src"));
    folder.join("cards")
}

/// Copies the files and sets the variables of the Containerfile, with the cluster's folder as the image's root.
pub(crate) fn follow_recipe(game: &Path, cluster: &mut Cluster) {
    let recipe = fs::read_to_string(game.join("Containerfile")).expect("the recipe");
    let root = cluster.folder.path().display();
    for (from, to) in recipe.lines().filter_map(|line| line.strip_prefix("COPY ")?.split_once(' ')) {
        shell(game, &format!("mkdir -p '{root}{to}'; cp -R dist/{from}/. '{root}{to}'"));
    }
    let variables = recipe.split_once("\nENV ").expect("variables").1.split_whitespace();
    for (name, value) in variables.filter_map(|variable| variable.split_once('=')) {
        for node in &mut cluster.nodes {
            node.set_variable(name, &value.replace("/game/", &format!("{root}/game/")));
        }
    }
}

/// During an update, the node that is asked for a second file may have another release.
pub(crate) fn assert_page_is_one_file(game: &Path) {
    let files = fs::read_dir(game.join("dist/web")).expect("a folder").map(|file| file.expect("a file").file_name());
    assert_eq!(files.collect::<Vec<_>>(), ["index.html"]);
}

async fn enter(browser: &Browser, cluster: &Cluster, name: &str) -> Page {
    let mut page = browser.open(&format!("http://{}/", cluster.any().gateway)).await;
    page.until("document.forms.length > 0", TEXT).await;
    page.run(&format!("document.querySelector('input').value = '{name}'")).await.expect("a field");
    page.click("Play").await;
    page.until(&format!("{TEXT}.includes('{name} (you)')"), TEXT).await;
    page
}

async fn take_turn(page: &mut Page, button: &str) {
    let is_own = "document.querySelector('[aria-current=true]')?.textContent.includes('(you)')";
    page.until(is_own, TEXT).await;
    page.click(button).await;
    page.until(&format!("{is_own} === false"), TEXT).await;
}

pub(crate) fn insert(file: &Path, after: &str, code: &str) {
    let text = fs::read_to_string(file).expect("a source file");
    let (head, tail) = text.split_once(after).expect(after);
    fs::write(file, [head, after, code, tail].concat()).expect("written");
}

/// In `script`, `$0` is the repository, and `roomraft` is this build.
pub(crate) fn shell(folder: &Path, script: &str) {
    let mut command = Command::new("bash");
    command.args(["-ec", &format!("PATH=$(dirname \"$1\"):$PATH\n{script}"), ROOT]).arg(binary()).current_dir(folder);
    // The check's own packages would hide one that the starter lacks.
    command
        .env("XDG_CACHE_HOME", folder.join(".cache"))
        .env_remove("NODE_PATH")
        .env("npm_config_audit", "false")
        .env("npm_config_update_notifier", "false");
    let ended = ended(command.output().expect("bash starts"));
    assert_eq!(ended.code, Some(0), "{script}\n{}{}", ended.stdout, ended.stderr);
}
