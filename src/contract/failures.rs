//! Contract cases for rooms that cannot be restored, and for reserved seats that are never used.

use super::cluster::{Cluster, Server, rejection, snapshot};
use crate::{
    model::{OrphanClaim, RoomRegistration, RoomState, RoomType, RoomUpdate, SeatTarget},
    registry::Rejection,
};

async fn claim_orphans(claimant: &Server, room_type: &RoomType) -> Vec<RoomRegistration> {
    let claim = OrphanClaim { claimant: claimant.epoch.clone(), room_types: vec![room_type.clone()], limit: 100 };
    claimant.handle.claim_orphans(claim).await.unwrap()
}

/// Creates a room that is parked after a failed restore. Returns the room and the server that reported the failure.
async fn failed(cluster: &Cluster, room_type: &RoomType) -> (RoomRegistration, Server) {
    let old = cluster.server(room_type, 7).await;
    let new = cluster.server(room_type, 7).await;
    let room = old.room(room_type).await;
    old.handle.save_snapshot(room.epoch, &snapshot(&room, 1)).await.unwrap();
    old.crash().await;
    let claimed = claim_orphans(&new, room_type).await.pop().expect("it may try");
    new.handle.park_failed_room(&claimed.room_epoch(), "missing field `best`").await.unwrap();
    (room, new)
}

pub(super) async fn a_room_that_cannot_be_restored_is_kept_with_the_reason(cluster: &Cluster) {
    let room_type = cluster.room_type();
    let (room, tried) = failed(cluster, &room_type).await;
    let kept = cluster.present(&room).await;
    let failure = kept.failure.expect("the reason is kept");
    assert_eq!((kept.state, failure.attempts, &*failure.reason), (RoomState::Parked, 1, "missing field `best`"));
    assert_eq!(claim_orphans(&tried, &room_type).await, [], "each registration tries once");
    let other = cluster.server(&room_type, 7).await;
    let claimed = claim_orphans(&other, &room_type).await.pop().expect("another server may try");
    let live = RoomUpdate { state: Some(RoomState::Live), ..RoomUpdate::default() };
    other.handle.update_room(&claimed.room_epoch(), live).await.unwrap();
    assert_eq!(cluster.present(&room).await.failure, None);
}

pub(super) async fn an_operator_lets_a_failed_room_be_tried_again(cluster: &Cluster) {
    let room_type = cluster.room_type();
    let (room, tried) = failed(cluster, &room_type).await;
    assert_eq!(claim_orphans(&tried, &room_type).await, []);
    cluster.any().retry_room(&room.room_id).await.unwrap();
    assert_eq!(claim_orphans(&tried, &room_type).await.len(), 1);
}

pub(super) async fn a_room_that_is_given_up_while_it_runs_waits_for_a_newer_release(cluster: &Cluster) {
    let room_type = cluster.room_type();
    let of_release = async |release: u64| {
        cluster
            .server_with(&room_type, 7, |server| server.metadata = [("release", release)].into_iter().collect())
            .await
    };
    let owner = of_release(7).await;
    let same = of_release(7).await;
    let room = owner.room(&room_type).await;
    owner.handle.save_snapshot(room.epoch, &snapshot(&room, 1)).await.unwrap();
    owner.handle.give_up_room(&room.room_epoch(), "it has panicked").await.unwrap();
    assert_eq!(claim_orphans(&same, &room_type).await, [], "it would fail there too");
    assert_eq!(claim_orphans(&of_release(8).await, &room_type).await.len(), 1);
}

pub(super) async fn one_address_holds_a_limited_number_of_reservations(cluster: &Cluster) {
    let room_type = cluster.room_type();
    let near = cluster.server(&room_type, 1).await;
    let far = cluster.server(&room_type, 1).await;
    let room = far.room_with(&room_type, |room| room.spec.max_players = 100).await;
    let address_hash = rand::random::<u64>() | 1;
    let reserve = async |address_hash| {
        let mut request = near.request(SeatTarget::Room(room.room_id.clone()));
        request.address_hash = address_hash;
        near.handle.reserve_seat(request).await
    };
    for _ in 0..32 {
        reserve(address_hash).await.unwrap();
    }
    assert_eq!(rejection(reserve(address_hash).await), Rejection::TooManyReservations);
    reserve(address_hash ^ 2).await.expect("another address has its own");
}
