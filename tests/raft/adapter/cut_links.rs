//! A temporary network partition must not cause live servers to be declared dead.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use futures_util::future::join_all;
use parking_lot::Mutex;
use roomraft::{
    adapter::{AdapterError, Consistency, DistributedAdapter},
    model::{NewServer, ServerEpoch, ServerId, ServerStatus},
    quic::{ClusterSecret, ClusterSecurity},
    raft::{RaftAdapter, RaftConfig, RaftOptions},
};
use tempfile::TempDir;
use test_support::{network::Network, ports::free_address, wait::until};
use tokio::{task::JoinSet, time::Instant};

/// Nodes on a network that can be partitioned. Each has a server that sends heartbeats.
pub(crate) struct Servers {
    pub(crate) handles: Vec<Arc<RaftAdapter>>,
    pub(crate) registered: Vec<ServerEpoch>,
    pub(crate) beats: Vec<Arc<Mutex<Beats>>>,
    listening: Vec<SocketAddr>,
    network: Network,
    pub(crate) senders: Vec<JoinSet<()>>,
    _folder: TempDir,
}

/// The results of a server's heartbeats.
#[derive(Debug)]
pub(crate) struct Beats {
    /// Send time of the last acknowledged heartbeat.
    pub(crate) acknowledged: Instant,
    /// The first error that reported the server as no longer registered.
    pub(crate) declared_dead: Option<AdapterError>,
}

impl Servers {
    pub(crate) async fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let listening: Vec<SocketAddr> = (0..3).map(|_| free_address()).collect();
        let (network, proxies) = Network::start(&listening).await;
        let handle = |at: usize| {
            let name = format!("s{at}");
            let secret = ClusterSecret::parse("the secret of nodes whose links are cut").unwrap();
            let data_dir = folder.path().join(&name);
            let mut config = RaftConfig::new(ServerId::new(name).unwrap(), data_dir, ClusterSecurity::Secret(secret));
            config.listen = listening[at];
            config.advertise = Some(proxies[at].to_string());
            config.peers = proxies.iter().map(ToString::to_string).collect();
            Arc::new(RaftAdapter::new(RaftOptions::new(config)))
        };
        let handles: Vec<_> = (0..3).map(handle).collect();
        for connected in join_all(handles.iter().map(|handle| handle.connect())).await {
            connected.unwrap();
        }
        let (mut registered, mut beats, mut senders) = (Vec::new(), Vec::new(), Vec::new());
        for (at, handle) in handles.iter().enumerate() {
            let server = NewServer {
                capacity: 10,
                room_types: [].into(),
                ..NewServer::new(ServerId::new(format!("games-{at}")).unwrap(), "127.0.0.1".to_owned(), 4000)
            };
            let server_id = server.server_id.clone();
            let epoch = handle.register_server(server).await.unwrap();
            let server = ServerEpoch { server_id, epoch };
            let seen = Arc::new(Mutex::new(Beats { acknowledged: Instant::now(), declared_dead: None }));
            let mut sender = JoinSet::new();
            sender.spawn(send_heartbeats(Arc::clone(handle), server.clone(), Arc::clone(&seen)));
            registered.push(server);
            beats.push(seen);
            senders.push(sender);
        }
        Self { handles, registered, beats, listening, network, senders, _folder: folder }
    }

    fn cut_all_links(&self) {
        for address in &self.listening {
            self.network.cut_off(&address.to_string());
        }
    }

    /// Waits until each server's last acknowledged heartbeat is at least `time` old.
    async fn silent_for(&self, time: Duration) {
        let deaf = || self.beats.iter().map(|beats| beats.lock().acknowledged.elapsed()).min().unwrap();
        until("silence", async || if deaf() >= time { Ok(()) } else { Err(deaf()) }).await;
    }

    /// Waits until every server has had two more heartbeats acknowledged, at least one lease period apart.
    async fn heard_again(&self) {
        let healed = Instant::now();
        let heard_since = async |since: Instant| {
            until("a heartbeat of every server", async || {
                let heard = |beats: &Arc<Mutex<Beats>>| {
                    let beats = beats.lock();
                    beats.acknowledged > since || beats.declared_dead.is_some()
                };
                if self.beats.iter().all(heard) { Ok(()) } else { Err(format!("{:?}", self.beats)) }
            })
            .await;
        };
        heard_since(healed).await;
        heard_since(Instant::now() + self.handles[0].lease().length).await;
    }
}

async fn send_heartbeats(handle: Arc<RaftAdapter>, server: ServerEpoch, seen: Arc<Mutex<Beats>>) {
    let mut turns = tokio::time::interval(handle.lease().renewal);
    loop {
        turns.tick().await;
        let sent = Instant::now();
        match handle.heartbeat(&server).await {
            Ok(_) => seen.lock().acknowledged = sent,
            Err(error @ (AdapterError::Fenced { .. } | AdapterError::Rejected(_))) => {
                seen.lock().declared_dead.get_or_insert(error);
            }
            Err(_) => {}
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn temporary_partition_does_not_expire_servers() {
    let mut servers = Servers::start().await;
    for round in 0..5 {
        servers.cut_all_links();
        servers.silent_for(Duration::from_secs(2)).await;
        servers.network.heal();
        servers.heard_again().await;
        let dead: Vec<_> = servers.beats.iter().filter_map(|beats| beats.lock().declared_dead.clone()).collect();
        assert!(dead.is_empty(), "in round {round}: {dead:?}");
    }
    // A server that really stops sending heartbeats is still detected.
    servers.senders[1].abort_all();
    until("the end of the one that is silent", async || {
        let listed = servers.handles[0].servers(Consistency::Linearizable).await.map_err(|error| error.to_string())?;
        let online = |server: &ServerEpoch| {
            listed.iter().any(|one| one.server_id == server.server_id && one.status != ServerStatus::Offline)
        };
        let online: Vec<bool> = servers.registered.iter().map(online).collect();
        if online == [true, false, true] { Ok(()) } else { Err(format!("{online:?}")) }
    })
    .await;
}
