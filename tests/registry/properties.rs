//! Invariants that hold after any sequence of commands.

use std::collections::BTreeMap;

use proptest::prelude::*;
use roomraft::{
    internals::quota_usage,
    model::{
        Epoch, MigrationStage, RoomId, RoomQuery, RoomRegistration, RoomState, SeatState, SeatTarget, ServerId,
        ServerStatus,
    },
    registry::{Applied, Command, Operation, Record, RecordKind, Registry, Reply},
};

use crate::{
    steps::{Sequence, room_type, steps, three_servers},
    support::World,
};

/// Applies a sequence of commands. Before each command, calls `each` with the registry and the command.
fn run(sequence: &Sequence, mut each: impl FnMut(&Registry, &Command)) -> Registry {
    let mut registry = Registry::default();
    let mut time_ms = 1000;
    for operation in std::iter::once(Operation::RaiseFormat(sequence.format)).chain(three_servers()) {
        let command = Command { time_ms, id: None, operation };
        each(&registry, &command);
        registry.apply(&command);
    }
    for step in &sequence.steps {
        time_ms += step.elapsed_ms;
        let command = step.command(&registry, time_ms);
        each(&registry, &command);
        registry.apply(&command);
    }
    registry
}

/// A stored reply lacks the rooms' failures, so the reply to a repeated command loses them in a restore.
fn as_stored(mut applied: Applied) -> Applied {
    match &mut applied.reply {
        Reply::Room(room) => room.failure = None,
        Reply::Seat(grant) => grant.room.failure = None,
        Reply::Rooms(rooms) => rooms.iter_mut().for_each(|room| room.failure = None),
        _ => {}
    }
    applied
}

fn image(registry: &Registry) -> Vec<Record> {
    registry.records().collect()
}

fn without_header(registry: &Registry) -> Vec<Record> {
    registry.records().filter(|record| record.kind != RecordKind::Header).collect()
}

fn all_rooms(registry: &Registry) -> Vec<RoomRegistration> {
    registry.rooms(&RoomQuery::default())
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn the_same_commands_give_the_same_bytes(steps in steps(80)) {
        let mut commands = Vec::new();
        let registry = run(&steps, |_, command| commands.push(command.clone()));
        let mut twin = Registry::default();
        for command in &commands {
            twin.apply(command);
        }
        prop_assert_eq!(image(&registry), image(&twin));
    }

    #[test]
    fn stored_counts_agree_with_the_records_and_stay_within_limits(steps in steps(80)) {
        let registry = run(&steps, |registry, _| counts_are_those_of_the_rows(registry));
        counts_are_those_of_the_rows(&registry);
    }

    #[test]
    fn every_index_agrees_with_a_scan(steps in steps(80)) {
        let registry = run(&steps, |registry, _| indexes_agree_with_a_scan(registry));
        indexes_agree_with_a_scan(&registry);
    }

    #[test]
    fn join_by_attributes_agrees_with_a_scan(steps in steps(60)) {
        joins_agree_with_a_scan(&run(&steps, |_, _| {}));
    }

    #[test]
    fn epochs_grow_with_every_change_of_owner(steps in steps(80)) {
        let mut servers: BTreeMap<ServerId, Epoch> = BTreeMap::new();
        let mut rooms: BTreeMap<RoomId, (Epoch, Option<ServerId>)> = BTreeMap::new();
        run(&steps, |registry, _| {
            for server in registry.servers() {
                let before = servers.insert(server.server_id.clone(), server.epoch);
                assert!(before <= Some(server.epoch), "server {} went back", server.server_id);
            }
            for room in all_rooms(registry) {
                let (room_id, epoch, owner) = (room.room_id, room.epoch, room.server_id);
                let Some((before, last)) = rooms.insert(room_id.clone(), (epoch, owner.clone())) else { continue };
                let moved = owner.is_some() && owner != last;
                assert!(if moved { before < epoch } else { before <= epoch }, "{room_id} from {before} to {epoch}");
            }
        });
    }

    #[test]
    fn duplicate_command_changes_nothing(steps in steps(60)) {
        run(&steps, |registry, command| {
            let mut registry = registry.clone();
            let first = registry.apply(command);
            if command.id.is_none() {
                return;
            }
            // If the command has confirmed a sleep rule, the next command deletes the overdue rooms.
            let operation = Operation::Tick;
            registry.apply(&Command { id: None, operation, ..*command });
            let before = without_header(&registry);
            let second = registry.apply(command);
            assert_eq!(second.reply, first.reply);
            assert!(second.changes.is_empty() && second.events.is_empty());
            assert_eq!(without_header(&registry), before);
        });
    }

    #[test]
    fn rejected_command_only_advances_time(steps in steps(60)) {
        run(&steps, |registry, command| {
            let operation = command.operation.clone();
            let command = Command { id: None, operation, ..*command };
            let (mut refused, mut ticked) = (registry.clone(), registry.clone());
            let applied = refused.apply(&command);
            if matches!(applied.reply, Reply::Fenced { .. } | Reply::Rejected(_)) {
                let tick = ticked.apply(&Command { operation: Operation::Tick, ..command });
                assert_eq!((applied.changes, applied.events), (tick.changes, tick.events));
                assert_eq!(image(&refused), image(&ticked));
            }
        });
    }

    #[test]
    fn restored_registry_behaves_like_the_original(steps in steps(60), at in 0..60_usize) {
        let mut turn = 0;
        let mut restored: Option<Registry> = None;
        run(&steps, |registry, command| {
            if turn == at {
                let mut records = image(registry);
                records.reverse();
                restored = Some(Registry::restore(records).expect("an image is restored"));
            }
            turn += 1;
            if let Some(restored) = &mut restored {
                assert_eq!(image(restored), image(registry));
                assert_eq!(quota_usage(restored), quota_usage(registry));
                assert_eq!(restored.next_deadline(), registry.next_deadline());
                assert_eq!(as_stored(restored.apply(command)), as_stored(registry.clone().apply(command)));
            }
        });
    }

    #[test]
    fn records_can_be_rebuilt_from_the_reported_changes(steps in steps(60)) {
        let mut store: BTreeMap<(RecordKind, Vec<u8>), Vec<u8>> = BTreeMap::new();
        run(&steps, |registry, command| {
            let mut registry = registry.clone();
            let applied = registry.apply(command);
            for (kind, key, value) in applied.changes.iter().filter_map(|change| registry.record(change)) {
                match value {
                    Some(value) => store.insert((kind, key), value),
                    None => store.remove(&(kind, key)),
                };
            }
            let records = without_header(&registry).into_iter();
            let expected: BTreeMap<_, _> = records.map(|record| ((record.kind, record.key), record.value)).collect();
            assert_eq!(store, expected);
        });
    }
}

fn counts_are_those_of_the_rows(registry: &Registry) {
    let mut players = 0;
    let mut of_server: BTreeMap<_, [u32; 3]> = BTreeMap::new();
    let rooms = all_rooms(registry);
    for room in &rooms {
        let seats = registry.seats(&room.room_id);
        let taken = u32::try_from(seats.len()).unwrap();
        let present = u32::try_from(seats.iter().filter(|seat| seat.state != SeatState::Held).count()).unwrap();
        assert!(taken <= room.max_players, "{} has more seats taken than it has", room.room_id);
        assert_eq!((room.seat_count, room.player_count), (taken, present));
        players += u64::from(present);
        if let Some(owner) = &room.server_id {
            let counts = of_server.entry(owner.clone()).or_default();
            *counts = [counts[0] + 1, counts[1] + taken, counts[2] + present];
        }
        let deadlines = seats.iter().filter(|seat| seat.state != SeatState::Joined).map(|seat| seat.deadline_ms);
        assert!(deadlines.clone().all(|deadline_ms| deadline_ms > registry.now_ms()), "what is due is gone");
        assert!(deadlines.min() >= registry.next_deadline().filter(|_| deadline_exists(&seats)));
    }
    for server in registry.servers() {
        let counts = of_server.remove(&server.server_id).unwrap_or_default();
        assert_eq!([server.room_count, server.seat_count, server.player_count], counts);
    }
    assert!(of_server.is_empty(), "rooms belong to servers that are registered");
    assert_eq!((registry.player_count(), registry.room_count()), (players, rooms.len()));
}

fn deadline_exists(seats: &[roomraft::model::Seat]) -> bool {
    seats.iter().any(|seat| seat.state != SeatState::Joined)
}

fn indexes_agree_with_a_scan(registry: &Registry) {
    let rooms = all_rooms(registry);
    assert!(rooms.is_sorted_by_key(|room| room.created_at), "oldest first");
    let online = |room: &&RoomRegistration| {
        let owner = room.server_id.as_ref().and_then(|owner| registry.server(owner));
        owner.is_some_and(|owner| owner.status == ServerStatus::Online)
    };
    for room_type in [0, 1].map(room_type) {
        let of_type: Vec<_> = rooms.iter().filter(|room| room.room_type == room_type).cloned().collect();
        let open = of_type.iter().filter(|room| !room.is_locked && room.has_space());
        assert_eq!(registry.find_available_room(&room_type), open.clone().find(online));
        let query = RoomQuery { room_type: Some(room_type), ..RoomQuery::default() };
        assert_eq!(registry.rooms(&query), of_type);
        let awake: Vec<_> = of_type.iter().filter(|room| !room.is_asleep()).cloned().collect();
        assert_eq!(registry.rooms(&RoomQuery { is_private: Some(false), ..query }), awake);
    }
    let asleep: Vec<_> = rooms.iter().filter(|room| room.is_asleep()).collect();
    assert_eq!(registry.sleeping_room_count(), asleep.len());
    assert!(asleep.iter().all(|room| room.seat_count == 0), "nobody has a seat in a room that sleeps");
    for server in registry.servers() {
        let query = RoomQuery { server_id: Some(server.server_id.clone()), ..RoomQuery::default() };
        let owned: Vec<_> = rooms.iter().filter(|room| room.server_id == query.server_id).cloned().collect();
        assert_eq!(registry.rooms(&query), owned);
        assert!(server.status != ServerStatus::Offline || owned.is_empty(), "an offline server owns nothing");
        let is_offered = |room: &&RoomRegistration| {
            room.migration.as_ref().is_some_and(|migration| migration.is_offered_to(&server.server_id))
        };
        let offered: Vec<_> = rooms.iter().filter(is_offered).cloned().collect();
        assert_eq!(registry.rooms_offered_to(&server.server_id), offered);
        assert!(server.status != ServerStatus::Offline || offered.is_empty(), "an offline server is offered nothing");
    }
    for room in &rooms {
        assert_eq!(registry.room(&room.room_id), Some(room));
        assert_eq!(room.server_id.is_none(), matches!(room.state, RoomState::Orphaned | RoomState::Parked));
        migration_makes_sense(registry, room);
        // A room that crashed before it was created is parked to block its id.
        let has_crashed = room.failure.as_ref().is_some_and(|failure| failure.reason == "a crash");
        assert!(
            room.state != RoomState::Parked || room.snapshot_version.is_some() || has_crashed,
            "only what is saved is parked"
        );
    }
}

/// Checks that a join by attributes finds the same room as a full scan. Tries three filters per room: its first
/// attribute, its last attribute, and all its attributes.
fn joins_agree_with_a_scan(registry: &Registry) {
    let rooms = all_rooms(registry);
    let online: Vec<_> = registry.servers().filter(|server| server.status == ServerStatus::Online).collect();
    let is_open = |room: &&RoomRegistration| {
        !room.is_locked
            && room.has_space()
            && online.iter().any(|owner| Some(&owner.server_id) == room.server_id.as_ref())
    };
    for (sample, caller) in rooms.iter().zip(online.iter().cycle()) {
        let entries = || sample.metadata.entries().clone().into_iter();
        for wanted in [entries().take(1).collect(), entries().rev().take(1).collect(), sample.metadata.clone()] {
            let fits =
                |room: &&RoomRegistration| room.room_type == sample.room_type && room.metadata.contains_all(&wanted);
            let own_first = |room: &&RoomRegistration| room.server_id.as_ref() != Some(&caller.server_id);
            let expected = rooms.iter().filter(is_open).filter(fits).min_by_key(own_first);
            let (room_type, candidates, options) = (sample.room_type.clone(), Vec::new(), String::new());
            let target = SeatTarget::Type { room_type, metadata: wanted.clone(), candidates, options };
            let mut world = World { registry: registry.clone(), seats: 1 << 40, ..World::default() };
            let found = match world.try_join(&caller.server_epoch(), target) {
                Reply::Seat(grant) => Some(grant.room.room_id),
                _ => None,
            };
            assert_eq!(found.as_ref(), expected.map(|room| &room.room_id), "{wanted:?}");
        }
    }
}

fn migration_makes_sense(registry: &Registry, room: &RoomRegistration) {
    let Some(migration) = &room.migration else { return };
    assert_ne!(migration.from, migration.to);
    let owner = if migration.stage == MigrationStage::Claimed { &migration.to } else { &migration.from };
    assert_eq!(room.server_id.as_ref(), Some(owner), "an offer changes no ownership, a claim does");
    if migration.is_open() {
        assert!(migration.deadline_ms > registry.now_ms(), "an offer that is over is gone");
        assert!(registry.next_deadline() <= Some(migration.deadline_ms));
        assert!(registry.server(&migration.to).is_some(), "its target is registered");
    }
}
