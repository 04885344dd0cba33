//! A cluster whose data has an old format is migrated when it starts.

use std::sync::Arc;

use futures_util::future::join_all;
use roomraft::{
    adapter::{AdapterError, Consistency, DistributedAdapter, RegistryBackend},
    internals::{OutgoingSnapshot, raft_node},
    model::NewServer,
    prelude::{DistributedRoomManager, ManagerOptions},
    raft::{RaftAdapter, RaftOptions},
    registry::{Format, Operation, Registry},
};
use test_support::wait::until;

use super::{
    cluster::{Place, eventually, places, stop_all},
    room_cluster::RoomCluster,
};
use crate::{
    files::{files, use_full_snapshot},
    rooms::{epoch, room_id},
    storage::helpers::read_all,
};

fn adapter_at(place: &Place) -> RaftAdapter {
    RaftAdapter::new(RaftOptions::new(place.config.clone()))
}

async fn format_of(adapter: &RaftAdapter) -> Format {
    adapter.look(Consistency::Linearizable, Registry::format).await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_format_opens_whole_with_a_dead_member() {
    let mut cluster = RoomCluster::new(3, Format::First, |_| {}).await;
    assert_eq!(cluster.nodes[0].registry().view().format(), Format::First);
    stop_all(std::mem::take(&mut cluster.nodes)).await;
    let adapters: Vec<_> = cluster.places.iter().map(adapter_at).collect();
    let (alive, dead) = (&adapters[..2], &adapters[2]);
    join_all(alive.iter().map(async |adapter| adapter.connect().await.unwrap())).await;

    let server = NewServer::new("new".parse().unwrap(), "127.0.0.1", 3000);
    alive[0].register_server(server).await.unwrap();
    cluster.nodes = alive.iter().filter_map(raft_node).collect();
    for (at, adapter) in alive.iter().enumerate() {
        assert_eq!(format_of(adapter).await, Format::Tenth, "the dead member may be of the last release");
        cluster.assert_saved(at).await;
    }

    dead.connect().await.unwrap();
    until("the newest format", async || (format_of(dead).await == Format::NEWEST).then_some(()).ok_or(())).await;
    cluster.nodes.extend(raft_node(dead));
    cluster.assert_saved(2).await;
    join_all(adapters.iter().map(async |adapter| adapter.disconnect().await.unwrap())).await;
}

#[tokio::test]
async fn checkpoint_replaces_a_full_snapshot() {
    let mut cluster = RoomCluster::new(1, Format::Seventh, |_| {}).await;
    let index = cluster.nodes[0].status().last_applied;
    let registry = cluster.nodes[0].registry();
    let full = read_all(OutgoingSnapshot::new(registry, registry.state()).await.unwrap()).await;
    cluster.restart(0, |data_dir| use_full_snapshot(data_dir, index, &full)).await;
    eventually("the full snapshot is deleted", || files(&cluster.data_dir(0).join("snapshots")).is_empty()).await;
    cluster.crash(0).await;
    cluster.assert_saved(0).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn room_that_failed_before_format_eight_is_retried() {
    let mut cluster = RoomCluster::new(1, Format::Seventh, |_| {}).await;
    cluster.apply(|_| vec![Operation::GiveUpRoom { room: epoch(0), reason: "no database".to_owned() }]).await;
    stop_all(std::mem::take(&mut cluster.nodes)).await;
    let adapter = Arc::new(adapter_at(&cluster.places[0]));
    adapter.connect().await.unwrap();
    let attempts = async || {
        let room = adapter.room(&room_id(0), Consistency::Linearizable).await.unwrap().expect("it is kept");
        room.failure.map_or(0, |failure| failure.attempts)
    };
    assert!(attempts().await > 0);

    let manager = DistributedRoomManager::new(adapter.clone(), ManagerOptions::default());
    manager.start().await.unwrap();
    until("new attempts", async || (attempts().await == 0).then_some(()).ok_or(())).await;
    manager.stop(false).await.unwrap();
    adapter.disconnect().await.unwrap();
}

#[tokio::test]
async fn format_below_that_of_the_last_release_is_refused() {
    let refused = adapter_at(&places(1)[0]).with_format_max(Format::Ninth).connect().await;
    assert!(matches!(&refused, Err(AdapterError::Startup(text)) if text.contains("Format::Tenth")), "{refused:?}");
}
