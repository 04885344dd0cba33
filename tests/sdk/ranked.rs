//! Starts `examples/ranked` as its page of the manual says, and plays it in Chromium.

use std::path::Path;

use serde_json::json;
use test_support::{
    manual::snippet,
    process::{Cluster, Node},
};

use crate::{
    chromium::{Browser, Page},
    starter::{assert_page_is_one_file, follow_recipe, insert, shell},
};

const GUIDE: &str = "src/guide/ranked.md";
const TEXT: &str = "document.body.innerText";
/// Breaks a page whose script is inlined without escapes.
const MARKUP: &str = "</script><!--<script>$&";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium and npm"]
async fn guests_in_chromium_play_a_ranked_duel_on_plain_http() {
    let folder = tempfile::tempdir().expect("a throwaway folder");
    let clone = r#"
        mkdir roomraft
        tar -cC "$0" --exclude={node_modules,dist,package-lock.json} examples/ranked src/gateway/web | tar -xC roomraft
    "#;
    shell(folder.path(), &[clone, &snippet(GUIDE, "Start", "sh")].concat());
    let game = folder.path().join("ranked");
    shell(&game, "npm test");
    // No round must run out on a slow machine.
    insert(&game.join("src/duel.ts"), "const ROUND_MS = ", "100 * ");
    insert(&game.join("src/page.ts"), "\"./client\"\n", &format!("document.title = {MARKUP:?}\n"));
    assert_dev_writes_only_edited_rules(&game);
    shell(&game, "npm run build");
    assert_page_is_one_file(&game);
    let command = snippet(GUIDE, "Run it", "sh");
    let flags: Vec<_> = command.split_whitespace().skip(2).filter(|word| *word != "\\").collect();
    let mut node = Node::new(folder.path(), "s1").with(&flags);
    node.run_in(&game);
    node.start();
    node.ready().await;

    // Each name has its own storage, and unlike 127.0.0.1 it is no secure context.
    let browser = Browser::with_flags(&["--host-resolver-rules=MAP *.test 127.0.0.1", "--no-proxy-server"]);
    let mut ada = enter(&browser, &node, "ada").await;
    let mut bob = enter(&browser, &node, "bob").await;
    assert_eq!(ada.run("document.title").await, Ok(json!(MARKUP)));
    ada.click("Play").await;
    ada.shows_in("#cancel", "Cancel").await;
    ada.click("Cancel").await;
    ada.shows("<ada>: 1000 points").await;
    assert_eq!(ada.run("news.textContent").await, Ok(json!("")));

    ada.click("Play").await;
    bob.click("Play").await;
    ada.shows("<ada> (you, 1000)").await;
    ada.shows("<bob> (1000)").await;
    ada.reload().await;
    play_round(&mut ada, &mut bob, "Round 1").await;
    let mut bob = Box::pin(change_tabs(&browser, &mut ada, bob)).await;
    play_round(&mut ada, &mut bob, "Round 2").await;
    ada.shows("You have won 16 points").await;
    for page in [&mut ada, &mut bob] {
        page.shows_in("#last", "2 paper").await;
        page.shows_in("#last", "0 rock").await;
    }
    ada.shows("<ada>: 1016 points, 1 won").await;
    bob.reload().await;
    bob.shows("<bob>: 984 points").await;
    bob.shows("<ada>: 1016\n<bob>: 984").await;

    bob.fill("#name", " ").await;
    bob.shows("A name has 1 to 20 characters.").await;
    bob.fill("#name", "Rob").await;
    bob.until("best.innerText.endsWith('Rob: 984') && !news.textContent", TEXT).await;

    node.kill();
    bob.shows("Reconnecting …").await;
    bob.speed_up(100).await;
    bob.shows_in("#news", "You are offline.").await;
    bob.shows_in("#return", "Return").await;

    let mut image = Cluster::new(1, &["--adapter", "memory"]);
    follow_recipe(&game, &mut image);
    image.start().await;
    enter(&browser, image.any(), "cy").await;
    assert_second_page_builds(&game);
}

fn assert_second_page_builds(game: &Path) {
    let pages = r#"rolldownOptions: { input: ["index.html", "login.html"] }, "#;
    insert(&game.join("vite.config.mjs"), "build: { ", pages);
    shell(game, "cp index.html login.html; npx vite build; test -s dist/web/login.html");
}

/// A server that starts while its script is written reads an empty file. The stand-in for it edits one type's rules.
fn assert_dev_writes_only_edited_rules(game: &Path) {
    let script = r#"
        mkdir stand-in
        echo '#!/bin/sh
            : > started
            echo "export const isEdited = true" >> src/board.ts
            until grep -q isEdited dist/rooms/board.js; do sleep 0.1; done' > stand-in/roomraft
        chmod +x stand-in/roomraft
        PATH=$PWD/stand-in:$PATH timeout 120 node dev.mjs
        test ! dist/rooms/duel.js -nt started
    "#;
    shell(game, script);
}

async fn enter(browser: &Browser, node: &Node, name: &str) -> Page {
    let mut page =
        browser.open(&format!("http://{}/", node.gateway.replace("127.0.0.1", &format!("{name}.test")))).await;
    page.shows("Guest: 1000").await;
    assert_eq!(page.run("typeof crypto.randomUUID").await, Ok(json!("undefined")));
    page.fill("#name", &format!("<{name}>")).await;
    page.shows(&format!("<{name}>: 1000 points")).await;
    page
}

async fn play_round(winner: &mut Page, loser: &mut Page, round: &str) {
    for (page, sign) in [(winner, "Paper"), (loser, "Rock")] {
        page.shows(round).await;
        page.click(sign).await;
    }
}

/// Closes a duellist's tab, and opens two others. Returns the one that has the seat.
async fn change_tabs(browser: &Browser, opponent: &mut Page, mut closed: Page) -> Page {
    closed.shows("Round 2").await;
    let url = closed.run("location.href").await.expect("an address");
    let url = url.as_str().expect("text");
    closed.close().await;
    opponent.until(&format!(r"/<bob> is away. The round ends in \d+ s/.test({TEXT})"), TEXT).await;

    let mut first = browser.open(url).await;
    first.shows("Round 2").await;
    opponent.until(&format!("!{TEXT}.includes('is away')"), TEXT).await;
    let mut second = browser.open(url).await;
    first.shows("The game has moved to your other tab.").await;
    second.shows("The game has moved here from your other tab.").await;
    first.close().await;
    second
}
