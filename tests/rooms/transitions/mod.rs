//! Lets each call from outside arrive at each stage of a move, a sleep and a stop, in virtual time.
//!
//! Each request to the registry and each answer takes one [`STAGE`], and the calls arrive halfway through each.
//!
//! - Only the owner runs hooks, and no change of a hook is lost.
//! - No hook runs twice, and `on_dispose` runs only if the room is removed.
//! - A call that reports success has taken effect. So has a kick or an end of which a player is told.
//! - Requests and exports always succeed.

mod duel;

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use parking_lot::Mutex;
use roomraft::{
    game,
    internals::exported_state,
    model::RoomEpoch,
    prelude::*,
    room::{JoinOutcome, RoomHandle, RoomOrder},
};
use tokio::time::{Instant, sleep};

use self::duel::{Duel, FORFEIT, Host, Journal, SLEEP_AFTER};
use crate::fixtures::{
    cluster::{Guest, bare, joined, record},
    virtual_cluster::VirtualCluster,
};

const STAGE: Duration = Duration::from_millis(10);
const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Transition {
    Move,
    /// The target cannot restore the room, and gives it back.
    FailedMove,
    Sleep,
    StopWithMove,
    /// The next server starts after the stop.
    StopWithParking,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Call {
    Kick(&'static str),
    Lock,
    Dispose,
    Export,
    Save,
    Input,
    Message,
    Request,
    Join,
}

const CALLS: [Call; 10] = [
    Call::Kick("rude"),
    Call::Kick(FORFEIT),
    Call::Lock,
    Call::Dispose,
    Call::Export,
    Call::Save,
    Call::Input,
    Call::Message,
    Call::Request,
    Call::Join,
];

struct Scene {
    transition: Transition,
    backend: Arc<dyn DistributedAdapter>,
    journal: Arc<Mutex<Journal>>,
    owner: DistributedRoomManager,
    next: DistributedRoomManager,
    /// Takes no rooms, and reaches the registry without delay.
    caller: DistributedRoomManager,
    room: RoomHandle,
    ada: Guest,
    newcomer: Guest,
}

impl Scene {
    async fn new(transition: Transition) -> Self {
        Self::on(VirtualCluster::new(3, TIMEOUT).await, transition).await
    }

    async fn on(cluster: VirtualCluster, transition: Transition) -> Self {
        let journal = Arc::default();
        let [owner, next, caller] = [(0, 10), (1, 10), (2, 0)].map(|(node, capacity)| {
            let adapter: Arc<dyn DistributedAdapter> = cluster.handles[node].clone();
            let manager = bare(&adapter, &format!("s{node}"), |options| {
                options.clock = cluster.clock.clone();
                options.capacity = capacity;
            });
            game::define::<Duel>(&manager, "duel").expect("a valid type");
            manager.share(Host {
                server_id: manager.options().server_id.clone(),
                can_restore: node == 0 || transition != Transition::FailedMove,
                backend: Arc::clone(&cluster.backend),
                journal: Arc::clone(&journal),
            });
            manager
        });
        owner.start().await.expect("a backend");
        caller.start().await.expect("a backend");
        if transition != Transition::StopWithParking {
            next.start().await.expect("a backend");
        }
        let room = owner.create(&"duel".parse().expect("a valid type"), Value::Null).await.expect("capacity");
        let ada = Guest::new("ada");
        joined(ada.join_room(&owner, room.id(), None).await);
        if transition == Transition::Sleep {
            owner.leave(&ada.id, "done").await;
        }
        sleep(SLEEP_AFTER.saturating_sub(STAGE)).await;
        for handle in &cluster.handles[..2] {
            handle.latency.set(STAGE).expect("the first latency");
        }
        let newcomer = Guest::new("bob");
        Self { transition, backend: cluster.backend, journal, owner, next, caller, room, ada, newcomer }
    }

    /// A call may make the transition fail, so its result does not count.
    async fn run_transition(&self) {
        sleep(STAGE).await;
        match self.transition {
            Transition::Move | Transition::FailedMove => {
                _ = self.owner.migrate_room(self.room.id(), &self.next.options().server_id).await;
            }
            Transition::Sleep => _ = tokio::time::timeout(SLEEP_AFTER, self.room.wait_until_ended()).await,
            Transition::StopWithMove | Transition::StopWithParking => _ = self.owner.stop(true).await,
        }
        if self.transition == Transition::StopWithParking {
            self.next.start().await.expect("a backend");
        }
    }

    /// Returns whether the call reports that it has taken effect.
    async fn make(&self, call: Call) -> bool {
        let id = self.room.id();
        let hooks = json!(self.journal.lock().hooks);
        match call {
            Call::Kick(reason) => matches!(self.caller.kick(&self.ada.id, reason).await, Ok(Some(_))),
            Call::Lock => self.caller.order(id, &RoomOrder::Lock).await.is_ok(),
            Call::Dispose => self.caller.order(id, &RoomOrder::Dispose { reason: "closed".to_owned() }).await.is_ok(),
            Call::Export => {
                let exported = exported_state(&self.caller, id).await;
                let is_current = exported.as_ref().is_ok_and(|saved| saved["state"]["hooks"] == hooks);
                self.require(is_current, &format!("an export has the current state, not {exported:?}"))
            }
            Call::Save => {
                let is_reported = self.room.save().await.is_ok();
                let snapshot = self.backend.load_snapshot(id).await.expect("a backend");
                let is_stored = snapshot.is_some_and(|snapshot| snapshot.state["state"]["hooks"] == hooks);
                is_reported && self.require(is_stored, "a reported save is stored")
            }
            Call::Input => self.owner.handle_message(&self.ada.id, "strike", Value::Null).await.is_ok(),
            Call::Message => self.caller.adapter().send_to_room(id, "hello", Value::Null, None).await.is_ok(),
            Call::Request => self.require(self.ask("request").await.is_some(), "a request is answered"),
            Call::Join => match self.newcomer.join_room(&self.owner, id, None).await {
                Ok(JoinOutcome::Redirect(to)) => {
                    matches!(self.newcomer.join_room(&self.next, id, to.reservation).await, Ok(JoinOutcome::Joined(_)))
                }
                outcome => outcome.is_ok(),
            },
        }
    }

    async fn ask(&self, request_type: &str) -> Option<bool> {
        self.caller.request(self.room.id().as_str(), request_type, &Value::Null, TIMEOUT).await.ok()
    }

    async fn check(&mut self, call: Call, is_reported: bool) {
        let record = record(&self.backend, self.room.id()).await;
        if let Some(record) = &record {
            self.require(self.ask("check").await == Some(record.is_locked), "the room answers, and knows its lock");
        }
        let is_dismissed = self.ada.is_dismissed();
        let hooks = self.journal.lock().hooks.clone();
        let count = |name: &str| hooks.iter().filter(|hook| *hook == name).count();
        self.require(hooks.iter().all(|hook| count(hook) == 1), "no hook runs twice");
        self.require(count("dispose") == 0 || record.is_none(), "`on_dispose` ends the room");
        self.require(record.is_some() || matches!(call, Call::Dispose | Call::Kick(FORFEIT)), "the room goes on");
        self.require(!is_dismissed || count("leave ada") == 1, "a dismissed player has left");
        let has_effect = match call {
            Call::Kick(_) => count("leave ada") == 1,
            Call::Lock => record.is_some_and(|record| record.is_locked),
            Call::Dispose => record.is_none(),
            Call::Request => count("request") == 1,
            Call::Join => count("join bob") == 1,
            Call::Message if self.transition == Transition::Sleep => count("message") == 1,
            // These arrive at most once, or were checked when they returned.
            Call::Message | Call::Input | Call::Export | Call::Save => true,
        };
        self.require(has_effect || !is_reported, "a reported success has taken effect");
    }

    fn require(&self, holds: bool, rule: &str) -> bool {
        if !holds {
            self.journal.lock().faults.push(format!("broken: {rule}"));
        }
        holds
    }
}

/// Each scene has a runtime of its own, which ends its servers.
fn in_virtual_time<T>(scene: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .expect("a runtime")
        .block_on(scene)
}

fn assert_rules_hold_during(transition: Transition) {
    let length = in_virtual_time(async {
        let scene = Scene::new(transition).await;
        let began = Instant::now();
        scene.run_transition().await;
        assert_eq!(scene.room.has_ended(), transition != Transition::FailedMove);
        began.elapsed()
    });
    assert!(length >= 5 * STAGE, "{length:?} has no stages");
    let mut failures = Vec::new();
    for delay in (0..).map(|stage| STAGE * stage + STAGE / 2).take_while(|delay| *delay < length + 2 * STAGE) {
        for call in CALLS {
            let Journal { hooks, faults } = in_virtual_time(play(transition, call, delay));
            if !faults.is_empty() {
                failures.push(format!("{call:?} after {delay:?}: {faults:?}, with the hooks {hooks:?}"));
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

async fn play(transition: Transition, call: Call, delay: Duration) -> Journal {
    let mut scene = Scene::new(transition).await;
    let late_call = async {
        sleep(delay).await;
        scene.make(call).await
    };
    let ((), is_reported) = tokio::join!(scene.run_transition(), late_call);
    sleep(2 * SLEEP_AFTER).await;
    scene.check(call, is_reported).await;
    std::mem::take(&mut scene.journal.lock())
}

#[test]
fn rules_hold_during_a_move() {
    assert_rules_hold_during(Transition::Move);
}

#[test]
fn rules_hold_during_a_move_that_fails() {
    assert_rules_hold_during(Transition::FailedMove);
}

#[test]
fn rules_hold_during_a_sleep() {
    assert_rules_hold_during(Transition::Sleep);
}

#[test]
fn rules_hold_during_a_stop_that_moves() {
    assert_rules_hold_during(Transition::StopWithMove);
}

#[test]
fn rules_hold_during_a_stop_that_parks() {
    assert_rules_hold_during(Transition::StopWithParking);
}

/// Removes the room from the registry while its owner's write is on the way, and only the answer tells it of the loss.
async fn hooks_after_a_loss_during(write: impl AsyncFnOnce(&Scene), delay: Duration) -> Vec<String> {
    let cluster = VirtualCluster::new(3, TIMEOUT).await;
    cluster.handles[0].deaf.store(true, Ordering::SeqCst);
    let scene = Scene::on(cluster, Transition::StopWithParking).await;
    let lose = async {
        sleep(delay).await;
        scene.room.kick(&scene.ada.id, FORFEIT);
        let room = RoomEpoch { room_id: scene.room.id().clone(), epoch: scene.room.epoch() };
        scene.backend.unregister_room(&room, "it has ended elsewhere").await.expect("still this epoch");
    };
    tokio::join!(write(&scene), lose);
    scene.room.wait_until_ended().await;
    std::mem::take(&mut scene.journal.lock().hooks)
}

#[tokio::test(start_paused = true)]
async fn kick_that_waits_for_a_save_is_dropped_if_the_room_is_lost() {
    let save = async |scene: &Scene| assert!(scene.room.save().await.is_err());
    assert_eq!(hooks_after_a_loss_during(save, STAGE / 2).await, ["join ada"]);
}

#[tokio::test(start_paused = true)]
async fn stop_runs_no_last_hooks_of_a_room_that_has_ended_elsewhere() {
    // The stop first announces its drain and lists the servers.
    let stop = async |scene: &Scene| _ = scene.owner.stop(true).await;
    assert_eq!(hooks_after_a_loss_during(stop, 4 * STAGE + STAGE / 2).await, ["join ada"]);
}
