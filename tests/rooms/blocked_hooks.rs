//! Hooks that block their thread. These tests need real threads and real time.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst},
    },
    time::Duration,
};

use roomraft::{
    game::hosted,
    internals::ProblemKind,
    model::RoomState,
    prelude::*,
    room::{RoomFate, RoomHandle},
};
use tokio::runtime::Runtime;

use crate::fixtures::cluster::{Guest, backend, bare, eventually, joined, record, say};

#[derive(Default)]
struct Latch {
    is_open: AtomicBool,
    blocked: AtomicUsize,
    ticks: AtomicUsize,
}

#[derive(Deserialize)]
enum Input {
    Block,
}

#[derive(Default, Serialize, Deserialize)]
struct Sleeper {
    must_block: bool,
}

impl Room for Sleeper {
    type Input = Input;

    fn on_input(&mut self, _: &mut RoomContext, _: &Player, Input::Block: Input) -> Result<(), RoomError> {
        self.must_block = true;
        Ok(())
    }

    /// Blocks in a tick, because the worker that handles a timer is the one that drives all timers.
    fn on_tick(&mut self, ctx: &mut RoomContext, _: f32) {
        let latch = ctx.shared::<Arc<Latch>>();
        latch.ticks.fetch_add(1, SeqCst);
        if let Some(player) = ctx.players().first().filter(|_| self.must_block) {
            latch.blocked.fetch_add(1, SeqCst);
            player.update_data(|_| {
                while !latch.is_open.load(SeqCst) {
                    std::thread::sleep(Duration::from_millis(20));
                }
            });
            player.send("late", &());
        }
    }
}

/// A server with two threads of its own.
struct Setup {
    manager: DistributedRoomManager,
    room_type: RoomType,
    latch: Arc<Latch>,
    runtime: Option<Runtime>,
}

impl Setup {
    /// Each test needs its own room type, because the process remembers which types are slow.
    async fn new(room_type: &str) -> Self {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().expect("threads");
        let manager = bare(&backend(), "s1", |options| options.migration_timeout = Duration::from_secs(3));
        let (latch, started) = (Arc::new(Latch::default()), manager.clone());
        manager.define(room_type, RoomConfig::new().tick_rate(20), hosted::<Sleeper>).expect("a valid type");
        manager.share(Arc::clone(&latch));
        runtime.spawn(async move { started.start().await }).await.expect("no panic").expect("connected");
        Self { manager, room_type: RoomType::new(room_type).expect("a valid type"), latch, runtime: Some(runtime) }
    }

    async fn room(&self) -> RoomHandle {
        let (manager, room_type) = (self.manager.clone(), self.room_type.clone());
        let runtime = self.runtime.as_ref().expect("it runs");
        let created = runtime.spawn(async move { manager.create(&room_type, Value::Null).await });
        created.await.expect("no panic").expect("capacity")
    }

    async fn blocked_room(&self, player: &str) -> (RoomHandle, Guest) {
        let (room, guest, before) = (self.room().await, Guest::new(player), self.latch.blocked.load(SeqCst));
        joined(guest.join_room(&self.manager, room.id(), None).await);
        room.save().await.expect("saved");
        say(&self.manager, &guest, "block", Value::Null).await;
        eventually("the hook blocks", async || self.latch.blocked.load(SeqCst) > before).await;
        (room, guest)
    }

    async fn assert_parked(&self, room: &RoomHandle) {
        let kept = record(self.manager.adapter(), room.id()).await.expect("it is kept");
        assert_eq!(kept.state, RoomState::Parked);
        assert!(kept.failure.is_some_and(|failure| failure.reason.contains("on_tick has not returned")));
    }
}

impl Drop for Setup {
    fn drop(&mut self) {
        self.latch.is_open.store(true, SeqCst);
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

#[tokio::test]
async fn room_ticks_beside_more_blocked_rooms_than_threads() {
    let setup = Setup::new("many").await;
    setup.room().await;
    for player in ["ann", "bob", "eve"] {
        setup.blocked_room(player).await;
        let before = setup.latch.ticks.load(SeqCst);
        eventually("the other room ticks", async || setup.latch.ticks.load(SeqCst) > before + 15).await;
    }
}

#[tokio::test]
async fn blocked_room_is_named_and_can_be_disposed_of() {
    let setup = Setup::new("disposed").await;
    let (room, mut ann) = setup.blocked_room("ann").await;
    let finding = async || setup.manager.health().await.into_iter().find(|it| it.kind == ProblemKind::BlockedHook);
    eventually("the room and the hook are named", async || {
        finding().await.is_some_and(|it| it.rooms.contains(room.id()) && it.message.contains("on_tick"))
    })
    .await;
    room.dispose("by an operator");
    let (left, saved) = tokio::join!(ann.next_of("$left"), room.save());
    assert_eq!(left["reason"], "by an operator");
    assert!(matches!(saved, Err(RoomError::Ended)), "{saved:?}");
    room.wait_until_ended().await;
    assert_eq!(record(setup.manager.adapter(), room.id()).await, None);
    setup.latch.is_open.store(true, SeqCst);
    eventually("the hook returns", async || finding().await.is_none()).await;
    joined(ann.again().join_room(&setup.manager, setup.room().await.id(), None).await);
    assert_eq!(ann.waiting(), 0, "the late output is dropped");
}

#[tokio::test]
async fn drain_parks_a_blocked_room_and_reports_the_loss() {
    let setup = Setup::new("drained").await;
    let (room, mut ann) = setup.blocked_room("ann").await;
    let report = setup.manager.drain().await;
    assert!(
        matches!(&report.rooms[0].fate, RoomFate::Stayed { reason } if reason.contains("without its last state")),
        "{report:?}"
    );
    assert_eq!(ann.next_of("$left").await["canReconnect"], false);
    setup.manager.stop(true).await.expect("connected");
    setup.assert_parked(&room).await;
}
