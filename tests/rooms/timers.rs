//! Timers fire once and in order, and are saved with their room.

use std::time::Duration;

use roomraft::{
    game::{TestCluster, TestRoom},
    prelude::*,
};
use tokio::time::{Instant, sleep};

const SECOND: Duration = Duration::from_secs(1);

/// Player commands for the timer test room. All times are in seconds.
#[derive(Deserialize)]
enum Input {
    After(String, u32),
    Every(String, u32),
    At(String, u64),
    Cancel(String),
    Note(String),
}

#[derive(Default, Serialize, Deserialize)]
struct Kitchen {
    fired: Vec<String>,
}

impl Room for Kitchen {
    type Input = Input;
    const CONFIG: RoomConfig = RoomConfig::new().reconnect_grace(Duration::from_hours(1));
    const SHOWN_TIMERS: &[&str] = &["egg"];

    fn on_input(&mut self, ctx: &mut RoomContext, _: &Player, input: Input) -> Result<(), RoomError> {
        match input {
            Input::After(name, seconds) => ctx.set_timer(&name, SECOND * seconds, &name),
            Input::Every(name, seconds) => ctx.set_repeating_timer(&name, SECOND * seconds, &name),
            Input::At(name, seconds) => ctx.set_timer_at(&name, ctx.clock().wall_ms() + seconds * 1000, &name),
            Input::Cancel(name) => assert!(ctx.cancel_timer(&name)),
            Input::Note(text) => self.fired.push(text),
        }
        ctx.save();
        Ok(())
    }

    fn on_timer(&mut self, _: &mut RoomContext, name: &str, data: Value) {
        assert_eq!(data, name);
        self.fired.push(name.to_owned());
    }
}

#[test]
fn timers_fire_in_order_unless_replaced_or_cancelled() {
    let mut room = TestRoom::<Kitchen>::new().strict();
    let ada = room.join("ada");
    for input in [
        Input::After("tea".into(), 1),
        Input::Every("stir".into(), 2),
        Input::At("noon".into(), 3),
        Input::After("egg".into(), 3),
        Input::After("tea".into(), 5),
        Input::After("toast".into(), 1),
        Input::Cancel("toast".into()),
    ] {
        room.say(&ada, input);
    }
    room.advance(SECOND * 3);
    room.restart();
    assert_eq!((room.context().time_left("tea"), room.context().time_left("egg")), (Some(SECOND * 2), None));
    room.advance(SECOND * 3);
    assert_eq!(room.fired, ["stir", "noon", "egg", "stir", "tea", "stir"]);
    assert_eq!(room.heard(&ada), []);
}

#[test]
fn ticks_do_not_delay_a_timer() {
    #[derive(Default, Serialize, Deserialize)]
    struct Race {
        ticks: u32,
    }

    impl Room for Race {
        type Input = ();
        const CONFIG: RoomConfig = RoomConfig::new().tick_rate(30);

        fn on_create(&mut self, ctx: &mut RoomContext, _: Value) -> Result<(), RoomError> {
            ctx.set_timer("end", SECOND * 10, &());
            Ok(())
        }

        fn on_tick(&mut self, _: &mut RoomContext, _: f32) {
            self.ticks += 1;
        }

        fn on_timer(&mut self, ctx: &mut RoomContext, name: &str, _: Value) {
            ctx.dispose(name);
        }
    }

    let mut room = TestRoom::<Race>::new().strict();
    room.advance(SECOND * 10);
    assert_eq!((room.ticks, room.ended()), (300, Some("end")));
}

#[test]
fn oversized_timer_is_rejected_with_a_warning() {
    let mut room = TestRoom::<Kitchen>::new();
    let (ada, name) = (room.join("ada"), "x".repeat(100_000));
    room.say(&ada, Input::After(name.clone(), 1));
    assert_eq!(room.context().time_left(&name), None);
    assert!(room.warnings()[0].contains("is not set"), "{:?}", room.warnings());
}

#[test]
fn state_with_timers_is_unreadable_by_old_releases() {
    let mut room = TestRoom::<Kitchen>::new().strict();
    let ada = room.join("ada");
    room.say(&ada, Input::After("egg".into(), 1));
    assert_eq!(room.saved()["readableBy"], u32::MAX);
    room.advance(SECOND);
    assert_eq!(room.saved(), json!({ "stateVersion": 1, "readableBy": 1, "state": { "fired": ["egg"] } }));
}

#[tokio::test(start_paused = true)]
async fn timer_deadline_survives_migration_and_crash() {
    let mut cluster = TestCluster::start::<Kitchen>("kitchen", 3).await;
    let (mut ada, began) = (cluster.join("ada").await, Instant::now());
    ada.request("after", ("egg", 30)).await.unwrap();
    cluster.deploy::<Kitchen>(ada.server()).await;
    ada.request("note", "moved").await.unwrap();
    cluster.kill(ada.server()).await;
    ada.sees(|state| state["fired"] == json!(["moved", "egg"])).await;
    assert!((30..33).contains(&began.elapsed().as_secs()), "only the takeover is added: {:?}", began.elapsed());
}

#[tokio::test(start_paused = true)]
async fn outage_extends_relative_timers_and_the_others_fire_before_input() {
    let mut cluster = TestCluster::start::<Kitchen>("kitchen", 1).await;
    let mut ada = cluster.join("ada").await;
    for (kind, name, seconds) in [("after", "egg", 100), ("every", "stir", 70), ("at", "tea", 300), ("at", "noon", 200)]
    {
        ada.request(kind, (name, seconds)).await.unwrap();
    }
    sleep(SECOND * 20).await;
    cluster.manager(0).stop(true).await.unwrap();
    sleep(SECOND * 600).await;
    cluster.deploy::<Kitchen>(0).await;
    let resumed = Instant::now();
    ada.request("note", "late").await.unwrap();
    ada.sees(|state| state["fired"] == json!(["noon", "tea", "late"])).await;
    sleep(SECOND * 75).await;
    ada.sees(|state| state["fired"] == json!(["noon", "tea", "late", "stir", "egg"])).await;
    assert!((79..=81).contains(&resumed.elapsed().as_secs()), "{:?}", resumed.elapsed());
}

#[tokio::test(start_paused = true)]
async fn crash_of_a_quiet_room_adds_at_most_a_tenth_of_its_timer() {
    let mut cluster = TestCluster::start::<Kitchen>("kitchen", 3).await;
    let mut ada = cluster.join("ada").await;
    ada.request("after", ("egg", 100)).await.unwrap();
    sleep(SECOND * 95).await;
    cluster.kill(ada.server()).await;
    ada.request("note", "in time").await.unwrap();
    let resumed = Instant::now();
    ada.sees(|state| state["fired"] == json!(["in time", "egg"])).await;
    assert!((4..=15).contains(&resumed.elapsed().as_secs()), "{:?}", resumed.elapsed());
}

#[tokio::test(start_paused = true)]
async fn players_receive_only_timers_marked_as_shown() {
    use crate::fixtures::cluster::{Guest, joined, say};

    async fn timers(guest: &mut Guest) -> Value {
        loop {
            let mut packet = guest.next().await;
            if packet[1] == "$timers" {
                return packet[2].take();
            }
        }
    }

    let manager = TestCluster::start::<Kitchen>("probe", 1).await.manager(0);
    let (mut ada, mut ben) = (Guest::new("ada"), Guest::new("ben"));
    joined(ada.join_type(&manager).await);
    assert_eq!(timers(&mut ada).await, json!({}));
    sleep(SECOND).await;
    let due = Instant::now() + SECOND * 10;
    // Timers reach the player only with the next state patch, so compute the remaining time when the patch arrives.
    let left = || json!({ "egg": due.duration_since(Instant::now()).as_millis() });
    say(&manager, &ada, "after", json!(["egg", 10])).await;
    assert_eq!(timers(&mut ada).await, left());
    say(&manager, &ada, "after", json!(["secret", 20])).await;
    sleep(SECOND * 4).await;
    joined(ben.join_type(&manager).await);
    assert_eq!(timers(&mut ben).await, left());
    assert_eq!(timers(&mut ada).await, json!({}), "her next message is that of its end");
}
