//! The limits of endings, which the registry and Redis each enforce.

use roomraft::{
    internals::{NewEndings, internal_registry},
    prelude::*,
};
use test_support::redis::RedisServer;

const KIB: usize = 1024;

struct Store(Box<dyn DistributedAdapter>);

impl Store {
    /// Stores one player's whole ending of 1,000 KiB, its state of 20 KiB, and its reason.
    async fn end(&self, room: &str, player: usize) {
        let ranks = [("", 1_000 * KIB), (".state", 20 * KIB), (".reason", 100)];
        let records = ranks.map(|(rank, bytes)| (format!("{player}{rank}"), vec![7; bytes].into())).into();
        let new = NewEndings { room_id: room.parse().unwrap(), records, kept_ms: 600_000 + player as u64 };
        internal_registry(&*self.0).unwrap().store_endings(new).await.unwrap();
    }

    async fn has(&self, room: &str, name: &str) -> bool {
        internal_registry(&*self.0).unwrap().ending(&room.parse().unwrap(), name).await.unwrap().is_some()
    }
}

async fn check_limits(adapter: impl DistributedAdapter + 'static) {
    adapter.connect().await.unwrap();
    let store = Store(Box::new(adapter));
    store.end("quiet", 0).await;
    for player in 1..=70 {
        store.end("greedy", player).await;
    }
    assert!(store.has("quiet", "0").await, "one room cannot use up the space");
    assert!(!store.has("greedy", "55").await && store.has("greedy", "57").await, "it has 16 MiB");
    for number in 100..170 {
        store.end(&format!("match-{number}"), number).await;
    }
    assert!(!store.has("match-105", "105").await && store.has("match-110", "110").await, "all have 64 MiB");
    for (room, name) in [("quiet", "0.state"), ("quiet", "0.reason"), ("greedy", "1.state"), ("greedy", "1.reason")] {
        assert!(store.has(room, name).await, "{name} of {room} outlasts the messages");
    }
}

#[tokio::test]
async fn oldest_messages_make_space_in_memory() {
    check_limits(MemoryAdapter::default()).await;
}

#[tokio::test]
#[ignore = "needs redis-server"]
async fn oldest_messages_make_space_on_redis() {
    let redis = RedisServer::start(&[]);
    check_limits(RedisAdapter::new(RedisOptions::new([redis.url()]))).await;
}
