//! No hook starts while the server's lease is expired, regardless of what the room was waiting for.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use roomraft::{adapter::DistributedAdapter, clock::Clock, room::DistributedRoomManager};
use serde_json::json;
use tokio::sync::Semaphore;

use crate::fixtures::{
    cluster::{Guest, bare, define, eventually, flaky_backend, say, seats, serving},
    flaky::Flaky,
    probe::Script,
};

struct Server {
    manager: DistributedRoomManager,
    flaky: Arc<Flaky>,
    clock: Clock,
    script: Script,
    /// Each permit unblocks one waiting hook.
    gate: Arc<Semaphore>,
}

impl Server {
    async fn start(flaky: Arc<Flaky>) -> Self {
        let clock = Clock::manual(1_000_000);
        let manager = bare(&(Arc::clone(&flaky) as Arc<dyn DistributedAdapter>), "s1", |options| {
            options.clock = clock.clone();
            options.heartbeat_interval = Duration::from_millis(10);
            options.migration_timeout = Duration::from_hours(1);
        });
        let (mut script, gate) = Script::gated();
        script.saves = true;
        define(&manager, seats(4), &script);
        manager.start().await.expect("the backend is there");
        Self { manager, flaky, clock, script, gate }
    }

    async fn with_player() -> (Self, Guest) {
        let (server, ann) = (Self::start(Arc::default()).await, Guest::new("ann"));
        server.gate.add_permits(1);
        ann.enter(&server.manager).await;
        (server, ann)
    }

    /// Expires the lease, opens `gate`, and asserts that no hook starts.
    async fn lose_lease(&self, gate: &Semaphore) {
        self.flaky.silent.store(true, Ordering::SeqCst);
        self.clock.advance(Duration::from_secs(15));
        let before = self.script.journal();
        gate.add_permits(1);
        // The rooms run on this thread, so yield to give them a chance to start a hook.
        for _ in 0..1_000 {
            tokio::task::yield_now().await;
        }
        assert_eq!(self.script.journal(), before, "another server may have the room by now");
    }

    /// Expires the lease while a hook is blocked, then lets the hook continue and perform `action`.
    async fn lose_lease_before(&self, player: &Guest, action: &str) {
        say(&self.manager, player, "wait, then", json!(action)).await;
        self.await_hook("waiting").await;
        self.lose_lease(&self.gate).await;
    }

    fn resume_heartbeats(&self) {
        self.flaky.silent.store(false, Ordering::SeqCst);
    }

    async fn await_hook(&self, line: &str) {
        eventually(line, async || self.script.count(line) == 1).await;
    }
}

#[tokio::test]
async fn restore_waits_for_lease_renewal() {
    let (backend, flaky) = flaky_backend();
    let former = serving(&backend, "s0", seats(4), &Script::saving()).await;
    Guest::new("ann").enter(&former).await;
    former.stop(true).await.expect("its room is parked");
    flaky.load_gate.set(Semaphore::new(0)).expect("not set before");
    let server = Server::start(flaky).await;
    eventually("the snapshot is read", async || server.flaky.loaded.load(Ordering::SeqCst) > 0).await;
    server.lose_lease(server.flaky.load_gate.get().expect("it was set")).await;
    server.resume_heartbeats();
    server.await_hook(r#"restore {"written":null} with 1 players"#).await;
}

#[tokio::test]
async fn the_leave_hook_waits_for_lease_renewal() {
    let (server, ann) = Server::with_player().await;
    server.lose_lease_before(&ann, "quit").await;
    server.resume_heartbeats();
    server.await_hook("leave ann of its own").await;
}

#[tokio::test]
async fn the_dispose_hook_waits_for_lease_renewal() {
    let (server, mut ann) = Server::with_player().await;
    server.lose_lease_before(&ann, "dispose").await;
    server.resume_heartbeats();
    server.await_hook("dispose").await;
    assert_eq!(ann.next_of("done").await, "dispose", "the last message of a match is often its result");
}

#[tokio::test]
async fn no_hooks_run_after_ownership_is_lost() {
    let (server, ann) = Server::with_player().await;
    server.lose_lease_before(&ann, "dispose").await;
    let before = server.script.journal();
    server.flaky.short_leases.store(1, Ordering::SeqCst);
    server.resume_heartbeats();
    eventually("the room is gone", async || server.manager.rooms().is_empty()).await;
    assert_eq!(server.script.journal(), before);
}

#[tokio::test]
async fn stopping_with_an_expired_lease_does_not_dispose_of_rooms() {
    let (server, _ann) = Server::with_player().await;
    server.lose_lease(&server.gate).await;
    server.clock.advance(Duration::from_mins(1));
    let stopped = tokio::time::timeout(Duration::from_secs(20), server.manager.stop(false));
    stopped.await.expect("it does not wait for the rooms").expect_err("the cluster does not answer");
    assert_eq!(server.script.count("dispose"), 0);
}
