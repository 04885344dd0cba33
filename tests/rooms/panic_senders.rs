//! Panics are charged to their senders, so that one sender cannot close a room.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use roomraft::{
    game::{TestCluster, TestGame, TestPlayer},
    internals::ProblemKind,
    prelude::*,
    room::{JoinError, Step},
};
use tokio::time::sleep;

use crate::fixtures::cluster::{Guest, record};

const SECOND: Duration = Duration::from_secs(1);

#[derive(Deserialize)]
enum Input {
    Read,
    /// Panics unless the number is 0.
    Bug(u32),
    BugInClosure,
    BugInWork,
    BugInTimer,
    AskGuild,
}

#[derive(Default, Serialize, Deserialize)]
struct Guild {}

impl Guild {
    fn act(ctx: &mut RoomContext, input: &Input) {
        match input {
            Input::Read => ctx.save(),
            Input::Bug(number) => assert_eq!(*number, 0),
            Input::BugInClosure => ctx.wait_for(sleep(SECOND / 5), |_: &mut Self, _, ()| panic!("as told")),
            Input::BugInWork => ctx.wait_for(async { panic!("as told") }, |_: &mut Self, _, ()| {}),
            Input::BugInTimer => {
                ctx.set_timer("bug", SECOND, &());
                ctx.save();
            }
            Input::AskGuild => ctx.request("guild", "bug", &1, |_: &mut Self, _, _: Result<Value, _>| {}),
        }
    }
}

impl Room for Guild {
    type Input = Input;
    const CONFIG: RoomConfig = RoomConfig::new().max_players(50).tick_rate(10).reconnect_grace(Duration::from_hours(1));
    const STEPS: bool = true;

    fn on_join(&mut self, _: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        assert_ne!(player.id().as_str(), "bad-join");
        Ok(())
    }

    fn on_leave(&mut self, _: &mut RoomContext, player: &Player, _: &str) {
        assert_ne!(player.id().as_str(), "bad-leave");
    }

    fn on_input(&mut self, ctx: &mut RoomContext, _: &Player, input: Input) -> Result<(), RoomError> {
        Self::act(ctx, &input);
        Ok(())
    }

    fn on_remote_request(&mut self, ctx: &mut RoomContext, request: RoomRequest) -> Result<Value, RoomError> {
        Self::act(ctx, &request.read()?);
        Ok(Value::Null)
    }

    fn on_remote_message(&mut self, _: &mut RoomContext, _: &str, _: Value) {
        panic!("as told")
    }

    fn on_step(&mut self, _: &mut RoomContext, _: &Player, _: Step) -> Result<(), RoomError> {
        panic!("as told")
    }

    fn on_missed_step(&mut self, _: &mut RoomContext, player: &Player) {
        assert_ne!(player.id().as_str(), "bad-missed-step");
    }

    fn on_timer(&mut self, _: &mut RoomContext, _: &str, _: Value) {
        panic!("as told")
    }

    fn on_restore(&mut self, ctx: &mut RoomContext) -> Result<(), RoomError> {
        ctx.shared::<Arc<AtomicUsize>>().fetch_add(1, Ordering::SeqCst);
        Ok(())
    }
}

/// A saved guild with the innocent member `ann`.
struct Setup {
    cluster: TestCluster,
    ann: TestPlayer,
    restarts: Arc<AtomicUsize>,
}

impl Setup {
    async fn new() -> Self {
        let restarts = Arc::new(AtomicUsize::new(0));
        let game = TestGame::new().single::<Guild>("guild").single::<Guild>("other").share(Arc::clone(&restarts));
        let cluster = game.start(1).await;
        let mut ann = cluster.join("ann").await;
        ann.request("read", ()).await.expect("saved");
        Self { cluster, ann, restarts }
    }

    async fn member(&self, name: &str) -> TestPlayer {
        let mut member = self.cluster.join(name).await;
        member.request("read", ()).await.expect("saved");
        member
    }

    /// Repeats an action, checks that the guild still works, and returns the number of its restarts.
    async fn restarts_after(&mut self, mut action: impl AsyncFnMut(&Self, u32)) -> usize {
        for round in 1..=8 {
            action(self, round).await;
            sleep(SECOND * 3).await;
        }
        self.ann.request("bug", 0).await.expect("others play on");
        self.restarts.load(Ordering::SeqCst)
    }
}

/// Skips the time instead of running its ticks, then lets the server renew its lease.
async fn skip_ten_minutes() {
    tokio::time::advance(Duration::from_mins(10)).await;
    sleep(SECOND * 5).await;
}

#[tokio::test(start_paused = true)]
async fn repeated_message_restarts_the_room_twice() {
    for (kind, data) in [("bug", json!(1)), ("bugInClosure", Value::Null), ("bugInWork", Value::Null)] {
        let mut setup = Setup::new().await;
        let mut eve = setup.member("eve").await;
        assert_eq!(setup.restarts_after(async |_, _| eve.say(kind, &data).await).await, 2, "{kind}");
        eve.hears("$error").await;
        eve.request("bug", 0).await.expect("her other inputs are handled");
    }
}

#[tokio::test(start_paused = true)]
async fn refusal_widens_and_expires() {
    let mut setup = Setup::new().await;
    let mut eve = setup.member("eve").await;
    assert_eq!(setup.restarts_after(async |_, round| drop(eve.request("bug", round).await)).await, 3);
    assert!(matches!(eve.request("bug", 0).await, Err(RequestError::Refused(_))));
    eve.request("read", ()).await.expect("another type");
    assert_eq!(setup.restarts_after(async |_, _| eve.say("bugInWork", ()).await).await, 4);
    assert!(matches!(eve.request("read", ()).await, Err(RequestError::Refused(_))));
    skip_ten_minutes().await;
    eve.request("bug", 0).await.expect("the panics are forgotten");
}

#[tokio::test(start_paused = true)]
async fn new_anonymous_ids_count_as_one_sender() {
    let rejoin = async |setup: &Setup, round| setup.member(&format!("eve{round}")).await.say("bug", 1).await;
    assert_eq!(Setup::new().await.restarts_after(rejoin).await, 3);
}

#[tokio::test(start_paused = true)]
async fn panicking_step_is_charged_to_its_player() {
    let step = async |setup: &Setup, round| setup.member(&format!("eve{round}")).await.say("$step", (1, "bug")).await;
    assert_eq!(Setup::new().await.restarts_after(step).await, 3);
}

#[tokio::test(start_paused = true)]
async fn panicking_missed_step_is_skipped() {
    let mut setup = Setup::new().await;
    let _idle = setup.member("bad-missed-step").await;
    assert_eq!(setup.restarts_after(async |_, _| {}).await, 2);
}

#[tokio::test(start_paused = true)]
async fn panicking_join_is_refused() {
    let mut setup = Setup::new().await;
    let join = async |setup: &Setup, round| {
        let outcome = Guest::new("bad-join").join_room(&setup.cluster.manager(0), setup.ann.room_id(), None).await;
        assert_eq!(matches!(outcome, Err(JoinError::Refused { .. })), round > 2, "{outcome:?}");
    };
    assert_eq!(setup.restarts_after(join).await, 2);
    setup.member("bob").await;
}

#[tokio::test(start_paused = true)]
async fn panicking_leave_hook_is_skipped() {
    let mut setup = Setup::new().await;
    let (eve, manager) = (setup.member("bad-leave").await, setup.cluster.manager(0));
    let room = || manager.room(eve.room_id()).expect("it runs");
    assert_eq!(setup.restarts_after(async |_, _| room().kick(eve.id(), "as told")).await, 2);
    assert_eq!(room().player_count(), 1);
}

#[tokio::test(start_paused = true)]
async fn rooms_and_programs_are_charged_too() {
    for sender in ["room", "program", "message"] {
        let mut setup = Setup::new().await;
        let manager = setup.cluster.manager(0);
        let send = async |setup: &Setup, _| match sender {
            "room" => drop(manager.request::<Value>("other", "askGuild", &(), SECOND).await),
            "program" => drop(manager.request::<Value>("guild", "bug", &1, SECOND).await),
            _ => drop(manager.send_to_remote_room(setup.ann.room_id(), "bug", Value::Null, None).await),
        };
        assert_eq!(setup.restarts_after(send).await, 2, "{sender}");
        manager.request::<Value>("guild", "bug", &0, SECOND).await.expect("other requests are handled");
    }
}

#[tokio::test(start_paused = true)]
async fn refused_group_shows_in_the_status() {
    let mut setup = Setup::new().await;
    let manager = setup.cluster.manager(0);
    setup.restarts_after(async |_, round| drop(manager.request::<Value>("guild", "bug", &round, SECOND).await)).await;
    let is_shown = async || manager.health().await.iter().any(|finding| finding.kind == ProblemKind::RefusedSenders);
    assert!(is_shown().await);
    skip_ten_minutes().await;
    assert!(!is_shown().await);
}

#[tokio::test(start_paused = true)]
async fn disposal_ends_a_refusal() {
    let mut setup = Setup::new().await;
    let manager = setup.cluster.manager(0);
    setup.restarts_after(async |_, round| drop(manager.request::<Value>("guild", "bug", &round, SECOND).await)).await;
    assert!(!manager.health().await.is_empty());
    manager.room(setup.ann.room_id()).expect("it runs").dispose("by an operator");
    sleep(SECOND * 5).await;
    assert!(manager.health().await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn panicking_timer_parks_the_room() {
    let mut setup = Setup::new().await;
    setup.ann.say("bugInTimer", ()).await;
    sleep(SECOND * 20).await;
    let room = record(setup.cluster.manager(0).adapter(), setup.ann.room_id()).await.expect("it is kept");
    // The try of its copy comes on top of the three restarts that count.
    assert_eq!((room.server_id, setup.restarts.load(Ordering::SeqCst)), (None, 4));
}
