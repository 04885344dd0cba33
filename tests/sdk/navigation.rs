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
    Object.defineProperty(window, 'sessionStorage', { get() { throw new DOMException('denied', 'SecurityError') } })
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
        const { reconnect } = prototype
        Object.assign(globalThis, { before: room, calls: 0 })
        prototype.reconnect = function (token) {
            isCut = ++calls < 2
            return reconnect.call(this, token)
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
