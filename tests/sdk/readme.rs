//! Plays the README's game, from its own text and with its own command.

use std::{fs, path::Path};

use nix::sys::signal::Signal;
use serde_json::json;
use test_support::{manual::snippet, process::Node, wait::until};

use crate::chromium::{Browser, Page};

const NEWS: &str = "news.textContent";
const VIEW: &str = "
    import('/roomraft.js').then(async ({ createClient }) => {
        const room = await createClient(location.host).joinOrCreate('guess')
        return new Promise((resolve) => room.onState(resolve))
    })
";
/// Takes a seat whose errors the test can read.
const SECOND_SEAT: &str = "
    import('/roomraft.js').then(async ({ createClient }) => {
        globalThis.fields = ({ message, code, closeCode }) => [message, code, closeCode]
        globalThis.room = await createClient(location.host, { keepSeat: false }).joinOrCreate('guess')
        globalThis.lost = new Promise((resolve) => room.onStatus((_, { error }) => resolve(fields(error))))
    })
";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium"]
async fn round_in_chromium_goes_on_through_an_edit_and_a_restart() {
    let folder = tempfile::tempdir().expect("a throwaway folder");
    let mut node = start_game(folder.path()).await;
    let browser = Browser::start();
    let url = format!("http://{}/", node.gateway);
    let mut ada = browser.open(&url).await;
    shows(&mut ada, "Guess from 1 to 100").await;
    let mut bob = browser.open(&url).await;
    shows(&mut bob, "Guess from 1 to 100").await;
    // The second time, the news stays the same.
    for _ in 0..2 {
        ada.fill("#n", "0.5").await;
        shows(&mut ada, "Send a whole number").await;
        assert_eq!(guess(&mut ada, 0).await, "is too low");
    }
    shows(&mut bob, "0 is too low").await;
    assert_eq!(bob.run(VIEW).await, Ok(json!({ "news": "0 is too low" })));

    let edited = block("js").replace("({ news }),", "({ news: `${news}.` }),");
    fs::write(folder.path().join("guess.js"), edited).expect("written");
    shows(&mut ada, "0 is too low.").await;

    node.signal(Signal::SIGINT);
    node.exit().await;
    // Only the restarted server shows this mark.
    let edited = block("js").replace("({ news }),", "({ news: `${news}!` }),");
    fs::write(folder.path().join("guess.js"), edited).expect("written");
    node.start();
    shows(&mut ada, "0 is too low!").await;

    let mut candidates = 1..101;
    while !candidates.is_empty() {
        let number = u32::midpoint(candidates.start, candidates.end);
        match guess(&mut ada, number).await.as_str() {
            "is too low!" => candidates.start = number + 1,
            "is too high!" => candidates.end = number,
            _ => return shows(&mut bob, &format!("{number} wins! Again?!")).await,
        }
    }
    panic!("no number has won");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium"]
async fn player_in_chromium_is_told_of_an_outage_and_returns() {
    let folder = tempfile::tempdir().expect("a throwaway folder");
    let mut node = start_game(folder.path()).await;
    let browser = Browser::start();
    let mut page = browser.open(&format!("http://{}/", node.gateway)).await;
    shows(&mut page, "Guess from 1 to 100").await;
    assert_eq!(guess(&mut page, 0).await, "is too low");
    page.run(SECOND_SEAT).await.expect("a seat");

    node.signal(Signal::SIGSTOP);
    let late = page.run("room.request('guess', 0, { timeoutMs: 1 }).catch(fields)").await;
    assert_eq!(late, Ok(json!(["The server has not answered in time.", "TIMEOUT", null])));
    node.signal(Signal::SIGCONT);
    node.signal(Signal::SIGINT);
    node.exit().await;
    let lost = page.run("lost").await;
    assert_eq!(lost, Ok(json!(["There is no connection to the server.", "CONNECTION_CLOSED", 1012])));
    page.shows("Reconnecting …").await;

    page.speed_up(100).await;
    page.shows("You are offline.").await;
    page.click("Return").await;
    page.shows("You are still offline.").await;
    node.start();
    node.ready().await;
    page.click("Return").await;
    page.until(&format!("{NEWS} === '0 is too low' && !document.querySelector('.roomraft-status')"), NEWS).await;
}

fn block(language: &str) -> String {
    snippet("README.md", "A whole game", language)
}

async fn start_game(folder: &Path) -> Node {
    fs::create_dir(folder.join("web")).expect("a new folder");
    fs::write(folder.join("guess.js"), block("js")).expect("written");
    fs::write(folder.join("web/index.html"), block("html")).expect("written");
    let command = block("sh");
    let flags: Vec<_> = command.strip_prefix("cargo run -- dev").expect("the command").split_whitespace().collect();
    let mut node = Node::dev(folder).with(&flags);
    node.run_in(folder);
    node.start();
    node.ready().await;
    node
}

async fn shows(page: &mut Page, news: &str) {
    page.until(&format!("{NEWS} === '{news}'"), NEWS).await;
}

/// Enters a number, and returns what the page then says about it.
async fn guess(page: &mut Page, number: u32) -> String {
    page.fill("#n", &number.to_string()).await;
    until("the answer", async || {
        let news = page.run(NEWS).await?;
        let answer = news.as_str().and_then(|news| news.strip_prefix(&format!("{number} ")));
        answer.map(str::to_owned).ok_or_else(|| news.to_string())
    })
    .await
}
