//! Tests what an operator does on the web page: its search, its pages, its dialogs and its buttons.
//!
//! The button Crash is in `dev.rs`.

use std::{fs, path::Path};

use serde_json::json;
use test_support::{
    guest::{GUEST_ID, GUEST_TOKEN},
    manual::snippet,
    player::{CallError, Place, Player},
    ports::free_address,
    process::{Cluster, Node},
    redis::RedisServer,
    wait::until,
};
use tokio::{net::TcpStream, process::Command};

use crate::{
    chromium::{Browser, Page},
    running::Running,
};

const TEXT: &str = "document.body.innerText";
const GUILD: &str = "export default { settings: { named: true } }";
const KEY: &str = "Red-Foxes-of-the-Northern-Mountains-and-their-many-friends";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium, nginx and redis-server"]
async fn operator_in_chromium_kicks_bans_and_disposes_behind_a_proxy() {
    let (folder, redis) = (tempfile::tempdir().expect("a throwaway folder"), RedisServer::start(&[]));
    let node = Node::new(folder.path(), "s1").with(&["--redis-url", &redis.url(), "--guests"]);
    let node = start(node.with_variable("ROOMRAFT_OPS_TOKEN", "sesame"), folder.path(), GUILD).await;
    let (mut guest, place) = join_guild(&node).await.expect("a seat");
    let (_proxy, url) = start_proxy(&node, folder.path()).await;
    let browser = Browser::start();
    let mut page = browser.open(&url).await;
    page.shows("Enter the operators' token").await;
    page.fill("#token", "sesame").await;

    open_room(&mut page, &place).await;
    page.press_enter().await;
    assert_eq!(page.run("[room.open, ask.open]").await, Ok(json!([true, false])));
    page.click("Dispose").await;
    page.press_enter().await;
    page.until("!ask.open && ask.returnValue === 'no'", TEXT).await;

    let kick_right_after_a_cancel = "new Promise((resolve) => {
        const click = (text) => [...room.querySelectorAll('button')].find((it) => it.textContent === text).click()
        click('Dispose'), ask.close(), click('Kick')
        ask.addEventListener('close', () => resolve(true))
    })";
    page.run(kick_right_after_a_cancel).await.expect("a question");
    page.shows_in("#ask", &format!("Kick {GUEST_ID}?")).await;
    page.run("document.querySelector('#ask-yes').click()").await.expect("a question");
    page.shows_in("#notice", &format!("Kicked {GUEST_ID}.")).await;
    assert_eq!(guest.heard("$left").await.expect("a reason")["reason"], "kicked by an operator");
    let _guest = join_guild(&node).await.expect("a kick is no ban");
    let (question, result) = (format!("Ban {GUEST_ID} for an hour?"), format!("Banned {GUEST_ID} for an hour."));
    order(&mut page, "Ban for an hour", &question, &result).await;
    let refusal = join_guild(&node).await.err().expect("a ban");
    assert_eq!(refusal.code(), "UNAUTHORIZED");

    order(&mut page, "Dispose", "Dispose of", "Disposed of").await;
    page.until("/This room has ended.\\s+Close/.test(room.innerText)", TEXT).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium"]
async fn operator_in_chromium_finds_reads_and_selects_rooms() {
    let folder = tempfile::tempdir().expect("a throwaway folder");
    let node = Node::new(folder.path(), "s1").with(&["--adapter", "memory", "--guests", "--room", "duel=relay"]);
    let node = start(node, folder.path(), GUILD).await;
    let (_guest, place) = join_guild(&node).await.expect("a seat");
    let browser = Browser::start();
    let mut page = browser.open(&format!("http://{}/", node.ops)).await;
    page.fill("#search", "blue-foxes").await;
    page.shows("No room has this").await;
    page.fill("#search", "red-foxes").await;
    page.shows_in("#rooms", &place.room_id).await;

    let link = "document.querySelector('#rooms button')";
    let is_whole = format!(
        "{link}.getBoundingClientRect().right <= screen.width && {link}.scrollWidth <= {link}.clientWidth
            && getComputedStyle({link}).userSelect === 'text'"
    );
    page.use_phone().await;
    page.until(&is_whole, &format!("{link}.getBoundingClientRect().toJSON()")).await;
    page.use_laptop().await;
    page.until(&is_whole, &format!("{link}.getBoundingClientRect().toJSON()")).await;

    page.run(&format!("{link}.focus()")).await.expect("a link");
    let _second = join(&node, "b", json!({ "roomId": place.room_id })).await;
    page.shows_in("#rooms", "2 of").await;
    // The row has changed without a further search.
    let searches = "performance.getEntriesByType('resource').filter(({ name }) => name.endsWith('red-foxes')).length";
    assert_eq!(page.run(searches).await, Ok(json!(1)));
    assert_eq!(page.run(&format!("document.activeElement === {link}")).await, Ok(json!(true)));
    open_room(&mut page, &place).await;
    page.run("getSelection().selectAllChildren(room.querySelectorAll('dd')[1])").await.expect("its key");
    let _third = join(&node, "c", json!({ "roomId": place.room_id })).await;
    page.shows_in("#room", "3 of").await;
    assert_eq!(page.run("getSelection().toString()").await, Ok(json!(KEY)));
    page.click("Close").await;

    let mut duels = Vec::new();
    for number in 0..51 {
        duels.push(join(&node, &format!("{number:02}"), json!({ "roomType": "duel", "private": true })).await);
    }
    page.fill("#search", "duel").await;
    page.until("!older.disabled", TEXT).await;
    page.click("next").await;
    page.until("rooms.rows.length === 1", TEXT).await;
    duels[50].call("LeaveRoom", json!({})).await.expect("an empty room");
    page.until("rooms.rows.length === 50 && newer.disabled", TEXT).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium"]
async fn operator_in_chromium_retries_a_failed_restore() {
    let mut cluster = Cluster::new(1, &["--bootstrap-expect", "1"]);
    let script = "export default { onJoin: (room) => room.save(), onRestore() { throw new Error('cursed') } }";
    let node = cluster.nodes.remove(0).with_variable("ROOMRAFT_OPS_TOKEN", "sesame");
    let mut node = start(node, cluster.folder.path(), script).await;
    let (_player, place) = Player::join(&node.gateway, "game").await.expect("a seat");
    until("a snapshot", async || node.snapshot_version(&place.room_id).await).await;
    node.kill();
    node.start();
    let browser = Browser::start();
    node.ready().await;
    let mut page = browser.open(&format!("http://{}/", node.ops)).await;
    page.fill("#token", "sesame").await;

    page.click(&place.room_id).await;
    page.shows_in("#room-problem", "cursed").await;
    page.click("Retry restore").await;
    page.shows_in("#notice", "The restore is tried again now.").await;
}

/// Starts the node with this script as the room type `game`.
async fn start(node: Node, folder: &Path, script: &str) -> Node {
    fs::write(folder.join("game.js"), script).expect("written");
    let mut node = node.with(&["--room", "game=game.js"]);
    node.run_in(folder);
    node.start();
    node.ready().await;
    node
}

/// Starts the manual's nginx without its password. Returns the address of the page.
async fn start_proxy(node: &Node, folder: &Path) -> (Running, String) {
    let location = snippet("src/guide/operation.md", "Behind a proxy", "nginx")
        .replace("127.0.0.1:9400", &node.ops)
        .replace("auth_basic ops", "auth_basic off");
    let paths = ["client_body", "proxy", "fastcgi", "scgi", "uwsgi"].map(|kind| [kind, "_temp_path temp;"].concat());
    let (address, paths) = (free_address(), paths.concat());
    let settings = format!(
        "daemon off; master_process off; pid nginx.pid; events {{}}
        http {{ access_log off; {paths} server {{ listen {address}; {location} }} }}"
    );
    fs::write(folder.join("nginx.conf"), settings).expect("written");
    let proxy = Running::start(Command::new("nginx").args(["-e", "stderr", "-c", "nginx.conf", "-p"]).arg(folder));
    until("the proxy", async || TcpStream::connect(address).await).await;
    (proxy, format!("http://{address}/ops/"))
}

async fn join_guild(node: &Node) -> Result<(Player, Place), CallError> {
    let mut player = Player::connect(&node.gateway).await?;
    player.call("Authenticate", json!({ "token": GUEST_TOKEN })).await?;
    player.join_with(json!({ "roomType": "game", "roomKey": KEY })).await
}

async fn join(node: &Node, guest: &str, input: serde_json::Value) -> Player {
    let mut player = Player::connect(&node.gateway).await.expect("a connection");
    player.call("Authenticate", json!({ "token": format!("guest:{}", guest.repeat(32)) })).await.expect("a login");
    player.join_with(input).await.expect("a seat").0
}

async fn open_room(page: &mut Page, place: &Place) {
    page.click(&place.room_id).await;
    page.shows_in("#room-players", &place.player_id).await;
}

/// Presses a button of the room's dialog, and agrees.
async fn order(page: &mut Page, button: &str, question: &str, result: &str) {
    let found = format!("[...room.querySelectorAll('button')].find((it) => it.textContent === '{button}')");
    page.until(&format!("{found}?.click(), ask.open"), TEXT).await;
    page.shows_in("#ask", question).await;
    page.run("document.querySelector('#ask-yes').click()").await.expect("a question");
    page.shows_in("#notice", result).await;
}
