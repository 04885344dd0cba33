//! Contract cases for locks and their increasing tokens.

use std::{collections::BTreeSet, sync::Arc};

use futures_util::future::join_all;

use super::{
    cluster::{Cluster, ms, rejection},
    wait::until,
};
use crate::{adapter::Consistency, model::LockToken, registry::Rejection};

/// A lock TTL that never expires during a test.
const LONG: std::time::Duration = std::time::Duration::from_mins(10);

async fn take(cluster: &Cluster, key: &str, ttl: std::time::Duration) -> LockToken {
    cluster.any().acquire_lock(key, ttl).await.unwrap().expect("the lock is free")
}

async fn until_free(cluster: &Cluster, key: &str) -> LockToken {
    until("the lock falls free", async || cluster.any().acquire_lock(key, LONG).await.unwrap().ok_or("still held"))
        .await
}

pub(super) async fn a_lock_has_one_holder(cluster: &Cluster) {
    let key = cluster.name("lock");
    let other = cluster.name("lock");
    take(cluster, &key, LONG).await;
    for handle in cluster.handles() {
        assert_eq!(handle.acquire_lock(&key, LONG).await.unwrap(), None);
    }
    take(cluster, &other, LONG).await;
}

pub(super) async fn a_released_lock_is_free(cluster: &Cluster) {
    let key = cluster.name("lock");
    let token = take(cluster, &key, LONG).await;
    assert!(cluster.any().release_lock(&key, token).await.unwrap());
    assert!(!cluster.any().release_lock(&key, token).await.unwrap());
    assert!(take(cluster, &key, LONG).await > token, "tokens only grow");
}

pub(super) async fn everybody_sees_who_has_a_lock_and_for_how_long(cluster: &Cluster) {
    let key = cluster.name("lock");
    let holder = async || cluster.any().lock_holder(&key, Consistency::Linearizable).await.unwrap();
    assert_eq!(holder().await, None);
    let token = take(cluster, &key, LONG).await;
    let held = holder().await.expect("it is held");
    assert_eq!(held.token, token);
    assert!(held.left <= LONG && held.left > LONG / 2, "{held:?}");
    assert!(cluster.any().release_lock(&key, held.token).await.unwrap());
    assert_eq!(holder().await, None);
}

pub(super) async fn an_extended_lock_is_held_longer(cluster: &Cluster) {
    let key = cluster.name("lock");
    let probe = cluster.name("lock");
    let token = take(cluster, &key, ms(2000)).await;
    assert!(cluster.any().extend_lock(&key, token, LONG).await.unwrap());
    // Use a second lock with the original TTL as a timer. When it expires, the extended lock must still be held.
    take(cluster, &probe, ms(2000)).await;
    until_free(cluster, &probe).await;
    assert_eq!(cluster.any().acquire_lock(&key, LONG).await.unwrap(), None);
    assert!(!cluster.any().extend_lock(&key, LockToken(token.0 + 1), LONG).await.unwrap());
}

pub(super) async fn a_lock_freed_by_a_holder_whose_lease_had_ended(cluster: &Cluster) {
    let key = cluster.name("lock");
    let late = take(cluster, &key, ms(200)).await;
    let present = until_free(cluster, &key).await;
    assert!(present > late, "the later holder has the larger token");
    assert!(!cluster.any().release_lock(&key, late).await.unwrap());
    assert!(!cluster.any().extend_lock(&key, late, LONG).await.unwrap());
    assert_eq!(cluster.any().acquire_lock(&key, LONG).await.unwrap(), None, "the present holder keeps it");
}

pub(super) async fn of_fifty_contenders_one_gets_the_lock(cluster: &Cluster) {
    let key: Arc<str> = cluster.name("lock").into();
    let mut tokens = BTreeSet::new();
    for _ in 0..3 {
        let contenders = (0..50).map(|_| {
            let handle = Arc::clone(cluster.any());
            let key = Arc::clone(&key);
            tokio::spawn(async move { handle.acquire_lock(&key, LONG).await.unwrap() })
        });
        let granted: Vec<_> = join_all(contenders).await.into_iter().filter_map(Result::unwrap).collect();
        assert_eq!(granted.len(), 1);
        assert!(cluster.any().release_lock(&key, granted[0]).await.unwrap());
        assert!(tokens.iter().all(|earlier| *earlier < granted[0]));
        tokens.insert(granted[0]);
    }
}

pub(super) async fn lock_keys_and_times_are_checked(cluster: &Cluster) {
    let long = "x".repeat(513);
    for (key, ttl) in [("", LONG), (long.as_str(), LONG), ("key", ms(0))] {
        let refused = rejection(cluster.any().acquire_lock(key, ttl).await);
        assert!(matches!(refused, Rejection::Invalid(_)), "{refused:?}");
    }
}
