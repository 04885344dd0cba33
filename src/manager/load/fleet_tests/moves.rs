//! Moves relieve an overload, and then end.

use proptest::prelude::*;

use super::{
    fleet::{FIVE_MINUTES, Fleet, config},
    server::{Machine, machine},
};

/// Up to 100 machines, whose rooms need up to this share of them. A few rooms are far heavier than the others.
fn machines(demand_max: f64) -> impl Strategy<Value = Vec<Machine>> {
    let cores = prop::sample::select(&[0.5, 1.0, 2.0, 4.0, 16.0][..]);
    let weights = prop::collection::vec(prop_oneof![8 => 0.1..1.0, 1 => 1.0..30.0], 0..24);
    let machine = (cores, weights, 0.0..demand_max, 0..2_usize, 0..8_usize, 1..40_usize).prop_map(
        |(cores, weights, demand, region, delay, moves_max): (f64, Vec<f64>, f64, _, _, _)| {
            let scale = demand * cores / weights.iter().sum::<f64>();
            Machine {
                rooms: weights.iter().map(|weight| weight * scale).collect(),
                region,
                delay,
                moves_max,
                ..machine(cores, 0, 0.0)
            }
        },
    );
    prop_oneof![6 => prop::collection::vec(machine.clone(), 2..10), 1 => prop::collection::vec(machine, 10..=100)]
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn moves_end(machines in machines(1.5)) {
        let fleet = Fleet::play(machines, 6 * FIVE_MINUTES);
        prop_assert!(fleet.last_move() < 4 * FIVE_MINUTES, "{:?}", fleet.moves.last());
    }

    #[test]
    fn nothing_moves_below_an_overload(machines in machines(0.89)) {
        prop_assert!(Fleet::play(machines, 60).moves.is_empty());
    }
}

#[test]
fn added_servers_relieve_three_overloaded_ones_within_half_a_minute() {
    let fleet = Fleet::play([vec![machine(2.0, 100, 0.026); 3], vec![machine(2.0, 0, 0.0); 3]].concat(), 120);
    assert!(fleet.highest_demand() < 0.8 && fleet.last_move() <= 40, "{:?}", fleet.moves.last());
}

#[test]
fn slow_moves_continue_until_the_overload_ends() {
    let crowded = Machine { moves_max: 36, ..machine(1.0, 2000, 0.000_6) };
    let fleet = Fleet::play(vec![crowded, machine(1.0, 0, 0.0)], 130);
    assert!(fleet.highest_demand() < 0.8, "{} moves, the last at {}", fleet.moves.len(), fleet.last_move());
}

#[test]
fn large_servers_do_not_overload_a_small_one() {
    for delay in [1, 8] {
        let fleet = Fleet::play(vec![machine(16.0, 200, 0.1), Machine { delay, ..machine(2.0, 0, 0.0) }], 600);
        assert!(fleet.servers[1].demand() > 0.6 && fleet.servers[1].longest_full == 0);
    }
    let fleet = Fleet::play([vec![machine(16.0, 200, 0.1); 30], vec![machine(2.0, 0, 0.0)]].concat(), 120);
    assert!(fleet.servers[30].demand() > 0.6 && fleet.servers[30].longest_full == 0);
}

#[test]
fn server_that_is_busy_with_other_work_stops_for_minutes() {
    let relay = Machine { other_work: 1.5, ..machine(1.0, 100, 0.000_1) };
    let fleet = Fleet::play(vec![relay, machine(16.0, 0, 0.0)], 190);
    assert!(fleet.last_move() <= 25 && fleet.servers[0].rooms.len() > 40, "{:?}", fleet.moves.last());
}

#[test]
fn moves_that_keep_failing_become_rare() {
    let failing = Machine { fails_restores: true, ..machine(1.0, 0, 0.0) };
    let fleet = Fleet::play([vec![machine(1.0, 4, 0.4)], vec![failing; 10]].concat(), 3600);
    assert_eq!(fleet.failures, [15, 20, 920]);
}

#[test]
fn one_failing_target_does_not_keep_rooms_from_the_others() {
    let failing = Machine { fails_restores: true, ..machine(8.0, 0, 0.0) };
    let fleet = Fleet::play(vec![machine(1.0, 10, 0.13), failing, machine(2.0, 0, 0.0)], 60);
    assert!(fleet.failures.len() == 1 && fleet.highest_demand() < 0.8);
}

#[test]
fn light_rooms_leave_a_giant_but_not_a_server_that_keeps_up() {
    let moved = |giant| {
        let mut crowded = machine(1.0, 4, 0.001);
        crowded.rooms.push(giant);
        Fleet::play(vec![crowded, machine(1.0, 0, 0.0)], 300).moves.len()
    };
    assert_eq!([moved(1.5), moved(0.95)], [4, 0]);
}
