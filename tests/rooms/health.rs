//! Every server lists what keeps players from joining, and rooms from being saved or restored.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use roomraft::{
    adapter::{DistributedAdapter, MemoryAdapter, MemoryOptions},
    clock::Clock,
    game::TestGame,
    internals::{HealthFinding, ProblemKind, Sleep, do_everything_here, internal_registry},
    model::{NewRoom, NewServer, RoomEpoch, RoomId, RoomSnapshot, RoomState, RoomTypeSpec, ServerEpoch},
    prelude::{Deserialize, Room, RoomContext, SaveConfig, Serialize},
    room::{DistributedRoomManager, ManagerOptions, RoomConfig},
};
use serde_json::{Value, json};
use test_support::wait::until;
use tokio::time::sleep;

use crate::fixtures::{
    cluster::{Guest, bare, define, probe_type},
    probe::Script,
};

/// A backend on virtual time, and a server without rooms that operators ask.
struct Site {
    clock: Clock,
    backend: Arc<dyn DistributedAdapter>,
    observer: DistributedRoomManager,
}

impl Site {
    async fn new() -> Self {
        // Otherwise heartbeats run on a thread that does not follow virtual time.
        do_everything_here();
        let clock = Clock::runtime();
        let backend: Arc<dyn DistributedAdapter> =
            Arc::new(MemoryAdapter::new(MemoryOptions { clock: clock.clone(), ..MemoryOptions::default() }));
        let observer = bare(&backend, "observer", |options| options.clock = clock.clone());
        observer.start().await.expect("a backend");
        Self { clock, backend, observer }
    }

    async fn host(&self, script: &Script, change: fn(&mut ManagerOptions)) -> DistributedRoomManager {
        let host = bare(&self.backend, "host", |options| {
            options.clock = self.clock.clone();
            change(options);
        });
        define(&host, RoomConfig::default(), script);
        host.start().await.expect("a backend");
        host
    }

    /// Registers a server that runs nothing. Registering it again orphans its rooms.
    async fn register_former_owner(&self) -> ServerEpoch {
        let server = NewServer { capacity: 1000, ..NewServer::new("former".parse().expect("an id"), "former", 1) };
        let server_id = server.server_id.clone();
        ServerEpoch { server_id, epoch: self.backend.register_server(server).await.expect("a backend") }
    }

    async fn saved_rooms(&self, count: usize) -> Vec<RoomEpoch> {
        let (owner, mut rooms) = (self.register_former_owner().await, Vec::new());
        for _ in 0..count {
            let room = NewRoom { state: RoomState::Live, ..NewRoom::new(probe_type(), RoomTypeSpec::default()) };
            let room = self.backend.register_room(&owner, room).await.expect("a place").room_epoch();
            let (room_id, room_type, state, players) = (room.room_id.clone(), probe_type(), json!({}), Vec::new());
            let saved = RoomSnapshot { room_id, room_type, state, players, was_joined: true, version: 1, timestamp: 0 };
            self.backend.save_snapshot(room.epoch, &saved).await.expect("saved");
            rooms.push(room);
        }
        rooms
    }

    async fn orphans(&self, count: usize) -> Vec<RoomId> {
        let rooms = self.saved_rooms(count).await;
        self.register_former_owner().await;
        rooms.into_iter().map(|room| room.room_id).collect()
    }

    async fn kinds(&self) -> Vec<ProblemKind> {
        self.observer.health().await.iter().map(|finding| finding.kind).collect()
    }

    async fn until_shown(&self, kinds: &[ProblemKind]) -> Vec<HealthFinding> {
        until(&format!("{kinds:?}"), async || {
            let findings = self.observer.health().await;
            if findings.iter().map(|finding| &finding.kind).eq(kinds) { Ok(findings) } else { Err(findings) }
        })
        .await
    }
}

#[tokio::test(start_paused = true)]
async fn one_failed_restore_is_a_problem_until_the_room_runs() {
    let (site, script) = (Site::new().await, Script::saving());
    script.fail_restore.store(true, Ordering::SeqCst);
    let _host = site.host(&script, |_| {}).await;
    let rooms = site.orphans(1).await;
    let found = site.until_shown(&[ProblemKind::FailedRoom]).await;
    assert!(found[0].rooms == rooms && found[0].message.contains("failed as told"), "{found:?}");
    script.fail_restore.store(false, Ordering::SeqCst);
    site.backend.retry_room(&rooms[0]).await.unwrap();
    site.until_shown(&[]).await;
}

#[tokio::test(start_paused = true)]
async fn rooms_without_a_place_are_all_counted_and_stay_listed() {
    let site = Site::new().await;
    let host = site.host(&Script::saving(), |options| options.capacity = 1).await;
    let ada = Guest::new("ada");
    ada.enter(&host).await;
    let rooms = site.orphans(300).await;
    sleep(Duration::from_secs(14)).await;
    assert_eq!(site.kinds().await, [ProblemKind::NoCapacity]);
    for _ in 0..60 {
        sleep(Duration::from_secs(1)).await;
        let waiting = site.observer.health().await.pop().unwrap();
        assert_eq!((waiting.kind, waiting.count, &waiting.rooms[..]), (ProblemKind::WaitingRoom, 300, &rooms[..10]));
    }
}

#[tokio::test(start_paused = true)]
async fn timer_is_a_problem_once_it_is_30_s_late() {
    let site = Site::new().await;
    let _host = site.host(&Script::saving(), |options| options.enable_failover = false).await;
    let room = site.saved_rooms(1).await.remove(0);
    internal_registry(&*site.backend)
        .unwrap()
        .put_to_sleep(&room, 1, Sleep::new(Some(site.clock.wall_ms() + 60_000), None))
        .await
        .unwrap();
    sleep(Duration::from_secs(89)).await;
    assert_eq!(site.kinds().await, []);
    sleep(Duration::from_secs(1)).await;
    assert_eq!(site.kinds().await, [ProblemKind::OverdueTimer]);
}

#[tokio::test(start_paused = true)]
async fn hanging_restore_shows_on_other_servers_until_its_server_is_gone() {
    let (site, script) = (Site::new().await, Script::saving());
    script.hang_restore.store(true, Ordering::SeqCst);
    let host = site.host(&script, |_| {}).await;
    let rooms = site.orphans(2).await;
    let found = site.until_shown(&[ProblemKind::SlowStart]).await;
    assert_eq!((found[0].count, found[0].servers.len(), found[0].servers[0].as_str()), (2, 1, "host"));
    assert!(rooms.iter().all(|room| found[0].rooms.contains(room)), "{found:?}");
    assert_eq!(host.health().await, found);
    host.stop(false).await.unwrap();
    sleep(Duration::from_secs(1)).await;
    assert!(!site.kinds().await.contains(&ProblemKind::SlowStart));
}

#[derive(Default, Serialize, Deserialize)]
struct Alarm;

impl Room for Alarm {
    type Input = ();
    const SAVING: SaveConfig = SaveConfig::new().sleep_after(Duration::ZERO);

    fn on_remote_message(&mut self, ctx: &mut RoomContext, name: &str, data: Value) {
        self.on_timer(ctx, name, data);
    }

    fn on_timer(&mut self, ctx: &mut RoomContext, name: &str, _: Value) {
        ctx.set_timer(name, Duration::from_secs(3), &());
    }
}

#[tokio::test(start_paused = true)]
async fn wakes_deployments_and_failovers_are_no_problem() {
    let game = TestGame::new().named::<Alarm>("alarm");
    let mut cluster = game.clone().start(3).await;
    let (observer, mut players) = (cluster.manager(2), Vec::new());
    for number in 0..12 {
        let room_id = RoomId::named("alarm", &number.to_string()).unwrap();
        if number < 6 {
            players.push(cluster.join_room(&format!("player-{number}"), &room_id, Value::Null).await);
        }
        observer.send_to_remote_room(&room_id, "ring", Value::Null, None).await.unwrap();
    }
    let faults = async {
        sleep(Duration::from_secs(5)).await;
        cluster.deploy_game(0, &game).await;
        assert!(!cluster.manager(1).rooms().is_empty());
        cluster.kill(1).await;
    };
    let checks = async {
        for _ in 0..1200 {
            assert_eq!(observer.health().await, []);
            sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::join!(faults, checks);
}
