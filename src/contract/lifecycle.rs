//! Connecting and disconnecting.

use super::{
    cluster::{Cluster, Handle, ms, snapshot},
    wait::until,
};
use crate::{
    adapter::{AdapterError, Consistency, EventFilter},
    model::{RoomId, RoomQuery},
};

async fn every_call_is_refused(handle: &Handle) {
    let room_id = RoomId::new("room").unwrap();
    let local = handle.rooms(&RoomQuery::default(), Consistency::Local).await;
    let outcomes = [
        handle.servers(Consistency::Linearizable).await.map(drop),
        handle.room(&room_id, Consistency::Linearizable).await.map(drop),
        local.map(drop),
        handle.load_snapshot(&room_id).await.map(drop),
        handle.acquire_lock("key", ms(1000)).await.map(drop),
        handle.send_to_room(&room_id, "hello", serde_json::Value::Null, None).await,
    ];
    for outcome in outcomes {
        assert!(matches!(outcome, Err(AdapterError::Disconnected)), "{outcome:?}");
    }
}

pub(super) async fn calls_before_connect_say_so(cluster: &Cluster) {
    assert!(!cluster.spare().is_connected());
    every_call_is_refused(cluster.spare()).await;
}

pub(super) async fn connecting_and_disconnecting_twice_is_harmless(cluster: &Cluster) {
    let handle = cluster.any();
    handle.connect().await.unwrap();
    assert!(handle.is_connected());
    handle.servers(Consistency::Linearizable).await.unwrap();
    cluster.spare().disconnect().await.unwrap();
    cluster.spare().connect().await.unwrap();
    cluster.spare().connect().await.unwrap();
    until("the late handle answers", async || cluster.spare().servers(Consistency::Linearizable).await).await;
    cluster.spare().disconnect().await.unwrap();
    cluster.spare().disconnect().await.unwrap();
    assert!(!cluster.spare().is_connected());
}

pub(super) async fn disconnecting_ends_subscriptions_and_calls(cluster: &Cluster) {
    cluster.spare().connect().await.unwrap();
    let mut events = cluster.spare().subscribe(EventFilter::from_pattern("no:such:kind"), None).await.unwrap();
    cluster.spare().disconnect().await.unwrap();
    assert_eq!(tokio::time::timeout(super::wait::DEADLINE, events.next()).await, Ok(None));
    every_call_is_refused(cluster.spare()).await;
    assert!(matches!(cluster.spare().subscribe(EventFilter::All, None).await, Err(AdapterError::Disconnected)));
}

pub(super) async fn a_late_handle_reads_earlier_writes(cluster: &Cluster) {
    let room_type = cluster.room_type();
    let server = cluster.server(&room_type, 7).await;
    let room = server.room(&room_type).await;
    let saved = snapshot(&room, 1);
    server.handle.save_snapshot(room.epoch, &saved).await.unwrap();
    let late = cluster.spare();
    late.connect().await.unwrap();
    until("the spare handle has a room and a snapshot from before it connected", async || {
        let record = late.room(&room.room_id, Consistency::Linearizable).await;
        match (record, late.load_snapshot(&room.room_id).await) {
            (Ok(Some(_)), Ok(Some(loaded))) if loaded.state == saved.state => Ok(()),
            seen => Err(format!("{seen:?}")),
        }
    })
    .await;
}
