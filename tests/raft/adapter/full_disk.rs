//! A node with a full disk exits with an error, and recovers when restarted with free space.
//!
//! A file size limit simulates the full disk, because it needs no privileges. Writes fail once the log or the store
//! reaches the limit.

use std::{
    io::{BufRead, BufReader},
    path::Path,
    process::{Child, Command, Stdio},
    time::Duration,
};

use roomraft::{
    adapter::{Consistency, DistributedAdapter},
    internals::raft_node,
    model::{LockToken, NewRoom, NewServer, RoomSnapshot, RoomState, RoomType, RoomTypeSpec, ServerEpoch, ServerId},
    quic::{ClusterSecret, ClusterSecurity},
    raft::{RaftAdapter, RaftConfig, RaftOptions},
};
use rustix::process::{Resource, Rlimit, setrlimit};
use serde_json::json;
use test_support::command::number_variable;

const FOLDER: &str = "TEST_FULL_DISK_FOLDER";
const FILE_BYTES_MAX: &str = "TEST_FULL_DISK_BYTES";
const HELD: Duration = Duration::from_mins(30);

fn handle(folder: &Path) -> RaftAdapter {
    let secret = ClusterSecret::parse("the secret of a node with a small disk").unwrap();
    let name = ServerId::new("s1").unwrap();
    let mut config = RaftConfig::new(name, folder.to_owned(), ClusterSecurity::Secret(secret));
    config.listen = test_support::ports::free_address();
    config.lease = Duration::from_mins(2);
    config.snapshots.log_bytes = 64 * 1024;
    RaftAdapter::new(RaftOptions::new(config))
}

/// Child process that writes until its disk is full, then exits with code 1 like the real binary.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a child process of other tests"]
async fn writer_process() {
    let folder = std::env::var(FOLDER).expect("set by the parent test");
    // Shells disagree on the unit of `ulimit -f`.
    let bytes = number_variable(FILE_BYTES_MAX).expect("set by the parent test");
    setrlimit(Resource::Fsize, Rlimit { current: Some(bytes), maximum: Some(bytes) }).unwrap();
    let handle = handle(Path::new(&folder));
    if let Err(error) = handle.connect().await {
        println!("ended {error}");
        std::process::exit(1);
    }
    let node = raft_node(&handle).unwrap();
    let ended = tokio::select! {
        reason = node.fatal() => reason,
        () = write(&handle) => unreachable!("it writes for ever"),
    };
    let again = handle.connect().await.expect_err("whoever starts it again learns that it has failed");
    assert!(again.to_string().contains(&ended), "{again}");
    println!("ended {ended}");
    std::process::exit(1);
}

async fn write(handle: &RaftAdapter) {
    let server_id = ServerId::new("s1").unwrap();
    let room_type = RoomType::new("arena").unwrap();
    let epoch = handle
        .register_server(NewServer {
            capacity: 10,
            room_types: [].into(),
            ..NewServer::new(server_id.clone(), "127.0.0.1".to_owned(), 4000)
        })
        .await;
    let Ok(epoch) = epoch else { return std::future::pending().await };
    let room = NewRoom {
        state: RoomState::Live,
        ..NewRoom::new(room_type, RoomTypeSpec { max_players: 4, ..RoomTypeSpec::default() })
    };
    let Ok(room) = handle.register_room(&ServerEpoch { server_id, epoch }, room).await else {
        return std::future::pending().await;
    };
    let noise: String = (0..24_000).map(|_| char::from(rand::random_range(b'a'..=b'z'))).collect();
    for version in 1.. {
        let snapshot = RoomSnapshot {
            room_id: room.room_id.clone(),
            room_type: room.room_type.clone(),
            state: json!({ "version": version, "noise": noise }),
            players: Vec::new(),
            was_joined: false,
            timestamp: version,
            version,
        };
        let key = format!("lock-{}-{version}", room.room_id);
        let saved = handle.save_snapshot(room.epoch, &snapshot).await;
        let Ok(Some(token)) = handle.acquire_lock(&key, HELD).await else { return std::future::pending().await };
        if saved.is_ok() {
            println!("granted {key} {} {} {version}", token.0, room.room_id);
        }
    }
}

/// Starts the writer with a file size limit.
fn start(folder: &Path, file_bytes_max: u64) -> Child {
    Command::new("sh")
        .args(["-c", r#"trap '' XFSZ; exec "$0" "$@""#])
        .arg(std::env::current_exe().unwrap())
        .args(["--ignored", "--exact", "adapter::full_disk::writer_process", "--nocapture"])
        .env(FOLDER, folder)
        .env(FILE_BYTES_MAX, file_bytes_max.to_string())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_exits_on_full_disk_and_recovers_later() {
    let folder = tempfile::tempdir().unwrap();
    let (mut granted, mut ends): (Vec<Vec<String>>, _) = (Vec::new(), Vec::new());

    for file_bytes_max in [1_280_000, 1_280_000, 2_560_000] {
        let mut child = start(folder.path(), file_bytes_max);
        for line in BufReader::new(child.stdout.take().unwrap()).lines().map_while(Result::ok) {
            if let Some((_, said)) = line.split_once("granted ") {
                granted.push(said.split(' ').map(str::to_owned).collect());
            } else if let Some((_, said)) = line.split_once("ended ") {
                ends.push(said.to_owned());
            }
        }
        assert_eq!(child.wait().unwrap().code(), Some(1), "{ends:?}");
    }
    assert_eq!(ends.len(), 3, "{ends:?}");
    let path = folder.path().display().to_string();
    let clear = |end: &String| end.contains("cannot be written") && end.contains(&path) && end.contains("space");
    assert!(ends.iter().all(clear), "{ends:?}");
    assert!(granted.len() > 20, "it wrote something before: {}", granted.len());

    let handle = handle(folder.path());
    handle.connect().await.unwrap();
    for lock in &granted {
        let token = LockToken(lock[1].parse().unwrap());
        assert!(handle.extend_lock(&lock[0], token, HELD).await.unwrap(), "{} was granted", lock[0]);
    }
    for room in handle.rooms(&roomraft::model::RoomQuery::default(), Consistency::Linearizable).await.unwrap() {
        let saved = granted.iter().filter(|lock| lock[2] == room.room_id.as_str());
        let newest = saved.map(|lock| lock[3].parse::<u64>().unwrap()).max();
        let found = handle.load_snapshot(&room.room_id).await.unwrap().map(|snapshot| snapshot.version);
        assert!(found >= newest, "{found:?} is there, {newest:?} was acknowledged");
    }
    handle.disconnect().await.unwrap();
}
