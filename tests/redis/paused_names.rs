//! A master whose writes are paused still gives the keys of room ids, so it costs no room of another master.

use std::{sync::Arc, time::Duration};

use roomraft::{adapter::Consistency, game, prelude::*, room::GroupRequest};
use test_support::{redis::RedisCluster, wait::DEADLINE};

#[derive(Default, Serialize, Deserialize)]
struct Purse {
    coins: u32,
}

impl Room for Purse {
    type Input = ();

    fn on_remote_request(&mut self, _: &mut RoomContext, _: RoomRequest) -> Result<Value, RoomError> {
        self.coins += 1;
        Ok(self.coins.into())
    }
}

/// The types of a game, chosen by the masters that have their keys.
struct Game {
    redis: RedisCluster,
    paused: usize,
    /// Its shard is on the paused master. The others have their shards elsewhere.
    stalled: String,
    private: String,
    named: String,
    single: String,
}

fn first_name(stem: &str, is_wanted: impl Fn(&str) -> bool) -> String {
    (0..100).map(|number| format!("{stem}{number}")).find(|name| is_wanted(name)).unwrap()
}

impl Game {
    fn new() -> Self {
        let redis = RedisCluster::start();
        redis.never_fails_over();
        let shard = |name: &str, kind: &str| redis.owner(&format!("{{{name}{kind}#0}}"));
        let stalled = first_name("arena", |name| shard(name, "") != redis.owner("{servers}"));
        let paused = shard(&stalled, "");
        let private = first_name("duel", |name| shard(name, "$private") != paused);
        let named = first_name("guild", |name| shard(name, "$named$single$private") != paused);
        let single =
            first_name("hall", |name| shard(name, "$single$private") != paused && name_master(&redis, name) == paused);
        Self { redis, paused, stalled, private, named, single }
    }

    async fn start(&self, server_id: &str) -> DistributedRoomManager {
        let options = ManagerOptions {
            server_id: server_id.parse().unwrap(),
            snapshot_interval: Duration::ZERO,
            ..ManagerOptions::default()
        };
        let manager = DistributedRoomManager::new(
            Arc::new(RedisAdapter::new(RedisOptions::new(self.redis.urls())).accept_no_aof(true)),
            options,
        );
        game::define::<Purse>(&manager, &self.stalled).unwrap();
        game::define::<Purse>(&manager, &self.private).unwrap();
        manager.define_named(&self.named, RoomConfig::new(), game::hosted::<Purse>).unwrap();
        manager.define_single(&self.single, RoomConfig::new(), game::hosted::<Purse>).unwrap();
        manager.start().await.unwrap();
        manager
    }

    /// Creates rooms with a coin that is not saved. The paused master has the key of a single, a named and five private
    /// ones.
    async fn rooms(&self, manager: &DistributedRoomManager) -> Vec<RoomId> {
        let has_key = |room_id: &str| name_master(&self.redis, room_id) == self.paused;
        let named = first_name(&format!("{}:k", self.named), has_key);
        let mut rooms: Vec<RoomId> = vec![named.parse().unwrap(), self.single.parse().unwrap()];
        let mut missing = 5;
        while missing > 0 {
            let players = vec![format!("p{}", rooms.len()).parse().unwrap()];
            let request = GroupRequest { private: true, ..GroupRequest::new(self.private.parse().unwrap(), players) };
            let room_id = manager.reserve(GroupRequest { hold_ms: 120_000, ..request }).await.unwrap().room_id;
            missing -= usize::from(has_key(room_id.as_str()));
            rooms.push(room_id);
        }
        for room_id in &rooms {
            assert_eq!(add_coin(manager, room_id).await, 1);
        }
        rooms
    }

    /// Runs `action` once the manager has noticed the pause. Meanwhile scripts keep waiting at the paused master.
    async fn during_pause<T>(&self, manager: &DistributedRoomManager, action: impl Future<Output = T>) -> T {
        let unknown: RoomId = {
            let room = manager.create(&self.stalled.parse().unwrap(), Value::Null).await.unwrap();
            room.dispose("only its id is needed");
            room.wait_until_ended().await;
            room.id().clone()
        };
        let time_out = async || manager.adapter().room(&unknown, Consistency::Linearizable).await.unwrap_err();
        let master = &self.redis.servers[self.paused];
        master.wait_for(&["client", "pause", "200000", "write"], "OK");
        time_out().await;
        let output = tokio::select! {
            output = action => output,
            never = async { loop { time_out().await; } } => never,
        };
        master.wait_for(&["client", "unpause"], "OK");
        output
    }
}

fn name_master(redis: &RedisCluster, room_id: &str) -> usize {
    redis.owner(&format!("{{name:{room_id}}}"))
}

async fn add_coin(manager: &DistributedRoomManager, room_id: &RoomId) -> u32 {
    manager.request(room_id.as_str(), "add", &Value::Null, DEADLINE).await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn stop_saves_private_single_and_named_rooms() {
    let game = Game::new();
    let manager = game.start("s1").await;
    let rooms = game.rooms(&manager).await;
    game.during_pause(&manager, manager.stop(true)).await.unwrap();
    for room_id in &rooms {
        let saved = manager.adapter().load_snapshot(room_id).await.unwrap().expect("a snapshot");
        assert_eq!(saved.state["state"]["coins"], 1, "{room_id}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn drain_moves_private_single_and_named_rooms() {
    let game = Game::new();
    let source = game.start("s1").await;
    let rooms = game.rooms(&source).await;
    let target = game.start("s2").await;
    let report = game.during_pause(&source, source.drain()).await;
    assert_eq!(report.moved(), rooms.len(), "{report:?}");
    for room_id in &rooms {
        assert_eq!(add_coin(&target, room_id).await, 2, "{room_id}");
    }
}
