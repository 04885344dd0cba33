//! The saves before a stop, on a slow link and in virtual time. Of two voters, the first has no rooms.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use roomraft::{
    internals::{ProblemKind, unsaved_rooms},
    model::RoomId,
    room::DistributedRoomManager,
};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::fixtures::{
    cluster::{Guest, eventually, joined, probe_type, say},
    slow_link::SlowLink,
    virtual_cluster::VirtualCluster,
};

const SECOND: Duration = Duration::from_secs(1);

struct Worlds {
    cluster: VirtualCluster,
    voter: DistributedRoomManager,
    host: DistributedRoomManager,
    rooms: Vec<(RoomId, Guest)>,
}

impl Worlds {
    async fn changed(count: usize, bytes: usize) -> Self {
        let cluster = VirtualCluster::new(2, SECOND).await;
        cluster.form_group();
        let (voter, host) = (cluster.start_with(0, |options| options.capacity = 0).await, cluster.start(1).await);
        let mut rooms = Vec::new();
        for number in 0..count {
            let room = host.create(&probe_type(), Value::Null).await.expect("capacity");
            let guest = Guest::new(&format!("p{number}"));
            joined(guest.join_room(&host, room.id(), None).await);
            say(&host, &guest, "write", json!("x".repeat(bytes))).await;
            rooms.push((room.id().clone(), guest));
        }
        Self { cluster, voter, host, rooms }
    }

    fn slow_down(&self, time_for_snapshot: Duration) -> &Arc<SlowLink> {
        self.cluster.handles[1].link.get_or_init(|| SlowLink::new(time_for_snapshot))
    }

    async fn assert_saved(&self) {
        for (room, _) in &self.rooms {
            let saved = self.cluster.backend.load_snapshot(room).await.expect("an answer");
            assert!(saved.is_some_and(|saved| saved.state["written"].is_string()), "{room}");
        }
        assert_eq!(unsaved_rooms(&self.host), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn stop_waits_for_slow_saves_and_each_is_sent_once() {
    // Except in the first case, calls time out while they wait in the link.
    for (time, stops_host) in [(SECOND / 10, false), (SECOND, false), (SECOND * 7, false), (SECOND, true)] {
        let worlds = Worlds::changed(40, 50_000).await;
        let link = worlds.slow_down(time);
        if stops_host { &worlds.host } else { &worlds.voter }.stop(true).await.expect("a stop");
        worlds.assert_saved().await;
        assert_eq!(link.snapshots.load(Ordering::SeqCst), 40);
    }
}

#[tokio::test(start_paused = true)]
async fn stop_between_a_panic_and_the_restart_saves_the_state_from_before_the_panic() {
    let worlds = Worlds::changed(1, 10).await;
    let ((room, guest), handle) = (&worlds.rooms[0], &worlds.cluster.handles[1]);
    let saved = async || worlds.cluster.backend.load_snapshot(room).await.expect("an answer");
    say(&worlds.host, guest, "save", Value::Null).await;
    eventually("a snapshot", async || saved().await.is_some()).await;
    handle.latency.set(SECOND / 100).expect("the first latency");
    // The restart has to wait for the registry.
    handle.unavailable.store(true, Ordering::SeqCst);
    say(&worlds.host, guest, "write", json!("last")).await;
    drop(worlds.host.handle_message(&guest.id, "panic", Value::Null).await);
    eventually("its task ends", async || worlds.host.room(room).is_none()).await;
    handle.unavailable.store(false, Ordering::SeqCst);
    worlds.host.stop(true).await.expect("a stop");
    assert_eq!(saved().await.expect("a snapshot").state["written"], "last");
}

#[tokio::test(start_paused = true)]
async fn failed_save_is_repeated() {
    let worlds = Worlds::changed(3, 10).await;
    let handle = Arc::clone(&worlds.cluster.handles[1]);
    handle.unavailable.store(true, Ordering::SeqCst);
    tokio::spawn(async move {
        sleep(SECOND * 3).await;
        handle.unavailable.store(false, Ordering::SeqCst);
    });
    worlds.voter.stop(true).await.expect("a stop");
    worlds.assert_saved().await;
}

#[tokio::test(start_paused = true)]
async fn stop_gives_up_without_progress_and_the_rooms_are_reported() {
    let (worlds, began) = (Worlds::changed(40, 50_000).await, Instant::now());
    let link = worlds.slow_down(Duration::from_hours(1));
    worlds.voter.stop(true).await.expect("a stop");
    assert_eq!(began.elapsed().as_secs(), 10);
    assert_eq!(link.snapshots.load(Ordering::SeqCst), 32, "1.5 MiB are in flight");
    worlds.cluster.handles[1].silent.store(true, Ordering::SeqCst);
    eventually("all are listed", async || {
        worlds.host.health().await.iter().any(|found| found.kind == ProblemKind::UnsavedRoom && found.count == 40)
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn room_that_can_never_be_saved_delays_no_stop() {
    let (worlds, began) = (Worlds::changed(1, 9_000_000).await, Instant::now());
    worlds.voter.stop(true).await.expect("a stop");
    assert!(began.elapsed() < SECOND);
    assert_eq!(unsaved_rooms(&worlds.host), 1);
}
