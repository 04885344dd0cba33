//! Tests the JavaScript client in Chromium while servers fail.

use nix::sys::signal::Signal;
use serde_json::json;
use test_support::{process::Cluster, snapshots::until_saved, wait::until};

use crate::chromium::{Browser, Page};

pub(crate) const ARENA: &[&str] = &["--room", "arena=relay,reconnect_grace_ms=60000", "--snapshot-interval-ms", "100"];
/// A script that records status changes in `told` and the room's state in `state`.
const WATCH: &str = "
    globalThis.told = []
    globalThis.state = {}
    room.onStatus((status, { error }) => told.push(error ? `${status}: ${error.detail}` : status))
    room.onMessage('$state', (change) => Object.assign(state, change))
";

/// Starts three servers and opens a page on the first. The page's client knows all three addresses.
async fn cluster(browser: &Browser) -> (Cluster, Page) {
    let cluster = Cluster::started(3, ARENA).await;
    let page = page(browser, &cluster).await;
    (cluster, page)
}

async fn page(browser: &Browser, cluster: &Cluster) -> Page {
    // Load the client cross-origin.
    page_with_client(browser, cluster, &cluster.nodes[1].gateway).await
}

/// Opens a page that imports the JavaScript client from the gateway at `source`.
pub(crate) async fn page_with_client(browser: &Browser, cluster: &Cluster, source: &str) -> Page {
    let gateways = cluster.gateways();
    let mut page = browser.open(&format!("http://{}/", gateways[0])).await;
    let script = format!(
        "import('http://{source}/roomraft.js').then(({{ Client }}) => {{ globalThis.client = new Client({}) }})",
        json!(gateways)
    );
    page.run(&script).await.expect("the client");
    page
}

pub(crate) async fn join(page: &mut Page, call: &str) {
    let script = format!("client.{call}.then((joined) => {{ globalThis.room = joined; {WATCH} }})");
    page.run(&script).await.expect("a seat");
}

/// Returns the index of the node that `page` is connected to.
pub(crate) async fn server_of(page: &mut Page, cluster: &Cluster) -> usize {
    let address = page.run("room.address").await.expect("an address");
    let is_its = |gateway: &str| address == format!("ws://{gateway}/");
    cluster.nodes.iter().position(|node| is_its(&node.gateway)).expect("one of the nodes")
}

/// Waits until a snapshot contains the room's only player.
pub(crate) async fn saved(cluster: &Cluster) {
    let room = until("the room", async || cluster.any().rooms().await?.pop().ok_or("none".to_owned())).await;
    until_saved(cluster, room["roomId"].as_str().expect("an id"), 1, |_| true).await;
}

/// Writes `value` to the room's state and waits until the page sees it.
pub(crate) async fn plays(page: &mut Page, value: u32) {
    page.run(&format!("room.send('$set', {{ key: 'round', value: {value} }})")).await.expect("sent");
    page.until(&format!("state.round === {value}"), "({ state, told })").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium"]
async fn page_reconnects_after_a_server_crash() {
    let browser = Browser::start();
    let (mut cluster, mut page) = cluster(&browser).await;
    join(&mut page, "joinOrCreate('arena', { playerData: { name: 'Ada' } })").await;
    plays(&mut page, 1).await;
    saved(&cluster).await;
    let victim = server_of(&mut page, &cluster).await;
    cluster.nodes[victim].kill();
    page.until("told.at(-1) === 'playing'", "told").await;
    plays(&mut page, 2).await;
    assert_ne!(server_of(&mut page, &cluster).await, victim);
    page.run("room.leave()").await.expect("it leaves");
    assert_eq!(page.run("told.at(-1)").await, Ok(json!("left")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium"]
async fn page_abandons_an_unresponsive_server() {
    let browser = Browser::start();
    let (cluster, mut page) = cluster(&browser).await;
    join(&mut page, "joinOrCreate('arena')").await;
    plays(&mut page, 1).await;
    saved(&cluster).await;
    let victim = server_of(&mut page, &cluster).await;
    cluster.nodes[victim].signal(Signal::SIGSTOP);
    page.until("told.at(-1) === 'playing'", "told").await;
    let told = page.run("told[0]").await.expect("a reason");
    assert!(told.as_str().is_some_and(|told| told.contains("silent for 3 s")), "{told}");
    plays(&mut page, 2).await;
    assert_ne!(server_of(&mut page, &cluster).await, victim);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium"]
async fn newest_page_takes_over_the_seat() {
    let browser = Browser::start();
    let (cluster, mut first) = cluster(&browser).await;
    join(&mut first, "joinOrCreate('arena')").await;
    let token = first.run("room.token").await.expect("a token");
    let mut second = page(&browser, &cluster).await;
    join(&mut second, &format!("reconnect({token})")).await;
    first.until("told.at(-1) === 'left: another connection has taken this seat'", "told").await;
    plays(&mut second, 1).await;
    assert_eq!(second.run("told").await, Ok(json!([])), "nobody takes it back");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium"]
async fn a_page_and_its_worker_join_by_a_relative_address() {
    let browser = Browser::start();
    let cluster = Cluster::started(1, &["--bootstrap-expect", "1"]).await;
    let gateway = &cluster.any().gateway;
    let mut page = browser.open(&format!("http://{gateway}/")).await;
    let join = "import(location.origin + '/roomraft.js')
        .then(({ Client }) => new Client('/game').joinOrCreate('relay'))
        .then((room) => room.address, String)";
    let in_worker = format!(
        "new Promise((resolve) => {{
            const script = new Blob([`{join}.then(postMessage)`], {{ type: 'text/javascript' }})
            globalThis.worker = new Worker(URL.createObjectURL(script))
            worker.onmessage = ({{ data }}) => resolve(data)
        }})"
    );
    for script in [join, &in_worker] {
        assert_eq!(page.run(script).await, Ok(json!(format!("ws://{gateway}/game"))));
    }
}
