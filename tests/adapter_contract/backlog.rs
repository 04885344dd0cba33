//! Services on a backend without a backlog, and across a restart of Raft.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use bytes::Bytes;
use roomraft::{
    async_trait,
    game::hosted,
    internals::{ClusterStatus, NodeControl, NodeView, OpsListener, OpsState, ProblemKind},
    ops::OpsToken,
    prelude::*,
    room::DrainReport,
};
use test_support::{ports::free_address, wait::until};
use tokio::{sync::mpsc, time::timeout};
use tokio_util::sync::CancellationToken;

use crate::{raft::node_with_lease, wrapper::Wrapper};

#[derive(Default, Serialize, Deserialize)]
struct Match {}

impl Room for Match {
    type Input = ();

    fn on_dispose(&mut self, ctx: &mut RoomContext) {
        ctx.request("results", "ended", &(), |_: &mut Self, _, _: Result<(), _>| {});
    }
}

#[tokio::test(start_paused = true)]
async fn service_is_retried_from_memory_on_a_custom_adapter() {
    let adapter = Wrapper { forwards: false, ..Wrapper::new(MemoryAdapter::default()) };
    let manager = DistributedRoomManager::new(Arc::new(adapter), ManagerOptions::default());
    let (written, mut rows) = mpsc::unbounded_channel();
    manager.define("match", Match::CONFIG, hosted::<Match>).unwrap();
    let defined = manager.define_service("results", async move |request| {
        if request.attempt() < 3 {
            return Err("the database is down".into());
        }
        Ok(written.send(request.sender().clone())?)
    });
    defined.unwrap();
    manager.start().await.unwrap();
    let room = manager.create(&"match".parse().unwrap(), Value::Null).await.unwrap();
    room.dispose("over");
    assert_eq!(timeout(Duration::from_secs(9), rows.recv()).await.unwrap().as_ref(), Some(room.id()));
}

/// The routes of the backlog use only the manager.
struct NoNode;

#[async_trait]
impl NodeView for NoNode {
    async fn cluster(&self) -> ClusterStatus {
        std::future::pending().await
    }
    async fn readiness(&self) -> Result<(), String> {
        Ok(())
    }
}

#[async_trait]
impl NodeControl for NoNode {
    async fn drain(&self) -> DrainReport {
        unreachable!()
    }
    async fn leave(&self) -> Result<DrainReport, String> {
        unreachable!()
    }
    async fn backup(&self, _: bool) -> Result<mpsc::Receiver<io::Result<Bytes>>, String> {
        unreachable!()
    }
}

async fn serve_ops(manager: DistributedRoomManager) -> SocketAddr {
    let listener = OpsListener::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
    let (address, token) = (listener.address().unwrap(), Some(OpsToken::new("token")));
    let (node, control) = (Arc::new(NoNode), Arc::new(NoNode));
    let state = OpsState { manager, node, control, token, backend_key: None, hosts: Vec::new() };
    tokio::spawn(listener.serve(state, CancellationToken::new()));
    address
}

async fn http(ops: SocketAddr, path: &str) -> Value {
    let url = format!("http://{ops}{path}");
    let call = move || {
        let response = if url.contains("/admin/") {
            ureq::post(&url).header("x-roomraft-token", "token").send_empty()
        } else {
            ureq::get(&url).header("x-roomraft-token", "token").call()
        };
        serde_json::from_str(&response.unwrap().body_mut().read_to_string().unwrap()).unwrap()
    };
    tokio::task::spawn_blocking(call).await.unwrap()
}

async fn start_failing(adapter: RaftAdapter) -> DistributedRoomManager {
    let manager = DistributedRoomManager::new(Arc::new(adapter), ManagerOptions::new("a", "127.0.0.1", 1).unwrap());
    manager.define("match", Match::CONFIG, hosted::<Match>).unwrap();
    manager.define_service("results", async |_| Err::<(), _>(ServiceError::permanent("no table"))).unwrap();
    manager.start().await.unwrap();
    manager
}

#[tokio::test]
async fn operator_retries_and_discards_the_backlog_after_a_restart() {
    let (folder, listen) = (tempfile::tempdir().unwrap(), free_address());
    let node = || node_with_lease(&folder, "a", listen, &[], Duration::from_secs(10));
    let first = start_failing(node()).await;
    for _ in 0..3 {
        first.create(&"match".parse().unwrap(), Value::Null).await.unwrap();
    }
    first.stop(false).await.unwrap();
    first.adapter().disconnect().await.unwrap();
    drop(first);

    let manager = start_failing(node()).await;
    let ops = serve_ops(manager.clone()).await;
    let failed = async || {
        let lists = http(ops, "/admin/service-requests?id=results").await;
        if lists["failed"][2].is_object() { Ok(lists["failed"][0].clone()) } else { Err(lists) }
    };
    assert_eq!(until("three failures", &failed).await["error"], "no table");
    let has_problem = async || manager.health().await.iter().any(|found| found.kind == ProblemKind::FailingService);
    until("the problem", async || has_problem().await.then_some(()).ok_or(())).await;
    assert_eq!(http(ops, "/admin/service-retry?id=results").await["retried"], 3);
    let again = until("three more failures", &failed).await;
    assert!(again["attempts"].as_u64() > Some(1));
    http(ops, &format!("/admin/service-discard?id=results&request={}", again["id"].as_str().unwrap())).await;
    assert_eq!(http(ops, "/services").await["services"]["results"]["failed"], 2);
    for (request, count) in [("waiting", 0), ("failed", 2)] {
        assert_eq!(
            http(ops, &format!("/admin/service-discard?id=results&request={request}")).await["discarded"],
            count
        );
    }
    until("its end", async || if has_problem().await { Err(()) } else { Ok(()) }).await;
    manager.stop(false).await.unwrap();
    manager.adapter().disconnect().await.unwrap();
}
