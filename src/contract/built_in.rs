//! Features behind an adapter's extras. Other adapters skip these cases.

use serde_json::json;

use super::{
    cluster::{Cluster, Server, by_id, is_fenced, next_event, next_of_room, rejection, snapshot},
    wait::until,
};
use crate::{
    adapter::{Consistency, EventFilter, RawSnapshot},
    model::{
        DistributedEvent, Epoch, EventKind, EventPayload, IdSearch, KeptLogin, OrphanClaim, PlayerSnapshot, RoomEpoch,
        RoomFilter, RoomId, RoomPhase, RoomQuery, RoomRegistration, RoomSnapshot, RoomState, RoomUpdate, SavedLogins,
        SeatState, Sleep,
    },
    registry::{CallChange, CallContent, CallPlaces, Rejection, ServiceCall, SleepRule, StoredCall},
};

pub(super) async fn a_room_sleeps_until_a_join_wakes_it(cluster: &Cluster) {
    let (owner, room) = saved_room(cluster).await;
    let other = cluster.server(&room.room_type, 7).await;
    owner.handle.put_to_sleep(&room.room_epoch(), 1, Sleep::new(None, None)).await.unwrap();
    for handle in cluster.handles() {
        assert!(handle.room(&room.room_id, Consistency::Linearizable).await.unwrap().unwrap().is_asleep());
        assert!(handle.sleeping_room_count().await.unwrap() > 0);
    }
    assert!(is_fenced(&owner.handle.save_snapshot(room.epoch, &snapshot(&room, 2)).await));
    assert_eq!(other.handle.claim_orphans(claim_of(&other)).await.unwrap(), []);
    let grant = other.join(by_id(&room)).await.unwrap();
    assert_eq!((grant.room.server_id.as_ref(), grant.seat.state), (Some(other.id()), SeatState::Joined));
    assert!(cluster.present(&room).await.phase() == RoomPhase::Waking && grant.room.epoch > room.epoch);
    assert_eq!(other.handle.load_snapshot(&room.room_id).await.unwrap(), Some(snapshot(&room, 1)));
}

pub(super) async fn a_seat_or_a_newer_snapshot_prevents_sleep(cluster: &Cluster) {
    let (owner, room) = saved_room(cluster).await;
    let assert_refused = async |version| {
        let refusal = rejection(owner.handle.put_to_sleep(&room.room_epoch(), version, Sleep::new(None, None)).await);
        assert!(matches!(&refusal, Rejection::Invalid(problem) if problem.contains("in use")), "{refusal:?}");
    };
    owner.handle.save_snapshot(room.epoch, &snapshot(&room, 2)).await.unwrap();
    assert_refused(1).await;
    owner.join(by_id(&room)).await.unwrap();
    assert_refused(2).await;
    assert_eq!(cluster.present(&room).await.state, RoomState::Live);
}

pub(super) async fn only_a_due_timer_wakes_a_sleeping_room(cluster: &Cluster) {
    let (owner, due) = saved_room(cluster).await;
    let later = owner.room(&due.room_type).await;
    owner.handle.save_snapshot(later.epoch, &snapshot(&later, 1)).await.unwrap();
    for (room, wakes_at) in [(&later, u64::MAX), (&due, 1)] {
        owner.handle.put_to_sleep(&room.room_epoch(), 1, Sleep::new(Some(wakes_at), None)).await.unwrap();
    }
    assert_eq!(owner.handle.claim_orphans(claim_of(&owner)).await.unwrap(), []);
    let woken = owner.handle.claim_due_rooms(&claim_of(&owner)).await.unwrap();
    let woken: Vec<_> = woken.iter().map(RoomRegistration::room_epoch).collect();
    assert_eq!(woken, [cluster.present(&due).await.room_epoch()]);
    assert!(cluster.present(&later).await.is_asleep());
}

pub(super) async fn last_calls_are_stored_only_with_the_removal(cluster: &Cluster) {
    let (owner, room) = saved_room(cluster).await;
    let [registry, other] = [&owner.handle, cluster.any()];
    let service = RoomId::new(cluster.name("service")).unwrap();
    assert_eq!(registry.list_calls(&service, false, 9).await.unwrap(), []);
    let calls = |name: &str| {
        let content = CallContent::Request(name.to_owned(), "null".into());
        let id = cluster.name(name).into();
        let sender = room.room_id.clone();
        vec![StoredCall::new(ServiceCall { id, service: service.clone(), sender, created_ms: 1, content }, None)]
    };
    let older = RoomEpoch { epoch: Epoch(room.epoch.0 - 1), ..room.room_epoch() };
    assert!(is_fenced(&registry.end_room(&older, "over", calls("early")).await));
    let last = calls("last");
    registry.end_room(&room.room_epoch(), "over", last.clone()).await.unwrap();
    registry.end_room(&room.room_epoch(), "over", calls("late")).await.unwrap();
    assert_eq!(cluster.room(&room.room_id).await, None);
    assert_eq!(other.list_calls(&service, false, 9).await.unwrap(), last);
    assert_eq!(
        other.claim_calls(&service, CallPlaces::in_order(9)).await.unwrap(),
        [StoredCall { attempts: 1, unfinished: 1, ..last[0].clone() }]
    );
    other.update_calls(&service, vec![last[0].update(CallChange::Remove)]).await.unwrap();
    assert_eq!(registry.list_calls(&service, false, 9).await.unwrap(), []);
}

pub(super) async fn a_sleeping_room_expires_with_its_snapshot(cluster: &Cluster) {
    let (owner, room) = saved_room(cluster).await;
    owner.handle.put_to_sleep(&room.room_epoch(), 1, Sleep::new(None, Some(50))).await.unwrap();
    let _ = owner.handle.declare_sleep(&owner.epoch, &room.room_type, SleepRule::ExpireAfter(50)).await;
    until("the room expires", async || cluster.room(&room.room_id).await.map_or(Ok(()), |room| Err(room.state))).await;
    assert_eq!(cluster.any().load_snapshot(&room.room_id).await.unwrap(), None);
}

pub(super) async fn logins_are_saved_with_their_snapshot(cluster: &Cluster) {
    let (owner, room) = saved_room(cluster).await;
    let seat = owner.join(by_id(&room)).await.unwrap().seat;
    let login = KeptLogin::user(&seat.player_id, &json!({ "role": "admin" }));
    let players = vec![PlayerSnapshot { id: seat.player_id, seat_id: seat.seat_id, data: json!(1) }];
    let saved = RoomSnapshot { players, ..snapshot(&room, 2) };
    let logins = SavedLogins::new([(seat.seat_id, login.clone())]);
    owner.handle.save_raw(room.epoch, &RawSnapshot::of(&saved).unwrap(), &logins).await.unwrap();
    for handle in cluster.handles() {
        let (loaded, logins) = handle.load_raw(&room.room_id).await.unwrap().unwrap();
        let loaded = loaded.parse().unwrap();
        assert_eq!((&loaded, &logins.on_seat(seat.seat_id)), (&saved, &login));
        assert_eq!(handle.load_snapshot(&room.room_id).await.unwrap(), Some(loaded));
    }
    // The logins of a rejected save must not leak into the next save with the same version.
    let next = RoomSnapshot { version: 3, ..saved };
    let too_large = RoomSnapshot { state: "x".repeat(1024 * 1024).into(), ..next.clone() };
    owner.handle.save_raw(room.epoch, &RawSnapshot::of(&too_large).unwrap(), &logins).await.unwrap_err();
    owner.handle.save_snapshot(room.epoch, &next).await.unwrap();
    assert!(cluster.any().load_raw(&room.room_id).await.unwrap().unwrap().1.is_empty());
}

pub(super) async fn held_seats_are_listed_without_joined_ones(cluster: &Cluster) {
    let (owner, room) = saved_room(cluster).await;
    let other = cluster.server(&room.room_type, 7).await;
    owner.join(by_id(&room)).await.unwrap();
    let held = other.join(by_id(&room)).await.unwrap().seat;
    catch_up(&owner, &room).await;
    assert_eq!(owner.handle.held_seats(&room.room_id).await.unwrap(), [(held.player_id, held.seat_id)]);
}

pub(super) async fn a_full_server_sees_ownerless_rooms(cluster: &Cluster) {
    let (owner, room) = saved_room(cluster).await;
    let full = cluster.server(&room.room_type, 0).await;
    assert!(!full.handle.has_orphans_for(&claim_of(&full)).await.unwrap());
    let parked = RoomUpdate { state: Some(RoomState::Parked), ..RoomUpdate::default() };
    owner.handle.update_room(&room.room_epoch(), parked).await.unwrap();
    catch_up(&full, &room).await;
    assert!(full.handle.has_orphans_for(&claim_of(&full)).await.unwrap());
}

pub(super) async fn an_event_for_one_server_reaches_it(cluster: &Cluster) {
    let (owner, room) = saved_room(cluster).await;
    let mut events = owner.handle.own_events().await.unwrap();
    for handle in cluster.handles() {
        let sent = custom_event(&cluster.name("answer"));
        handle.room(&room.room_id, Consistency::Linearizable).await.unwrap();
        handle.send_to_server(owner.id(), sent.clone()).await.unwrap();
        assert_eq!(*next_event(&mut events, |event| event.kind == sent.kind).await, sent);
    }
}

pub(super) async fn a_pattern_matches_event_kinds_by_prefix(cluster: &Cluster) {
    let room_type = cluster.room_type();
    let chat = cluster.name("chat");
    let server = cluster.server(&room_type, 7).await;
    let mut streams = Vec::new();
    for handle in cluster.handles() {
        let subscribe = async |pattern: &str| handle.subscribe(EventFilter::from_pattern(pattern), None).await.unwrap();
        streams.push((subscribe("room:*").await, subscribe(&format!("{chat}:*")).await));
    }
    let room = server.room(&room_type).await;
    server.join(by_id(&room)).await.unwrap();
    server.handle.unregister_room(&room.room_epoch(), "over").await.unwrap();
    let wanted = custom_event(&format!("{chat}:lobby"));
    for event in [custom_event(&chat), wanted.clone()] {
        server.handle.publish(event).await.unwrap();
    }
    for (rooms, chats) in &mut streams {
        for kind in [EventKind::RoomCreated, EventKind::RoomDisposed] {
            assert_eq!(next_of_room(rooms, &room.room_epoch()).await.kind, kind);
        }
        assert_eq!(*next_event(chats, |_| true).await, wanted);
    }
}

pub(super) async fn filters_apply_before_the_page_is_cut(cluster: &Cluster) {
    let (owner, asleep) = saved_room(cluster).await;
    owner.handle.put_to_sleep(&asleep.room_epoch(), 1, Sleep::new(None, None)).await.unwrap();
    let (live, failed) = (owner.room(&asleep.room_type).await, owner.room(&asleep.room_type).await);
    owner.handle.save_snapshot(failed.epoch, &snapshot(&failed, 1)).await.unwrap();
    owner.handle.park_failed_room(&failed.room_epoch(), "missing field `best`").await.unwrap();
    catch_up(&owner, &failed).await;
    let any = RoomFilter::default;
    let search = IdSearch::new(&failed.room_id.as_str().to_uppercase(), [live.room_id.clone()].into());
    for (filter, offset, expected) in [
        (RoomFilter { is_asleep: Some(true), ..any() }, 0, vec![&asleep]),
        (RoomFilter { is_asleep: Some(false), ..any() }, 1, vec![&failed]),
        (RoomFilter { has_failed: Some(true), ..any() }, 0, vec![&failed]),
        (RoomFilter { has_failed: Some(false), ..any() }, 0, vec![&asleep, &live]),
        (RoomFilter { search: Some(search), ..any() }, 0, vec![&live, &failed]),
    ] {
        let room_type = Some(asleep.room_type.clone());
        let query = RoomQuery { room_type, offset: Some(offset), limit: Some(2), ..RoomQuery::default() };
        let found = owner.handle.filtered_rooms(&query, &filter).await.unwrap();
        let found: Vec<_> = found.iter().map(|room| &room.room_id).collect();
        assert_eq!(found, expected.iter().map(|room| &room.room_id).collect::<Vec<_>>(), "{filter:?}");
    }
}

/// Starts a server with an empty room whose snapshot has version 1.
async fn saved_room(cluster: &Cluster) -> (Server, RoomRegistration) {
    let room_type = cluster.room_type();
    let server = cluster.server(&room_type, 7).await;
    let room = server.room(&room_type).await;
    server.handle.save_snapshot(room.epoch, &snapshot(&room, 1)).await.unwrap();
    (server, room)
}

/// Brings the server's local reads up to date.
async fn catch_up(server: &Server, room: &RoomRegistration) {
    server.handle.room(&room.room_id, Consistency::Linearizable).await.unwrap();
}

fn claim_of(server: &Server) -> OrphanClaim {
    let room_types = server.registered.room_types.keys().cloned().collect();
    OrphanClaim { claimant: server.epoch.clone(), room_types, limit: 7 }
}

fn custom_event(kind: &str) -> DistributedEvent {
    let kind = EventKind::from_name(kind);
    let payload = EventPayload::Json(json!("hello"));
    DistributedEvent { kind, server_id: None, room_id: None, payload, timestamp: 1, revision: None }
}
