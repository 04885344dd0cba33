//! A Rust game plays on while its room's server is killed and the next one is drained.

use std::time::Duration;

use nix::sys::signal::Signal;
use roomraft::{
    client::{JoinOptions, Lobby, Pending, Prediction, Seat, SeatEvent},
    game::Step,
    prelude::*,
};
use test_support::{
    process::{ARGUMENTS, Cluster},
    wait::{DEADLINE, poll},
};

#[derive(Serialize, Deserialize)]
enum Input {
    Buy(usize),
}

#[derive(Default, Serialize, Deserialize)]
struct Race {
    runner: Runner,
    bought: Vec<usize>,
}

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
struct Runner {
    x: u32,
}

impl Runner {
    fn run(&mut self, stride: &Stride) {
        self.x += stride.length;
    }
}

#[derive(Serialize, Deserialize)]
struct Stride {
    length: u32,
}

impl Room for Race {
    type Input = Input;
    const CONFIG: RoomConfig = RoomConfig::new().tick_rate(30).patch_rate(30);
    const STEPS: bool = true;

    fn on_step(&mut self, _: &mut RoomContext, _: &Player, step: Step) -> Result<(), RoomError> {
        self.runner.run(&step.read()?);
        Ok(())
    }

    fn on_request(&mut self, ctx: &mut RoomContext, _: &Player, Input::Buy(item): Input) -> Result<Value, RoomError> {
        self.bought.push(item);
        ctx.save();
        Ok(json!(self.bought.len()))
    }
}

#[test]
#[ignore = "a child process of other tests"]
fn serve() {
    if std::env::var_os(ARGUMENTS).is_some() {
        Game::from_env().expect("settings").room::<Race>("race").run().expect("it serves");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn redirected_game_plays_through_a_kill_and_a_drain() {
    play_through_a_kill_and_a_drain(Cluster::new(3, &[])).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn relayed_game_plays_through_a_kill_and_a_drain() {
    play_through_a_kill_and_a_drain(Cluster::new(3, &["--redirect", "never"])).await;
}

async fn play_through_a_kill_and_a_drain(mut cluster: Cluster) {
    for node in &mut cluster.nodes {
        node.serve_by("frame_loop::serve");
        node.set_flags_as_variables();
    }
    cluster.start().await;
    let mut game = Runs::join(&cluster);
    game.play_on().await;
    let killed = game.owner(&cluster).await;
    cluster.nodes[killed].kill();
    game.play_on().await;
    tokio::join!(cluster.start(), game.play_on());
    let drained = game.owner(&cluster).await;
    cluster.nodes[drained].signal(Signal::SIGTERM);
    tokio::join!(cluster.nodes[drained].exit(), game.play_on());
    game.play_on().await;

    let race = game.seat.state().expect("a state");
    assert!(race.bought.iter().copied().eq(1..=race.bought.len()), "{:?}", race.bought);
    assert_eq!((game.rollbacks, game.me.corrected_by()), (1, 0.0), "one rollback, which throws nobody back");
}

/// A player who runs on and buys one item after another.
struct Runs {
    seat: Seat<Race>,
    me: Prediction<Runner, Stride>,
    purchase: Pending<Result<usize, RequestError>>,
    purchases: usize,
    rollbacks: usize,
}

impl Runs {
    fn join(cluster: &Cluster) -> Self {
        let lobby = Lobby::new(cluster.gateways()).expect("a lobby").timeout(DEADLINE);
        let mut seat: Seat<Race> = lobby.join(JoinOptions::room_type("race".parse().expect("a type")));
        let me = seat.predict(|seat| Some(seat.state()?.runner), Runner::run);
        Self { purchase: seat.request(&Input::Buy(1)), seat, me, purchases: 0, rollbacks: 0 }
    }

    /// Plays until the room has applied more steps than can be under way, and answered more purchases.
    async fn play_on(&mut self) {
        let wanted = (self.progress().0 + 45, self.purchases + 3);
        poll("more steps and purchases", DEADLINE, Duration::from_millis(16), async || {
            self.frame();
            let progress = self.progress();
            if progress.0 >= wanted.0 && progress.1 >= wanted.1 { Ok(()) } else { Err(progress) }
        })
        .await;
    }

    fn progress(&self) -> (u32, usize) {
        (self.seat.state().map_or(0, |race| race.runner.x), self.purchases)
    }

    fn frame(&mut self) {
        for event in self.seat.update() {
            assert!(!matches!(event, SeatEvent::Left(_) | SeatEvent::Error(_) | SeatEvent::Uncertain(_)), "{event:?}");
            self.rollbacks += usize::from(matches!(event, SeatEvent::RolledBack));
        }
        self.me.value(|_| Stride { length: 1 });
        if let Some(answer) = self.purchase.take() {
            self.purchases += 1;
            assert_eq!(answer, Ok(self.purchases));
            self.purchase = self.seat.request(&Input::Buy(self.purchases + 1));
        }
    }

    async fn owner(&self, cluster: &Cluster) -> usize {
        let room = self.seat.joined().expect("a seat").room_id.as_str();
        crate::requests::owner(cluster, room).await
    }
}
