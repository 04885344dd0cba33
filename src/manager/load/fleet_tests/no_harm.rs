//! Where no server is overloaded or short of memory, the rules for load cost nothing: also after a time in which one was.

use proptest::prelude::*;

use super::{
    fleet::{Entry, FIVE_MINUTES, Fleet, config},
    server::{CAPACITY, MEMORY_LIMIT, Machine, machine, room_type},
};
use crate::{
    host::migration::{RoomToMove, spread},
    manager::OverloadPolicy,
    model::{ServerRegistration, encoding::server_keys::LOAD},
};

/// The seconds that a measure needs to forget a load and to reach the others.
const MEASURE_TIME: u64 = 15;

/// A time in which the rooms of the first server need more.
#[derive(Debug, Clone, Copy)]
struct Spell {
    strain: f64,
    seconds: u64,
}

/// How the rooms of a day end.
#[derive(Debug, Clone, Copy)]
struct Night {
    lasting_percent: usize,
    rooms_a_second: usize,
    /// The second at which a backup takes this much memory, for a while.
    backup: (u64, u64),
}

fn entries() -> impl Strategy<Value = Entry> {
    prop::sample::select(&[Entry::Join, Entry::Queue][..])
}

fn spells() -> impl Strategy<Value = Spell> {
    (1.5..6.0, 5..90_u64).prop_map(|(strain, seconds)| Spell { strain, seconds })
}

/// A machine that is about so busy with rooms of this weight.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the numbers are small and positive")]
fn busy_machine(demand: f64, room_cores: f64) -> impl Strategy<Value = Machine> {
    let cores = prop::sample::select(&[1.0, 2.0][..]);
    (cores, -0.02..0.02, 0..8_usize, 1..40_usize).prop_map(
        move |(cores, offset, delay, moves_max): (f64, f64, _, _)| {
            let rooms = ((demand + offset) * cores / room_cores) as usize;
            Machine { delay, moves_max, relay_cost: 0.3, ..machine(cores, rooms, room_cores) }
        },
    )
}

fn even_fleets() -> impl Strategy<Value = Vec<Machine>> {
    let loads = (0.6..0.86, 0.03..0.05);
    loads.prop_flat_map(|(demand, room_cores)| prop::collection::vec(busy_machine(demand, room_cores), 2..6))
}

fn with_policy(machines: &[Machine], policy: OverloadPolicy) -> Vec<Machine> {
    machines.iter().map(|machine| Machine { policy, ..machine.clone() }).collect()
}

/// Each second, the oldest room of one server ends, and its players begin another.
fn play_matches(fleet: &mut Fleet, entry: Entry, seconds: u64) {
    for owner in (0..fleet.servers.len()).cycle().take(seconds.try_into().unwrap()) {
        fleet.wait(1);
        if !fleet.servers[owner].rooms.is_empty() {
            let ended = fleet.servers[owner].remove_room(0);
            fleet.begin_room(ended.gateway, ended.cores, entry).unwrap();
        }
    }
}

/// How many of the rooms of a server that stops go to the first one.
fn share_of_a_drain(records: &[ServerRegistration]) -> usize {
    let rooms = vec![RoomToMove::new(room_type()); 30];
    let targets = spread(&rooms, records, &"stops".parse().unwrap());
    targets.iter().flatten().filter(|target| **target == records[0].server_id).count()
}

fn without_measures(mut records: Vec<ServerRegistration>) -> Vec<ServerRegistration> {
    for record in &mut records {
        record.metadata = record.metadata.with(LOAD, None);
    }
    records
}

/// Begins rooms for a minute and a half, so many between two readings of the memory. Returns how many run then.
fn fill(fleet: &mut Fleet, burst: u64, rooms_max: u32) -> u32 {
    for _ in 0..90 {
        for _ in 0..burst {
            if fleet.servers[0].room_count() < rooms_max {
                fleet.begin_room(0, 0.0, Entry::Join);
            }
        }
        fleet.wait(1);
    }
    fleet.servers[0].room_count()
}

fn empty(fleet: &mut Fleet, night: Night) {
    let lasting = fleet.servers[0].rooms.len() * night.lasting_percent / 100;
    let (backup_at, backup_size) = night.backup;
    for second in 0..FIVE_MINUTES {
        let server = &mut fleet.servers[0];
        for _ in 0..night.rooms_a_second.min(server.rooms.len() - lasting) {
            server.remove_room(0);
        }
        if second == backup_at {
            server.machine.other_memory += backup_size;
        } else if second == backup_at + 20 {
            server.free_other_memory(backup_size);
        }
        fleet.wait(1);
    }
}

fn nights() -> impl Strategy<Value = Vec<Night>> {
    let night = (prop::sample::select(&[0, 10, 66][..]), 1..100_usize, (0..250_u64, 0..40_u64));
    let night =
        night.prop_map(|(lasting_percent, rooms_a_second, backup)| Night { lasting_percent, rooms_a_second, backup });
    prop::collection::vec(night, 4)
}

fn small_machines() -> impl Strategy<Value = Machine> {
    (4..15_u64, 20..200_u64, prop::option::of(0..120_u64)).prop_map(|(room_memory, other_memory, releases_after)| {
        Machine { room_memory, other_memory, releases_after, ..machine(1.0, 0, 0.0) }
    })
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn evenly_busy_fleet_relays_no_more_than_with_ignore(
        machines in even_fleets(), entry in entries(), spell in prop::option::of(spells()),
    ) {
        let [heeding, ignoring] = [OverloadPolicy::Move, OverloadPolicy::Ignore].map(|policy| {
            let mut fleet = Fleet::play(with_policy(&machines, policy), MEASURE_TIME);
            if let Some(spell) = spell {
                fleet.servers[0].strain = spell.strain;
                play_matches(&mut fleet, entry, spell.seconds);
                fleet.servers[0].strain = 1.0;
                play_matches(&mut fleet, entry, 3 * FIVE_MINUTES);
            }
            play_matches(&mut fleet, entry, 60);
            fleet.relayed().count()
        });
        prop_assert!(heeding <= ignoring, "{heeding} rooms are relayed instead of {ignoring}");
    }

    #[test]
    fn idle_server_is_not_avoided_after_a_busy_spell(
        idle in (0.02..0.28).prop_flat_map(|room_cores| busy_machine(0.3, room_cores)),
        others in prop::collection::vec(busy_machine(0.6, 0.05), 1..4),
        spell in spells(),
        rooms_end: bool,
        entry in entries(),
    ) {
        let mut fleet = Fleet::new([vec![Machine { relay_cost: 0.0, ..idle }], others].concat());
        fleet.servers[0].strain = spell.strain;
        fleet.wait(spell.seconds);
        fleet.servers[0].strain = 1.0;
        while rooms_end && !fleet.servers[0].rooms.is_empty() {
            fleet.servers[0].remove_room(0);
        }
        fleet.wait(MEASURE_TIME);
        let records = fleet.records();
        prop_assert!(share_of_a_drain(&records) >= share_of_a_drain(&without_measures(records)));
        prop_assert!((0..30).all(|_| fleet.begin_room(0, 0.0, entry) == Some(0)));
    }

    #[test]
    fn server_takes_as_many_rooms_each_day_within_its_limit(
        machine in small_machines(), burst in 3..6_u64, nights in nights(),
    ) {
        let mut fleet = Fleet::play(vec![machine], 1);
        let first = fill(&mut fleet, burst, CAPACITY);
        prop_assert!(fleet.servers[0].most_memory > MEMORY_LIMIT * 8 / 10);
        for night in nights {
            empty(&mut fleet, night);
            let is_lowered = fleet.servers[0].capacity() < CAPACITY;
            prop_assert!(!is_lowered || night.lasting_percent > 10, "the capacity stays lowered");
            let rooms = fill(&mut fleet, burst, CAPACITY);
            prop_assert!(rooms.abs_diff(first) <= first / 10, "{rooms} rooms instead of {first}");
        }
        let server = &fleet.servers[0];
        prop_assert!(server.most_memory <= MEMORY_LIMIT);
        prop_assert!(server.trims <= 5 * 5, "{} trims in five days", server.trims);
    }

    #[test]
    fn server_that_ignores_its_memory_or_has_plenty_never_trims(
        machine in small_machines(), nights in nights(), ignores: bool,
    ) {
        let (policy, memory) = if ignores { (OverloadPolicy::Ignore, 800) } else { (OverloadPolicy::Move, 150) };
        let rooms_max = (memory / machine.room_memory).try_into().unwrap();
        let mut fleet = Fleet::play(with_policy(&[machine], policy), 1);
        for night in nights {
            prop_assert_eq!(fill(&mut fleet, 5, rooms_max), rooms_max);
            empty(&mut fleet, night);
        }
        prop_assert_eq!(fleet.servers[0].trims, 0);
    }
}

#[test]
fn new_rooms_leave_a_busy_gateway_for_a_server_with_spare_cpu() {
    for entry in [Entry::Join, Entry::Queue] {
        let owner = |demands: [f64; 3]| {
            let machines = demands.map(|demand| machine(1.0, 20, demand / 20.0));
            Fleet::play(machines.into(), 8).begin_room(0, 0.0, entry)
        };
        let owners = [[0.7, 0.1, 0.1], [0.8, 0.7, 0.7], [0.8, 0.7, 0.55], [1.0, 0.95, 0.8]].map(owner);
        assert_eq!(owners, [0, 0, 2, 2].map(Some), "{entry:?}");
    }
}

#[test]
fn server_with_a_hidden_quota_is_not_overloaded_again_and_again() {
    let starved = Machine { hidden_quota: 0.2, ..machine(1.0, 6, 0.04) };
    let mut fleet = Fleet::play(vec![starved, machine(1.0, 19, 0.04), machine(1.0, 19, 0.04)], 20);
    assert!(fleet.servers[0].measures[0].is_overloaded);
    fleet.servers[0].remove_room(0);
    fleet.servers[0].remove_room(0);
    for gateway in [1, 2].repeat(100) {
        let ended = fleet.servers[gateway].remove_room(0);
        assert_ne!(fleet.begin_room(gateway, ended.cores, Entry::Join), Some(0));
        fleet.wait(1);
    }
}

#[test]
fn worst_of_overloaded_servers_gets_no_more_than_its_own_new_rooms() {
    for entry in [Entry::Join, Entry::Queue] {
        let mut fleet = Fleet::play([24, 9, 9].map(|rooms| machine(1.0, rooms, 0.125)).into(), 20);
        let mut owners = Vec::new();
        for _ in 0..8 {
            owners.extend((0..3).map(|gateway| fleet.begin_room(gateway, 0.0, entry)));
            fleet.wait(1);
        }
        assert_eq!(owners.iter().filter(|owner| **owner == Some(0)).count(), 8, "{entry:?}");
    }
}
