//! Groups and private rooms, tested through two room managers on the backend.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use serde_json::Value;

use super::cluster::Cluster;
use crate::{
    manager::{DistributedRoomManager, ManagerOptions},
    model::{Metadata, PlayerId, RoomId, RoomType, SeatId},
    room::{
        Connection, GroupRequest, GroupSeats, JoinError, JoinOutcome, JoinRequest, JoinTarget, JoinedRoom, RelayRoom,
        RoomConfig, SendQueue,
    },
};

/// Two servers, each with its own adapter. Both host four-seat rooms of the same type.
struct Pair {
    room_type: RoomType,
    managers: [DistributedRoomManager; 2],
    /// The players' send queues, kept here so that their connections stay open.
    queues: Vec<SendQueue>,
}

impl Pair {
    async fn start(cluster: &Cluster) -> Self {
        let room_type = cluster.room_type();
        let manager = || {
            let options = ManagerOptions::new(&cluster.name("server"), "game.example", 3000).unwrap();
            let manager = DistributedRoomManager::new(cluster.any().clone(), options);
            let config = RoomConfig { max_players: 4, ..RoomConfig::new() };
            manager.define(room_type.as_str(), config, RelayRoom::default).unwrap();
            manager
        };
        let managers = [manager(), manager()];
        for manager in &managers {
            manager.start().await.unwrap();
        }
        Self { room_type, managers, queues: Vec::new() }
    }

    fn connection(&mut self) -> Connection {
        let (connection, queue) = Connection::new(64);
        self.queues.push(queue);
        connection
    }

    /// Takes a seat through the first server, and follows its redirect.
    async fn join(&mut self, player: &PlayerId, mut target: JoinTarget) -> Result<JoinedRoom, JoinError> {
        let mut reservation = None;
        for manager in &self.managers.clone() {
            let request = JoinRequest { reservation, ..JoinRequest::new(target, player.clone(), self.connection()) };
            match manager.join(request).await? {
                JoinOutcome::Joined(joined) => return Ok(joined),
                JoinOutcome::Redirect(redirect) => {
                    target = JoinTarget::Room(redirect.room_id);
                    reservation = redirect.reservation;
                }
            }
        }
        panic!("neither server has the room")
    }

    /// Takes a reserved seat.
    async fn take(&mut self, token: &str) -> JoinedRoom {
        for manager in &self.managers.clone() {
            match manager.reconnect(token, self.connection(), Box::new(|_| None)).await.unwrap() {
                JoinOutcome::Joined(joined) => return joined,
                JoinOutcome::Redirect(_) => {}
            }
        }
        panic!("neither server has the room")
    }

    async fn stop(self) {
        for manager in &self.managers {
            manager.stop(false).await.unwrap();
        }
    }
}

fn players<const N: usize>(cluster: &Cluster) -> Vec<PlayerId> {
    (0..N).map(|_| PlayerId::new(cluster.name("player")).unwrap()).collect()
}

pub(super) async fn a_group_gets_all_its_seats_in_one_room_or_none(cluster: &Cluster) {
    let mut pair = Pair::start(cluster).await;
    let groups: Vec<GroupRequest> =
        (0..6).map(|_| GroupRequest::new(pair.room_type.clone(), players::<3>(cluster))).collect();
    let calls = groups.iter().enumerate().map(|(n, group)| pair.managers[n % 2].reserve(group.clone()));
    let seats: Vec<GroupSeats> = join_all(calls).await.into_iter().collect::<Result<_, _>>().unwrap();
    let rooms: BTreeSet<&RoomId> = seats.iter().map(|seats| &seats.room_id).collect();
    assert_eq!(rooms.len(), 6, "two groups of three do not fit into four seats");
    for (group, seats) in groups.iter().zip(&seats) {
        assert_eq!(seats.players.keys().collect::<BTreeSet<_>>(), group.players.iter().collect());
        for (player, token) in &seats.players {
            let joined = pair.take(token).await;
            assert_eq!((&joined.player_id, &joined.room_id), (player, &seats.room_id));
        }
        let room = cluster.any().room(&seats.room_id, crate::adapter::Consistency::Linearizable).await.unwrap();
        assert_eq!(room.expect("it is registered").player_count, 3);
    }
    let too_many = GroupRequest::new(pair.room_type.clone(), players::<5>(cluster));
    assert!(matches!(pair.managers[0].reserve(too_many).await, Err(JoinError::Invalid(_))));
    pair.stop().await;
}

pub(super) async fn a_private_room_is_found_only_by_its_id(cluster: &Cluster) {
    let mut pair = Pair::start(cluster).await;
    let [ada, ben, cyd]: [PlayerId; 3] = players::<3>(cluster).try_into().unwrap();
    let options = Value::Null;
    let metadata = Metadata::default();
    let room_type = pair.room_type.clone();
    let any = |room_type| JoinTarget::Type { room_type, options: Value::Null, metadata: Metadata::default() };
    let private = JoinTarget::Private { room_type: room_type.clone(), options, metadata };
    let room = pair.join(&ada, private).await.unwrap().room_id;
    let other = pair.join(&ben, any(room_type.clone())).await.unwrap().room_id;
    assert_ne!(other, room, "who asks for any room does not get into a private one");
    assert_eq!(pair.join(&cyd, JoinTarget::Room(room.clone())).await.unwrap().room_id, room);
    let hidden = RoomType::new(format!("{room_type}$private")).unwrap();
    let guess = pair.join(&players::<1>(cluster)[0], any(hidden)).await;
    assert!(matches!(guess, Err(JoinError::NotFound(_))), "{guess:?}");
    // A join with an unknown reservation falls back to other rooms of the type, but never to private ones.
    let never = RoomId::new(format!("{room_type}$private-x")).unwrap();
    let request = JoinRequest::new(JoinTarget::Room(never), players::<1>(cluster).remove(0), pair.connection());
    let guess = pair.managers[0].join(JoinRequest { reservation: Some(SeatId(7)), ..request }).await;
    assert!(matches!(guess, Err(JoinError::NotFound(_))), "{guess:?}");
    pair.stop().await;
}
