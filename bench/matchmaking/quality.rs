//! Measures the trade-off between match quality and waiting time for two teams of four.

use std::time::Duration;

use bench_support::figures::{Figure, count, percentile};
use roomraft::matchmaking::{Match, Matcher, Pool, SkillMatcher, Teams, Ticket};

use super::chance::Chance;

const PLAYERS: usize = 8_000;
const ARRIVALS_PER_SECOND: f64 = 2.0;
/// The tick interval of a real queue.
const TICK_SECONDS: f64 = 0.1;
/// How fast the skill range grows, in points a second. The default is 25.
const WIDENINGS: [f64; 6] = [100.0, 50.0, 25.0, 10.0, 5.0, 2.0];

pub fn measure() -> Vec<Figure> {
    let by_skill = WIDENINGS.into_iter().flat_map(|per_second| {
        play(&format!("widening={per_second}"), &SkillMatcher::new().skill_range(100.0, per_second))
    });
    play("first come, first served", &first_come).into_iter().chain(by_skill).collect()
}

/// Matches players first come, first served. The pool's tickets are already in arrival order.
fn first_come(pool: &Pool) -> Vec<Match> {
    let team = |first: usize| (first..first + 4).collect();
    (0..pool.tickets.len() / 8).map(|number| Match::new(vec![team(number * 8), team(number * 8 + 4)])).collect()
}

/// Simulates arrivals until [`PLAYERS`] players are matched, and returns the waiting times and match quality.
fn play(name: &str, matcher: &dyn Matcher) -> Vec<Figure> {
    let (mut chance, player) = (Chance::new(), "player".parse().expect("an id"));
    let (mut now, mut next_arrival) = (0.0, 0.0);
    let mut waiting: Vec<(f64, Ticket)> = Vec::new();
    let (mut waits, mut spreads, mut gaps) = (Vec::new(), Vec::new(), Vec::new());
    while waits.len() < PLAYERS {
        now += TICK_SECONDS;
        while next_arrival <= now {
            waiting.push((next_arrival, Ticket::new(vec![Clone::clone(&player)], chance.skill())));
            next_arrival += chance.gap(ARRIVALS_PER_SECOND);
        }
        let aged =
            |(arrival, ticket): &(f64, Ticket)| ticket.clone().with_waited(Duration::from_secs_f64(now - arrival));
        let pool = Pool::new(Teams::new(2, 4), waiting.iter().map(aged).collect());
        let mut taken = Vec::new();
        for found in matcher.find_matches(&pool) {
            let skills = |team: usize| found.teams[team].iter().map(|index| pool.tickets[*index].skill());
            let all = || skills(0).chain(skills(1));
            spreads.push(all().fold(f64::MIN, f64::max) - all().fold(f64::MAX, f64::min));
            gaps.push((skills(0).sum::<f64>() - skills(1).sum::<f64>()).abs() / 4.0);
            taken.extend(found.teams.concat());
        }
        taken.sort_unstable();
        waits.extend(taken.into_iter().rev().map(|index| now - waiting.remove(index).0));
    }
    waits.sort_by(f64::total_cmp);
    let mean = |values: &[f64]| values.iter().sum::<f64>() / count(values.len());
    let figure = |what: &str, value, unit| Figure::alone(format!("quality/{name}/{what}"), value, unit);
    vec![
        figure("mean wait", mean(&waits), "s"),
        figure("p99 wait", percentile(&waits, 990).unwrap_or_default(), "s"),
        figure("skill spread", mean(&spreads), "points"),
        figure("team gap", mean(&gaps), "points"),
    ]
}
