//! One room that outlives its servers, and that is saved only when a test says so.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use roomraft::{
    adapter::DistributedAdapter,
    model::RoomId,
    room::{DistributedRoomManager, JoinError, JoinOutcome, RoomConfig, RoomHandle},
};
use serde_json::Value;
use tokio::{sync::Semaphore, time::sleep};

use crate::fixtures::{
    cluster::{Guest, eventually, joined, probe_type, record, say, seats, serving},
    flaky::Flaky,
    lab::Lab,
    probe::Script,
};

pub(super) struct Table {
    pub(super) lab: Lab,
    pub(super) flaky: Arc<Flaky>,
    pub(super) manager: DistributedRoomManager,
    pub(super) script: Script,
    pub(super) room_id: RoomId,
    servers: usize,
}

pub(super) struct Member {
    pub(super) guest: Guest,
    token: String,
}

async fn server(flaky: &Arc<Flaky>, number: usize, max_players: u32, script: &Script) -> DistributedRoomManager {
    let config = RoomConfig { reconnect_grace: Duration::from_hours(1), auto_dispose: false, ..seats(max_players) };
    serving(&(Arc::clone(flaky) as _), &format!("s{number}"), config, script).await
}

impl Table {
    pub(super) async fn new(max_players: u32) -> Self {
        let lab = Lab::new().await;
        let flaky = lab.flaky();
        let script = Script::saving();
        let manager = server(&flaky, 0, max_players, &script).await;
        let room = manager.create(&probe_type(), Value::Null).await.expect("a room");
        room.save().await.expect("saved");
        Self { lab, flaky, manager, script, room_id: room.id().clone(), servers: 1 }
    }

    pub(super) fn room(&self) -> RoomHandle {
        self.manager.room(&self.room_id).expect("it runs")
    }

    pub(super) fn players(&self) -> Vec<String> {
        self.room().players().iter().map(|player| player.id().to_string()).collect()
    }

    pub(super) async fn join(&self, name: &str) -> Result<Member, JoinError> {
        let guest = Guest::new(name);
        let JoinOutcome::Joined(seat) = guest.join_room(&self.manager, &self.room_id, None).await? else {
            panic!("a redirect")
        };
        Ok(Member { guest, token: seat.session_token })
    }

    pub(super) async fn come_back(&self, member: &mut Member) {
        member.guest = member.guest.again();
        member.token = joined(member.guest.reconnect(&self.manager, &member.token).await).session_token;
    }

    pub(super) async fn leave(&self, member: Member) {
        self.manager.leave(&member.guest.id, "left").await;
        self.until_seatless(member.guest.id.as_str()).await;
    }

    async fn until_seatless(&self, name: &str) {
        let seated = async || self.lab.backend().players(&self.room_id).await.expect("a list");
        eventually("the seat is free", async || seated().await.iter().all(|id| id.as_str() != name)).await;
    }

    pub(super) async fn save(&self) {
        self.room().save().await.expect("saved");
    }

    /// Kills the server, and starts one whose rooms have so many seats.
    pub(super) async fn crash(&mut self, max_players: u32) {
        self.lab.crash(&(Arc::clone(&self.flaky) as Arc<dyn DistributedAdapter>)).await;
        self.flaky = self.lab.flaky();
        self.servers += 1;
        let restores = self.restores();
        self.manager = server(&self.flaky, self.servers, max_players, &self.script).await;
        self.until_restored(restores).await;
    }

    pub(super) async fn panic(&self, by: &Member) {
        let restores = self.restores();
        say(&self.manager, &by.guest, "panic", Value::Null).await;
        self.until_restored(restores).await;
    }

    /// Joins a player, and calls `fault` between the grant of its seat and its arrival at the room.
    pub(super) async fn join_with_fault(&self, name: &str, fault: impl FnOnce()) -> Result<Member, JoinError> {
        let held = self.flaky.grant_gate.get_or_init(|| Semaphore::new(1)).acquire().await;
        let interfere = async {
            // Time is paused, so this ends once the join waits.
            sleep(Duration::from_millis(1)).await;
            fault();
            drop(held);
        };
        tokio::join!(self.join(name), interfere).0
    }

    pub(super) async fn join_while_reads_fail(&self, name: &str) -> Result<Member, JoinError> {
        let outcome = self.join_with_fault(name, || self.flaky.failed_reads.store(usize::MAX, Ordering::SeqCst)).await;
        self.flaky.failed_reads.store(0, Ordering::SeqCst);
        if outcome.is_err() {
            self.until_seatless(name).await;
        }
        outcome
    }

    fn restores(&self) -> usize {
        self.script.journal().iter().filter(|line| line.starts_with("restore ")).count()
    }

    async fn until_restored(&self, before: usize) {
        let is_live = async || record(&self.lab.backend(), &self.room_id).await.expect("a room").failure.is_none();
        eventually("the restore", async || self.restores() > before && is_live().await).await;
    }
}
