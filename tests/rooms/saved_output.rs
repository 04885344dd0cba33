//! If a hook calls `ctx.save()`, the hook's output is held back until a crash can no longer undo the hook's changes.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use parking_lot::Mutex;
use roomraft::{
    adapter::{Consistency, RegistryBackend},
    game::hosted,
    prelude::*,
};
use tokio::{sync::Semaphore, time::sleep};

use crate::fixtures::{
    cluster::{Guest, bare, eventually, joined, record, say},
    flaky::Flaky,
    lab::Lab,
    sandbox::received,
};

/// Test parameters: the name of the hook that awards the prize, and whether this hook also ends the room.
#[derive(Debug, Clone, Copy)]
struct Payer(&'static str, bool);

/// Records the side effects seen outside the room, other than messages to players.
#[derive(Default, Clone)]
struct Ledger(Arc<Mutex<Vec<&'static str>>>);

#[derive(Default, Serialize, Deserialize)]
struct Chest {
    hooks: u32,
}

impl Chest {
    fn run(&mut self, ctx: &RoomContext, hook: &str) {
        let Payer(payer, ends) = *ctx.shared::<Payer>();
        if payer != hook {
            return;
        }
        self.hooks += 1;
        let ledger = ctx.shared::<Ledger>();
        ctx.broadcast("prize", &(), None);
        ctx.send_to_room(&"clerk".parse().expect("an id"), "prize", &());
        ctx.request("clerk", "prize", &(), |_: &mut Self, _, _: Result<Value, _>| {});
        ctx.wait_for(async move { ledger.0.lock().push("work") }, |_: &mut Self, _, ()| {});
        ctx.save();
        if ends {
            ctx.dispose("it is empty");
        }
    }
}

#[derive(Deserialize)]
enum Input {
    Take,
    End,
    SaveAndEnd,
    Fail,
}

impl Room for Chest {
    type Input = Input;

    fn on_create(&mut self, ctx: &mut RoomContext, _: Value) -> Result<(), RoomError> {
        self.run(ctx, "on_create");
        Ok(())
    }

    fn on_restore(&mut self, ctx: &mut RoomContext) -> Result<(), RoomError> {
        self.run(ctx, "on_restore");
        Ok(())
    }

    fn on_join(&mut self, ctx: &mut RoomContext, _: &Player) -> Result<(), RoomError> {
        self.run(ctx, "on_join");
        Ok(())
    }

    fn on_input(&mut self, ctx: &mut RoomContext, _: &Player, input: Input) -> Result<(), RoomError> {
        match input {
            Input::Take => self.run(ctx, "on_input"),
            Input::End => ctx.dispose("it is over"),
            Input::SaveAndEnd => {
                ctx.save();
                ctx.dispose("it is over");
            }
            Input::Fail => ctx.set_metadata([("name", json!("x".repeat(20_000)))].into_iter().collect()),
        }
        Ok(())
    }

    fn on_leave(&mut self, ctx: &mut RoomContext, _: &Player, _: &str) {
        self.run(ctx, "on_leave");
    }

    fn on_error(&mut self, ctx: &mut RoomContext, _: &RoomError) {
        self.run(ctx, "on_error");
    }

    fn on_dispose(&mut self, ctx: &mut RoomContext) {
        self.run(ctx, "on_dispose");
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Clerk {}

impl Room for Clerk {
    type Input = ();

    fn on_remote_message(&mut self, ctx: &mut RoomContext, _: &str, _: Value) {
        ctx.shared::<Ledger>().0.lock().push("message");
    }

    fn on_remote_request(&mut self, ctx: &mut RoomContext, _: RoomRequest) -> Result<Value, RoomError> {
        ctx.shared::<Ledger>().0.lock().push("request");
        Ok(Value::Null)
    }
}

struct Server {
    manager: DistributedRoomManager,
    flaky: Arc<Flaky>,
    ledger: Ledger,
}

impl Server {
    async fn start(flaky: Arc<Flaky>, name: &str, payer: Payer) -> Self {
        let ledger = Ledger::default();
        let manager = bare(&(Arc::clone(&flaky) as Arc<dyn DistributedAdapter>), name, |_| {});
        manager.define("probe", Chest::CONFIG, hosted::<Chest>).expect("a valid type");
        manager.define_single("clerk", Clerk::CONFIG, hosted::<Clerk>).expect("a valid name");
        manager.share(payer);
        manager.share(ledger.clone());
        manager.start().await.expect("the backend is there");
        Self { manager, flaky, ledger }
    }
}

fn close(gate: &std::sync::OnceLock<Semaphore>) -> &Semaphore {
    gate.get_or_init(|| Semaphore::new(0))
}

/// Returns the kinds of output that the `Chest` room has emitted since the last call.
async fn output(ledger: &Ledger, guest: &mut Guest) -> Vec<&'static str> {
    let messages = received(guest).await;
    let has_prize = messages.as_array().expect("a list").iter().any(|message| message[0] == "prize");
    let mut kinds = std::mem::take(&mut *ledger.0.lock());
    kinds.extend(has_prize.then_some("broadcast"));
    kinds.sort_unstable();
    kinds
}

#[tokio::test(start_paused = true)]
async fn the_output_of_every_hook_waits_for_its_save() {
    for hook in ["on_create", "on_join", "on_input", "on_error"] {
        let Server { manager, flaky, ledger } = Server::start(Arc::default(), "s1", Payer(hook, false)).await;
        let (saves, mut ann) = (close(&flaky.save_gate), Guest::new("ann"));
        ann.enter(&manager).await;
        say(&manager, &ann, "take", Value::Null).await;
        say(&manager, &ann, "fail", Value::Null).await;
        assert_eq!(output(&ledger, &mut ann).await, [""; 0], "{hook}");
        saves.add_permits(1);
        assert!(output(&ledger, &mut ann).await.ends_with(&["message", "request", "work"]), "{hook}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_output_of_a_restored_room_waits_for_its_save() {
    let (backend, payer) = (Arc::default(), Payer("on_restore", false));
    let first = Server::start(Arc::new(Flaky::new(&backend)), "s1", payer).await.manager;
    let mut ann = Guest::new("ann");
    let room = ann.enter(&first).await.room_id;
    let Server { manager: second, flaky, ledger } = Server::start(Arc::new(Flaky::new(&backend)), "s2", payer).await;
    let saves = close(&flaky.save_gate);
    first.migrate_room(&room, &second.options().server_id).await.expect("moved");
    first.stop(true).await.expect("connected");
    assert_eq!(output(&ledger, &mut ann).await, [""; 0]);
    saves.add_permits(1);
    assert_eq!(output(&ledger, &mut ann).await, ["message", "request", "work"]);
}

#[tokio::test(start_paused = true)]
async fn output_of_the_last_hooks_waits_until_the_room_is_unregistered() {
    for (hook, saves) in [("on_leave", false), ("on_dispose", false), ("on_leave", true), ("on_dispose", true)] {
        let payer = Payer(hook, false);
        let Server { manager, flaky, ledger } = Server::start(Arc::default(), "s1", payer).await;
        let (removals, mut ann) = (close(&flaky.unregister_gate), Guest::new("ann"));
        let room = ann.enter(&manager).await.room_id;
        say(&manager, &ann, if saves { "saveAndEnd" } else { "end" }, Value::Null).await;
        sleep(Duration::from_secs(6)).await;
        assert_eq!(output(&ledger, &mut ann).await, [""; 0], "{payer:?}");
        removals.add_permits(1);
        assert_eq!(output(&ledger, &mut ann).await, ["message", "request", "work"], "{payer:?}");
        assert_eq!(record(manager.adapter(), &room).await, None);
    }
}

#[tokio::test(start_paused = true)]
async fn saved_end_is_told_once_it_is_saved() {
    let Server { manager, flaky, ledger } = Server::start(Arc::default(), "s1", Payer("on_input", true)).await;
    let (saves, mut ann) = (close(&flaky.save_gate), Guest::new("ann"));
    close(&flaky.unregister_gate);
    ann.enter(&manager).await;
    say(&manager, &ann, "take", Value::Null).await;
    assert_eq!(output(&ledger, &mut ann).await, [""; 0]);
    saves.add_permits(1);
    assert_eq!(output(&ledger, &mut ann).await, ["broadcast", "message", "request", "work"]);
}

#[tokio::test(start_paused = true)]
async fn room_with_a_saved_end_stays_until_its_endings_are_stored() {
    let (lab, payer) = (Lab::new().await, Payer("on_input", true));
    let Server { manager: first, flaky, .. } = Server::start(lab.flaky(), "s1", payer).await;
    let mut ann = Guest::new("ann");
    let room = ann.enter(&first).await.room_id;
    let absent = Guest::new("bob");
    absent.enter(&first).await;
    absent.connection.close();
    close(&flaky.endings_gate);
    say(&first, &ann, "take", Value::Null).await;
    ann.next_of("$left").await;
    sleep(Duration::from_secs(5)).await;
    assert!(record(first.adapter(), &room).await.is_some());
    flaky.silent.store(true, Ordering::SeqCst);
    lab.pass(16);

    let flaky = lab.flaky();
    let endings = close(&flaky.endings_gate);
    let second = Server::start(Arc::clone(&flaky), "s2", payer).await.manager;
    sleep(Duration::from_secs(5)).await;
    let owner = record(second.adapter(), &room).await.and_then(|room| room.server_id);
    assert_eq!(owner.as_ref(), Some(&second.options().server_id), "the next owner waits too");
    endings.add_permits(1);
    eventually("the removal", async || record(second.adapter(), &room).await.is_none()).await;
    let registry = flaky.view(Consistency::Local).await.expect("a registry");
    assert!(registry.records().any(|record| record.key.ends_with(b".reason")));
}

#[tokio::test(start_paused = true)]
async fn takeover_during_disposal_duplicates_no_output() {
    for is_saved in [false, true] {
        let (lab, payer) = (Lab::new().await, Payer("on_input", true));
        let Server { manager: first, flaky, ledger } = Server::start(lab.flaky(), "s1", payer).await;
        let mut ann = Guest::new("ann");
        let entered = ann.enter(&first).await;
        first.save_snapshot(&entered.room_id).await.expect("saved");
        let gate = close(if is_saved { &flaky.unregister_gate } else { &flaky.save_gate });
        say(&first, &ann, "take", Value::Null).await;
        assert_eq!(output(&ledger, &mut ann).await.len(), if is_saved { 4 } else { 0 });

        flaky.silent.store(true, Ordering::SeqCst);
        lab.pass(16);
        let Server { manager: second, ledger: second_ledger, .. } = Server::start(lab.flaky(), "s2", payer).await;
        if is_saved {
            eventually("the room has ended", async || record(second.adapter(), &entered.room_id).await.is_none()).await;
        } else {
            eventually("the room is taken over", async || second.room(&entered.room_id).is_some()).await;
            let mut back = ann.again();
            joined(back.reconnect(&second, &entered.session_token).await);
            assert_eq!(back.next_of("$state").await["hooks"], 0);
        }
        gate.add_permits(1);
        assert_eq!(output(&ledger, &mut ann).await, [""; 0]);
        // Requests are the only output stored in the snapshot.
        assert_eq!(output(&second_ledger, &mut ann).await, ["request"][..usize::from(is_saved)]);
    }
}
