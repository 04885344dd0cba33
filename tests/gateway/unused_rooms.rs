//! A room that a join has created is removed unless somebody uses it.

use std::{sync::Arc, time::Duration};

use futures_util::future::join_all;
use roomraft::{
    adapter::Consistency,
    game::{TestGame, hosted},
    model::{Metadata, RoomQuery, RoomType},
    prelude::*,
    room::{Connection, GroupRequest, JoinError, JoinOutcome, JoinRequest, JoinTarget, RoomHooks},
};
use test_support::wait::{until, until_promptly};
use tokio::time::sleep;

use crate::backends::on_every_backend;

#[derive(Default, Serialize, Deserialize)]
struct Club<const SLEEPS: bool>;

impl<const SLEEPS: bool> Room for Club<SLEEPS> {
    type Input = ();
    const CONFIG: RoomConfig = RoomConfig::new().auto_dispose(false).reconnect_grace(Duration::ZERO).spectators(1);
    const SAVING: SaveConfig = if SLEEPS { SaveConfig::new().sleep_after(Duration::ZERO) } else { SaveConfig::new() }
        .snapshot_interval(Duration::ZERO);

    fn on_create(&mut self, ctx: &mut RoomContext, _: Value) -> Result<(), RoomError> {
        if ctx.key().as_deref() == Some("loading") {
            ctx.wait_for(async {}, |_: &mut Self, _, ()| {});
        }
        ctx.save();
        Ok(())
    }

    fn check_join(&self, _: &RoomContext, player: &Player) -> Result<(), RoomError> {
        if player.id().as_str() == "stranger" { Err("members only".into()) } else { Ok(()) }
    }
}

fn id(text: &str) -> RoomId {
    text.parse().expect("a valid id")
}

/// Joins and leaves.
async fn visit(manager: &DistributedRoomManager, name: &str, target: JoinTarget) -> Result<JoinOutcome, JoinError> {
    let (player_id, (connection, _queue)) = (PlayerId::new(name).expect("a valid id"), Connection::new(64));
    let outcome = manager.join(JoinRequest::new(target, player_id.clone(), connection)).await;
    manager.leave(&player_id, "done").await;
    outcome
}

async fn is_refused(manager: &DistributedRoomManager, target: JoinTarget) {
    let outcome = visit(manager, "stranger", target).await;
    assert!(matches!(outcome, Err(JoinError::Refused { .. })), "{outcome:?}");
}

async fn rooms(manager: &DistributedRoomManager) -> Vec<RoomId> {
    let rooms = manager.adapter().rooms(&RoomQuery::default(), Consistency::Linearizable).await.expect("a backend");
    let mut ids: Vec<RoomId> = rooms.into_iter().map(|room| room.room_id).collect();
    ids.sort();
    ids
}

/// Creates named rooms in each way, and returns those that must stay.
async fn named_rooms(manager: &DistributedRoomManager, room_type: &str) -> Vec<RoomId> {
    let [entered, messaged, told, unused] =
        ["entered", "messaged", "told", "unused"].map(|key| id(&format!("{room_type}:{key}")));
    for room_id in [&entered, &told, &unused] {
        is_refused(manager, JoinTarget::Room(room_id.clone())).await;
    }
    visit(manager, "member", JoinTarget::Room(entered.clone())).await.expect("a seat");
    for room_id in [&messaged, &told] {
        manager.send_to_remote_room(room_id, "hello", Value::Null, None).await.expect("it is sent");
    }
    is_refused(manager, JoinTarget::Room(messaged.clone())).await;
    vec![entered, messaged, told]
}

async fn only_unused_rooms_are_removed_after_a_move(adapters: [Arc<dyn DistributedAdapter>; 2]) {
    assert!(join_all(adapters.iter().map(|adapter| adapter.connect())).await.iter().all(Result::is_ok));
    let [first, second] = adapters.map(|adapter| {
        let manager = DistributedRoomManager::new(adapter, ManagerOptions::default());
        manager.define_named("awake", Club::<false>::CONFIG, hosted::<Club<false>>).expect("a valid type");
        manager.define_named("sleepy", Club::<true>::CONFIG, hosted::<Club<true>>).expect("a valid type");
        manager.define("table", Club::<true>::CONFIG, hosted::<Club<true>>).expect("a valid type");
        manager
    });
    first.start().await.expect("the backend is there");
    let mut kept = [named_rooms(&first, "awake").await, named_rooms(&first, "sleepy").await].concat();
    let table = RoomType::new("table").expect("a valid type");
    let (options, metadata) = (Value::Null, Metadata::default());
    is_refused(&first, JoinTarget::Type { room_type: table.clone(), options, metadata: metadata.clone() }).await;
    is_refused(&first, JoinTarget::Private { room_type: table.clone(), options: Value::Null, metadata }).await;
    kept.push(first.create(&table, Value::Null).await.expect("a place").id().clone());
    let group = GroupRequest::new(table, vec!["absent".parse().expect("a valid id")]);
    kept.push(first.reserve(GroupRequest { private: true, hold_ms: 1_000, ..group }).await.expect("a seat").room_id);
    let last = kept.last().expect("a room");
    until_promptly("the start of the group's room", async || first.save_snapshot(last).await).await;
    second.start().await.expect("the backend is there");
    first.stop(true).await.expect("it stops");
    // This room is checked after all others.
    is_refused(&second, JoinTarget::Room(id("awake:last"))).await;
    kept.sort();
    until("the removal", async || match rooms(&second).await {
        left if left == kept => Ok(()),
        left => Err(left),
    })
    .await;
}
on_every_backend!(only_unused_rooms_are_removed_after_a_move);

/// No snapshot shows the use of these rooms.
#[tokio::test(start_paused = true)]
async fn only_unused_rooms_are_removed_after_a_lost_lease() {
    let mut cluster = TestGame::new().named::<Club<false>>("club").start(1).await;
    let manager = cluster.manager(0);
    let kept = named_rooms(&manager, "club").await;
    sleep(Duration::from_millis(500)).await;
    cluster.pause(0, Duration::from_secs(10)).await;
    sleep(Duration::from_secs(30)).await;
    assert_eq!(rooms(&manager).await, kept);
}

#[tokio::test(start_paused = true)]
async fn reservations_spectators_and_loading_delay_the_removal() {
    let cluster = TestGame::new().named::<Club<true>>("club").start(2).await;
    let manager = cluster.manager(0);
    let [held, loading, watched] = ["club:held", "club:loading", "club:watched"].map(id);
    is_refused(&manager, JoinTarget::Room(loading.clone())).await;
    let abandoned = visit(&manager, "member", JoinTarget::Room(held.clone())).await;
    assert!(matches!(abandoned, Ok(JoinOutcome::Redirect(_))), "{abandoned:?}");
    is_refused(&manager, JoinTarget::Room(watched.clone())).await;
    let (fan, (connection, _queue)) = (PlayerId::new("fan").unwrap(), Connection::new(64));
    let request = JoinRequest::new(JoinTarget::Room(watched.clone()), fan.clone(), connection);
    manager.join(JoinRequest { watches: true, ..request }).await.unwrap();
    let all = [held, loading, watched];
    for (gone, seconds) in [10, 40, 20].into_iter().enumerate() {
        sleep(Duration::from_secs(seconds)).await;
        assert_eq!(rooms(&manager).await, all[gone..]);
    }
    manager.room(&all[2]).unwrap().kick(&fan, "over");
    sleep(Duration::from_secs(2)).await;
    assert_eq!(rooms(&manager).await, []);
}

/// Takes two seconds to end, and is locked by a message.
struct SlowToEnd;

#[async_trait::async_trait]
impl RoomHooks for SlowToEnd {
    async fn on_join(&mut self, _: &mut RoomContext, player: &Player) -> Result<(), RoomError> {
        if player.id().as_str() == "stranger" { Err("members only".into()) } else { Ok(()) }
    }

    async fn on_remote_message(
        &mut self,
        ctx: &mut RoomContext,
        _: &str,
        _: Value,
        _: Option<&PlayerId>,
    ) -> Result<(), RoomError> {
        ctx.lock();
        Ok(())
    }

    async fn on_dispose(&mut self, _: &mut RoomContext) -> Result<(), RoomError> {
        sleep(Duration::from_secs(2)).await;
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn message_or_join_during_the_removal_creates_the_room_again() {
    roomraft::internals::do_everything_here();
    let manager = DistributedRoomManager::new(Arc::new(MemoryAdapter::default()), ManagerOptions::default());
    manager.define_named("club", RoomConfig::new(), || SlowToEnd).unwrap();
    manager.start().await.unwrap();
    let both = ["club:joined", "club:told"].map(id);
    for room_id in &both {
        is_refused(&manager, JoinTarget::Room(room_id.clone())).await;
    }
    let former = manager.rooms();
    sleep(Duration::from_secs(4)).await;
    manager.send_to_remote_room(&both[1], "lock", Value::Null, None).await.unwrap();
    visit(&manager, "member", JoinTarget::Room(both[0].clone())).await.unwrap();
    sleep(Duration::from_secs(10)).await;
    assert!(former[0].has_ended() && former[1].has_ended());
    assert_eq!(rooms(&manager).await, both);
    assert!(manager.room(&both[1]).unwrap().is_locked());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn save_of_an_older_release_counts_as_use_on_redis() {
    let redis = test_support::redis::RedisServer::start(&[]);
    let adapter = Arc::new(RedisAdapter::new(RedisOptions::new([redis.url()])).accept_no_aof(true));
    let manager = DistributedRoomManager::new(adapter, ManagerOptions::default());
    manager.define_named("club", Club::<false>::CONFIG, hosted::<Club<false>>).unwrap();
    manager.start().await.unwrap();
    let room_id = id("club:loading");
    is_refused(&manager, JoinTarget::Room(room_id.clone())).await;
    manager.save_snapshot(&room_id).await.unwrap();
    let registry = roomraft::internals::internal_registry(&**manager.adapter()).unwrap();
    let is_unused = async || registry.room_details(&room_id, Consistency::Local).await.unwrap().unwrap().is_unused;
    assert!(is_unused().await);

    let older_save = "redis.call('HSET', redis.call('KEYS', '*room:club:loading')[1], 'snap_by', 'older')";
    std::process::Command::new("redis-cli").args(["-u", &redis.url(), "EVAL", older_save, "0"]).output().unwrap();
    assert!(!is_unused().await);
    let mut snapshot = manager.adapter().load_snapshot(&room_id).await.unwrap().unwrap();
    snapshot.version += 1;
    manager.adapter().save_snapshot(manager.rooms()[0].epoch(), &snapshot).await.unwrap();
    assert!(!is_unused().await);
}
