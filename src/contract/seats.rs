//! Seats are reserved, confirmed, kept and freed.

use super::{
    cluster::{Cluster, Server, TOKEN, any_room, by_id, rejection},
    wait::until,
};
use crate::{
    adapter::{AdapterError, Consistency},
    model::{
        Metadata, RoomState, RoomUpdate, SeatConfirmation, SeatGrant, SeatRelease, SeatState, SeatTarget, TokenHash,
    },
    registry::Rejection,
};

fn confirmation(grant: &SeatGrant, token: TokenHash) -> SeatConfirmation {
    SeatConfirmation { room: grant.room.room_epoch(), seat_id: grant.seat.seat_id, token }
}

fn release(grant: &SeatGrant, away_ms: u64) -> Vec<SeatRelease> {
    vec![SeatRelease { room_id: grant.room.room_id.clone(), seat_id: grant.seat.seat_id, away_ms }]
}

/// Returns the seat count and the player count of the granted room.
async fn counts(cluster: &Cluster, grant: &SeatGrant) -> (u32, u32) {
    let room = cluster.present(&grant.room).await;
    (room.seat_count, room.player_count)
}

pub(super) async fn a_seat_on_the_callers_server_is_joined_at_once(cluster: &Cluster) {
    let room_type = cluster.room_type();
    let server = cluster.server(&room_type, 7).await;
    let grant = server.join(any_room(&room_type, &[&server])).await.unwrap();
    assert!(grant.created);
    assert_eq!((grant.seat.state, grant.seat.token), (SeatState::Joined, Some(TOKEN)));
    assert_eq!((grant.room.state, grant.room.server_id.as_ref()), (RoomState::Creating, Some(server.id())));
    assert_eq!(counts(cluster, &grant).await, (1, 1));
    let second = server.join(any_room(&room_type, &[&server])).await.unwrap();
    assert!(!second.created);
    assert_eq!(second.room.room_id, grant.room.room_id);
}

pub(super) async fn a_seat_elsewhere_is_held_until_confirmed(cluster: &Cluster) {
    let room_type = cluster.room_type();
    let owner = cluster.server(&room_type, 7).await;
    let other = cluster.server(&room_type, 0).await;
    let grant = other.join(any_room(&room_type, &[&other, &owner])).await.unwrap();
    assert_eq!(grant.room.server_id.as_ref(), Some(owner.id()));
    assert_eq!((grant.seat.state, grant.seat.token), (SeatState::Held, None));
    assert_eq!(counts(cluster, &grant).await, (1, 0));
    let confirmed = owner.handle.confirm_seat(confirmation(&grant, TOKEN)).await.unwrap();
    assert_eq!(confirmed.seat.state, SeatState::Joined);
    assert_eq!(counts(cluster, &grant).await, (1, 1));
}

pub(super) async fn the_players_of_a_room_are_those_who_have_come(cluster: &Cluster) {
    let room_type = cluster.room_type();
    let owner = cluster.server(&room_type, 7).await;
    let other = cluster.server(&room_type, 0).await;
    let room = owner.room(&room_type).await;
    let here = owner.join(by_id(&room)).await.unwrap();
    let coming = other.join(by_id(&room)).await.unwrap();
    let players = async || {
        // Catch up first, because `players` is a local read.
        owner.handle.room(&room.room_id, Consistency::Linearizable).await.unwrap();
        owner.handle.players(&room.room_id).await.unwrap()
    };
    assert_eq!(players().await, [here.seat.player_id]);
    owner.handle.confirm_seat(confirmation(&coming, TOKEN)).await.unwrap();
    assert_eq!(players().await.len(), 2);
    let nowhere = crate::model::RoomId::new(cluster.name("no-room")).unwrap();
    assert_eq!(owner.handle.players(&nowhere).await.unwrap(), []);
}

pub(super) async fn a_held_seat_falls_free_and_is_not_confirmed_late(cluster: &Cluster) {
    let room_type = cluster.room_type();
    let owner = cluster.server(&room_type, 7).await;
    let other = cluster.server(&room_type, 7).await;
    let room = owner.room(&room_type).await;
    let request = crate::model::SeatRequest { hold_ms: 200, ..other.request(by_id(&room)) };
    let grant = other.handle.reserve_seat(request).await.unwrap();
    until("the held seat falls free", async || match counts(cluster, &grant).await {
        (0, 0) => Ok(()),
        taken => Err(taken),
    })
    .await;
    let late = rejection(owner.handle.confirm_seat(confirmation(&grant, TOKEN)).await);
    assert_eq!(late, Rejection::SeatUnknown(room.room_id));
}

pub(super) async fn a_repeated_request_gets_the_same_seat(cluster: &Cluster) {
    let room_type = cluster.room_type();
    let server = cluster.server(&room_type, 7).await;
    let request = server.request(any_room(&room_type, &[&server]));
    let first = cluster.any().reserve_seat(request.clone()).await.unwrap();
    for handle in cluster.handles() {
        let again = handle.reserve_seat(request.clone()).await.unwrap();
        assert_eq!((again.seat, &again.room.room_id), (first.seat.clone(), &first.room.room_id));
    }
    assert_eq!(counts(cluster, &first).await, (1, 1));
    assert_eq!(cluster.any().rooms_by_server(server.id()).await.unwrap().len(), 1);
}

pub(super) async fn a_consumed_reservation_is_counted_once(cluster: &Cluster) {
    let room_type = cluster.room_type();
    let owner = cluster.server(&room_type, 7).await;
    let other = cluster.server(&room_type, 7).await;
    let room = owner.room(&room_type).await;
    let grant = other.join(by_id(&room)).await.unwrap();
    for _ in 0..3 {
        owner.handle.confirm_seat(confirmation(&grant, TOKEN)).await.unwrap();
    }
    assert_eq!(counts(cluster, &grant).await, (1, 1));
    owner.join(by_id(&room)).await.unwrap();
    assert_eq!(rejection(owner.join(by_id(&room)).await), Rejection::RoomFull(room.room_id));
}

pub(super) async fn a_count_never_goes_below_zero(cluster: &Cluster) {
    let room_type = cluster.room_type();
    let owner = cluster.server(&room_type, 7).await;
    let other = cluster.server(&room_type, 7).await;
    let grant = owner.join(any_room(&room_type, &[&owner])).await.unwrap();
    // Only the owner can free seats; another server's release is ignored.
    other.handle.release_seats(&other.epoch, release(&grant, 0)).await.unwrap();
    assert_eq!(counts(cluster, &grant).await, (1, 1));
    for _ in 0..3 {
        owner.handle.release_seats(&owner.epoch, release(&grant, 0)).await.unwrap();
    }
    assert_eq!(counts(cluster, &grant).await, (0, 0));
    let server = cluster.any().server(owner.id()).await.unwrap().expect("it is registered");
    assert_eq!((server.player_count, server.seat_count), (0, 0));
}

pub(super) async fn an_away_seat_waits_for_its_player(cluster: &Cluster) {
    let room_type = cluster.room_type();
    let owner = cluster.server(&room_type, 7).await;
    let grant = owner.join(any_room(&room_type, &[&owner])).await.unwrap();
    owner.handle.release_seats(&owner.epoch, release(&grant, 60_000)).await.unwrap();
    assert_eq!(counts(cluster, &grant).await, (1, 1));
    let stranger = owner.handle.confirm_seat(confirmation(&grant, TokenHash([1; 32]))).await;
    assert_eq!(rejection(stranger), Rejection::TokenMismatch(grant.room.room_id.clone()));
    let back = owner.handle.confirm_seat(confirmation(&grant, TOKEN)).await.unwrap();
    assert_eq!(back.seat.state, SeatState::Joined);
    owner.handle.release_seats(&owner.epoch, release(&grant, 100)).await.unwrap();
    until("the away seat falls free", async || match counts(cluster, &grant).await {
        (0, 0) => Ok(()),
        taken => Err(taken),
    })
    .await;
}

pub(super) async fn a_failed_create_leaves_nothing_behind(cluster: &Cluster) {
    let room_type = cluster.room_type();
    let owner = cluster.server(&room_type, 7).await;
    let other = cluster.server(&room_type, 0).await;
    let grant = other.join(any_room(&room_type, &[&owner])).await.unwrap();
    owner.handle.unregister_room(&grant.room.room_epoch(), "on_create failed").await.unwrap();
    assert_eq!(cluster.room(&grant.room.room_id).await, None);
    let late = rejection(owner.handle.confirm_seat(confirmation(&grant, TOKEN)).await);
    assert_eq!(late, Rejection::RoomUnknown(grant.room.room_id.clone()));
    let next = other.join(any_room(&room_type, &[&owner])).await.unwrap();
    assert!(next.created);
    assert_ne!(next.room.room_id, grant.room.room_id);
}

pub(super) async fn wanted_metadata_is_met_or_given(cluster: &Cluster) {
    let room_type = cluster.room_type();
    let server = cluster.server(&room_type, 7).await;
    server.room(&room_type).await;
    let desert: Metadata = [("map", "desert")].into_iter().collect();
    let wanted = || SeatTarget::Type {
        room_type: room_type.clone(),
        metadata: desert.clone(),
        candidates: vec![server.id().clone()],
        options: r#"{"rounds":3}"#.to_owned(),
    };
    let first = server.join(wanted()).await.unwrap();
    assert!(first.created, "the plain room does not fit");
    assert_eq!((&first.room.metadata, first.room.options.as_str()), (&desert, r#"{"rounds":3}"#));
    let second = server.join(wanted()).await.unwrap();
    assert_eq!(second.room.room_id, first.room.room_id);
}

pub(super) async fn numbers_in_metadata_are_compared_by_value(cluster: &Cluster) {
    let pairs = [
        ("3.0", "3", true),
        ("0", "-0.0", true),
        (r#"{"a\"1.0":[-1.0,"\\",2]}"#, r#"{"a\"1.0":[-1,"\\",2.0]}"#, true),
        (r#"["\"",1.0]"#, r#"["\"",1]"#, true),
        ("3.05", "35", false),
        (r#""\"3.0""#, r#""\"3""#, false),
        ("9007199254740993", "9007199254740992.0", false),
    ];
    let room_type = cluster.room_type();
    let server = cluster.server(&room_type, 20).await;
    for (stored, wanted, matches) in pairs {
        let metadata = |text| Metadata::from_iter([(stored, serde_json::from_str::<serde_json::Value>(text).unwrap())]);
        let room = server.room_with(&room_type, |room| room.spec.metadata = metadata(stored)).await;
        let target = SeatTarget::Type {
            room_type: room_type.clone(),
            metadata: metadata(wanted),
            candidates: vec![server.id().clone()],
            options: String::new(),
        };
        assert_eq!(server.join(target).await.unwrap().room.room_id == room.room_id, matches, "{stored} and {wanted}");
    }
}

pub(super) async fn metadata_that_cannot_be_read_again_harms_nobody(cluster: &Cluster) {
    let room_type = cluster.room_type();
    let server = cluster.server(&room_type, 7).await;
    let nested = (0..200).fold(serde_json::Value::Null, |inner, _| vec![inner].into());
    let target = SeatTarget::Type {
        room_type: room_type.clone(),
        metadata: [("nested", nested)].into_iter().collect(),
        candidates: vec![server.id().clone()],
        options: String::new(),
    };
    // Accept success too: deeply nested metadata is harmless on a backend that never parses it again.
    let answer = server.join(target).await;
    assert!(matches!(answer, Ok(_) | Err(AdapterError::Rejected(Rejection::Invalid(_)))), "{answer:?}");
    let room = server.room(&room_type).await;
    for handle in cluster.handles() {
        let rooms = handle.rooms_by_server(server.id()).await.expect("all can be read");
        assert!(rooms.iter().any(|found| found.room_id == room.room_id));
    }
}

pub(super) async fn joining_by_id_says_why_not(cluster: &Cluster) {
    let room_type = cluster.room_type();
    let server = cluster.server(&room_type, 7).await;
    let room = server.room_with(&room_type, |room| room.spec.max_players = 1).await;
    server.join(by_id(&room)).await.unwrap();
    assert_eq!(rejection(server.join(by_id(&room)).await), Rejection::RoomFull(room.room_id.clone()));
    let locked = server.room(&room_type).await;
    let lock = RoomUpdate { is_locked: Some(true), ..RoomUpdate::default() };
    server.handle.update_room(&locked.room_epoch(), lock).await.unwrap();
    assert_eq!(rejection(server.join(by_id(&locked)).await), Rejection::RoomLocked(locked.room_id.clone()));
    server.handle.unregister_room(&room.room_epoch(), "over").await.unwrap();
    assert_eq!(rejection(server.join(by_id(&room)).await), Rejection::RoomUnknown(room.room_id));
    let nobody = rejection(server.join(any_room(&cluster.room_type(), &[&server])).await);
    assert!(matches!(nobody, Rejection::NoCapacity(_)), "{nobody:?}");
    let unknown = Server::request(&server, by_id(&locked));
    let hasty = crate::model::SeatRequest { hold_ms: 0, ..unknown };
    assert!(matches!(rejection(server.handle.reserve_seat(hasty).await), Rejection::Invalid(_)));
}

pub(super) async fn a_lost_reservation_is_taken_up_by_its_origin(cluster: &Cluster) {
    let room_type = cluster.room_type();
    let a = cluster.server(&room_type, 0).await;
    let b = cluster.server(&room_type, 1).await;
    let from =
        |server: &Server, target, address_hash| crate::model::SeatRequest { address_hash, ..server.request(target) };
    let address_hash = (rand::random::<u64>() | 1) << 1;
    let redirected = a.handle.reserve_seat(from(&a, any_room(&room_type, &[&b]), address_hash)).await.unwrap();
    b.join(by_id(&redirected.room)).await.unwrap();
    // The room is full and server `b` has no capacity left, so a join can succeed only by taking over the held seat.
    let stranger = b.handle.reserve_seat(from(&b, any_room(&room_type, &[&b]), address_hash ^ 2)).await;
    assert!(matches!(rejection(stranger), Rejection::NoCapacity(_)));
    let adopted = b.handle.reserve_seat(from(&b, any_room(&room_type, &[&b]), address_hash)).await.unwrap();
    assert_eq!(adopted.room.room_id, redirected.room.room_id);
    assert_eq!(adopted.seat.state, SeatState::Joined);
    assert_eq!(counts(cluster, &adopted).await, (2, 2));
}

pub(super) async fn the_nearest_room_is_joined_or_made(cluster: &Cluster) {
    let room_type = cluster.room_type();
    let near = cluster.server(&room_type, 1).await;
    let next = cluster.server(&room_type, 1).await;
    let far = cluster.server(&room_type, 7).await;
    let nearest = |tiers: &[&[&Server]]| SeatTarget::Nearest {
        room_type: room_type.clone(),
        metadata: Metadata::default(),
        tiers: tiers.iter().map(|tier| tier.iter().map(|server| server.id().clone()).collect()).collect(),
        options: String::new(),
    };
    // The far server has an open room and sends the join request itself. The registry must still prefer to create a
    // room on the near server.
    let distant = far.room(&room_type).await;
    let first = far.join(nearest(&[&[&near], &[&next], &[&far]])).await.unwrap();
    assert_eq!((first.created, first.room.server_id.as_ref()), (true, Some(near.id())));
    assert_eq!(first.seat.state, SeatState::Held);
    // Among equally near servers, joining an open room is preferred to creating one.
    let second = far.join(nearest(&[&[&next, &near], &[&far]])).await.unwrap();
    assert_eq!((second.created, &second.room.room_id), (false, &first.room.room_id));
    // The nearest server is full, so the room is created on the second nearest.
    let third = far.join(nearest(&[&[&near], &[&next], &[&far]])).await.unwrap();
    assert_eq!((third.created, third.room.server_id.as_ref()), (true, Some(next.id())));
    let fourth = far.join(nearest(&[&[&near, &next]])).await.unwrap();
    assert_eq!(fourth.room.room_id, third.room.room_id);
    // All listed servers are full, so the join falls back to an open room on any server.
    let fifth = near.join(nearest(&[&[&near, &next]])).await.unwrap();
    assert_eq!((fifth.created, &fifth.room.room_id), (false, &distant.room_id));
}

pub(super) async fn a_tier_prefers_the_callers_own_rooms(cluster: &Cluster) {
    let room_type = cluster.room_type();
    let a = cluster.server(&room_type, 7).await;
    let b = cluster.server(&room_type, 7).await;
    let older = a.room(&room_type).await;
    let own = b.room(&room_type).await;
    let target = |caller: &Server| {
        let tiers = vec![vec![a.id().clone(), b.id().clone()]];
        let room_type = room_type.clone();
        let options = String::new();
        caller.request(SeatTarget::Nearest { room_type, metadata: Metadata::default(), tiers, options })
    };
    let c = cluster.server(&room_type, 7).await;
    assert_eq!(b.handle.reserve_seat(target(&b)).await.unwrap().room.room_id, own.room_id);
    // Expect the older room. With several shards either room is valid, since age order holds only within a shard.
    let taken = c.handle.reserve_seat(target(&c)).await.unwrap().room.room_id;
    assert!(taken == older.room_id || (cluster.shards() > 1 && taken == own.room_id), "{taken}");
    let nobody = SeatTarget::Nearest {
        room_type: cluster.room_type(),
        metadata: Metadata::default(),
        tiers: vec![vec![a.id().clone()]],
        options: String::new(),
    };
    let Rejection::NoCapacity(_) = rejection(a.join(nobody).await) else { panic!("nobody serves it") };
}
