//! Spectators, and players that a room refuses.

use std::collections::BTreeMap;

use roomraft::{game::Room, prelude::*};
use test_support::player::{Place, Player as Client};

use super::cluster::{address, pair, relaying};

#[derive(Deserialize)]
enum Input {
    Score,
}

/// A room that admits only one player per team.
#[derive(Default, Serialize, Deserialize)]
struct Derby {
    teams: BTreeMap<PlayerId, Value>,
    score: u32,
}

impl Room for Derby {
    type Input = Input;
    const CONFIG: RoomConfig = RoomConfig::new().spectators(1);

    fn check_join(&self, ctx: &RoomContext, player: &Player) -> Result<(), RoomError> {
        let has_ticket = !player.is_watching() || !ctx.is_locked() || player.data() == "ticket";
        if has_ticket { Ok(()) } else { Err("a locked derby needs a ticket".into()) }
    }

    fn on_join(&mut self, _: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        if self.teams.values().any(|team| *team == player.data()) {
            return Err("this team is here already".into());
        }
        self.teams.insert(player.id().clone(), player.data());
        Ok(())
    }

    fn on_input(&mut self, _: &mut RoomContext, _: &Player, _: Input) -> Result<(), RoomError> {
        self.score += 1;
        Ok(())
    }
}

async fn servers() -> [Server; 3] {
    with_derbies(relaying().await).await
}

async fn with_derbies<const COUNT: usize>(servers: [Server; COUNT]) -> [Server; COUNT] {
    for server in &servers {
        server.room::<Derby>("derby").expect("a valid type");
    }
    for server in &servers {
        test_support::wait::until("the cluster to know the type", async || {
            let known = server.manager().servers().await.map_err(|error| error.to_string())?;
            let all = known.iter().all(|server| server.room_types.keys().any(|name| name.as_str() == "derby"));
            if all { Ok(()) } else { Err("not yet".to_owned()) }
        })
        .await;
    }
    servers
}

async fn join(server: &Server, input: Value) -> (Client, Place) {
    Client::connect(&address(server)).await.expect("connected").join_with(input).await.expect("a place")
}

/// Waits until a client sees this score.
async fn sees(client: &mut Client, score: u32) {
    while client.heard("$state").await.expect("its socket stays open")["score"] != score {}
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn spectator_can_be_kicked() {
    let [a, b, _] = servers().await;
    let (_ann, room) = join(&a, json!({ "roomType": "derby", "playerData": "red" })).await;
    let (mut wat, place) = join(&b, json!({ "roomId": room.room_id, "watch": true })).await;
    a.manager().kick(&PlayerId::new(&place.player_id).expect("an id"), "enough seen").await.expect("connected");
    assert_eq!(wat.heard("$left").await.expect("its socket stays open")["reason"], "enough seen");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn spectator_receives_state_across_migration() {
    let [a, b, c] = servers().await;
    let (mut ann, room) = join(&a, json!({ "roomType": "derby", "playerData": "red" })).await;
    let watch = json!({ "roomId": room.room_id, "watch": true });
    let (mut wat, place) = join(&b, watch.clone()).await;
    assert_eq!((&place.room_id, place.session_token.as_str()), (&room.room_id, ""));
    sees(&mut wat, 0).await;
    ann.say("score", Value::Null).await.expect("connected");
    sees(&mut wat, 1).await;
    wat.say("score", Value::Null).await.expect("connected");
    let problem = wat.heard("$error").await.expect("an answer")["message"].to_string();
    assert!(problem.contains("watching"), "{problem}");
    assert_eq!(a.manager().rooms()[0].player_count(), 1, "no seat is taken");
    let full = Client::connect(&address(&c)).await.expect("connected").call("JoinRoom", watch).await;
    assert_eq!(full.expect_err("there is one place").code(), "UNAVAILABLE");

    a.stop(true).await.expect("its room moves");
    let (mut bob, _) = join(&c, json!({ "roomId": room.room_id, "playerData": "blue" })).await;
    bob.say("score", Value::Null).await.expect("connected");
    sees(&mut wat, 2).await;
    assert_eq!(wat.call("LeaveRoom", json!({})).await, Ok(json!({ "success": true })));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn spectator_passes_check_join_with_its_data_also_after_a_move() {
    let [a, b, c] = servers().await;
    let (_ann, room) = join(&a, json!({ "roomType": "derby", "playerData": "red" })).await;
    let handle = a.manager().rooms().remove(0);
    handle.set_locked(true);
    test_support::wait::until("the lock", async || handle.is_locked().then_some(()).ok_or("open")).await;
    let watch = |data: &str| json!({ "roomId": room.room_id, "watch": true, "playerData": data });
    for server in [&a, &b] {
        let refused = Client::connect(&address(server)).await.expect("connected").call("JoinRoom", watch("")).await;
        assert!(format!("{refused:?}").contains("needs a ticket"), "{refused:?}");
    }
    let (mut wat, _) = join(&b, watch("ticket")).await;
    sees(&mut wat, 0).await;

    a.manager().migrate_room(handle.id(), &c.manager().options().server_id).await.expect("a move");
    sees(&mut wat, 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refused_player_is_placed_in_another_room() {
    let [a, b, _c] = servers().await;
    let red = || json!({ "roomType": "derby", "playerData": "red" });
    let (_ann, anns) = join(&a, red()).await;
    let (_bob, bobs) = join(&b, red()).await;
    assert_ne!(anns.room_id, bobs.room_id);
    let (_cyd, cyds) = join(&b, red()).await;
    assert!(cyds.room_id != anns.room_id && cyds.room_id != bobs.room_id);
    let (_dan, dans) = join(&b, json!({ "roomType": "derby", "playerData": "blue" })).await;
    assert!([&anns, &bobs, &cyds].iter().any(|place| place.room_id == dans.room_id), "no room is made in vain");
    let this_room = json!({ "roomId": anns.room_id, "playerData": "red" });
    let refused = Client::connect(&address(&b)).await.expect("connected").call("JoinRoom", this_room).await;
    assert_eq!(refused.expect_err("it wants this very room").code(), "INVALID_REQUEST");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn player_refused_after_redirect_gets_another_room() {
    let [a, b] = with_derbies(pair().await.into()).await;
    let red = || json!({ "roomType": "derby", "playerData": "red" });
    let (_ann, anns) = join(&a, red()).await;
    let (bob, bobs) = join(&b, red()).await;
    assert_eq!(bob.redirects, 1, "to the server of the room that does not want him");
    assert_ne!(anns.room_id, bobs.room_id);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn request_of_a_spectator_is_not_handled() {
    let [a, b, _] = servers().await;
    let (_ann, room) = join(&a, json!({ "roomType": "derby", "playerData": "red" })).await;
    let (mut wat, _) = join(&b, json!({ "roomId": room.room_id, "watch": true })).await;
    wat.say("$request", json!({ "client": "c", "id": 1, "type": "score" })).await.expect("sent");
    let error = json!({ "code": "INVALID_REQUEST", "message": "you are watching: join the room to play" });
    assert_eq!(wat.heard("$response").await.expect("an answer"), json!({ "client": "c", "id": 1, "error": error }));
}
