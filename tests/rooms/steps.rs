//! Fixed-step rooms apply each numbered input once, even across a failover.

use std::time::Duration;

use roomraft::{
    game::{Step, TestCluster, TestRoom},
    prelude::*,
};

const TICK: Duration = Duration::from_millis(50);

#[derive(Default, Serialize, Deserialize)]
struct Typist {
    text: String,
    seconds: f32,
    restores: u32,
}

#[derive(Deserialize)]
enum Input {
    Mark,
}

impl Room for Typist {
    type Input = Input;
    const CONFIG: RoomConfig = RoomConfig::new().tick_rate(20);
    const STEPS: bool = true;

    fn on_step(&mut self, ctx: &mut RoomContext, _: &Player, step: Step) -> Result<(), RoomError> {
        let letter: char = step.read()?;
        assert_ne!(letter, '!', "a bug of the game");
        if letter == '.' {
            ctx.save();
        }
        self.text.push(if step.is_repeated() { letter.to_ascii_uppercase() } else { letter });
        Ok(())
    }

    fn on_tick(&mut self, _: &mut RoomContext, dt: f32) {
        self.seconds = dt;
    }

    fn on_restore(&mut self, _: &mut RoomContext) -> Result<(), RoomError> {
        self.restores += 1;
        Ok(())
    }

    fn on_input(&mut self, _: &mut RoomContext, _: &Player, Input::Mark: Input) -> Result<(), RoomError> {
        self.text.push('#');
        Ok(())
    }
}

#[test]
fn input_queue_survives_restart_and_invalid_input() {
    let mut room = TestRoom::<Typist>::new().strict();
    let ada = room.join("ada");
    for input in [json!("a"), json!(7), json!("b")] {
        room.step(&ada, &input, None);
    }
    room.advance(TICK);
    assert_eq!(room.text, "a");
    room.restart();
    room.advance(TICK * 2);
    assert_eq!((room.text.as_str(), room.context().tick()), ("ab", 3));
    let heard = room.heard(&ada);
    assert!(
        matches!(&heard[..], [(name, data)] if name == "$error" && data.to_string().contains("step:")),
        "{heard:?}"
    );
    room.leave(&ada);
    assert_eq!(room.saved()["steps"]["queues"], json!({}));
}

#[test]
fn input_backlog_is_applied_faster_after_a_restore() {
    let applied_in_a_tick = |is_restored| {
        let mut room = TestRoom::<Typist>::new().strict();
        let ada = room.join("ada");
        room.step(&ada, &'a', None);
        room.advance(TICK);
        if is_restored {
            room.restart();
        }
        for _ in 0..20 {
            room.step(&ada, &'b', None);
        }
        room.advance(TICK);
        room.text.matches('b').count()
    };
    // A tick normally applies at most 250 ms of backlogged inputs. After a restore, a tick applies the whole backlog
    // except for the usual input buffer.
    assert_eq!([false, true].map(applied_in_a_tick), [6, 18]);
}

#[test]
#[should_panic(expected = "needs a `tick_rate`")]
fn fixed_step_room_without_a_tick_rate_is_rejected() {
    #[derive(Default, Serialize, Deserialize)]
    struct Still;

    impl Room for Still {
        type Input = ();
        const STEPS: bool = true;
    }

    TestRoom::<Still>::new();
}

#[tokio::test(start_paused = true)]
async fn inputs_resent_after_a_crash_are_deduplicated() {
    let mut cluster = TestCluster::start::<Typist>("typist", 3).await;
    let mut ada = cluster.join("ada").await;
    for (number, letter) in (1..).zip("abc".chars()) {
        ada.say("$step", (number, letter)).await;
    }
    ada.sees(|state| state["text"] == "abc").await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    cluster.kill(ada.server()).await;
    for (number, letter) in (1..).zip("abcde".chars()) {
        ada.say("$step", (number, letter, (), true)).await;
    }
    ada.say("$step", [6]).await;
    let state = ada.sees(|state| state["text"].as_str().is_some_and(|text| text.ends_with('e'))).await;
    assert_eq!((&state["text"], &state["seconds"]), (&json!("abcDEe"), &json!(0.05)));
}

#[tokio::test(start_paused = true)]
async fn input_that_caused_a_panic_is_never_reapplied() {
    let cluster = TestCluster::start::<Typist>("typist", 1).await;
    let mut ada = cluster.join("ada").await;
    for (number, letter) in (1..).zip(".a!".chars()) {
        ada.say("$step", (number, letter)).await;
    }
    ada.sees(|state| state["restores"] == 1).await;
    for (number, letter) in (2..).zip("a!".chars()) {
        ada.say("$step", (number, letter, (), true)).await;
    }
    tokio::time::sleep(Duration::from_secs(20)).await;
    ada.say("mark", ()).await;
    let state = ada.sees(|state| state["text"].as_str().is_some_and(|text| text.ends_with('#'))).await;
    assert!(state["restores"] == 1 && (state["text"] == ".#" || state["text"] == ".a#"), "{state}");
}
