//! The times of ticks, and fair scheduling between ticks and input.

use std::time::Duration;

use futures_util::FutureExt;
use roomraft::{
    async_trait,
    game::{Room, hosted},
    room::{DistributedRoomManager, Player, RoomConfig, RoomContext, RoomError, RoomHooks},
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::{
    sync::mpsc::{UnboundedSender, unbounded_channel},
    time::{Instant, advance, sleep, timeout},
};

use crate::fixtures::cluster::{Guest, backend, bare, say};

/// A 30 Hz room whose ticks and messages take a configurable time.
#[derive(Clone)]
struct Busy {
    tick: Duration,
    message: Duration,
    ticks: u32,
}

#[async_trait]
impl RoomHooks for Busy {
    async fn on_tick(&mut self, _: &mut RoomContext, _: f32) -> Result<(), RoomError> {
        self.ticks += 1;
        sleep(self.tick).await;
        Ok(())
    }

    async fn on_message(
        &mut self,
        _: &mut RoomContext,
        player: &Player,
        kind: &str,
        _: Value,
    ) -> Result<(), RoomError> {
        if kind == "count" {
            player.send("ticks", &self.ticks);
        } else if !self.message.is_zero() {
            sleep(self.message).await;
        }
        Ok(())
    }
}

async fn busy(tick_ms: u64, message_ms: u64) -> (DistributedRoomManager, Guest) {
    let room = Busy { tick: Duration::from_millis(tick_ms), message: Duration::from_millis(message_ms), ticks: 0 };
    let (manager, ann) = (bare(&backend(), "s1", |_| {}), Guest::new("ann"));
    manager.define("probe", RoomConfig::new().tick_rate(30), move || room.clone()).expect("a valid type");
    manager.start().await.expect("the backend is there");
    ann.enter(&manager).await;
    (manager, ann)
}

#[tokio::test(start_paused = true)]
async fn slow_ticks_do_not_starve_input() {
    let (manager, mut ann) = busy(50, 0).await;
    sleep(Duration::from_secs(1)).await;
    let start = Instant::now();
    for number in 0..500 {
        say(&manager, &ann, "step", json!(number)).await;
    }
    say(&manager, &ann, "count", Value::Null).await;
    ann.next_of("ticks").await;
    assert!(start.elapsed() <= Duration::from_millis(51), "{:?}", start.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_flood_of_input_does_not_stop_the_ticks() {
    let (manager, mut ann) = busy(1, 5).await;
    let start = Instant::now();
    let flood = async {
        loop {
            say(&manager, &ann, "step", Value::Null).await;
        }
    };
    timeout(Duration::from_secs(5), flood).await.expect_err("it goes on");
    say(&manager, &ann, "count", Value::Null).await;
    let rate = ann.next_of("ticks").await.as_f64().expect("a number") / start.elapsed().as_secs_f64();
    assert!(rate > 20.0, "{rate} ticks a second");
}

/// Reports when its ticks begin. Each takes the milliseconds of its options.
#[derive(Clone)]
struct Timed {
    began: UnboundedSender<(u64, Instant)>,
    slow_ms: u64,
}

#[async_trait]
impl RoomHooks for Timed {
    async fn on_create(&mut self, _: &mut RoomContext, options: Value) -> Result<(), RoomError> {
        self.slow_ms = serde_json::from_value(options)?;
        Ok(())
    }

    async fn on_tick(&mut self, _: &mut RoomContext, _: f32) -> Result<(), RoomError> {
        _ = self.began.send((self.slow_ms, Instant::now()));
        sleep(Duration::from_millis(self.slow_ms)).await;
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn rooms_tick_together_from_their_second_tick_until_one_is_slow() {
    let (start, manager, (began, mut ticks)) = (Instant::now(), bare(&backend(), "s1", |_| {}), unbounded_channel());
    let room = Timed { began, slow_ms: 0 };
    manager.define("timed", RoomConfig::new().tick_rate(20), move || room.clone()).unwrap();
    manager.start().await.unwrap();
    for slow_ms in [0, 10] {
        manager.create(&"timed".parse().unwrap(), json!(slow_ms)).await.unwrap();
        sleep(Duration::from_millis(18)).await;
    }
    let mut times = [Vec::new(), Vec::new()];
    while times[1].len() < 6 {
        let (slow_ms, time) = ticks.recv().await.unwrap();
        times[usize::from(slow_ms > 0)].push((time - start).as_millis());
    }
    assert_eq!(times, [[50, 100, 150, 200, 250, 300], [70, 100, 150, 205, 255, 305]]);
}

/// Reports its first ten tick periods, in milliseconds. Every second tick, its view takes 3 ms.
#[derive(Default, Serialize, Deserialize)]
struct SlowView {
    periods: Vec<f32>,
}

impl Room for SlowView {
    type Input = ();
    const CONFIG: RoomConfig = RoomConfig::new().tick_rate(20);

    fn on_input(&mut self, _: &mut RoomContext, _: &Player, (): ()) -> Result<(), RoomError> {
        Ok(())
    }

    fn on_tick(&mut self, context: &mut RoomContext, dt: f32) {
        self.periods.push((dt * 1000.0).round());
        if self.periods.len() == 10 {
            context.broadcast("periods", &self.periods, None);
        }
    }

    fn view(&self) -> impl Serialize {
        if self.periods.len() % 2 == 1 {
            advance(Duration::from_millis(3)).now_or_never();
        }
        self.periods.len()
    }
}

#[tokio::test(start_paused = true)]
async fn room_leaves_its_group_after_three_slow_views() {
    let (manager, mut ann) = (bare(&backend(), "s1", |_| {}), Guest::new("ann"));
    let quick = Busy { tick: Duration::ZERO, message: Duration::ZERO, ticks: 0 };
    manager.define("quick", SlowView::CONFIG, move || quick.clone()).unwrap();
    manager.define("probe", SlowView::CONFIG, hosted::<SlowView>).unwrap();
    manager.start().await.unwrap();
    manager.create(&"quick".parse().unwrap(), Value::Null).await.unwrap();
    ann.enter(&manager).await;
    assert_eq!(ann.next_of("periods").await, json!([50, 50, 50, 50, 50, 55, 50, 50, 50, 50].map(f64::from)));
}

#[tokio::test]
async fn backlog_of_slow_inputs_leaves_the_thread_to_other_tasks_in_between() {
    #[derive(Default, Serialize, Deserialize)]
    struct Slow;

    impl Room for Slow {
        type Input = Value;

        fn on_input(&mut self, ctx: &mut RoomContext, _: &Player, _: Value) -> Result<(), RoomError> {
            std::thread::sleep(Duration::from_millis(20));
            ctx.shared::<UnboundedSender<()>>().send(()).map_err(|error| error.to_string().into())
        }
    }

    let (manager, ann) = (bare(&backend(), "s1", |_| {}), Guest::new("ann"));
    let (sender, mut handled) = unbounded_channel::<()>();
    manager.share(sender);
    manager.define("probe", RoomConfig::new(), hosted::<Slow>).expect("a valid type");
    manager.start().await.expect("the backend is there");
    ann.enter(&manager).await;
    for _ in 0..30 {
        say(&manager, &ann, "step", Value::Null).await;
    }
    let in_first_turn = handled.recv_many(&mut Vec::new(), usize::MAX).await;
    assert!(in_first_turn < 20, "{in_first_turn}");
}
