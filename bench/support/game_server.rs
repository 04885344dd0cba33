//! A stub server that only registers and renews its lease.

use std::{sync::Arc, time::Duration};

use futures_util::{StreamExt, stream};
use roomraft::{
    adapter::DistributedAdapter,
    model::{
        Metadata, NewRoom, NewServer, NodeId, PlayerId, RoomState, RoomType, RoomTypeSpec, SeatId, SeatRequest,
        SeatTarget, ServerEpoch, ServerId, ServerStatus, ServerUpdate, TokenHash,
    },
};

/// Number of concurrent room registrations.
const AT_ONCE: usize = 256;
/// Upper limit on the heartbeat interval.
const RENEWAL_MAX: Duration = Duration::from_secs(5);

/// Registers a server that hosts `room_type`, and renews the server's lease as long as this process runs.
pub async fn online(
    adapter: Arc<dyn DistributedAdapter>,
    name: String,
    room_type: RoomType,
    max_players: u32,
) -> ServerEpoch {
    let server_id = ServerId::new(name).expect("a name");
    let spec = RoomTypeSpec { max_players, ..RoomTypeSpec::default() };
    let server = NewServer {
        server_id: server_id.clone(),
        address: "127.0.0.1".to_owned(),
        port: 1,
        capacity: 1_000_000,
        metadata: Metadata::default(),
        room_types: [(room_type, spec)].into(),
        node_id: NodeId(0),
    };
    let epoch = adapter.register_server(server).await.expect("registered");
    let server = ServerEpoch { server_id, epoch };
    tokio::spawn(keep_alive(adapter, server.clone()));
    server
}

/// Builds the registration request for a live room of `room_type`.
pub fn live_room(room_type: RoomType, max_players: u32, metadata: Metadata) -> NewRoom {
    NewRoom {
        state: RoomState::Live,
        ..NewRoom::new(room_type, RoomTypeSpec { max_players, metadata, ..RoomTypeSpec::default() })
    }
}

/// A stub server that fills the registry with full rooms. It has no gateway.
#[derive(Debug)]
pub struct Stock {
    adapter: Arc<dyn DistributedAdapter>,
    epoch: ServerEpoch,
    room_type: RoomType,
}

impl Stock {
    /// Registers the server.
    pub async fn start(adapter: Arc<dyn DistributedAdapter>, name: String, room_type: RoomType) -> Self {
        let epoch = online(Arc::clone(&adapter), name, room_type.clone(), 1).await;
        Self { adapter, epoch, room_type }
    }

    /// Registers full rooms, then marks the server as draining so that no player is placed on it.
    pub async fn add(&self, rooms: usize) {
        self.turn(ServerStatus::Online).await;
        stream::iter(0..rooms).for_each_concurrent(AT_ONCE, |_| self.full_room()).await;
        self.turn(ServerStatus::Draining).await;
    }

    async fn turn(&self, status: ServerStatus) {
        let update = ServerUpdate { status: Some(status), ..ServerUpdate::default() };
        self.adapter.update_server(&self.epoch, update).await.expect("the status changes");
    }

    async fn full_room(&self) {
        let room = live_room(self.room_type.clone(), 1, Metadata::default());
        let room = self.adapter.register_room(&self.epoch, room).await.expect("a room");
        let seat_id = SeatId::random();
        let request = SeatRequest {
            seat_id,
            player_id: PlayerId::new(format!("player-{seat_id}")).expect("a name"),
            target: SeatTarget::Room(room.room_id),
            caller: self.epoch.clone(),
            token: TokenHash([0; 32]),
            hold_ms: 60_000,
            address_hash: 0,
        };
        self.adapter.reserve_seat(request).await.expect("its only seat");
    }
}

async fn keep_alive(adapter: Arc<dyn DistributedAdapter>, server: ServerEpoch) {
    let mut turns = tokio::time::interval(adapter.lease().renewal.min(RENEWAL_MAX));
    loop {
        turns.tick().await;
        if let Err(error) = adapter.heartbeat(&server).await {
            tracing::warn!(%error, "a heartbeat of the benchmark's server");
        }
    }
}
