//! Redis loses data: servers report it, and store their running rooms again.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use roomraft::{
    adapter::Consistency,
    internals::{ProblemKind, raise_shards},
    model::{PlayerId, RoomEpoch, RoomId},
    redis::{RedisAdapter, RedisOptions},
    room::{
        Connection, DistributedRoomManager, JoinRequest, JoinTarget, ManagerOptions, RoomConfig, RoomContext,
        RoomError, RoomHandle, RoomHooks, SaveConfig,
    },
};
use serde_json::{Value, json};
use test_support::{
    redis::{RedisCluster, RedisServer},
    wait::{DEADLINE, until},
};
use tokio::sync::Notify;

use crate::{
    growth::guilds::{Host, options},
    handles::until_probed,
};

/// Counts its starts.
struct Guild {
    starts: u64,
}

#[async_trait]
impl RoomHooks for Guild {
    fn saving(&self) -> SaveConfig {
        SaveConfig::new().sleep_after(Duration::from_millis(1))
    }

    fn save(&self) -> Option<Value> {
        Some(json!(self.starts))
    }

    async fn restore(&mut self, _: &mut RoomContext, state: Value) -> Result<(), RoomError> {
        self.starts = state.as_u64().unwrap() + 1;
        Ok(())
    }
}

/// Announces its restore, which never ends.
struct Stuck(Arc<Notify>);

#[async_trait]
impl RoomHooks for Stuck {
    async fn restore(&mut self, _: &mut RoomContext, _: Value) -> Result<(), RoomError> {
        self.0.notify_one();
        std::future::pending().await
    }
}

async fn manager(urls: Vec<String>) -> DistributedRoomManager {
    let adapter = Arc::new(RedisAdapter::new(RedisOptions::new(urls)).accept_no_aof(true));
    let manager = DistributedRoomManager::new(adapter, ManagerOptions::default());
    manager.define_named("guild", RoomConfig::new(), || Guild { starts: 1 }).unwrap();
    manager.start().await.expect("registered");
    manager
}

fn guild() -> RoomId {
    RoomId::named("guild", "red").unwrap()
}

/// Joins the guild, and saves it.
async fn enter(manager: &DistributedRoomManager) -> RoomHandle {
    let (connection, mut queue) = Connection::new(64);
    tokio::spawn(async move { while queue.recv().await.is_some() {} });
    let request = JoinRequest::new(JoinTarget::Room(guild()), "ada".parse().unwrap(), connection);
    manager.join(request).await.expect("a seat");
    manager.save_snapshot(&guild()).await.expect("saved");
    manager.room(&guild()).expect("it runs")
}

/// Waits until `former` runs again with its player's seat, and returns its state.
async fn restarted(manager: &DistributedRoomManager, former: &RoomHandle) -> Value {
    let next = async || manager.room(&guild()).filter(|room| room.epoch() > former.epoch()).ok_or("no new run");
    until("the restart", next).await.save().await.expect("saved");
    assert_eq!(manager.adapter().players(&guild()).await.expect("an answer"), ["ada".parse::<PlayerId>().unwrap()]);
    assert!(reports_loss(manager).await);
    manager.adapter().load_snapshot(&guild()).await.expect("an answer").expect("a snapshot").state
}

async fn reports_loss(manager: &DistributedRoomManager) -> bool {
    manager.health().await.iter().any(|finding| finding.kind == ProblemKind::LostData)
}

async fn until_ended(room: &RoomHandle) {
    tokio::time::timeout(DEADLINE, room.wait_until_ended()).await.expect("the room ends");
}

async fn put_to_sleep(manager: &DistributedRoomManager) {
    let room = enter(manager).await;
    manager.leave(&"ada".parse().unwrap(), "it is late").await;
    until_ended(&room).await;
}

fn key(name: &str) -> String {
    format!("dist:{{guild$named$single$private#0}}:{name}:{}", guild())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn room_that_woke_since_the_dump_keeps_its_saves() {
    let mut redis = RedisServer::start(&[]);
    let manager = manager(vec![redis.url()]).await;
    put_to_sleep(&manager).await;
    redis.cli(&["save"]);
    let room = enter(&manager).await;
    assert!(!reports_loss(&manager).await);
    redis.kill();
    redis.restart();
    assert_eq!(restarted(&manager, &room).await, 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn unfinished_restore_is_not_stored_over_its_origin() {
    let mut redis = RedisServer::start(&[]);
    let first = manager(vec![redis.url()]).await;
    put_to_sleep(&first).await;
    first.stop(false).await.expect("stopped");
    let adapter = Arc::new(RedisAdapter::new(RedisOptions::new([redis.url()])).accept_no_aof(true));
    let (manager, began) = (DistributedRoomManager::new(adapter, ManagerOptions::default()), Arc::new(Notify::new()));
    let announces = Arc::clone(&began);
    manager.define_named("guild", RoomConfig::new(), move || Stuck(Arc::clone(&announces))).unwrap();
    manager.start().await.expect("registered");
    let record = async || manager.adapter().room(&guild(), Consistency::Linearizable).await.expect("an answer");
    let (in_the_dump, room_id) = (record().await, guild());
    redis.cli(&["save"]);
    let (restored, ()) = tokio::join!(manager.restore_from_snapshot(&room_id), async {
        began.notified().await;
        redis.kill();
        redis.restart();
    });
    assert!(restored.is_err());
    assert_eq!(record().await, in_the_dump);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn room_survives_the_flush_of_its_master() {
    let redis = RedisCluster::start();
    redis.never_fails_over();
    let (manager, master) = (manager(redis.urls()).await, &redis.servers[redis.owner(&key("room"))]);
    let room = enter(&manager).await;
    until_probed(master).await;
    master.cli(&["flushall"]);
    assert_eq!(restarted(&manager, &room).await, 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn room_in_its_former_home_survives_the_flush_of_that_master() {
    let redis = RedisCluster::start();
    redis.never_fails_over();
    let (manager, former) = (manager(redis.urls()).await, redis.owner(&key("room")));
    let room = enter(&manager).await;
    raise_shards(RedisOptions::new(redis.urls()), 2, &|_| {}).await.unwrap();
    until_probed(&redis.servers[former]).await;
    redis.servers[former].cli(&["flushall"]);
    assert_eq!(restarted(&manager, &room).await, 2);
    assert_eq!(redis.servers[former].cli(&["keys", "*}:room:*"]).trim(), "", "its home is on another master");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn timers_of_an_older_dump_wait_for_recoveries() {
    let mut redis = RedisServer::start(&[]);
    let host = Host::start("a", options(&redis)).await;
    host.create_sleeping(1).await;
    redis.cli(&["save"]);
    let wake = async || host.wake_by_timer(1).await.pop().ok_or("it sleeps");
    until("the first wake", wake).await;
    redis.kill();
    redis.restart();
    assert!(wake().await.is_err());
    until("the second wake", wake).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn loss_of_sleeping_rooms_is_reported() {
    let mut redis = RedisServer::start(&[]);
    let manager = manager(vec![redis.url()]).await;
    redis.cli(&["save"]);
    put_to_sleep(&manager).await;
    until_probed(&redis).await;
    redis.kill();
    redis.restart();
    until("the report", async || reports_loss(&manager).await.then_some(()).ok_or("healthy")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn removed_room_is_not_recovered() {
    let redis = RedisServer::start(&[]);
    let manager = manager(vec![redis.url()]).await;
    let room = enter(&manager).await;
    let owned = RoomEpoch { room_id: guild(), epoch: room.epoch() };
    manager.adapter().unregister_room(&owned, "it is over").await.expect("removed");
    until_ended(&room).await;
    assert_eq!(manager.adapter().room(&guild(), Consistency::Linearizable).await.expect("an answer"), None);
    assert!(!reports_loss(&manager).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn recovery_leaves_a_newer_owner_alone() {
    let redis = RedisServer::start(&[]);
    let manager = manager(vec![redis.url()]).await;
    let room = enter(&manager).await;
    until_probed(&redis).await;
    // Redis loses the save, and another server claims the room at once.
    let script = "redis.call('del', unpack(redis.call('keys', '*:probe:*'))) \
                  redis.call('del', unpack(redis.call('keys', '*:of:*'))) \
                  redis.call('hset', ARGV[1], 'owner', 'other', 'epoch', ARGV[2], 'snap', '0')";
    redis.cli(&["eval", script, "0", &key("room"), &(room.epoch().0 + 1).to_string()]);
    until_ended(&room).await;
    assert!(reports_loss(&manager).await);
    assert_eq!(redis.cli(&["hmget", &key("room"), "owner", "snap"]), "other\n0\n");
}
