//! A release whose view throws is seen by the operator, and traps no new players.

use std::time::{Duration, SystemTime};

use nix::sys::signal::Signal;
use roomraft::client::{Event, JoinOptions};
use serde_json::{Value, json};
use test_support::{
    process::{Cluster, Node},
    queues::Seeker,
    releases::Release,
    wait::until,
};

use crate::fixture::{Guest, PROBE, game, in_memory, metric, new_room, nodes, operate, write_script};

const OLD: &str = "export default {
  state: () => ({ heroes: {}, joins: 0 }),
  onJoin({ state }, { id }) { state.joins++; state.heroes[id] = { hp: 9 } },
  view: ({ heroes }) => ({ heroes: Object.values(heroes).map((hero) => hero.hp) }),
  inputs: {
    joins: ({ state }) => state.joins,
    repair: ({ state }) => Object.values(state.heroes).forEach((hero) => (hero.items = [])),
  },
}";

/// Forgets that the heroes of running matches have no items.
fn bad_release() -> String {
    OLD.replace("hp: 9", "hp: 9, items: []").replace("hero.hp", "hero.items.length")
}

async fn restart(cluster: &mut Cluster, node: usize, script: &str) {
    write_script(cluster.folder.path(), script, SystemTime::now() + Duration::from_hours(24));
    cluster.nodes[node].signal(Signal::SIGTERM);
    cluster.nodes[node].exit().await;
    cluster.start().await;
}

/// The manual's `healthy`.
async fn until_check_passes(node: &Node) {
    until("a passing check", async || {
        let program = node.program.clone().unwrap_or_else(test_support::command::binary);
        let check = std::process::Command::new(program).args(["status", "--check", "--ops", &node.ops]).output();
        let check = check.expect("it starts");
        if check.status.success() { Ok(()) } else { Err(check) }
    })
    .await;
}

async fn failing_view(node: &Node) -> Result<Value, String> {
    let status = node.status().await?;
    let mut problems = status["problems"].as_array().into_iter().flatten();
    problems.find(|problem| problem["kind"] == "failing_view").cloned().ok_or_else(|| status.to_string())
}

/// Returns a cluster whose first node has the bad release, and a player of an older match there.
async fn canary(mut cluster: Cluster) -> (Cluster, Guest) {
    cluster.start().await;
    let ada = Guest::join(&cluster, "ada", JoinOptions::room_type(game())).await;
    restart(&mut cluster, 0, &bad_release()).await;
    until_check_passes(&cluster.nodes[0]).await;
    assert_eq!(operate(&cluster, &["move", ada.seat.room_id.as_str(), &cluster.nodes[0].server_id]).code, Some(0));
    (cluster, ada)
}

#[tokio::test]
async fn the_canary_shows_a_view_that_throws_and_new_players_go_elsewhere() {
    let (cluster, mut ada) = canary(nodes(3, OLD, "", &[])).await;
    let problem = until("the problem on another node", async || failing_view(&cluster.nodes[1]).await).await;
    assert_eq!(problem["rooms"], json!([ada.seat.room_id]));
    let status = operate(&cluster, &["status"]).stdout;
    assert!(status.contains("failing_view") && status.contains("'length' of undefined"), "{status}");
    let exceptions = r#"roomraft_script_exceptions_total{room_type="game",hook="view"}"#;
    assert!(metric(&cluster.nodes[0], exceptions).await > Some(0));

    let mut bob = Guest::join(&cluster, "bob", JoinOptions::room_type(game())).await;
    assert_ne!(bob.seat.room_id, ada.seat.room_id);
    bob.heard("$state").await;
    let invited = Guest::try_join(&cluster, "cy", ada.room()).await;
    assert!(invited.is_err_and(|error| error.contains("cannot show its state")));
    assert_eq!(ada.ask("joins", Value::Null).await, Ok(json!(1)));

    ada.ask("repair", Value::Null).await.expect("an answer");
    ada.sees(&json!({ "heroes": [0] })).await;
    assert!(failing_view(&cluster.nodes[0]).await.is_err());
    Guest::join(&cluster, "cy", ada.room()).await;
}

async fn roll_back(program: Option<Release>) {
    let mut cluster = nodes(3, OLD, "", &[]);
    for node in &mut cluster.nodes {
        node.set_variable("ROOMRAFT_FORMAT_MAX", Release::Last.format());
    }
    let (mut cluster, mut ada) = canary(cluster).await;
    until("the problem", async || failing_view(&cluster.nodes[2]).await).await;
    for node in [1, 2, 0] {
        cluster.nodes[node].program = program.map(Release::program);
        restart(&mut cluster, node, OLD).await;
        if node == 1 {
            // The first node reports to all others at once, so the restarted one has heard of the view too.
            restart(&mut cluster, 2, OLD).await;
            until("the problem", async || failing_view(&cluster.nodes[2]).await).await;
        }
        until_check_passes(&cluster.nodes[node]).await;
    }
    let _bob = Guest::join(&cluster, "bob", ada.room()).await;
    ada.sees(&json!({ "heroes": [9, 9] })).await;
}

#[tokio::test]
async fn a_view_that_throws_does_not_stall_the_rollback() {
    roll_back(None).await;
}

#[tokio::test]
#[ignore = "needs the program of the last release"]
async fn a_view_that_throws_does_not_stall_the_return_to_the_last_release() {
    roll_back(Some(Release::Last)).await;
}

/// A view that needs two players, in a room that `fail` takes back to its snapshot.
const DUEL: &str = "export default {
  settings: { matchSize: 2 },
  state: () => ({ players: [] }),
  onJoin(room, { id }) { room.state.players.push({ id }); room.save() },
  view: ({ players }) => ({ second: players[1].id }),
  inputs: { fail(room) { room.state.bad = new WeakMap(); room.save() } },
}";

#[tokio::test]
async fn the_seats_of_a_match_enter_a_room_that_refuses_others() {
    let cluster = in_memory(DUEL, "").await;
    let seek =
        async || Seeker::enter(&cluster.any().gateway, None, json!({ "queue": "game" })).await.expect("a ticket");
    let early = seek().await;
    let late = seek().await;
    let (mut early, seat) = early.play().await;
    early.say("fail", Value::Null).await.expect("sent");
    early.heard("$left").await.expect("the room's restart");
    early.call("ReconnectRoom", json!({ "sessionToken": seat.session_token })).await.expect("the seat");
    until("the problem", async || failing_view(cluster.any()).await).await;
    let (_late, place) = late.play().await;
    assert_eq!(early.heard("$state").await.expect("a state")["second"], place.player_id);
}

#[tokio::test]
async fn a_named_or_private_room_admits_the_player_that_its_view_needs() {
    for (settings, room) in [("named: true", JoinOptions::named(game(), "club")), ("", new_room())] {
        let cluster = in_memory(&DUEL.replace("matchSize: 2", settings), "").await;
        let mut ada = Guest::join(&cluster, "ada", room).await;
        ada.client.send("fail", Value::Null).await.expect("sent");
        until("the problem", async || failing_view(cluster.any()).await).await;
        let bob = Guest::join(&cluster, "bob", ada.room()).await;
        ada.sees(&json!({ "second": bob.seat.player_id })).await;
    }
}

#[tokio::test]
async fn a_view_that_needs_two_players_works_in_a_room_that_has_slept() {
    let script = DUEL.replace("matchSize: 2", "named: true, sleepAfterMs: 0, autoDispose: false");
    let script = script.replace("inputs: {", "onLeave({ state }) { state.players = [] }, inputs: {");
    let cluster = in_memory(&script, "").await;
    for _ in 0..2 {
        let ada = Guest::join(&cluster, "ada", JoinOptions::named(game(), "club")).await;
        let mut bob = Guest::join(&cluster, "bob", JoinOptions::named(game(), "club")).await;
        bob.sees(&json!({ "second": bob.seat.player_id })).await;
        for guest in [ada, bob] {
            guest.client.leave().await.expect("it leaves");
        }
        until("the room's sleep", async || {
            let list = cluster.any().http("/rooms?asleep=true").await?;
            if list["rooms"][0]["key"] == "club" { Ok(()) } else { Err(list.to_string()) }
        })
        .await;
    }
}

#[tokio::test]
async fn a_private_view_that_throws_closes_no_room() {
    let cluster = in_memory(&PROBE.replace("state.hands[id]", "state.hands[id].cards"), "").await;
    let mut ada = Guest::join(&cluster, "ada", JoinOptions::room_type(game())).await;
    ada.run("room.save()").await;
    ada.client.send("run", json!("state.bad = new WeakMap(); room.save()")).await.expect("sent");
    ada.until(|event| *event == Event::RolledBack).await;
    ada.run("state.shown.moves = 1").await;
    Guest::join(&cluster, "bob", ada.room()).await;
    assert!(failing_view(cluster.any()).await.is_err());
}
