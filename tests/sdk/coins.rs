//! Players of `examples/coins.html` who leave and return.

use serde_json::json;

use crate::{
    chromium::{Browser, Page},
    navigation::{TUTORIAL, serve},
};

const TEXT: &str = "document.body.innerText";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium"]
async fn players_in_chromium_return_before_and_after_a_match() {
    let (_folder, node) = serve(TUTORIAL).await;
    let url = format!("http://{}/", node.gateway);
    // In one browser, each tab would hide the other.
    let (adas, bobs) = (Browser::start(), Browser::start());
    let mut ada = enter(&adas, &url, "Ada", "").await;
    ada.use_phone().await;
    let margin = "(({ left, right }) => Math.min(left, 375 - right) >= 16)(headline.getBoundingClientRect())";
    ada.until(margin, "headline.getBoundingClientRect().toJSON()").await;
    let link = ada.run("location.href").await.expect("an address");
    let link = link.as_str().expect("text");
    let code = link.split_once('#').expect("a code").1;
    let bob = enter(&bobs, &url, "Bob", link).await;

    ada.shows("Bob: 0").await;
    ada.reload().await;
    ada.shows_in("#start", "Start").await;

    bob.close().await;
    ada.shows("Bob: 0, away").await;
    let mut bob = enter(&bobs, &url, "Bob", code).await;
    ada.until("players.innerText === 'Ada: 0, host\\nBob: 0'", TEXT).await;

    ada.click("Start").await;
    ada.until("room.state.locked", "room.state").await;
    ada.run("room.request('setTimer', { ms: 1 })").await.expect("an early end");
    bob.shows_in("#headline", " won").await;
    ada.run("room.leave()").await.expect("a free seat");
    ada.close().await;
    bob.until("players.innerText === 'Bob: 0, host'", TEXT).await;
    let mut ada = enter(&adas, &url, "Ada", code).await;
    assert_eq!(ada.run("players.innerText").await, Ok(json!("Bob: 0, host\nAda: 0")));
}

async fn enter(browser: &Browser, url: &str, name: &str, code: &str) -> Page {
    let mut page = browser.open(url).await;
    page.fill("#nick", name).await;
    page.fill("#code", code).await;
    page.click("Play").await;
    page.shows(&format!("{name}: 0")).await;
    page
}
