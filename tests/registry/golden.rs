//! Golden bytes of each kind of record. They are stored on disk and sent in snapshots, so they must not change by
//! accident. A deliberate change must raise the version in `codec` and keep reading the old bytes.

use std::fmt::Write;

use roomraft::{
    internals::{InternalOperation, SleepRule},
    model::{Metadata, NodeId, RoomOffer, SeatTarget},
    registry::{Command, CommandId, Format, Operation, ProposerId, Record, Registry},
};

use crate::{
    endings::store_ending,
    quota::{apply_internal, set_quota},
    sleep_rules::declare,
    steps::{service_call, store_key},
    support::{World, new_server},
};

/// The record bytes of each data format. Those before the ninth are only read.
const GOLDEN: [(Format, &str); 11] = [
    (Format::First, include_str!("golden.txt")),
    (Format::Second, include_str!("golden_second.txt")),
    (Format::Third, include_str!("golden_third.txt")),
    (Format::Fourth, include_str!("golden_fourth.txt")),
    (Format::Fifth, include_str!("golden_fifth.txt")),
    (Format::Sixth, include_str!("golden_sixth.txt")),
    (Format::Seventh, include_str!("golden_seventh.txt")),
    (Format::Eighth, include_str!("golden_eighth.txt")),
    (Format::Ninth, include_str!("golden_ninth.txt")),
    (Format::Tenth, include_str!("golden_tenth.txt")),
    (Format::Eleventh, include_str!("golden_eleventh.txt")),
];

/// A registry with one record of each kind.
fn one_of_each(format: Format) -> Registry {
    let mut world = World { time_ms: 1_700_000_000_000, ..World::with_format(format) };
    if format >= Format::Third {
        world.apply(Operation::LimitLeases { lease_ms: 1_200 });
    }
    let mut server = new_server("a", 10, 2);
    server.metadata = [("zone", "eu")].into_iter().collect::<Metadata>();
    server.node_id = NodeId(300);
    world.apply(Operation::RegisterServer(server));
    let server = world.registry.servers().next().expect("it is registered").server_epoch();
    let room = world.room(&server);
    world.save(&room, 5);
    let target = world.server("b", 1).server_id;
    world.apply(Operation::OfferRoom(RoomOffer { room: room.room_epoch(), target, version: 5, ttl_ms: 9 }));
    let mut request = world.seat_request(&server, SeatTarget::Room(room.room_id));
    request.address_hash = 9;
    world.apply(Operation::ReserveSeat(request));
    let proposer = ProposerId { node: 300, incarnation: 2 };
    let operation = Operation::AcquireLock { key: "key".to_owned(), ttl_ms: 1000 };
    let id = Some(CommandId { proposer, serial: 4, settled_below: 3 });
    world.registry.apply(&Command { time_ms: world.time_ms, id, operation });
    if format >= Format::Eighth {
        declare(&mut world, &server, SleepRule::ExpireAfter(7));
        let lost = world.server("c", 1);
        let on_probation = world.room(&lost);
        world.save(&on_probation, 1);
        world.expire(&lost);
        apply_internal(&mut world, InternalOperation::ReportRoomEnds(Some(service_call(0).call.service)));
        let ended = world.room(&server).room_epoch();
        apply_internal(&mut world, InternalOperation::EndRoom(ended, "over".to_owned(), vec![service_call(0)]));
        apply_internal(&mut world, store_key(0, true, 2));
        set_quota(&mut world, 9);
    }
    if format >= Format::Tenth {
        apply_internal(&mut world, store_ending(0, 2));
    }
    world.registry
}

fn hexadecimal(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        write!(text, "{byte:02x}").expect("a string takes all");
        text
    })
}

fn lines(records: impl Iterator<Item = Record>) -> String {
    let line =
        |record: Record| format!("{:?} {} {}\n", record.kind, hexadecimal(&record.key), hexadecimal(&record.value));
    records.map(line).collect()
}

#[test]
fn records_match_the_golden_bytes() {
    for (format, golden) in GOLDEN.into_iter().filter(|(format, _)| *format >= Format::Ninth) {
        let found = lines(one_of_each(format).records());
        assert_eq!(found, golden, "{format:?}\n{found}");
    }
}

#[test]
fn golden_bytes_of_every_format_are_restored() {
    let byte = |digits: &str| u8::from_str_radix(digits, 16).expect("two digits");
    let bytes = |text: &str| (0..text.len() / 2).map(|at| byte(&text[2 * at..2 * at + 2])).collect::<Vec<u8>>();
    for (format, golden) in GOLDEN {
        let present: Vec<Record> = one_of_each(format).records().collect();
        let records = golden.lines().zip(&present).map(|(line, present)| {
            let mut parts = line.split(' ').skip(1).map(bytes);
            let (key, value) = (parts.next().expect("a key"), parts.next().expect("a value"));
            Record { kind: present.kind, key, value }
        });
        let restored = Registry::restore(records).expect("the image is whole");
        assert_eq!(restored.records().collect::<Vec<_>>(), present);
    }
}

#[test]
fn restore_rejects_missing_duplicate_or_truncated_records() {
    let whole: Vec<Record> = one_of_each(Format::Second).records().collect();
    for left_out in 0..whole.len() {
        let mut records = whole.clone();
        let record = records.remove(left_out);
        let needed = left_out < 4;
        assert_eq!(Registry::restore(records).is_err(), needed, "without the {:?}", record.kind);
        let mut twice = whole.clone();
        twice.push(record);
        assert!(Registry::restore(twice).is_err(), "twice the {:?}", whole[left_out].kind);
        let mut cut = whole.clone();
        cut[left_out].value.pop();
        assert!(Registry::restore(cut).is_err(), "a cut {:?}", whole[left_out].kind);
    }
}
