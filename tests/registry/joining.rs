//! How players find rooms and take seats.

use roomraft::{
    model::{Seat, SeatConfirmation, SeatRelease, SeatState, SeatTarget, TokenHash},
    registry::{Format, Operation, Rejection, Reply},
};
use serde_json::json;

use crate::support::{World, any_room, rejected};

#[test]
fn joins_fill_a_room_before_creating_another() {
    let mut world = World::default();
    let server = world.server("a", 10);
    let first = world.join(&server, any_room(&[&server]));
    assert!(first.created);
    assert_eq!(world.events(), ["room:created", "player:joined"]);
    let second = world.join(&server, any_room(&[&server]));
    assert!(!second.created);
    assert_eq!(second.room.room_id, first.room.room_id);
    assert_eq!(second.room.seat_count, 2);
    let third = world.join(&server, any_room(&[&server]));
    assert_ne!(third.room.room_id, first.room.room_id);
}

#[test]
fn join_prefers_a_local_room_to_an_older_one() {
    let mut world = World::default();
    let (a, b) = (world.server("a", 10), world.server("b", 10));
    world.room(&a);
    let own = world.room(&b);
    let grant = world.join(&b, any_room(&[]));
    assert_eq!(grant.room.room_id, own.room_id);
    assert_eq!(grant.seat.state, SeatState::Joined);
}

#[test]
fn remote_seat_is_held_until_the_server_of_the_room_confirms_it() {
    let mut world = World::default();
    let (a, b) = (world.server("a", 10), world.server("b", 10));
    world.room(&a);
    let grant = world.join(&b, any_room(&[]));
    assert_eq!((grant.seat.state, grant.seat.token), (SeatState::Held, None));
    assert_eq!((grant.room.seat_count, grant.room.player_count), (1, 0));
    let token = TokenHash([9; 32]);
    let confirmation = SeatConfirmation { room: grant.room.room_epoch(), seat_id: grant.seat.seat_id, token };
    for expected in [vec!["player:joined"], vec![]] {
        assert!(matches!(world.apply(Operation::ConfirmSeat(confirmation.clone())), Reply::Seat(_)));
        assert_eq!(world.events(), expected);
    }
    assert_eq!((world.present(&grant.room).seat_count, world.present(&grant.room).player_count), (1, 1));
}

#[test]
fn held_seat_expires_after_its_hold_time() {
    let mut world = World::default();
    let (a, b) = (world.server("a", 10), world.server("b", 10));
    let room = world.room(&a);
    let grant = world.join(&b, SeatTarget::Room(room.room_id.clone()));
    world.wait(15_000);
    assert_eq!(world.present(&room).seat_count, 0);
    let token = TokenHash([9; 32]);
    let late = SeatConfirmation { room: room.room_epoch(), seat_id: grant.seat.seat_id, token };
    assert_eq!(rejected(world.apply(Operation::ConfirmSeat(late))), Rejection::SeatUnknown(room.room_id));
}

#[test]
fn a_repeated_request_gets_the_same_seat() {
    let mut world = World::default();
    let server = world.server("a", 10);
    let request = world.seat_request(&server, any_room(&[&server]));
    let Reply::Seat(first) = world.apply(Operation::ReserveSeat(request.clone())) else { panic!("refused") };
    let Reply::Seat(again) = world.apply(Operation::ReserveSeat(request)) else { panic!("refused") };
    assert_eq!(again.seat, first.seat);
    assert_eq!(again.room.seat_count, 1);
}

#[test]
fn join_reuses_the_seat_held_for_the_same_client_address() {
    let mut world = World::default();
    let (a, b) = (world.server("a", 0), world.server("b", 10));
    let mut request = world.seat_request(&a, any_room(&[&b]));
    request.address_hash = 42;
    let Reply::Seat(redirected) = world.apply(Operation::ReserveSeat(request)) else { panic!("refused") };
    world.join(&b, SeatTarget::Room(redirected.room.room_id.clone()));
    let mut again = world.seat_request(&b, any_room(&[&a]));
    again.address_hash = 42;
    let Reply::Seat(adopted) = world.apply(Operation::ReserveSeat(again.clone())) else { panic!("refused") };
    assert_eq!(adopted.room.room_id, redirected.room.room_id);
    assert_eq!(adopted.room.seat_count, 2);
    assert_eq!((adopted.seat.seat_id, adopted.seat.state), (again.seat_id, SeatState::Joined));
}

#[test]
fn join_is_rejected_if_room_is_full_or_no_server_has_capacity() {
    let mut world = World::default();
    let server = world.server("a", 10);
    let room = world.room(&server);
    let target = || SeatTarget::Room(room.room_id.clone());
    world.join(&server, target());
    world.join(&server, target());
    assert_eq!(rejected(world.try_join(&server, target())), Rejection::RoomFull(room.room_id.clone()));
    let no_candidate = rejected(world.try_join(&server, any_room(&[])));
    assert!(matches!(no_candidate, Rejection::NoCapacity(_)));
}

#[test]
fn disconnected_player_needs_its_token_and_loses_seat_after_timeout() {
    let mut world = World::default();
    let server = world.server("a", 10);
    let grant = world.join(&server, any_room(&[&server]));
    let release = SeatRelease { room_id: grant.room.room_id.clone(), seat_id: grant.seat.seat_id, away_ms: 500 };
    world.apply(Operation::ReleaseSeats { server: server.clone(), releases: vec![release.clone()] });
    assert_eq!(world.present(&grant.room).player_count, 1);
    let confirm = |token| {
        Operation::ConfirmSeat(SeatConfirmation { room: grant.room.room_epoch(), seat_id: grant.seat.seat_id, token })
    };
    assert!(matches!(rejected(world.apply(confirm(TokenHash([1; 32])))), Rejection::TokenMismatch(_)));
    assert!(matches!(world.apply(confirm(TokenHash([7; 32]))), Reply::Seat(_)));
    assert!(world.events().is_empty(), "who comes back has not joined anew");
    world.apply(Operation::ReleaseSeats { server, releases: vec![release] });
    world.wait(500);
    assert_eq!(world.events(), ["player:left"]);
    assert_eq!(world.registry.seats(&grant.room.room_id), Vec::<Seat>::new());
}

#[test]
fn join_finds_oldest_matching_room_however_many_attributes_it_has() {
    let counts = [0, 3, 4, 31, 32, 500];
    for first in 0..counts.len() {
        let mut world = World::default();
        let server = world.server("a", 10);
        let rooms = counts.iter().cycle().skip(first).take(counts.len()).map(|further| {
            let further = (0..*further).map(|number| (format!("k{number}"), json!(number)));
            let metadata = further.chain([("rules".to_owned(), json!({ "rounds": [3.0, -0.0] }))]).collect();
            world.room_with(&server, |room| (room.spec.max_players, room.spec.metadata) = (1, metadata))
        });
        for room in rooms.collect::<Vec<_>>() {
            let mut target = any_room(&[]);
            let SeatTarget::Type { metadata, .. } = &mut target else { panic!("{target:?}") };
            *metadata = [("rules", json!({ "rounds": [3, 0] }))].into_iter().collect();
            assert_eq!(world.join(&server, target).room.room_id, room.room_id);
        }
    }
}

#[test]
fn float_attribute_matches_equal_integer_since_format_6() {
    for (format, matches) in [(Format::Fifth, false), (Format::Sixth, true)] {
        let mut world = World::with_format(Format::First);
        let server = world.server("a", 10);
        let room = world.room_with(&server, |room| room.spec.metadata = [("level", json!(3.0))].into_iter().collect());
        world.apply(Operation::RaiseFormat(format));
        let mut target = any_room(&[&server]);
        let SeatTarget::Type { metadata, .. } = &mut target else { panic!("{target:?}") };
        *metadata = [("level", json!(3))].into_iter().collect();
        assert_eq!(world.join(&server, target).room.room_id == room.room_id, matches, "{format:?}");
    }
}
