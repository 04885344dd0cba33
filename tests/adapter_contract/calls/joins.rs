//! Joins by type, and routes.

use roomraft::{
    adapter::Consistency,
    model::{RoomQuery, RoutingRequest, RoutingResult, ServerStatus, ServerUpdate},
    prelude::*,
    room::JoinOutcome,
};

use super::setup::{Setup, changed_room, join, table};

pub async fn redirected_players_get_their_held_seats(setup: &mut Setup) {
    let owner = setup.started(0).await;
    let other = setup.started(1).await;
    for _ in 0..3 {
        changed_room(&owner, 1).await;
    }
    // Some arrive while their room has further seats, and some while only another room has.
    let players: Vec<_> = (0..9).map(|number| PlayerId::new(format!("p{number}")).unwrap()).collect();
    let mut held = Vec::new();
    for player in &players {
        let Ok(JoinOutcome::Redirect(redirect)) = join(&other, player).await else { panic!("no redirect") };
        held.push(redirect.room_id);
    }
    // A retry holds a second seat, until the player arrives.
    join(&other, &players[8]).await.unwrap();
    for (player, held) in players.iter().zip(held).rev() {
        let Ok(JoinOutcome::Joined(joined)) = join(&owner, player).await else { panic!("no seat") };
        assert_eq!(joined.room_id, held);
    }
    let rooms = setup.adapters[0].rooms(&RoomQuery::default(), Consistency::Linearizable).await.unwrap();
    assert_eq!(rooms.iter().map(|room| room.seat_count).collect::<Vec<_>>(), [4, 4, 1]);
}

/// The room that `route` names, which must be the same by the index and by a scan.
async fn routed(manager: &DistributedRoomManager, query: &RoomQuery) -> Option<RoomId> {
    // A route reads locally.
    manager.servers().await.unwrap();
    let route = async |room_type| {
        let request =
            RoutingRequest { room_type, query: Some(query.clone()), ..RoutingRequest::new("ada".parse().unwrap()) };
        match manager.route(&request).await.unwrap() {
            RoutingResult::Local { room_id } => Some(room_id),
            RoutingResult::Redirect { room_id, .. } => room_id,
            _ => None,
        }
    };
    let scanned = route(None).await;
    assert_eq!(route(Some(table())).await, scanned);
    scanned
}

pub async fn route_prefers_own_then_oldest_rooms_and_no_draining_server(setup: &mut Setup) {
    let first = setup.started(0).await;
    let second = setup.started(1).await;
    let lobby = setup.started(2).await;
    let oldest = Some(changed_room(&first, 1).await.id().clone());
    let newer = Some(changed_room(&second, 1).await.id().clone());
    changed_room(&second, 1).await;
    let any = RoomQuery::default();
    assert_eq!(routed(&lobby, &any).await, oldest);
    assert_eq!(routed(&second, &any).await, newer);
    let of_second = RoomQuery { server_id: Some(second.options().server_id.clone()), ..RoomQuery::default() };
    assert_eq!(routed(&first, &of_second).await, newer);

    let draining = ServerUpdate { status: Some(ServerStatus::Draining), ..ServerUpdate::default() };
    first.adapter().update_server(&first.server_epoch().unwrap(), draining).await.unwrap();
    assert_eq!(routed(&lobby, &any).await, newer);
    assert_eq!(routed(&first, &any).await, newer);
}
