//! Tests partner selection with several servers in one process, on the memory backend and loopback sockets.

use std::{sync::Arc, time::Duration};

use tokio::time::timeout;

use super::{Attribute, Partner, Partners};
use crate::{
    adapter::{DistributedAdapter, MemoryAdapter},
    manager::{DistributedRoomManager, ManagerOptions},
    model::{Metadata, NewServer, NodeId, ServerId},
    quic::{ClusterSecret, ClusterSecurity, Endpoint, Identity, StreamHandler},
};

pub(super) const PATIENCE: Duration = Duration::from_secs(30);

pub(super) async fn start(name: &str, adapter: &Arc<MemoryAdapter>) -> Partners {
    start_with(name, adapter, |partners| partners).await
}

pub(super) async fn start_with<H: StreamHandler>(
    name: &str,
    adapter: &Arc<MemoryAdapter>,
    handler: impl FnOnce(Partners) -> H,
) -> Partners {
    let server_id = ServerId::new(name).unwrap();
    let security = ClusterSecurity::Secret(ClusterSecret::parse("a secret of these tests").unwrap());
    let identity = Identity::new(NodeId(rand::random()), server_id.clone(), None);
    let endpoint = Endpoint::bind("127.0.0.1:0".parse().unwrap(), identity, &security).unwrap();
    let metadata = Attribute::publish(&endpoint.local_addr().unwrap().to_string(), None, &Metadata::EMPTY);
    let options = ManagerOptions { server_id, metadata, ..ManagerOptions::default() };
    let manager = DistributedRoomManager::new(Arc::clone(adapter) as _, options);
    let partners = Partners::start(endpoint.clone(), manager.clone()).unwrap();
    endpoint.serve(Arc::new(handler(partners.clone())));
    manager.start().await.unwrap();
    partners
}

pub(super) async fn chosen(of: &Partners, names: &[&str]) -> Vec<Partner> {
    let has = |chosen: &[Partner], name: &str| chosen.iter().any(|one| one.server().server_id.as_str() == name);
    let mut chosen = of.chosen();
    let all = chosen.wait_for(|chosen| chosen.len() == names.len() && names.iter().all(|name| has(chosen, name)));
    timeout(PATIENCE, all).await.unwrap().unwrap().clone()
}

#[tokio::test]
async fn partners_change_with_membership_and_exclude_servers_on_older_versions() {
    let adapter = Arc::new(MemoryAdapter::default());
    let one = start("one", &adapter).await;
    let two = start("two", &adapter).await;
    adapter.register_server(NewServer::new(ServerId::new("older").unwrap(), "older", 1)).await.unwrap();
    let first = chosen(&one, &["two"]).await.remove(0);
    first.ping().await.unwrap();
    assert!(first.round_trip().is_some());

    let three = start("three", &adapter).await;
    chosen(&three, &["one", "two"]).await;
    chosen(&one, &["two", "three"]).await;
    two.inner.manager.stop(true).await.unwrap();
    chosen(&one, &["three"]).await;
    timeout(PATIENCE, first.dismissed()).await.unwrap();
}
