//! After a panic, a room goes on from its latest copy, unless that state is spoiled. These servers have no standby.

use std::time::Duration;

use roomraft::{
    game::{TestCluster, TestPlayer},
    prelude::*,
};
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);

#[derive(Deserialize)]
enum Input {
    Move,
    SavedMove,
    Undo,
    Save,
    Read,
    Bad(Value),
    Spoil(Spot),
    Kick(PlayerId),
}

/// The code that a state makes fail.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
enum Spot {
    Move,
    Tick,
    View,
    Restore,
    Serialize,
}

#[derive(Default, Serialize, Deserialize)]
struct Match<const TICK_RATE: u32 = 0, const COPY_RATE: u32 = 10> {
    moves: u64,
    #[serde(serialize_with = "unless_spoiled")]
    spoiled: Option<Spot>,
}

#[expect(clippy::ref_option, clippy::trivially_copy_pass_by_ref, reason = "serde's signature")]
fn unless_spoiled<S: serde::Serializer>(spot: &Option<Spot>, serializer: S) -> Result<S::Ok, S::Error> {
    assert_ne!(*spot, Some(Spot::Serialize));
    spot.serialize(serializer)
}

impl<const TICK_RATE: u32, const COPY_RATE: u32> Room for Match<TICK_RATE, COPY_RATE> {
    type Input = Input;
    const CONFIG: RoomConfig = RoomConfig::new().tick_rate(TICK_RATE).reconnect_grace(Duration::from_hours(1));
    const SAVING: SaveConfig = SaveConfig::new().copy_rate(COPY_RATE).snapshot_interval(Duration::ZERO);

    fn on_request(&mut self, ctx: &mut RoomContext, player: &Player, input: Input) -> Result<Value, RoomError> {
        self.on_input(ctx, player, input)?;
        Ok(json!(self.moves))
    }

    fn on_input(&mut self, ctx: &mut RoomContext, _: &Player, input: Input) -> Result<(), RoomError> {
        match input {
            Input::Move | Input::SavedMove => {
                assert_ne!(self.spoiled, Some(Spot::Move));
                self.moves += 1;
            }
            Input::Undo => self.moves -= 1,
            Input::Save | Input::Read => {}
            Input::Bad(ref data) => {
                self.moves += 1000;
                panic!("as told by {data}");
            }
            Input::Spoil(spot) => self.spoiled = Some(spot),
            Input::Kick(ref id) => ctx.kick(id, "cheating"),
        }
        if matches!(input, Input::Save | Input::SavedMove | Input::Kick(_)) {
            ctx.save();
        }
        Ok(())
    }

    fn on_tick(&mut self, _: &mut RoomContext, _: f32) {
        assert_ne!(self.spoiled, Some(Spot::Tick));
    }

    fn on_restore(&mut self, _: &mut RoomContext) -> Result<(), RoomError> {
        if self.spoiled == Some(Spot::Restore) { Err("spoiled".into()) } else { Ok(()) }
    }

    fn view(&self) -> impl Serialize {
        assert_ne!(self.spoiled, Some(Spot::View));
        self.moves
    }
}

async fn unsaved<R: Room, const N: usize>(servers: usize) -> (TestCluster, [TestPlayer; N]) {
    let cluster = TestCluster::start::<R>("match", servers).await;
    let mut players = Vec::new();
    for number in 0..N {
        players.push(cluster.join(&format!("player{number}")).await);
    }
    (cluster, players.try_into().expect("N players"))
}

/// The snapshot has one move, and the last player has made two more.
async fn begun<R: Room, const N: usize>(servers: usize) -> (TestCluster, [TestPlayer; N]) {
    let (cluster, mut players) = unsaved::<R, N>(servers).await;
    for input in ["savedMove", "move", "move"] {
        ask(&mut players[N - 1], input).await;
    }
    (cluster, players)
}

async fn ask(player: &mut TestPlayer, input: &str) -> u64 {
    player.request(input, ()).await.expect(input).as_u64().expect("a count")
}

async fn fails(player: &mut TestPlayer, input: &str, data: impl Serialize) {
    let outcome = player.request(input, data).await;
    assert!(matches!(outcome, Err(RequestError::TimedOut(_))), "{outcome:?}");
}

#[tokio::test(start_paused = true)]
async fn bad_inputs_of_two_players_undo_no_move_of_a_third() {
    let (_cluster, [mut ada, mut cy, mut ben]) = begun::<Match, 3>(1).await;
    for round in 1..=3 {
        fails(&mut ada, "bad", round).await;
        fails(&mut cy, "bad", round).await;
        assert_eq!(ask(&mut ben, "move").await, 3 + round);
    }
}

#[tokio::test(start_paused = true)]
async fn one_bad_input_of_each_player_undoes_nothing() {
    let (_cluster, [mut ada, mut ben]) = begun::<Match, 2>(1).await;
    fails(&mut ada, "bad", 0).await;
    fails(&mut ben, "bad", 0).await;
    assert_eq!(ask(&mut ben, "read").await, 3);
}

#[tokio::test(start_paused = true)]
async fn kick_that_a_panic_undoes_is_repeated_and_told() {
    let (_cluster, [mut ada, mut ben]) = begun::<Match, 2>(1).await;
    // The kick's save has to wait for the move's.
    for (input, data) in [("savedMove", json!(null)), ("kick", json!(ben.id())), ("bad", json!(0))] {
        ada.say(input, data).await;
    }
    assert_eq!(ben.hears("$left").await["reason"], "cheating");
}

#[tokio::test(start_paused = true)]
async fn player_whose_kick_cannot_be_saved_for_a_panic_plays_on() {
    let (_cluster, [mut ada, mut ben]) = begun::<Match, 2>(1).await;
    for (input, data) in [("savedMove", json!(null)), ("kick", json!(ben.id())), ("spoil", json!("Serialize"))] {
        ada.say(input, data).await;
    }
    sleep(SECOND).await;
    assert_eq!(ask(&mut ben, "read").await, 4);
}

#[tokio::test(start_paused = true)]
async fn quiet_room_keeps_the_message_before_the_bad_one() {
    let (_cluster, [mut ada, mut ben]) = begun::<Match, 2>(1).await;
    ben.say("move", ()).await;
    fails(&mut ada, "bad", 0).await;
    assert_eq!(ask(&mut ben, "read").await, 4);
}

#[tokio::test(start_paused = true)]
async fn busy_room_keeps_each_answered_move_and_all_older_messages() {
    let (_cluster, [mut ada, mut ben]) = begun::<Match<60>, 2>(1).await;
    sleep(SECOND * 2).await;
    assert_eq!(ask(&mut ben, "move").await, 4);
    fails(&mut ada, "bad", 0).await;
    assert_eq!(ask(&mut ben, "read").await, 4);
    sleep(SECOND * 2).await;
    ben.say("move", ()).await;
    sleep(SECOND / 8).await;
    fails(&mut ada, "bad", 0).await;
    assert_eq!(ask(&mut ben, "read").await, 5);
}

#[tokio::test(start_paused = true)]
async fn moves_that_wait_for_a_second_save_are_handled_again() {
    let (_cluster, [mut ada, mut ben]) = begun::<Match, 2>(1).await;
    for _ in 0..5 {
        ben.say("savedMove", ()).await;
    }
    fails(&mut ada, "bad", 0).await;
    assert_eq!(ask(&mut ben, "read").await, 8);
}

#[tokio::test(start_paused = true)]
async fn move_behind_a_pending_save_is_kept() {
    let (_cluster, [mut ada, mut ben]) = begun::<Match, 2>(1).await;
    ada.say("savedMove", ()).await;
    ben.say("move", ()).await;
    fails(&mut ada, "bad", 0).await;
    assert_eq!(ask(&mut ben, "read").await, 5);
}

#[tokio::test(start_paused = true)]
async fn copy_never_replaces_a_later_save() {
    // After `undo`, the save finds the state of the stored snapshot, and so writes nothing.
    for (inputs, moves) in [(["move", "save"], 5), (["undo", "save"], 3)] {
        let (_cluster, [mut ada, mut ben]) = begun::<Match<60>, 2>(1).await;
        ben.say("save", ()).await;
        ben.say("move", ()).await;
        sleep(SECOND * 2).await;
        for input in inputs {
            ben.say(input, ()).await;
        }
        fails(&mut ada, "bad", 0).await;
        assert_eq!(ask(&mut ben, "read").await, moves);
    }
}

#[tokio::test(start_paused = true)]
async fn room_that_was_never_saved_goes_on() {
    let (_cluster, [mut ada, mut ben]) = unsaved::<Match, 2>(1).await;
    for round in 1..=2 {
        assert_eq!(ask(&mut ben, "move").await, round);
        fails(&mut ada, "bad", round).await;
    }
    assert_eq!(ask(&mut ben, "read").await, 2);
}

#[tokio::test(start_paused = true)]
async fn state_that_cannot_be_serialized_costs_only_its_input() {
    let (_cluster, [mut ada, mut ben]) = begun::<Match, 2>(1).await;
    for round in 1..=3 {
        ada.say("spoil", Spot::Serialize).await;
        assert_eq!(ask(&mut ben, "move").await, 3 + round);
    }
    ada.hears("$error").await;
}

#[tokio::test(start_paused = true)]
async fn stop_during_the_pause_keeps_the_moves() {
    let (cluster, [mut ada, mut cy, mut ben]) = begun::<Match, 3>(2).await;
    fails(&mut ada, "bad", 0).await;
    fails(&mut cy, "bad", 0).await;
    sleep(SECOND).await;
    let owner = (0..2).map(|server| cluster.manager(server)).find(|manager| manager.room(ben.room_id()).is_some());
    // The stop reports the panic.
    drop(owner.expect("an owner").stop(true).await);
    assert_eq!(ask(&mut ben, "read").await, 3);
}

#[tokio::test(start_paused = true)]
async fn state_that_panics_by_itself_returns_to_the_snapshot_each_time() {
    let (_cluster, [mut ada, mut ben]) = begun::<Match<1>, 2>(1).await;
    for _ in 0..3 {
        ada.say("spoil", Spot::Tick).await;
        sleep(SECOND * 15).await;
        assert_eq!(ask(&mut ben, "move").await, 2);
    }
}

#[tokio::test(start_paused = true)]
async fn copy_whose_view_or_restore_fails_gives_way_to_the_snapshot() {
    for spot in [Spot::View, Spot::Restore] {
        let (_cluster, [mut ada, mut ben]) = begun::<Match, 2>(1).await;
        // No view is built between the two.
        ada.say("spoil", spot).await;
        ada.say("bad", 0).await;
        assert_eq!(ask(&mut ben, "read").await, 1, "{spot:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn state_that_fails_for_everybody_returns_to_the_snapshot() {
    async fn recovers_after<const N: usize>(turns: &[usize]) {
        let (_cluster, mut players) = begun::<Match, N>(1).await;
        players[0].request("spoil", Spot::Move).await.expect("an answer");
        for turn in turns {
            fails(&mut players[*turn], "move", ()).await;
        }
        assert_eq!(ask(&mut players[0], "move").await, 2, "nobody is refused");
    }
    recovers_after::<1>(&[0, 0]).await;
    recovers_after::<2>(&[0, 0, 1]).await;
    recovers_after::<4>(&[0, 1, 2]).await;
}

#[tokio::test(start_paused = true)]
async fn panics_with_saves_between_them_keep_the_moves_even_in_a_parked_room() {
    let (cluster, mut players) = begun::<Match, 5>(1).await;
    for sender in 0..4 {
        ask(&mut players[4], "save").await;
        assert_eq!(ask(&mut players[4], "move").await, 4 + sender as u64);
        fails(&mut players[sender], "bad", 0).await;
    }
    sleep(SECOND).await;
    let saved = cluster.manager(0).adapter().load_snapshot(players[0].room_id()).await.expect("a read");
    assert_eq!(saved.expect("a snapshot").state["state"]["moves"], 7);
}

#[tokio::test(start_paused = true)]
async fn type_without_copies_returns_to_its_snapshot() {
    let (_cluster, [mut ada, mut ben]) = begun::<Match<0, 0>, 2>(1).await;
    fails(&mut ada, "bad", 0).await;
    assert_eq!(ask(&mut ben, "read").await, 1);
}
