//! A transform gets every snapshot on its way to the store and back, also behind a wrapper.

use std::{error::Error, sync::Arc, time::Duration};

use roomraft::{
    adapter::{
        AdapterError, Consistency, MemoryOptions, RegistryBackend, SnapshotTerms, SnapshotTransform, carry_over,
    },
    clock::Clock,
    contract::{self, Backend},
    game::hosted,
    internals::{RoomImport, import_room},
    model::{NewServer, RoomSnapshot, RoomState, RoomTypeSpec, ServerEpoch, ServerId},
    prelude::*,
    raft::RaftConfig,
    room::{Connection, JoinRequest, JoinTarget, RoomHandle},
};
use test_support::{ports::free_address, redis::RedisServer, wait::until};

use crate::{raft::SECRET, wrapper::Wrapper};

type Outcome = Result<Vec<u8>, Box<dyn Error + Send + Sync>>;

/// Stands for a cipher: it inverts each byte, and adds a tag of so many bytes.
struct Inverted(usize);

impl SnapshotTransform for Inverted {
    fn encode(&self, _: &RoomId, plain: &[u8]) -> Outcome {
        Ok(plain.iter().map(|byte| !byte).chain(vec![0; self.0]).collect())
    }

    fn decode(&self, _: &RoomId, stored: &[u8]) -> Outcome {
        Ok(stored.strip_suffix(&vec![0; self.0][..]).ok_or("no tag")?.iter().map(|byte| !byte).collect())
    }
}

/// Stands for compression: it shortens each run of a hundred `x`.
struct Shortened;

impl SnapshotTransform for Shortened {
    fn encode(&self, _: &RoomId, plain: &[u8]) -> Outcome {
        Ok(str::from_utf8(plain)?.replace(&"x".repeat(100), "\0").into())
    }

    fn decode(&self, _: &RoomId, stored: &[u8]) -> Outcome {
        Ok(str::from_utf8(stored)?.replace('\0', &"x".repeat(100)).into())
    }
}

/// Keeps the form in which a wrapper's `save_snapshot` has stored rooms, as the upgrade notes advise.
struct Enveloped;

impl SnapshotTransform for Enveloped {
    fn encode(&self, _: &RoomId, plain: &[u8]) -> Outcome {
        let mut snapshot: Value = serde_json::from_slice(plain)?;
        snapshot["state"] = json!({ "sealed": snapshot["state"] });
        Ok(snapshot.to_string().into())
    }

    fn decode(&self, _: &RoomId, stored: &[u8]) -> Outcome {
        let mut snapshot: Value = serde_json::from_slice(stored)?;
        snapshot["state"] = snapshot["state"]["sealed"].take();
        Ok(snapshot.to_string().into())
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Guild {
    joins: u64,
}

impl Room for Guild {
    type Input = ();

    fn on_join(&mut self, _: &mut RoomContext, _: &Player) -> Result<(), RoomError> {
        self.joins += 1;
        Ok(())
    }
}

fn memory(transform: impl SnapshotTransform, bytes_max: usize) -> MemoryAdapter {
    MemoryAdapter::new(MemoryOptions {
        server_ttl: Duration::from_secs(2),
        clock: Clock::runtime(),
        snapshots: SnapshotTerms { bytes_max, ..SnapshotTerms::default() },
        snapshot_transform: Some(Arc::new(transform)),
        ..MemoryOptions::default()
    })
}

fn snapshot(state: impl Into<Value>) -> RoomSnapshot {
    let state = state.into();
    let fields =
        json!({ "roomId": "one", "roomType": "table", "state": state, "players": [], "version": 1, "timestamp": 1 });
    serde_json::from_value(fields).unwrap()
}

async fn import(adapter: &dyn DistributedAdapter, snapshot: &RoomSnapshot) -> Result<(), AdapterError> {
    adapter.connect().await?;
    let server_id = "importer".parse::<ServerId>().unwrap();
    let epoch = adapter.register_server(NewServer::new(server_id.clone(), "game.example", 3000)).await?;
    let server = ServerEpoch { server_id, epoch };
    let import = RoomImport {
        server: server.clone(),
        room_id: snapshot.room_id.clone(),
        room_type: snapshot.room_type.clone(),
        spec: RoomTypeSpec::default(),
        is_locked: false,
        may_replace: false,
    };
    let imported = import_room(adapter, import, snapshot).await;
    adapter.unregister_server(&server).await.and(imported)
}

async fn stored(backend: &impl RegistryBackend, room_id: &RoomId) -> Vec<u8> {
    backend.snapshot_bytes(room_id).await.unwrap().unwrap().into()
}

async fn serve(adapter: impl DistributedAdapter) -> DistributedRoomManager {
    let manager = DistributedRoomManager::new(Arc::new(adapter), ManagerOptions::default());
    manager.define_named("guild", Guild::CONFIG, hosted::<Guild>).unwrap();
    manager.define("world", Guild::CONFIG.auto_dispose(false), hosted::<Guild>).unwrap();
    manager.start().await.unwrap();
    manager
}

/// Lets a player join a guild, and saves it.
async fn enter(manager: &DistributedRoomManager) -> RoomHandle {
    let (connection, mut queue) = Connection::new(64);
    tokio::spawn(async move { while queue.recv().await.is_some() {} });
    let guild = RoomId::named("guild", "red").unwrap();
    manager.join(JoinRequest::new(JoinTarget::Room(guild.clone()), "ada".parse().unwrap(), connection)).await.unwrap();
    manager.save_snapshot(&guild).await.unwrap();
    manager.room(&guild).unwrap()
}

#[tokio::test(start_paused = true)]
async fn backend_with_a_transform_passes_the_contract_suite() {
    contract::run(async || {
        let spare = memory(Inverted(0), SnapshotTerms::default().bytes_max);
        Backend::new([spare.sibling(), spare.sibling()], spare)
    })
    .await;
}

#[tokio::test]
async fn save_behind_a_wrapper_is_transformed() {
    let backend = memory(Inverted(4), 1_000);
    backend.connect().await.unwrap();
    let room = enter(&serve(Wrapper::new(backend.sibling())).await).await;
    let plain = Inverted(4).decode(room.id(), &stored(&backend, room.id()).await).unwrap();
    let plain: Value = serde_json::from_slice(&plain).unwrap();
    assert_eq!((&plain["players"][0]["id"], &plain["state"]["state"]["joins"]), (&json!("ada"), &json!(1)));
}

#[tokio::test]
async fn import_is_transformed_on_raft() {
    let folder = tempfile::tempdir().unwrap();
    let security = ClusterSecurity::Secret(SECRET.clone());
    let node = RaftConfig {
        listen: free_address(),
        ..RaftConfig::new("a".parse().unwrap(), folder.path().join("a"), security)
    };
    let raft = RaftAdapter::new(RaftOptions {
        snapshot_transform: Some(Arc::new(Inverted(4))),
        call_max: Duration::from_secs(20),
        ..RaftOptions::new(node)
    });
    let snapshot = snapshot(7);
    import(&raft, &snapshot).await.unwrap();
    assert_eq!(stored(&raft, &snapshot.room_id).await[0], !b'{');
    assert_eq!(raft.load_snapshot(&snapshot.room_id).await.unwrap(), Some(snapshot));
    raft.disconnect().await.unwrap();
}

#[tokio::test]
async fn size_limit_applies_to_the_stored_bytes() {
    let large = snapshot("x".repeat(10_000));
    let (from, to) = (memory(Shortened, 1_000), memory(Shortened, 1_000));
    import(&from, &large).await.unwrap();
    to.connect().await.unwrap();
    carry_over(&from, &to).await.unwrap();
    assert_eq!(to.load_snapshot(&large.room_id).await.unwrap(), Some(large));

    let refused = import(&memory(Inverted(1_000), 1_000), &snapshot(7)).await;
    assert!(matches!(refused, Err(AdapterError::TooLarge { limit: 1_000, .. })), "{refused:?}");
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn room_that_cannot_be_decoded_is_parked_with_its_snapshot() {
    let redis = RedisServer::start(&[]);
    let with_tag = |bytes| on_redis(&redis, Some(Arc::new(Inverted(bytes))));
    let first = serve(with_tag(0)).await;
    let world = first.create(&"world".parse().unwrap(), Value::Null).await.unwrap().id().clone();
    first.stop(true).await.unwrap();

    let second = serve(with_tag(4)).await;
    let failure = until("the failure", async || {
        let record = second.adapter().room(&world, Consistency::Linearizable).await.unwrap().unwrap();
        record.failure.filter(|_| record.state == RoomState::Parked).ok_or(record.state)
    })
    .await;
    assert!(failure.reason.contains("no tag"), "{failure:?}");
    assert!(load(with_tag(0), &world).await.is_ok());
}

fn on_redis(redis: &RedisServer, snapshot_transform: Option<Arc<dyn SnapshotTransform>>) -> RedisAdapter {
    RedisAdapter::new(RedisOptions { snapshot_transform, ..RedisOptions::new([redis.url()]) }).accept_no_aof(true)
}

async fn load(adapter: RedisAdapter, room_id: &RoomId) -> Result<Value, String> {
    adapter.connect().await.unwrap();
    adapter.load_snapshot(room_id).await.map(|loaded| loaded.unwrap().state).map_err(|error| error.to_string())
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn what_a_wrapper_has_stored_opens_through_a_transform() {
    let redis = RedisServer::start(&[]);
    let sealed = snapshot(json!({ "sealed": 7 }));
    import(&on_redis(&redis, None), &sealed).await.unwrap();
    assert_eq!(load(on_redis(&redis, Some(Arc::new(Enveloped))), &sealed.room_id).await, Ok(json!(7)));
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn missing_or_wrong_transform_is_named() {
    let redis = RedisServer::start(&[]);
    let snapshot = snapshot(7);
    import(&on_redis(&redis, Some(Arc::new(Inverted(0)))), &snapshot).await.unwrap();
    let missing = load(on_redis(&redis, None), &snapshot.room_id).await.unwrap_err();
    assert!(missing.contains("`SnapshotTransform`"), "{missing}");
    let wrong = load(on_redis(&redis, Some(Arc::new(Inverted(4)))), &snapshot.room_id).await.unwrap_err();
    assert!(wrong.contains("the transform cannot decode room one: no tag"), "{wrong}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn room_that_redis_has_lost_is_stored_again_behind_a_wrapper() {
    let mut redis = RedisServer::start(&[]);
    let manager = serve(Wrapper::new(on_redis(&redis, Some(Arc::new(Inverted(4)))))).await;
    let former = enter(&manager).await;
    redis.kill();
    redis.restart();
    let next = async || manager.room(former.id()).filter(|room| room.epoch() > former.epoch()).ok_or("no new run");
    until("the restart", next).await.save().await.unwrap();
    assert_eq!(manager.adapter().load_snapshot(former.id()).await.unwrap().unwrap().state["state"]["joins"], 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs redis-server"]
async fn lasting_room_outlives_the_snapshot_ttl_behind_a_wrapper() {
    let redis = RedisServer::start(&[]);
    let snapshots = SnapshotTerms { ttl: Duration::from_millis(300), ..SnapshotTerms::default() };
    let adapter = RedisAdapter::new(RedisOptions { snapshots, ..RedisOptions::new([redis.url()]) });
    let manager = serve(Wrapper::new(adapter.accept_no_aof(true))).await;
    manager.define("match", Guild::CONFIG, hosted::<Guild>).unwrap();
    let create = async |name: &str| manager.create(&name.parse().unwrap(), Value::Null).await.unwrap().id().clone();
    let (world, ending) = (create("world").await, create("match").await);
    manager.stop(true).await.unwrap();
    let has = async |room_id| manager.adapter().load_snapshot(room_id).await.unwrap().is_some();
    until("the match expires", async || if has(&ending).await { Err(()) } else { Ok(()) }).await;
    assert!(has(&world).await);
}
