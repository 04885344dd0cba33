//! Helpers for running a test on every backend.

/// Two Raft nodes with leases long enough for an overloaded machine.
pub(crate) fn raft_pair(folder: &std::path::Path) -> [std::sync::Arc<dyn roomraft::adapter::DistributedAdapter>; 2] {
    use roomraft::raft::{RaftAdapter, RaftConfig, RaftOptions};

    use test_support::{ports::free_address, wait::DEADLINE};

    let addresses = [free_address(), free_address()];
    [("a", addresses[0]), ("b", addresses[1])].map(|(name, listen)| {
        let security = crate::cluster::relay().security;
        let mut config = RaftConfig::new(name.parse().expect("a valid name"), folder.join(name), security);
        (config.listen, config.lease) = (listen, DEADLINE);
        config.peers = addresses.iter().map(ToString::to_string).collect();
        std::sync::Arc::new(RaftAdapter::new(RaftOptions { call_max: DEADLINE, ..RaftOptions::new(config) })) as _
    })
}

/// Generates one test per backend from an async function that takes two adapters.
macro_rules! on_every_backend {
    ($case:ident) => {
        mod $case {
            use std::sync::Arc;

            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn in_memory() {
                let memory = roomraft::adapter::MemoryAdapter::default();
                super::$case([Arc::new(memory.sibling()), Arc::new(memory)]).await;
            }

            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn on_raft() {
                let folder = tempfile::tempdir().unwrap();
                super::$case(crate::backends::raft_pair(folder.path())).await;
            }

            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            #[ignore = "needs redis-server"]
            async fn on_redis() {
                use roomraft::redis::{RedisAdapter, RedisOptions};

                let redis = test_support::redis::RedisServer::start(&[]);
                let adapter = || Arc::new(RedisAdapter::new(RedisOptions::new([redis.url()])).accept_no_aof(true));
                super::$case([adapter(), adapter()]).await;
            }
        }
    };
}
pub(crate) use on_every_backend;
