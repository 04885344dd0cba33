//! Rooms take `max_players` and the reconnect grace from each new owner.

use roomraft::{
    model::{NewRoom, RoomClaim, RoomRegistration, RoomState, SeatRelease, SeatTarget, ServerEpoch},
    registry::{Format, Operation, Registry, Reply},
};

use crate::support::{World, new_server, room_type, server_id};

/// Lets a room fail over from a server with 2 seats and no grace to one with 5 seats and a minute.
fn fail_over(world: &mut World, change: impl FnOnce(&mut NewRoom)) -> (ServerEpoch, RoomRegistration) {
    let old = world.server("old", 1);
    let room = world.room_with(&old, change);
    world.save(&room, 1);
    world.expire(&old);
    world.registry = Registry::restore(world.registry.records()).unwrap();
    let mut new = new_server("new", 1, 5);
    new.room_types.get_mut(&room_type()).unwrap().reconnect_grace_ms = 60_000;
    let Reply::Epoch(epoch) = world.apply(Operation::RegisterServer(new)) else { panic!("not registered") };
    let claimant = ServerEpoch { server_id: server_id("new"), epoch };
    world.apply(Operation::ClaimRoom(RoomClaim { claimant: claimant.clone(), room: room.room_epoch() }));
    (claimant, world.present(&room))
}

#[test]
fn room_of_an_older_format_follows_once_the_format_is_raised() {
    let mut world = World::with_format(Format::Seventh);
    let (claimant, room) = fail_over(&mut world, |_| {});
    assert_eq!(room.max_players, 2);
    world.apply(Operation::RaiseFormat(Format::Eighth));
    world.apply(Operation::ClaimRoom(RoomClaim { claimant, room: room.room_epoch() }));
    assert_eq!(world.present(&room).max_players, 5);
}

#[test]
fn matches_and_rooms_with_their_own_limit_keep_it() {
    let max_players = |change: fn(&mut NewRoom)| fail_over(&mut World::default(), change).1.max_players;
    assert_eq!(max_players(|_| {}), 5);
    assert_eq!(max_players(|room| room.spec.max_players = 3), 3);
    let as_match = |room: &mut NewRoom| {
        room.spec.metadata = [("$match", serde_json::json!({ "queue": "duel" }))].into_iter().collect();
    };
    assert_eq!(max_players(as_match), 2);
}

#[test]
fn seats_get_the_new_grace_unless_the_room_has_its_own() {
    for (registered_ms, expected_ms) in [(0, 60_000), (20_000, 20_000)] {
        let mut world = World::default();
        let (owner, room) = fail_over(&mut world, |room| room.spec.reconnect_grace_ms = registered_ms);
        let seat_id = world.join(&owner, SeatTarget::Room(room.room_id.clone())).seat.seat_id;
        let releases = vec![SeatRelease { room_id: room.room_id.clone(), seat_id, away_ms: 1 }];
        world.apply(Operation::ReleaseSeats { server: owner, releases });
        world.set_state(&room, RoomState::Live);
        assert_eq!(world.registry.seats(&room.room_id)[0].deadline_ms, expected_ms);
    }
}
