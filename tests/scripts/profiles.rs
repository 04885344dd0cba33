//! The setting `profile`.

use serde_json::{Value, json};
use test_support::{
    player::{CallError, Player},
    process::Cluster,
    wait::until,
};

use crate::fixture::{MEMORY, ask_room, log_in, nodes, require_logins, signed};

/// Both the match and the profile, whose answer is the code that a test has given it.
const SCRIPT: &str = "export default {
    state: () => ({ reads: 0 }),
    onJoin: (room, player, profile) => room.send(player.id, 'profile', profile),
    onRestore(room) { if (room.state.code === 'broken') throw new Error('a bug') },
    onRemoteRequest(room, type, data) {
        if (type === 'set') room.state.code = data
        return type === '$profile' ? (room.state.reads++, eval(`(${room.state.code})`)) : room.state.reads
    },
}";
const TYPES: &str = ",match_size=2,spectators=1,profile=profile;profile=game.js,named=true,sleep_after_ms=0";

async fn server() -> Cluster {
    let mut cluster = nodes(1, SCRIPT, TYPES, &MEMORY);
    require_logins(&mut cluster);
    cluster.start().await;
    cluster
}

async fn set_profile(cluster: &Cluster, id: &str, code: &str) {
    ask_room(cluster, &format!("profile:{id}"), "set", json!(code)).await;
}

async fn connect(cluster: &Cluster, id: &str) -> Player {
    log_in(cluster, &signed(id)).await.expect("a login")
}

async fn search(cluster: &Cluster, id: &str, skill: u32, mode: &str) -> Result<Player, CallError> {
    let mut player = connect(cluster, id).await;
    player.call("FindMatch", json!({ "queue": "game", "skill": skill, "attributes": { "mode": mode } })).await?;
    Ok(player)
}

async fn enter(player: &mut Player) -> Result<Value, CallError> {
    let found = player.message("$match").await?;
    player.call("JoinRoom", json!({ "roomId": found["roomId"], "reservation": found["reservation"] })).await
}

#[track_caller]
fn assert_refused<T>(outcome: Result<T, CallError>, reason: &str) {
    let error = outcome.err().expect(reason);
    assert!(error.code() == "INVALID_REQUEST" && format!("{error:?}").contains(reason), "{error:?}");
}

#[tokio::test]
async fn the_profile_decides_who_meets_and_reaches_on_join() {
    let cluster = server().await;
    set_profile(&cluster, "pro", "{ skill: 24000 }").await;
    set_profile(&cluster, "auth0|ädá", "{ skill: 800, asked: data }").await;
    set_profile(&cluster, "bob", "{ skill: 800, attributes: { mode: 'flag' } }").await;
    let _pro = search(&cluster, "pro", 800, "flag").await.expect("a ticket");
    let mut ada = search(&cluster, "auth0|ädá", 800, "flag").await.expect("a ticket");
    let mut bob = search(&cluster, "bob", 24000, "secret").await.expect("a ticket");
    assert_eq!(enter(&mut ada).await.expect("a seat")["roomId"], enter(&mut bob).await.expect("a seat")["roomId"]);
    let asked = json!({ "roomType": "game", "attributes": { "mode": "flag" } });
    assert_eq!(ada.heard("profile").await, Ok(json!({ "skill": 800, "asked": asked })));
}

#[tokio::test]
async fn only_the_queue_gives_seats_and_only_new_players_are_asked_for() {
    let cluster = server().await;
    set_profile(&cluster, "ada", "{}").await;
    set_profile(&cluster, "bob", "room.state.reads > 1 ? room.refuse('banned meanwhile') : {}").await;
    set_profile(&cluster, "cy", "{}").await;
    let mut ada = search(&cluster, "ada", 0, "").await.expect("a ticket");
    let mut bob = search(&cluster, "bob", 24000, "").await.expect("a ticket");
    let seat = enter(&mut ada).await.expect("a seat");
    assert_refused(enter(&mut bob).await, "banned meanwhile");

    let mut cy = connect(&cluster, "cy").await;
    for join in [json!({ "roomType": "game" }), json!({ "roomType": "game", "private": true })] {
        assert_refused(cy.call("JoinRoom", join).await, "only a queue");
    }
    assert!(cy.call("JoinRoom", json!({ "roomId": seat["roomId"] })).await.is_err());
    cy.call("JoinRoom", json!({ "roomId": seat["roomId"], "watch": true })).await.expect("a place to watch");
    let again = json!({ "sessionToken": seat["sessionToken"] });
    connect(&cluster, "ada").await.call("ReconnectRoom", again).await.expect("the seat");
    for (profile, reads) in [("profile:ada", 2), ("profile:cy", 0)] {
        assert_eq!(ask_room(&cluster, profile, "reads", Value::Null).await, reads, "{profile}");
    }
}

#[tokio::test]
async fn a_refusal_names_its_reason() {
    let cluster = server().await;
    assert_refused(search(&cluster, "ada", 0, "").await, "you have no profile");
    assert!(cluster.any().http("/room?id=profile:ada").await.is_err());
    assert_refused(search(&cluster, &"a".repeat(73), 0, "").await, "72 bytes");
    assert_refused(search(&cluster, "ada", 0, &"a".repeat(3000)).await, "2048");
    for (code, reason) in [
        ("room.refuse('banned')", "banned"),
        ("missing()", "onRemoteRequest has failed"),
        ("undefined", "cannot be read"),
        ("{ skill: NaN }", "cannot be read"),
        ("{ skill: '800' }", "cannot be read"),
    ] {
        set_profile(&cluster, "ada", code).await;
        assert_refused(search(&cluster, "ada", 0, "").await, reason);
    }
}

#[tokio::test]
async fn a_profile_that_does_not_answer_refuses_nobody_for_good() {
    let cluster = server().await;
    set_profile(&cluster, "ada", "broken").await;
    until("sleep", async || (cluster.any().runs("profile:ada").await == Ok(false)).then_some(()).ok_or("awake")).await;
    assert_eq!(search(&cluster, "ada", 0, "").await.err().expect("no ticket").code(), "UNAVAILABLE");
}

#[tokio::test]
async fn a_node_does_not_start_if_nobody_could_have_a_profile() {
    for (types, guests, cause) in [
        (TYPES, "--guests=false", "needs logins"),
        (",profile=missing", "--guests", "with named: true"),
        (",profile=profile;profile=game.js", "--guests", "with named: true"),
        (",profile=profile;profile=sync,named=true", "--guests", "needs an onRemoteRequest"),
    ] {
        let mut cluster = nodes(1, SCRIPT, types, &[&MEMORY[..], &[guests]].concat());
        let node = &mut cluster.nodes[0];
        node.start();
        assert!(node.exit().await.code() == Some(2) && node.log().contains(cause), "{types}");
    }
}
