//! Pages in Chromium whose players follow links, press Back, and lose their network.

use std::fs;

use serde_json::json;
use tempfile::TempDir;
use test_support::process::Node;

use crate::chromium::{Browser, Page};

pub(crate) const TUTORIAL: &str = include_str!("../../examples/coins.html");
const TEXT: &str = "document.body.innerText";
const PLAIN: &str = "<script type=module>
    import { createClient } from '/roomraft.js'
    globalThis.client = createClient(location.host)
    globalThis.told = []
    globalThis.enter = async (joining) => {
        globalThis.room = await joining
        room.onStatus((status) => told.push(status))
        return { id: room.id, player: room.playerId }
    }
</script>";
/// Blocks the storage. While `isCut` is set, connections fail and the page's time runs a hundred times as fast.
const OBSTACLES: &str = "<script>
    for (const storage of ['sessionStorage', 'localStorage']) {
        Object.defineProperty(window, storage, { get() { throw new DOMException('denied', 'SecurityError') } })
    }
    let isCut = false, socket
    const wait = setTimeout
    setTimeout = (run, ms) => wait(run, isCut ? ms / 100 : ms)
    WebSocket = class extends WebSocket {
        constructor(url) {
            socket = super(url)
            if (isCut) this.close()
        }
    }
</script>";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium"]
async fn cached_page_is_away_until_back_and_a_frozen_one_stays() {
    let (_folder, node) = serve(PLAIN).await;
    let (browser, url) = (Browser::start(), format!("http://{}/", node.gateway));
    let (mut guest, mut page) = (browser.open(&url).await, browser.open(&url).await);
    let seat = page.run("enter(client.joinOrCreate('sync'))").await.expect("a seat");
    guest.run(&format!("enter(client.join({}))", seat["id"])).await.expect("a seat");
    let player = format!("room.state.players[{}]", seat["player"]);

    page.run("location = '/rules'").await.expect("a link");
    page.until(&format!("{TEXT} === 'Rules'"), TEXT).await;
    guest.until(&format!("!{player}.connected && room.state.host === room.playerId"), "room.state").await;
    page.back().await;
    page.until("told.join() === 'reconnecting,playing'", "told").await;
    guest.until(&format!("{player}.connected"), "room.state").await;

    // A second page that repeats the call gets the seat, and Back returns it to the first.
    page.run("location = '/?second'").await.expect("a link");
    page.until("location.search === '?second' && Boolean(globalThis.enter)", "location.href").await;
    assert_eq!(page.run("enter(client.joinOrCreate('sync'))").await.as_ref(), Ok(&seat));
    page.back().await;
    page.until("told.join() === 'reconnecting,playing,reconnecting,playing'", "told").await;

    guest.set_lifecycle("frozen").await;
    let connected = "room.request('set', {}).then(() => Object.values(room.state.players).map((it) => it.connected))";
    assert_eq!(page.run(connected).await, Ok(json!([true, true])));
    guest.set_lifecycle("active").await;
    guest.run("room.request('set', {})").await.expect("the same seat");

    page.run("addEventListener('pagehide', () => room.leave()); location = '/rules'").await.expect("a link");
    guest.until(&format!("!{player}"), "room.state").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium"]
async fn open_tabs_are_players_of_their_own_and_a_closed_one_passes_its_seat_on() {
    let (_folder, node) = serve(PLAIN).await;
    let (browser, url) = (Browser::start(), format!("http://{}/", node.gateway));
    let join = async |page: &mut Page, name: &str| {
        page.until("Boolean(globalThis.enter)", TEXT).await;
        page.run(&format!("enter(client.joinOrCreate('sync', {{ playerData: '{name}' }}))")).await.expect("a seat")
    };
    let (mut first, mut second) = (browser.open(&url).await, browser.open(&url).await);
    let seats = [join(&mut first, "ada").await, join(&mut second, "ada").await];
    assert_ne!(seats[0], seats[1]);

    first.reload().await;
    second.reload().await;
    assert_eq!(join(&mut second, "ada").await, seats[1]);
    assert_eq!(join(&mut first, "ada").await, seats[0]);

    // A duplicate starts with a copy of the tab's sessionStorage.
    let session = first.run("JSON.stringify(sessionStorage)").await.expect("JSON");
    let mut duplicate = browser.open(&format!("{url}rules")).await;
    duplicate
        .run(&format!("Object.assign(sessionStorage, JSON.parse({session})); location = '/'"))
        .await
        .expect("a link");
    assert!(!seats.contains(&join(&mut duplicate, "ada").await));

    second.close().await;
    first.until(&format!("!room.state.players[{}].connected", seats[1]["player"]), "room.state").await;
    first.until("navigator.locks.query().then(({ held }) => held.length === 2)", "navigator.locks.query()").await;
    assert!(!seats.contains(&join(&mut browser.open(&url).await, "eve").await));
    assert_eq!(join(&mut browser.open(&url).await, "ada").await, seats[1]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium"]
async fn tutorial_creates_a_second_room_in_the_same_tab() {
    let (_folder, node) = serve(TUTORIAL).await;
    let browser = Browser::start();
    let mut page = browser.open(&format!("http://{}/", node.gateway)).await;
    create(&mut page).await;
    let first = page.run("room.id").await.expect("an id");
    page.run("location = '/'").await.expect("a link");
    page.until("!globalThis.room && document.readyState === 'complete'", TEXT).await;
    create(&mut page).await;
    assert_ne!(page.run("room.id").await.expect("an id"), first);

    let player = page.run("room.playerId").await.expect("an id");
    page.reload().await;
    page.until(&format!("globalThis.room?.playerId === {player}"), TEXT).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium"]
async fn tutorial_without_storage_outlasts_the_clients_minute() {
    let (_folder, node) = serve(&format!("{TUTORIAL}{OBSTACLES}")).await;
    let browser = Browser::start();
    let mut page = browser.open(&format!("http://{}/", node.gateway)).await;
    create(&mut page).await;
    let cut = "import('/roomraft.js').then(({ Client: { prototype } }) => {
        const { join } = prototype
        Object.assign(globalThis, { before: room, calls: 0 })
        prototype.join = function (...parts) {
            isCut = ++calls < 2
            return join.apply(this, parts)
        }
        isCut = true
        socket.close()
    })";
    page.run(cut).await.expect("an outage");
    page.until("room !== before && room.playerId === before.playerId && !problem.textContent", TEXT).await;
    page.click("Start").await;
    page.until("!field.hidden", TEXT).await;
}

async fn create(page: &mut Page) {
    page.run("nick.value = 'Ada'").await.expect("a field");
    page.click("Play").await;
    page.until(&format!("{TEXT}.includes('Ada: 0, host')"), TEXT).await;
}

pub(crate) async fn serve(index: &str) -> (TempDir, Node) {
    let folder = tempfile::tempdir().expect("a folder");
    let web = folder.path().join("web");
    fs::create_dir(&web).expect("a folder");
    fs::write(web.join("index.html"), index).expect("written");
    fs::write(web.join("rules.html"), "Rules").expect("written");
    let room = "sync=sync,reconnect_grace_ms=120000";
    let flags = ["--adapter", "memory", "--room", room, "--serve", web.to_str().expect("text")];
    let mut node = Node::new(folder.path(), "s1").with(&flags);
    node.start();
    node.ready().await;
    (folder, node)
}
