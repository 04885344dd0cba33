//! Errors and panics in game code affect only their own room.

use std::sync::atomic::Ordering;

use async_trait::async_trait;
use roomraft::{
    model::RoomQuery,
    room::{JoinError, Player, RoomContext, RoomError, RoomHooks},
};
use serde_json::{Value, json};

use crate::fixtures::{
    cluster::{Guest, backend, bare, define, eventually, probe_type, record, say, seats, serving},
    probe::{Probe, Script},
};

#[tokio::test]
async fn panic_ends_only_its_own_room() {
    let backend = backend();
    let script = Script::default();
    let manager = serving(&backend, "s1", seats(1), &script).await;
    let (mut ann, mut bob) = (Guest::new("ann"), Guest::new("bob"));
    let doomed = manager.room(&ann.enter(&manager).await.room_id).expect("it runs here");
    let other = bob.enter(&manager).await.room_id;
    say(&manager, &ann, "panic", Value::Null).await;
    assert!(ann.next_of("$left").await["reason"].as_str().is_some_and(|reason| reason.contains("panicked")));
    doomed.wait_until_ended().await;
    assert_eq!(record(&backend, doomed.id()).await, None);
    assert_eq!(script.count("error the room panicked: as told"), 1);
    assert_eq!(script.journal().iter().filter(|line| line.starts_with("leave ann")).count(), 1);
    say(&manager, &bob, "say", json!("still here")).await;
    assert_eq!(bob.next_of("said").await, "still here");
    assert!(record(&backend, &other).await.is_some());
    ann.enter(&manager).await;
}

#[tokio::test]
async fn hook_error_is_passed_to_the_error_hook_and_the_room_continues() {
    let backend = backend();
    let script = Script::default();
    let manager = serving(&backend, "s1", seats(1), &script).await;
    let mut ann = Guest::new("ann");
    ann.enter(&manager).await;
    say(&manager, &ann, "fail", Value::Null).await;
    say(&manager, &ann, "nonsense", Value::Null).await;
    say(&manager, &ann, "say", json!(1)).await;
    assert_eq!(ann.next_of("said").await, 1);
    assert_eq!(script.count("error failed as told"), 1);
    assert_eq!(script.count(r#"error messages of type "nonsense" are not understood here"#), 1);
}

#[tokio::test]
async fn panicking_factory_leaks_no_room() {
    let backend = backend();
    let manager = bare(&backend, "s1", |_| {});
    manager.define::<Probe>("probe", seats(1), || panic!("as told")).expect("a valid type");
    manager.start().await.expect("connected");
    let outcome = Guest::new("ann").join_type(&manager).await;
    assert!(matches!(&outcome, Err(JoinError::Internal(text)) if text.contains("factory")), "{outcome:?}");
    eventually("nothing is left", async || manager.rooms().is_empty()).await;
    let rooms = manager.query_distributed_rooms(&RoomQuery::default()).await.expect("connected");
    assert_eq!(rooms, []);
}

#[tokio::test]
async fn room_restarts_from_its_copy_after_a_panic() {
    let backend = backend();
    let script = Script::saving();
    let manager = serving(&backend, "s1", seats(3), &script).await;
    let (mut ann, mut bob, mut eve) = (Guest::new("ann"), Guest::new("bob"), Guest::new("eve"));
    let (anns, _) = (ann.enter(&manager).await, eve.enter(&manager).await);
    say(&manager, &ann, "write", json!("saved")).await;
    say(&manager, &ann, "save", Value::Null).await;
    ann.next_of("saved").await;
    let bobs = bob.enter(&manager).await;
    say(&manager, &bob, "write", json!("not saved")).await;
    let before = manager.room(&anns.room_id).expect("it runs here");
    say(&manager, &bob, "panic", Value::Null).await;

    for player in [&mut ann, &mut bob, &mut eve] {
        assert_eq!(player.next_of("$left").await["canReconnect"], true);
    }
    before.wait_until_ended().await;
    eventually("it runs again, also without players", async || manager.room(&anns.room_id).is_some()).await;
    ann.reconnect(&manager, &anns.session_token).await.expect("she comes back");
    assert_eq!(ann.next_of("welcome-back").await["written"], "not saved");
    bob.reconnect(&manager, &bobs.session_token).await.expect("he joined later, and comes back too");
    say(&manager, &bob, "say", json!("on we go")).await;
    assert_eq!(ann.next_of("said").await, "on we go");
    assert_eq!(script.creations(), 1);
    assert_eq!(script.journal().iter().filter(|line| line.starts_with("leave")).count(), 0);
}

#[tokio::test(start_paused = true)]
async fn room_that_keeps_crashing_waits_for_a_newer_game_version() {
    let backend = backend();
    let script = Script::saving();
    let manager = serving(&backend, "s1", seats(4), &script).await;
    let mut ann = Guest::new("ann");
    let place = ann.enter(&manager).await;
    say(&manager, &ann, "write", json!("kept")).await;
    say(&manager, &ann, "save", Value::Null).await;
    for other in ["bob", "eve", "joe"].map(Guest::new) {
        other.enter(&manager).await;
        say(&manager, &other, "panic", Value::Null).await;
        ann.next_of("$left").await;
        ann.reconnect(&manager, &place.session_token).await.expect("it starts again");
    }
    say(&manager, &ann, "panic", Value::Null).await;
    ann.next_of("$left").await;

    let kept = async || record(&backend, &place.room_id).await.expect("it is kept");
    eventually("it has no server", async || kept().await.server_id.is_none()).await;
    let failure = kept().await.failure.expect("a reason");
    assert!(failure.reason.contains("as told"), "{failure:?}");
    let same = serving(&backend, "s2", seats(4), &script).await;
    ann.reconnect(&same, &place.session_token).await.expect_err("the same release would fail again");

    let newer = bare(&backend, "s3", |options| options.release += 1);
    define(&newer, seats(4), &script);
    newer.start().await.expect("connected");
    eventually("the newer release has it", async || newer.room(&place.room_id).is_some()).await;
    ann.reconnect(&newer, &place.session_token).await.expect("her seat was kept");
    assert_eq!(ann.next_of("welcome-back").await["written"], "kept");
}

/// A room that panics right after confirming its second sale. Its `on_error` tries to save the inconsistent state.
struct Shop {
    sold: u32,
}

#[async_trait]
impl RoomHooks for Shop {
    async fn on_message(
        &mut self,
        ctx: &mut RoomContext,
        player: &Player,
        message_type: &str,
        _: Value,
    ) -> Result<(), RoomError> {
        if message_type == "buy" {
            self.sold += 1;
            ctx.save();
            player.send("bought", &json!(self.sold));
            if self.sold == 2 {
                ctx.lock();
            }
            assert!(self.sold < 2, "as told");
        }
        player.send("sold", &json!(self.sold));
        Ok(())
    }

    async fn on_error(&mut self, ctx: &mut RoomContext, _: &RoomError) {
        let _ = ctx.save_now(self).await;
    }

    fn save(&self) -> Option<Value> {
        Some(json!(self.sold))
    }

    async fn restore(&mut self, _: &mut RoomContext, state: Value) -> Result<(), RoomError> {
        self.sold = serde_json::from_value(state)?;
        Ok(())
    }
}

#[tokio::test]
async fn panic_rolls_back_the_state_the_messages_and_the_room_lock() {
    let backend = backend();
    let manager = bare(&backend, "s1", |_| {});
    manager.define("probe", seats(1), || Shop { sold: 0 }).expect("a valid type");
    manager.start().await.expect("connected");
    let mut ann = Guest::new("ann");
    let place = ann.enter(&manager).await;
    say(&manager, &ann, "buy", Value::Null).await;
    assert_eq!(ann.next_of("bought").await, 1);
    assert_eq!(ann.next_of("sold").await, 1);
    say(&manager, &ann, "buy", Value::Null).await;
    assert_eq!(ann.next().await[2]["type"], "$left", "she hears of no second purchase");
    ann.reconnect(&manager, &place.session_token).await.expect("she comes back");
    say(&manager, &ann, "look", Value::Null).await;
    assert_eq!(ann.next_of("sold").await, 1);
    let room = record(&backend, &place.room_id).await.expect("it goes on");
    assert!(!room.is_locked, "it was open when it was saved");
}

#[tokio::test]
async fn saved_room_survives_a_panic_in_its_first_join() {
    let backend = backend();
    let script = Script::saving();
    let manager = serving(&backend, "s1", seats(2), &script).await;
    let room = manager.create(&probe_type(), Value::Null).await.expect("a room");
    room.save().await.expect("saved");
    script.panic_on_join.store(true, Ordering::SeqCst);
    Guest::new("ann").join_room(&manager, room.id(), None).await.expect_err("the room fails over her");
    room.wait_until_ended().await;
    script.panic_on_join.store(false, Ordering::SeqCst);
    Guest::new("bob").join_room(&manager, room.id(), None).await.expect("it waits for players as before");
}
