//! Tests what the operators' web page shows.

use serde_json::json;
use test_support::{
    command::run,
    player::Player,
    process::{Cluster, Node},
    redis::RedisServer,
};

use crate::chromium::{Browser, Page};

/// Opens a node's page, and enters its token.
pub(crate) async fn open(browser: &Browser, node: &Node) -> Page {
    let mut page = browser.open(&format!("http://{}/", node.ops)).await;
    page.shows("Enter the operators' token").await;
    page.fill("#token", node.token()).await;
    page
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium"]
async fn page_in_chromium_shows_a_failover_and_can_lock_a_room() {
    let mut cluster = Cluster::started(3, &["--snapshot-interval-ms", "100"]).await;
    let watched = cluster.follower().await;
    let (_player, place) = Player::join(&cluster.nodes[watched].gateway, "relay").await.expect("a seat");
    let leader = cluster.leader().await;
    let at_leader = Player::connect(&cluster.nodes[leader].gateway).await.expect("a gateway");
    let _at_leader = at_leader.join_with(json!({ "roomType": "relay", "private": true })).await.expect("a seat");
    let browser = Browser::start();
    let mut page = open(&browser, &cluster.nodes[watched]).await;
    let text = "document.body.innerText";
    page.until("document.body.innerText.includes('Healthy: 3 servers')", text).await;

    cluster.nodes[leader].kill();
    page.until("document.body.innerText.includes('One more failure loses the quorum')", text).await;
    page.until("document.querySelector('#events').innerText.includes('server offline')", text).await;
    page.until("document.querySelector('#events').innerText.includes('room failed over')", text).await;
    page.until("/\\d KiB/.test(document.querySelector('#rooms').innerText)", text).await;

    page.click(&place.room_id).await;
    page.click("Lock").await;
    page.until("document.querySelector('#rooms').innerText.includes('live, locked')", text).await;
    assert_eq!(page.run("document.querySelector('#room-players').innerText.includes('Kick')").await, Ok(true.into()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium"]
async fn page_in_chromium_and_commands_call_no_dead_server_online() {
    let mut cluster = Cluster::started(3, &[]).await;
    let _player = Player::join(&cluster.nodes[0].gateway, "relay").await.expect("a seat");
    let (browser, ops) = (Browser::start(), cluster.nodes[0].ops.clone());
    let mut page = open(&browser, &cluster.nodes[0]).await;
    page.shows("Healthy: 3 servers, 1 room, 1 seat taken.").await;

    cluster.nodes[1..].iter_mut().for_each(Node::kill);
    page.shows_in("#health", "No quorum").await;
    page.shows_in("#health", "1 server, 1 room, 1 seat taken.").await;
    for (table, text) in [("#servers", "s1\tpaused"), ("#servers", "s3\tunreachable"), ("#rooms", "paused")] {
        page.shows_in(table, text).await;
    }
    let status = run(&["status", "--ops", &ops]).stdout;
    assert!(status.contains("seats taken: 1 in all") && !status.contains("online"), "{status}");
    assert_eq!(status.matches("unreachable").count(), 2, "{status}");
    let secret = cluster.folder.path().join("secret");
    assert!(run(&["rooms", "--ops", &ops, "--secret-file", secret.to_str().expect("UTF-8")]).stdout.contains("paused"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium"]
async fn page_in_chromium_marks_the_figures_of_a_dead_node_as_old() {
    let mut cluster = Cluster::started(1, &["--bootstrap-expect", "1"]).await;
    let browser = Browser::start();
    let mut page = open(&browser, cluster.any()).await;
    page.shows_in("#members", "s1\tleader").await;

    cluster.nodes[0].kill();
    page.until(r"/These figures are \d+ s old/.test(age.innerText)", "document.body.innerText").await;
    page.shows_in("#members", "was leader").await;
    page.shows_in("#servers", "was online").await;
    page.shows_in("#health", "does not answer: the connection has failed. Last known: 1 server").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium and redis-server"]
async fn page_in_chromium_counts_seats_and_keeps_the_totals_without_redis() {
    let mut redis = RedisServer::start(&[]);
    let mut cluster = Cluster::new(1, &["--redis-url", &redis.url(), "--guests"]);
    let lobby = "export default {}";
    std::fs::write(cluster.folder.path().join("lobby.js"), lobby).expect("written");
    let mut node = cluster.nodes.remove(0).with(&["--room", "lobby=lobby.js", "--room", "match=sync"]);
    node.run_in(cluster.folder.path());
    node.start();
    node.ready().await;
    let mut seats = Vec::new();
    for (guest, room_type) in [("a", "lobby"), ("a", "match"), ("b", "lobby"), ("b", "match")] {
        let mut player = Player::connect(&node.gateway).await.expect("a connection");
        player.call("Authenticate", json!({ "token": format!("guest:{}", guest.repeat(32)) })).await.expect("a login");
        seats.push(player.join_with(json!({ "roomType": room_type })).await.expect("a seat"));
    }
    let browser = Browser::start();
    let mut page = open(&browser, &node).await;
    page.shows("Healthy: 1 server, 2 rooms, 4 seats taken.").await;

    redis.kill();
    page.shows("The backend is unreachable. Last known: 1 server, 2 rooms, 4 seats taken.").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium"]
async fn page_in_chromium_shows_a_scripts_exceptions_and_its_own_state_first() {
    let folder = tempfile::tempdir().expect("a throwaway folder");
    let rooms = concat!("probe=", env!("CARGO_MANIFEST_DIR"), "/tests/scripts/probe.js");
    let mut node = Node::dev(folder.path()).with(&["--room", rooms]);
    node.start();
    node.ready().await;
    let player = Player::connect(&node.gateway).await.expect("a connection");
    let (mut player, place) =
        player.join_with(json!({ "roomType": "probe", "playerData": { "name": "ada" } })).await.expect("a seat");
    player.say("run", json!("room.state = { gold: 7, ...state }; missing()")).await.expect("sent");
    let browser = Browser::start();
    let mut page = browser.open(&format!("http://{}/", node.ops)).await;
    let text = "document.body.innerText";
    page.until(r"/probe\s+0\.\d MiB\s+inputs: 1$/.test(document.querySelector('#scripts').innerText.trim())", text)
        .await;
    page.click(&place.room_id).await;
    page.until(r#"/^{\s+"gold": 7[^]*stateVersion/.test(document.querySelector('#room-live').innerText)"#, text).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium"]
async fn page_in_chromium_asks_for_the_token_under_a_name() {
    let folder = tempfile::tempdir().expect("a throwaway folder");
    let mut node = Node::new(folder.path(), "s1").with(&["--adapter", "memory", "--ops-hosts", "ops.localhost"]);
    node.set_variable("ROOMRAFT_OPS_TOKEN", "sesame");
    node.start();
    node.ready().await;
    let browser = Browser::start();
    let mut page = browser.open(&format!("http://{}/", node.ops.replace("127.0.0.1", "ops.localhost"))).await;
    let text = "document.body.innerText";
    page.until(&format!("{text}.includes('Enter the operators') && document.activeElement.id === 'token'"), text).await;
    for (token, shown) in [("wrong", "missing or wrong"), ("sesame", "Recent events")] {
        page.run(&format!("token.value = '{token}'; token.dispatchEvent(new Event('input'))")).await.expect("entered");
        page.until(&format!("{text}.includes('{shown}')"), text).await;
    }
}

/// An expression: whether this element lies within the screen's width, and nothing covers its middle.
fn is_readable(selector: &str) -> String {
    format!(
        "((element) => {{
            element.scrollIntoView({{ block: 'nearest' }})
            for (const table of document.querySelectorAll('.wide')) table.scrollLeft = 0
            const {{ left, right, top, bottom }} = element.getBoundingClientRect()
            const shown = document.elementFromPoint((left + right) / 2, (top + bottom) / 2)
            return left >= 0 && right <= 375 && shown === element
        }})(document.querySelector('{selector}'))"
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium"]
async fn phone_in_chromium_shows_a_failed_edit_and_the_notice_of_a_tall_dialog() {
    let folder = tempfile::tempdir().expect("a throwaway folder");
    let script = |hooks: &str| {
        let text = format!("export default {{ state: () => ({{ rows: Array(99).fill(0) }}), {hooks} }}");
        std::fs::write(folder.path().join("game.js"), text).expect("written");
    };
    script("");
    let mut node = Node::dev(folder.path()).with(&["--room", "game=game.js"]);
    node.run_in(folder.path());
    node.start();
    node.ready().await;
    let (_player, place) = Player::join(&node.gateway, "game").await.expect("a seat");
    let browser = Browser::start();
    let mut page = browser.open(&format!("http://{}/", node.ops)).await;
    page.use_phone().await;
    let text = "document.body.innerText";

    script("onRestore() { throw new Error('<b>no seats</b>') }");
    page.until("document.querySelector('#health').innerText.includes('<b>no seats</b>')", text).await;
    assert_eq!(page.run(&is_readable("#problems td:last-child")).await, Ok(true.into()));
    page.until("document.querySelector('#problems').innerText.includes('runbook.md#a-hook-panics')", text).await;

    page.click(&place.room_id).await;
    page.until("document.querySelector('#room').open", text).await;
    page.click("Lock").await;
    page.until(&is_readable("#notice"), text).await;
    page.click("Close").await;
    page.until("document.querySelector('body > #notice') !== null", text).await;
}
