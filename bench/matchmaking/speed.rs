//! Measures how long one call of the default matcher takes.

use std::time::{Duration, Instant};

use bench_support::figures::{Figure, count, median};
use roomraft::matchmaking::{Matcher, Pool, RunningMatch, SkillMatcher, Teams, Ticket};

use super::chance::Chance;

type MakeTicket = fn(&mut Chance, usize) -> Ticket;

pub fn measure(tickets: usize, turns: usize) -> Vec<Figure> {
    let cases: [(&str, Teams, MakeTicket, usize); 6] = [
        ("duels", Teams::new(2, 1), single, 0),
        ("5 v 5, parties, modes, round trips", Teams::new(2, 5), mixed, 0),
        ("the same, 5,000 matches to fill", Teams::new(2, 5), mixed, 5_000),
        ("25 teams of 4", Teams::new(25, 4), mixed, 0),
        ("5 v 5, no two can meet", Teams::new(2, 5), isolated, 0),
        ("5 v 5, only parties of 4", Teams::new(2, 5), |chance, number| of_size(chance, number, 4), 0),
    ];
    let mut figures = Vec::new();
    for (name, teams, make, running) in cases {
        let mut chance = Chance::new();
        let mut pool = Pool::new(teams, (0..tickets).map(|number| make(&mut chance, number)).collect());
        pool.running = (0..running).map(|_| half_empty(&mut chance)).collect();
        let mut matched = 0;
        let turn = |_| {
            let began = Instant::now();
            let found = SkillMatcher::new().find_matches(&pool);
            let took = began.elapsed();
            matched = found.iter().flat_map(|found| &found.teams).map(Vec::len).sum();
            took.as_secs_f64() * 1000.0
        };
        let times: Vec<f64> = (0..turns).map(turn).collect();
        figures.push(Figure::alone(format!("matcher/{name}"), median(&times), "ms"));
        figures.push(Figure::alone(format!("matcher/{name}, matched"), count(matched) / count(tickets), "of all"));
    }
    figures
}

fn of_size(chance: &mut Chance, number: usize, size: usize) -> Ticket {
    let players = (0..size).map(|member| format!("p{number}-{member}").parse().expect("an id")).collect();
    Ticket::new(players, chance.skill()).with_waited(Duration::from_millis(chance.below(9_000) as u64))
}

fn single(chance: &mut Chance, number: usize) -> Ticket {
    of_size(chance, number, 1)
}

/// Creates a random ticket with one of four game modes and round-trip times to five servers. A quarter of the tickets
/// are parties.
fn mixed(chance: &mut Chance, number: usize) -> Ticket {
    let size = [1, 1, 1, 1, 1, 1, 2, 3][chance.below(8)];
    let ticket = of_size(chance, number, size).with_attributes([("mode", chance.below(4))].into_iter().collect());
    let round_trip = |server| (format!("s{server}"), Duration::from_millis(10 + chance.below(200) as u64));
    ticket.with_round_trips((0..5).map(round_trip).collect())
}

/// Creates a ticket in a unique region, so that every search reaches its limit without a match.
fn isolated(chance: &mut Chance, number: usize) -> Ticket {
    single(chance, number).with_region(Some(format!("region-{number}")))
}

fn half_empty(chance: &mut Chance) -> RunningMatch {
    let server_id = format!("s{}", chance.below(5)).parse().expect("an id");
    let mut running = RunningMatch::new(server_id, vec![3, 2], 5, chance.skill());
    running.attributes = [("mode", chance.below(4))].into_iter().collect();
    running
}
