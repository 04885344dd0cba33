//! Generates random sequences of steps. Servers, rooms and seats have few ids, so that steps often hit the same ones.

use proptest::prelude::*;
use roomraft::internals::{Evidence, SleepRule};

/// The clock's initial time.
pub const START_MS: u64 = 1_700_000_000_000;
/// The number of server ids.
pub const SERVERS: usize = 3;
/// The number of room types.
pub const TYPES: usize = 2;
/// The number of seat ids per type.
pub const SEATS: usize = 8;
/// How many of each room type's seat ids are marked as reserved by matchmaking.
pub const MATCH_SEATS: usize = 2;
/// The number of attribute sets.
pub const ATTRIBUTES: usize = 8;

/// One operation. With `stale`, it uses the previous epoch, if there is one.
#[derive(Debug, Clone)]
pub enum Step {
    Register {
        server: usize,
        handle: usize,
        capacity: u32,
        types: u8,
        release: u64,
    },
    Unregister {
        server: usize,
        stale: bool,
    },
    UpdateServer {
        server: usize,
        stale: bool,
        draining: Option<bool>,
        capacity: Option<u32>,
        types: Option<u8>,
    },
    Heartbeat {
        server: usize,
        stale: bool,
    },
    MakeRoom {
        server: usize,
        stale: bool,
        room_type: usize,
        max: u32,
        grace: bool,
        live: bool,
        attributes: usize,
        name: Option<usize>,
    },
    RemoveRoom {
        room: usize,
        stale: bool,
    },
    UpdateRoom {
        room: usize,
        stale: bool,
        locked: Option<bool>,
        attributes: Option<usize>,
        max: Option<u32>,
        state: Option<bool>,
    },
    Join {
        server: usize,
        stale: bool,
        room_type: usize,
        room: Option<usize>,
        seat: usize,
        stranger: bool,
        address_hash: u64,
        attributes: usize,
        candidates: Vec<usize>,
        /// Whether the candidate servers are ranked by distance, nearest first, with one server per tier.
        near: bool,
    },
    Confirm {
        room: usize,
        stale: bool,
        seat: usize,
        stranger: bool,
        /// Whether the seat gets this token.
        replaces: bool,
    },
    Release {
        server: usize,
        stale: bool,
        room: usize,
        seats: Vec<usize>,
        away_ms: u64,
    },
    Claim {
        server: usize,
        stale: bool,
        room: usize,
        old: bool,
    },
    Offer {
        room: usize,
        stale: bool,
        target: usize,
        version: u64,
    },
    ClaimOrphans {
        server: usize,
        stale: bool,
        types: u8,
        limit: u32,
    },
    Save {
        room: usize,
        stale: bool,
        version: u64,
    },
    Forget {
        room: usize,
        stale: bool,
    },
    /// Saves a room and puts it to sleep. If `is_outdated` is set, the sleep request names the previous snapshot
    /// version. `wakes_at_ms` is relative to `START_MS`.
    Sleep {
        room: usize,
        is_outdated: bool,
        wakes_at_ms: Option<u64>,
    },
    /// Declares a rule for the first room type.
    DeclareSleep {
        server: usize,
        rule: SleepRule,
    },
    ClaimDue {
        server: usize,
        types: u8,
    },
    /// The owner parks a room as failed. `is_final` selects `give_up_room` instead of `park_failed_room`.
    Fail {
        room: usize,
        stale: bool,
        is_final: bool,
    },
    Probation {
        room: usize,
        stale: bool,
        call: ProbationCall,
    },
    Retry {
        room: usize,
    },
    SetUsed {
        room: usize,
        stale: bool,
    },
    /// Imports a snapshot into a known room, or else under a chosen id.
    Import {
        server: usize,
        room: Option<usize>,
        version: u64,
        attributes: usize,
        may_replace: bool,
    },
    /// Deletes Redis's attribute index, or corrupts it as an older release would.
    SpoilIndex {
        room_type: usize,
        by_earlier_release: bool,
    },
    /// Advances the clock. The servers in the bit mask `alive` keep sending heartbeats.
    Wait {
        ms: u64,
        alive: u8,
    },
}

fn server() -> impl Strategy<Value = usize> {
    0..SERVERS
}

/// Generates a room index, where 0 is the newest room. Older rooms are picked less often.
fn room() -> impl Strategy<Value = usize> {
    prop_oneof![4 => 0..3_usize, 1 => 0..8_usize]
}

fn seat() -> impl Strategy<Value = usize> {
    0..SEATS
}

fn attributes() -> impl Strategy<Value = usize> {
    0..ATTRIBUTES
}

/// The attributes that a join requires; biased towards small sets, which many rooms match.
fn wanted() -> impl Strategy<Value = usize> {
    prop_oneof![2 => 0..4_usize, 1 => attributes()]
}

fn stale() -> impl Strategy<Value = bool> {
    prop::bool::weighted(0.08)
}

fn types() -> impl Strategy<Value = u8> {
    prop_oneof![3 => Just(3_u8), 1 => 0..4_u8]
}

fn of_servers() -> impl Strategy<Value = Step> {
    let register =
        (server(), 0..2_usize, 0..5_u32, types(), 0..3_u64).prop_map(|(server, handle, capacity, types, release)| {
            Step::Register { server, handle, capacity, types, release }
        });
    let unregister = (server(), stale()).prop_map(|(server, stale)| Step::Unregister { server, stale });
    let draining = prop_oneof![2 => Just(None), 1 => any::<bool>().prop_map(Some)];
    let update = (server(), stale(), draining, prop::option::of(0..5_u32), prop::option::of(types())).prop_map(
        |(server, stale, draining, capacity, types)| Step::UpdateServer { server, stale, draining, capacity, types },
    );
    let heartbeat = (server(), stale()).prop_map(|(server, stale)| Step::Heartbeat { server, stale });
    prop_oneof![5 => register, 1 => unregister, 2 => update, 1 => heartbeat]
}

fn of_rooms() -> impl Strategy<Value = Step> {
    let about = (any::<bool>(), any::<bool>(), attributes(), prop::option::weighted(0.2, 0..3_usize));
    let make = (server(), stale(), 0..TYPES, 1..4_u32, about).prop_map(
        |(server, stale, room_type, max, (grace, live, attributes, name))| Step::MakeRoom {
            server,
            stale,
            room_type,
            max,
            grace,
            live,
            attributes,
            name,
        },
    );
    let remove = (room(), stale()).prop_map(|(room, stale)| Step::RemoveRoom { room, stale });
    let changes = (
        prop::option::of(any::<bool>()),
        prop::option::of(attributes()),
        prop::option::of(1..4_u32),
        prop::option::of(prop::bool::weighted(0.7)),
    );
    let update = (room(), stale(), changes).prop_map(|(room, stale, (locked, attributes, max, state))| {
        Step::UpdateRoom { room, stale, locked, attributes, max, state }
    });
    let save = (room(), stale(), 0..4_u64).prop_map(|(room, stale, version)| Step::Save { room, stale, version });
    let forget = (room(), stale()).prop_map(|(room, stale)| Step::Forget { room, stale });
    let spoil = (0..TYPES, any::<bool>())
        .prop_map(|(room_type, by_earlier_release)| Step::SpoilIndex { room_type, by_earlier_release });
    prop_oneof![4 => make, 1 => remove, 3 => update, 4 => save, 1 => forget, 1 => spoil]
}

fn of_seats() -> impl Strategy<Value = Step> {
    let who = (seat(), prop::bool::weighted(0.1), 0..3_u64, wanted());
    let target = (
        0..TYPES,
        prop::option::weighted(0.4, room()),
        prop::collection::vec(server(), 0..4),
        prop::bool::weighted(0.3),
    );
    let join = (server(), stale(), target, who).prop_map(
        |(server, stale, (room_type, room, candidates, near), (seat, stranger, address_hash, attributes))| Step::Join {
            server,
            stale,
            room_type,
            room,
            seat,
            stranger,
            address_hash,
            attributes,
            candidates,
            near,
        },
    );
    let confirm = (room(), stale(), seat(), prop::bool::weighted(0.2), prop::bool::weighted(0.3))
        .prop_map(|(room, stale, seat, stranger, replaces)| Step::Confirm { room, stale, seat, stranger, replaces });
    // The longest is that of a deserted room's seats.
    let away_ms = prop::sample::select(vec![0, 3000, 1 << 51]);
    let release = (server(), stale(), room(), prop::collection::vec(seat(), 1..4), away_ms)
        .prop_map(|(server, stale, room, seats, away_ms)| Step::Release { server, stale, room, seats, away_ms });
    prop_oneof![6 => join, 3 => confirm, 2 => release]
}

fn of_owners() -> impl Strategy<Value = Step> {
    let claim = (server(), stale(), room(), stale()).prop_map(|(server, stale, room, old)| Step::Claim {
        server,
        stale,
        room,
        old,
    });
    let offer = (room(), stale(), server(), 0..4_u64).prop_map(|(room, stale, target, version)| Step::Offer {
        room,
        stale,
        target,
        version,
    });
    let orphans = (server(), stale(), types(), 0..6_u32).prop_map(|(server, stale, types, limit)| Step::ClaimOrphans {
        server,
        stale,
        types,
        limit,
    });
    prop_oneof![2 => claim, 2 => offer, 2 => orphans]
}

fn of_sleep() -> impl Strategy<Value = Step> {
    let times = prop::option::of(0..8_000_u64);
    let sleep = (room(), stale(), times).prop_map(|(room, is_outdated, wakes_at_ms)| Step::Sleep {
        room,
        is_outdated,
        wakes_at_ms,
    });
    let claim = (server(), types()).prop_map(|(server, types)| Step::ClaimDue { server, types });
    prop_oneof![2 => sleep, 1 => claim]
}

#[derive(Debug, Clone, Copy)]
pub enum ProbationCall {
    Report(Evidence),
    Carry(bool, Option<u64>),
    End,
    Park,
    Dispose,
}

/// The first room runs, its server dies, and the next one claims it.
fn reported_death(evidence: Evidence) -> [Step; 4] {
    [
        Step::UpdateRoom { room: 0, stale: false, locked: None, attributes: None, max: None, state: Some(true) },
        Step::Probation { room: 0, stale: false, call: ProbationCall::Report(evidence) },
        register(0, 4, 0),
        claim_orphans(0, 4),
    ]
}

/// A sequence in which the servers of three saved rooms and of an uncreated one keep dying.
pub fn sequence_of_crashes() -> impl Strategy<Value = Vec<Step>> {
    let evidence = prop::sample::select(vec![Evidence::Innocent, Evidence::Running, Evidence::Aborted]);
    let call = prop_oneof![
        8 => evidence.clone().prop_map(ProbationCall::Report), 4 => Just(ProbationCall::Park), 1 => Just(ProbationCall::End),
        1 => Just(ProbationCall::Dispose),
        2 => (any::<bool>(), prop::option::of(0..2_u64)).prop_map(|(grace, pause)| ProbationCall::Carry(grace, pause)),
    ];
    let wait = prop_oneof![4 => 1..4_000_u64, 2 => Just(95_000)].prop_map(|ms| Step::Wait { ms, alive: u8::MAX });
    let steps = prop_oneof![
        20 => (0..4_usize, stale(), call).prop_map(|(room, stale, call)| vec![Step::Probation { room, stale, call }]),
        20 => Just(vec![register(0, 4, 0), claim_orphans(0, 4)]),
        8 => (0..4_usize, any::<bool>(), any::<bool>()).prop_map(|(room, is_draining, is_live)| vec![
            Step::UpdateServer { server: 0, stale: false, draining: Some(is_draining), capacity: None, types: None },
            Step::UpdateRoom { room, stale: false, locked: None, attributes: None, max: None, state: Some(is_live) },
        ]),
        4 => prop::collection::vec(evidence, 1..7).prop_map(|deaths| deaths.into_iter().flat_map(reported_death).collect()),
        8 => wait.prop_map(|wait| vec![wait]),
        4 => of_failures(0..4_usize).prop_map(|step| vec![step]),
        1 => Just(vec![Step::Wait { ms: 8 * 86_400_000, alive: 0 }]),
    ];
    prop::collection::vec(steps, 25).prop_map(|steps| {
        let uncreated = Step::MakeRoom {
            server: 0,
            stale: false,
            room_type: 0,
            max: 2,
            grace: false,
            live: false,
            attributes: 0,
            name: None,
        };
        three_saved_rooms().chain([uncreated, register(1, 4, 0)]).chain(steps.concat()).collect()
    })
}

fn of_failures(room: impl Strategy<Value = usize>) -> impl Strategy<Value = Step> {
    (room, stale(), 0..5_u8).prop_map(|(room, stale, kind)| match kind {
        0 => Step::Retry { room },
        _ => Step::Fail { room, stale, is_final: kind > 2 },
    })
}

fn importing() -> impl Strategy<Value = Step> {
    (server(), prop::option::weighted(0.8, room()), 0..9_u64, attributes(), prop::bool::weighted(0.8)).prop_map(
        |(server, room, version, attributes, may_replace)| Step::Import {
            server,
            room,
            version,
            attributes,
            may_replace,
        },
    )
}

fn waiting() -> impl Strategy<Value = Step> {
    let time = prop_oneof![6 => 1..1500_u64, 3 => 1500..12_000_u64, 2 => 12_000..40_000_u64, 1 => Just(3_700_000)];
    (time, any::<u8>()).prop_map(|(ms, alive)| Step::Wait { ms, alive })
}

/// Generates a random sequence whose first steps create servers and rooms for the later steps to use.
pub fn sequence() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        2 => of_servers(), 4 => of_rooms(), 6 => of_seats(), 4 => of_owners(), 3 => of_sleep(),
        2 => of_failures(room()), 3 => waiting(), 1 => importing(),
        1 => (room(), stale()).prop_map(|(room, stale)| Step::SetUsed { room, stale }),
    ];
    let begin = (0..SERVERS, 1..5_u32)
        .prop_map(|(first, capacity)| (first..SERVERS).map(|server| register(server, capacity, 0)).collect::<Vec<_>>());
    (begin, prop::collection::vec(step, 1..44)).prop_map(|(mut steps, more)| {
        steps.extend(more);
        steps
    })
}

/// Generates a sequence in which two rooms sleep and wake, which seldom happens in the general sequences.
pub fn sequence_of_sleep() -> impl Strategy<Value = Vec<Step>> {
    let times = prop::option::weighted(0.7, 0..3_000_u64);
    let sleep = (0..2_usize, prop::bool::weighted(0.3), times)
        .prop_map(|(room, is_outdated, wakes_at_ms)| Step::Sleep { room, is_outdated, wakes_at_ms });
    let claim = server().prop_map(|server| Step::ClaimDue { server, types: 3 });
    let wait = (1..1_500_u64).prop_map(|ms| Step::Wait { ms, alive: u8::MAX });
    let steps =
        prop::collection::vec(prop_oneof![3 => sleep, 3 => claim, 3 => wait, 2 => of_seats(), 1 => of_owners()], 20);
    steps.prop_map(|steps| servers_with_rooms(2, 2).chain(steps).collect())
}

/// Generates a sequence in which rooms sleep while servers restart, leave and declare different rules.
pub fn sequence_of_expiry() -> impl Strategy<Value = Vec<Step>> {
    // Redis deletes these rooms only in reads. The odd times keep deadlines away from the steps that write.
    let expiring = (0..3_u64).prop_map(|seconds| SleepRule::ExpireAfter(seconds * 1000 + 500));
    let rule = prop_oneof![8 => expiring, 1 => Just(SleepRule::Keep), 1 => Just(SleepRule::StayAwake)];
    let sleep = |(room, wakes_at_ms)| Step::Sleep { room, is_outdated: false, wakes_at_ms };
    let timer = || prop::option::of(prop::sample::select(vec![250, 2_250, 600_000]));
    let step = prop_oneof![
        8 => (server(), rule).prop_map(|(server, rule)| Step::DeclareSleep { server, rule }),
        1 => server().prop_map(|server| register(server, 4, 0)),
        1 => server().prop_map(|server| Step::Unregister { server, stale: false }),
        3 => (0..3_usize, timer()).prop_map(sleep),
        1 => (server(), 0..3_usize).prop_map(|(server, room)| Step::Claim { server, stale: false, room, old: false }),
        5 => Just(Step::Wait { ms: 1000, alive: u8::MAX }),
    ];
    (timer(), prop::collection::vec(step, 30))
        .prop_map(move |(first, steps)| three_saved_rooms().chain([sleep((0, first))]).chain(steps).collect())
}

/// A sequence in which three saved rooms fail, sleep and are claimed by servers of different releases.
pub fn sequence_of_failures() -> impl Strategy<Value = Vec<Step>> {
    let restart = (server(), 0..4_u64).prop_map(|(server, release)| register(server, 4, release));
    let claim =
        (server(), 0..3_usize).prop_map(|(server, room)| Step::Claim { server, stale: false, room, old: false });
    let orphans = (server(), 1..4_u32).prop_map(|(server, limit)| claim_orphans(server, limit));
    let restored = (0..3_usize).prop_map(|room| Step::UpdateRoom {
        room,
        stale: false,
        locked: None,
        attributes: None,
        max: None,
        state: Some(true),
    });
    let wait = prop_oneof![3 => 1..1_500_u64, 1 => Just(31_000), 1 => Just(700_000), 1 => Just(3_700_000)];
    let step = prop_oneof![
        7 => of_failures(0..3_usize), 3 => claim, 4 => orphans, 2 => restart, 1 => restored, 4 => of_sleep(),
        2 => importing(),
        4 => of_seats(), 1 => of_owners(), 2 => wait.prop_map(|ms| Step::Wait { ms, alive: u8::MAX }),
    ];
    prop::collection::vec(step, 1..50).prop_map(|steps| three_saved_rooms().chain(steps).collect())
}

/// Builds a sequence in which three servers each mark one room as failed. The server with the newest game version goes
/// first. A fourth server with an even newer game version then claims all three rooms at once.
pub fn claim_of_given_up_rooms() -> Vec<Step> {
    let failures = (0..3).map(|room| Step::Fail { room, stale: false, is_final: true });
    three_saved_rooms().chain(failures).chain([register(0, 4, 3), claim_orphans(0, 3)]).collect()
}

/// Builds a sequence in which two rooms with a player lose their servers. Only the first runs again, after 100 s.
pub fn late_takeover() -> Vec<Step> {
    let joins = (0..2).map(|number| Step::Join {
        server: number,
        stale: false,
        room_type: 0,
        room: Some(number),
        seat: number,
        stranger: false,
        address_hash: 0,
        attributes: 0,
        candidates: Vec::new(),
        near: false,
    });
    let wait = |ms| Step::Wait { ms, alive: 0b100 };
    let claim = Step::Claim { server: 2, stale: false, room: 0, old: false };
    let live = Step::UpdateRoom { room: 0, stale: false, locked: None, attributes: None, max: None, state: Some(true) };
    let waits = [14_000, 2_000, 450_000, 100_000].map(wait);
    three_saved_rooms().chain(joins).chain([wait(100_000), claim, live]).chain(waits).collect()
}

fn three_saved_rooms() -> impl Iterator<Item = Step> {
    servers_with_rooms(4, 3).chain((0..3).map(|room| Step::Save { room, stale: false, version: 1 }))
}

/// Returns steps that register all servers, where server `n` runs release `n`. The first `rooms` servers each get a
/// room.
fn servers_with_rooms(capacity: u32, rooms: usize) -> impl Iterator<Item = Step> {
    let rooms = (0..rooms).map(|server| Step::MakeRoom {
        server,
        stale: false,
        room_type: 0,
        max: 2,
        grace: false,
        live: true,
        attributes: 0,
        name: None,
    });
    (0..SERVERS).map(move |server| register(server, capacity, server as u64)).chain(rooms)
}

fn register(server: usize, capacity: u32, release: u64) -> Step {
    Step::Register { server, handle: server % 2, capacity, types: 3, release }
}

fn claim_orphans(server: usize, limit: u32) -> Step {
    Step::ClaimOrphans { server, stale: false, types: 3, limit }
}
