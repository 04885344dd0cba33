//! Runs the `tag` example with browser and C# players.

use roomraft::prelude::*;
use test_support::process::ARGUMENTS;

use crate::{
    chromium::{Browser, Page},
    csharp::{
        game,
        program::{Program, Runtime},
        served_client,
    },
};

#[expect(dead_code, reason = "an example has a main function")]
#[path = "../../examples/tag/main.rs"]
mod example;

const TEXT: &str = "document.body.innerText";

#[test]
#[ignore = "a child process of other tests"]
fn serve() {
    if std::env::var_os(ARGUMENTS).is_some() {
        let game = example::with_rooms_and_page(Game::from_env().expect("valid settings"));
        // Require all 8 players. The example starts smaller matches after 5 s, which is too soon on a busy machine.
        game.queue("tag", Queue::new("tag").players(8)).run().expect("the game serves");
    }
}

async fn enter(browser: &Browser, url: &str, name: &str) -> Page {
    let mut page = browser.open(url).await;
    submit(&mut page, "#name", name).await;
    page.until("!lobby.hidden || !match.hidden", TEXT).await;
    page
}

async fn submit(page: &mut Page, input: &str, text: &str) {
    let script =
        format!("Object.assign(document.querySelector('{input}'), {{ value: {text:?} }}).form.requestSubmit()");
    page.run(&script).await.expect("a form");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium and mono"]
async fn players_in_chromium_and_in_mono_are_matched_despite_a_server_crash() {
    let program = Program::compile(Runtime::Mono, &[&served_client().await, include_str!("tag.cs")], &[]).await;
    let mut cluster = game(3, "tag::serve", &[]).await;
    let (browser, gateways) = (Browser::start(), cluster.gateways());
    let mut ada = enter(&browser, &format!("http://{}/", gateways[0]), "Ada").await;
    ada.run("party.value = 'otter'; document.querySelector('#find').click()").await.expect("a lobby");
    let others = format!(
        "import('/roomraft.js').then(({{ Client }}) => {{
            const find = (gateway, number) => new Client(gateway).findMatch('tag', {{ playerData: {{ name: `JS ${{number}}` }} }})
            globalThis.others = Promise.all({gateways:?}.map(find))
        }})"
    );
    ada.run(&others).await.expect("three more players");
    let mut csharp = program.start(&gateways.iter().map(String::as_str).collect::<Vec<_>>());
    assert_eq!(csharp.line().await.as_deref(), Some("seven wait"));

    let rooms = cluster.any().rooms().await.expect("a list");
    let queue = rooms.iter().find(|room| room["roomId"] == "$queue:tag").expect("the queue's room");
    let owner = cluster.nodes.iter().position(|node| queue["serverId"] == node.server_id).expect("its server");
    cluster.nodes[owner].kill();
    csharp.tell(&gateways[(owner + 1) % 3]).await;

    let room_id = csharp.line().await.expect("one room");
    assert_eq!(csharp.line().await.as_deref(), Some("Ada,Ben,C# 0,C# 1,C# 2,JS 0,JS 1,JS 2"));
    assert_eq!(
        ada.run("others.then((rooms) => rooms.map(({ id }) => id))").await,
        Ok(json!([room_id, room_id, room_id]))
    );
    ada.until(&format!("location.hash === '#{room_id}'"), TEXT).await;
    submit(&mut ada, "#message", "hello").await;
    ada.until("chat.innerText === 'Ada: hello\\nBen: <b>hello</b>'", TEXT).await;
    assert_eq!(csharp.line().await, None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs chromium"]
async fn page_in_chromium_handles_valid_and_dead_room_links() {
    let mut cluster = game(1, "tag::serve", &["--bootstrap-expect", "1"]).await;
    let (browser, home) = (Browser::start(), format!("http://{}/", cluster.any().gateway));
    let mut ada = enter(&browser, &format!("{home}#tag-AAAAAAAA"), "Ada").await;
    ada.until(&format!("{TEXT}.includes('does not exist')"), TEXT).await;
    ada.run("document.querySelector('#private').click()").await.expect("a lobby");
    ada.until("!match.hidden", TEXT).await;

    let link = ada.run("location.href").await.expect("an address");
    let mut ben = enter(&browser, link.as_str().expect("text"), "Ben").await;
    ben.until("/round/i.test(round.textContent)", TEXT).await;
    assert_eq!(ben.run("rooms.children.length").await, Ok(json!(0)), "a private room is not listed");
    ada.run("leave.click()").await.expect("a match");
    ada.until("!lobby.hidden", TEXT).await;
    ada.run("document.querySelector('#open').click()").await.expect("a lobby");
    ben.until("rooms.textContent === 'Join: 1 of 8' && outage.hidden", TEXT).await;
    cluster.nodes[0].kill();
    ben.until("!outage.hidden", TEXT).await;
    ben.speed_up(100).await;
    // The match and the hall give up one after the other, and the lobby is shown in between.
    ben.until("!enter.hidden", TEXT).await;
    ben.shows_in("#status", "server").await;
}
