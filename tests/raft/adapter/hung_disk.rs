//! An embedded server whose disk hangs: its owner gets the error, and its rooms go on elsewhere.

use std::{
    io,
    net::{SocketAddr, UdpSocket},
    sync::Arc,
    time::Duration,
};

use futures_util::future::{BoxFuture, join_all};
use quinn::{AsyncUdpSocket, Runtime, TokioRuntime};
use roomraft::{internals::Machine, prelude::*};
use test_support::wait::{DEADLINE, until};
use tokio::{sync::watch, time::timeout};

use super::three_nodes::{Nodes, place};

/// The real network, and a disk that hangs on demand.
#[derive(Debug, Default)]
struct Disk {
    hangs: watch::Sender<bool>,
}

impl Machine for Disk {
    fn socket(&self, listen: SocketAddr) -> Arc<dyn AsyncUdpSocket> {
        let socket = UdpSocket::bind(listen).unwrap();
        socket.set_nonblocking(true).unwrap();
        TokioRuntime.wrap_udp_socket(socket).unwrap()
    }

    fn sync_log(&self) -> BoxFuture<'static, io::Result<()>> {
        let mut hangs = self.hangs.subscribe();
        Box::pin(async move { hangs.wait_for(|hangs| !hangs).await.map(drop).map_err(io::Error::other) })
    }
}

struct Hung {
    disk: Arc<Disk>,
    servers: Vec<Server>,
    room_id: RoomId,
    nodes: Nodes,
}

impl Hung {
    /// Starts three servers, hangs the disk of the first, which has a room, and waits for its error.
    async fn new() -> Self {
        let disk = Arc::new(Disk::default());
        let nodes = place(|options| {
            options.node.lease = Duration::from_secs(3);
            options.node.machine = (options.node.server_id.as_str() == "s0").then(|| Arc::clone(&disk) as _);
        });
        let servers = join_all(nodes.handles.iter().enumerate().map(start)).await;
        let room = servers[0].manager().create(&"world".parse().unwrap(), Value::Null).await.unwrap();
        room.save().await.unwrap();
        disk.hangs.send_replace(true);
        nodes.handles[1].acquire_lock("a write", Duration::from_mins(10)).await.unwrap();
        let error = timeout(DEADLINE * 2, servers[0].ended()).await.unwrap().unwrap_err().to_string();
        assert!(error.contains("s0 has hung for 10 s"), "{error}");
        assert!(error.contains(&nodes.handles[0].failed().await));
        Self { disk, servers, room_id: room.id().clone(), nodes }
    }

    async fn room_runs_elsewhere(&self) {
        let runs = |server: &Server| server.manager().room(&self.room_id).is_some();
        until("the takeover", async || self.servers[1..].iter().any(runs).then_some(()).ok_or("none")).await;
    }
}

async fn start((at, adapter): (usize, &Arc<RaftAdapter>)) -> Server {
    let options = ManagerOptions::new(&format!("s{at}"), "127.0.0.1", 0).unwrap();
    let builder = Server::builder().bind_address([127, 0, 0, 1].into()).port(0).distributed(options);
    let server = builder.adapter(Arc::clone(adapter) as _).wait_for_cluster(true).build().await.unwrap();
    server.define("world", RoomConfig::new().auto_dispose(false), RelayRoom::default).unwrap();
    server.start().await.unwrap();
    server
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_stops_while_its_disk_hangs() {
    let hung = Hung::new().await;
    // The result depends on whether the room's last save is confirmed before the lease ends.
    let _ = timeout(DEADLINE, hung.servers[0].stop(true)).await.unwrap();
    timeout(DEADLINE, hung.nodes.handles[0].disconnect()).await.unwrap().unwrap();
    hung.room_runs_elsewhere().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_that_is_not_stopped_loses_its_rooms_and_returns_with_its_disk() {
    let hung = Hung::new().await;
    hung.room_runs_elsewhere().await;
    assert!(!hung.servers[0].manager().is_serving());
    hung.disk.hangs.send_replace(false);
    until("its return", async || hung.servers[0].manager().is_serving().then_some(()).ok_or("not yet")).await;
    let room = hung.servers[0].manager().create(&"world".parse().unwrap(), Value::Null).await.unwrap();
    room.save().await.unwrap();
}
