//! The game server of a simulated node, set up the way an application would embed the library.

use std::{
    path::PathBuf,
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use futures_util::FutureExt;
use parking_lot::Mutex;
use roomraft::{
    adapter::{AdapterError, DistributedAdapter, EventFilter, EventItem},
    clock::Clock,
    internals::{Attribute, Endpoint, Identity, Partners, QueueEntrance, RaftNode, raft_node, unsaved_rooms},
    model::{DistributedEvent, EventKind, EventPayload, Metadata, NodeId, RoomId, ServerId},
    quic::ClusterSecurity,
    raft::{RaftAdapter, RaftConfig, RaftOptions, SnapshotLimits},
    room::{DistributedRoomManager, ManagerOptions, RoomConfig},
};
use tokio::sync::Notify;

use crate::{
    chance,
    games::{self, Game},
    hall::Hall,
    kill_switch::KillSwitch,
    lock_user,
    machine::Machine,
    network::{address, partners_address},
    node::Common,
    world::World,
};

/// The room types: one whose rooms end when they are empty, and one whose rooms stay.
pub(crate) const TYPES: [&str; 2] = ["match", "town"];

/// The exit reason after a graceful stop.
pub(crate) const STOPPED: &str = "it was stopped";

/// A server's startup parameters.
pub(crate) struct Setup {
    pub(crate) node: usize,
    pub(crate) common: Common,
    pub(crate) clock: Clock,
    pub(crate) data_dir: PathBuf,
    pub(crate) machine: Arc<Machine>,
    pub(crate) kill_switch: Arc<KillSwitch>,
    pub(crate) close_delay_ms: u64,
    pub(crate) release: u64,
    pub(crate) seed: u64,
}

#[derive(Debug)]
pub(crate) struct Server {
    pub(crate) node: usize,
    pub(crate) world: Arc<World>,
    pub(crate) adapter: Arc<RaftAdapter>,
    pub(crate) manager: DistributedRoomManager,
    /// The server's connections to its partners. `None` if it has none.
    pub(crate) partners: Option<Partners>,
    pub(crate) queue: Option<QueueEntrance>,
    pub(crate) seed: u64,
    pub(crate) kill_switch: Arc<KillSwitch>,
    /// Delay between an abort and the kernel closing the sockets.
    pub(crate) close_delay_ms: u64,
    game: Option<Game>,
    stopping: Notify,
    /// The Raft node while it stops. The adapter no longer has it then, but it still commits commands.
    stopping_node: Mutex<Option<RaftNode>>,
    ended: Mutex<Option<String>>,
    /// Simulation time of the last lock acquisition.
    locked_ms: AtomicU64,
    /// When a request for a lock was last granted or refused.
    lock_answered_ms: AtomicU64,
}

impl Server {
    pub(crate) fn new(setup: Setup) -> Arc<Self> {
        let Setup { node, common, clock, data_dir, machine, kill_switch, close_delay_ms, release, seed } = setup;
        let name = ServerId::new(format!("s{node}")).expect("a valid name");
        let security = ClusterSecurity::Secret(common.secret);
        let identity = Identity::new(NodeId(seed), name.clone(), None);
        let endpoint = Endpoint::on(common.network.socket(partners_address(node)), identity, &security);
        let endpoint = endpoint.expect("a usable secret");
        let mut config = RaftConfig::new(name.clone(), data_dir, security);
        config.voters_max = common.voters_max;
        config.listen = address(node);
        config.peers = (0..common.nodes).map(|node| address(node).to_string()).collect();
        // Use the smallest log size limit, so that lagging nodes have to catch up from Raft snapshots.
        config.snapshots = SnapshotLimits { log_bytes: 64 * 1024, entries_kept: 100, ..SnapshotLimits::default() };
        if common.game == Some(Game::Bugs) {
            config.snapshots.room_bytes_max = games::SNAPSHOT_BYTES_MAX;
        }
        config.machine = Some(machine);
        let adapter = Arc::new(RaftAdapter::new(RaftOptions { clock: clock.clone(), ..RaftOptions::new(config) }));
        let mut metadata = Metadata::EMPTY;
        if !common.world.rules(|rules| rules.timelines.loners.contains(&node)) {
            metadata = Attribute::publish(&partners_address(node).to_string(), None, &metadata);
        }
        let options = ManagerOptions {
            server_id: name,
            server_address: format!("s{node}"),
            server_port: 1,
            snapshot_interval: Duration::from_secs(2),
            metadata,
            release,
            clock,
            ..ManagerOptions::default()
        };
        let shared: Arc<dyn DistributedAdapter> = Arc::clone(&adapter) as _;
        let manager = DistributedRoomManager::new(shared, options);
        let partners = Partners::start(endpoint.clone(), manager.clone());
        if let Some(partners) = &partners {
            partners.use_tcp(common.tcp.for_process(node));
            partners.send_crash_markers(partners_address(node));
            if common.world.rules(|rules| rules.witnesses.watched.contains(&node)) {
                partners.request_watches(partners_address(node));
            }
            endpoint.serve(Arc::new(partners.clone()));
        }
        Arc::new_cyclic(|server| {
            let (world, game) = (common.world, common.game);
            let queue = game.and_then(|game| game.define(&manager, release, server, &world));
            if game.is_none() {
                for room_type in TYPES {
                    define(&manager, room_type, server);
                }
            }
            let (stopping, ended, locked_ms) = (Notify::new(), Mutex::new(None), AtomicU64::new(0));
            Self {
                node,
                world,
                adapter,
                manager,
                partners,
                queue,
                seed,
                kill_switch,
                close_delay_ms,
                game,
                stopping,
                stopping_node: Mutex::default(),
                ended,
                locked_ms,
                lock_answered_ms: AtomicU64::new(0),
            }
        })
    }

    /// Runs until the server is stopped or fails.
    pub(crate) async fn run(self: Arc<Self>) {
        let reason = tokio::select! {
            biased;
            reason = self.serve() => reason,
            () = self.stopping.notified() => {
                // Ignore errors: lease expiry cleans up after an incomplete stop.
                let _ = self.manager.stop(true).await;
                if let Some(partners) = &self.partners { partners.close(); }
                *self.stopping_node.lock() = raft_node(&self.adapter);
                let _ = self.adapter.disconnect().await;
                self.stopping_node.lock().take();
                self.world.rules(|rules| rules.stops.stopped(self.node, unsaved_rooms(&self.manager)));
                STOPPED.to_owned()
            }
        };
        *self.ended.lock() = Some(reason);
    }

    async fn serve(self: &Arc<Self>) -> String {
        while let Err(error) = self.manager.start().await {
            // Retry while there is no leader, as a real application would.
            if !matches!(error, AdapterError::Unavailable(_) | AdapterError::Timeout(_)) {
                return error.to_string();
            }
        }
        tokio::spawn(Arc::clone(self).follow_events());
        if self.game.is_none() {
            tokio::spawn(lock_user::run(Arc::clone(self), chance::dice(self.seed, "locks")));
        }
        self.adapter.failed().await
    }

    /// Requests a graceful stop, which hands over the rooms.
    pub(crate) fn stop(&self) {
        self.stopping.notify_one();
    }

    /// Returns the Raft node for as long as it may apply commands.
    pub(crate) fn raft_node(&self) -> Option<RaftNode> {
        raft_node(&self.adapter).or_else(|| self.stopping_node.lock().clone())
    }

    /// Whether the server is expected to keep its lease. A server that is stopping runs on after its log has failed.
    pub(crate) fn keeps_lease(&self) -> bool {
        self.manager.server_epoch().is_some() && self.adapter.failed().now_or_never().is_none()
    }

    /// Reports a running hook to the invariant checkers. Returns the room's ownership epoch.
    pub(crate) fn room_acts(&self, room: &RoomId, hook: &str) -> Option<u64> {
        let epoch = self.manager.room(room)?.epoch().0;
        self.world.check(|rules, now_ms| {
            let acts = rules.rooms.acts(room.as_str(), epoch, self.node);
            let acts = acts.map_err(|problem| format!("in {hook}: {problem}"));
            if rules.witnesses.may_overlap(self.node, now_ms) { Ok(()) } else { acts }
        });
        Some(epoch)
    }

    pub(crate) fn locked_ms(&self) -> u64 {
        self.locked_ms.load(Ordering::Relaxed)
    }

    pub(crate) fn lock_answered_ms(&self) -> u64 {
        self.lock_answered_ms.load(Ordering::Relaxed)
    }

    pub(crate) fn note_lock_answer(&self) {
        self.lock_answered_ms.store(self.world.now_ms(), Ordering::Relaxed);
    }

    pub(crate) fn note_lock(&self) {
        self.locked_ms.store(self.world.now_ms(), Ordering::Relaxed);
    }

    /// Returns why the server exited, or `None` if it is still running.
    pub(crate) fn ended(&self) -> Option<String> {
        self.ended.lock().clone()
    }

    async fn follow_events(self: Arc<Self>) {
        let Ok(mut events) = self.adapter.subscribe(EventFilter::Kind(EventKind::ServerOffline), None).await else {
            return;
        };
        while let Some(item) = events.next().await {
            if let EventItem::Event(event) = item {
                self.note_offline(&event);
            }
        }
    }

    fn note_offline(&self, event: &DistributedEvent) {
        let EventPayload::Reason(reason) = &event.payload else { return };
        let Some(server) = event.server_id.as_ref().and_then(|id| id.as_str()[1..].parse().ok()) else { return };
        let index = event.revision.map_or(0, |revision| revision.index);
        if reason.starts_with("no heartbeat") {
            self.world.check(|rules, now_ms| rules.leases.expired(server, index, now_ms));
        } else if reason.contains("witnesses") {
            self.world.check(|rules, _| rules.witnesses.expired(server, index));
        }
    }
}

fn define(manager: &DistributedRoomManager, room_type: &'static str, server: &Weak<Server>) {
    let config = RoomConfig {
        max_players: 4,
        tick_rate: 5,
        auto_dispose: room_type == TYPES[0],
        reconnect_grace: Duration::from_secs(5),
        ..RoomConfig::default()
    };
    let server = Weak::clone(server);
    manager.define(room_type, config, move || Hall::new(Weak::clone(&server))).expect("a valid type");
}
