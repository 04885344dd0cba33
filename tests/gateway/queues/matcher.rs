//! Unit tests of the default matcher.

use std::time::Duration;

use proptest::{prelude::*, test_runner::RngSeed};
use roomraft::matchmaking::{Match, Matcher, Pool, RunningMatch, SkillMatcher, Teams, Ticket};
use serde_json::json;

fn ticket(size: usize, skill: f64, waited_seconds: u64) -> Ticket {
    Ticket::new(vec!["anybody".parse().expect("a valid id"); size], skill)
        .with_waited(Duration::from_secs(waited_seconds))
}

fn running(team_sizes: Vec<usize>, free_seats: usize, skill: f64) -> RunningMatch {
    RunningMatch::new("s1".parse().expect("a valid id"), team_sizes, free_seats, skill)
}

/// Runs the matcher on `tickets`, and returns the sorted teams of each match.
fn found(teams: Teams, tickets: Vec<Ticket>) -> Vec<Vec<Vec<usize>>> {
    let sorted = |Match { mut teams, .. }| {
        for team in &mut teams {
            team.sort_unstable();
        }
        teams.sort();
        teams
    };
    SkillMatcher::new().find_matches(&Pool::new(teams, tickets)).into_iter().map(sorted).collect()
}

fn meet(one: Ticket, other: Ticket) -> bool {
    !found(Teams::new(1, 2), vec![one, other]).is_empty()
}

#[test]
fn matching_criteria_widen_as_a_ticket_waits() {
    assert!(meet(ticket(1, 1000.0, 0), ticket(1, 1100.0, 0)));
    assert!(!meet(ticket(1, 1000.0, 7), ticket(1, 1300.0, 0)));
    assert!(meet(ticket(1, 1000.0, 8), ticket(1, 1300.0, 0)));

    let from = |region: &str, waited| ticket(1, 0.0, waited).with_region(Some(region.to_owned()));
    assert!(meet(from("eu", 0), from("eu", 0)) && meet(from("eu", 0), ticket(1, 0.0, 0)));
    assert!(!meet(from("eu", 9), from("us", 9)) && meet(from("eu", 10), from("us", 0)));

    let trips = |a: u32, b: u32, waited| {
        ticket(1, 0.0, waited).with_round_trips(serde_json::from_value(json!({ "a": a, "b": b })).unwrap())
    };
    assert!(!meet(trips(10, 90, 4), trips(90, 10, 0)) && meet(trips(10, 90, 5), trips(90, 10, 0)));
}

#[test]
fn attributes_are_compared_by_value() {
    let with = |attributes| ticket(1, 0.0, 600).with_attributes(serde_json::from_value(attributes).unwrap());
    assert!(meet(with(json!({ "level": [3] })), with(json!({ "level": [3.0] }))));
    assert!(!meet(with(json!({ "level": 3 })), with(json!({ "level": "3" }))));
    assert!(!meet(with(json!({ "level": 3 })), with(json!({}))));
}

#[test]
fn oldest_tickets_go_first_and_partial_matches_wait() {
    let waits = |seconds: &[u64]| seconds.iter().map(|waited| ticket(1, 0.0, *waited)).collect();
    assert_eq!(found(Teams::new(1, 2), waits(&[1, 3, 0, 4, 2])), [[[1, 3]], [[0, 4]]]);
    assert!(found(Teams::new(1, 2..=8), waits(&[4, 0, 0])).is_empty());
    assert_eq!(found(Teams::new(1, 2..=8), waits(&[5, 0, 0])), [[[0, 1, 2]]]);
    assert_eq!(found(Teams::new(1, 2..=8), waits(&[0; 8])).len(), 1);
}

#[test]
fn matcher_balances_teams_and_fits_parties_into_them() {
    let singles = [0.0, 10.0, 20.0, 30.0, 40.0, 100.0].map(|skill| ticket(1, skill, 0));
    assert_eq!(found(Teams::new(2, 3), singles.to_vec()), [[[0, 1, 5], [2, 3, 4]]]);
    let single_between_pairs = vec![ticket(2, 0.0, 0), ticket(1, 1.0, 0), ticket(2, 5.0, 0)];
    assert_eq!(found(Teams::new(2, 2), single_between_pairs), [[[0], [2]]]);
    let uneven = [3, 3, 2, 2, 2].map(|size| ticket(size, 0.0, 0));
    assert_eq!(found(Teams::new(2, 6), uneven.to_vec()), [[vec![0, 1], vec![2, 3, 4]]]);
}

#[test]
fn backfill_precedes_new_matches_and_picks_the_smallest_team() {
    let mut pool = Pool::new(Teams::new(2, 1..=2), vec![ticket(1, 0.0, 6), ticket(1, 10.0, 9), ticket(1, 900.0, 20)]);
    pool.running = vec![running(vec![2, 1], 1, 0.0)];
    assert_eq!(SkillMatcher::new().find_matches(&pool), [Match::filling(0, vec![vec![], vec![1]])]);
}

#[test]
fn unmatchable_parties_do_not_block_others() {
    let sizes = |sizes: &[usize]| sizes.iter().map(|size| ticket(*size, 0.0, 0)).collect();
    assert_eq!(found(Teams::new(2, 4), sizes(&[2, 2, 3, 2, 2])).concat().concat().len(), 4);
    let crowd: Vec<_> = (0..=300).map(|place| if place % 100 == 0 { 2 } else { 3 }).collect();
    assert_eq!(found(Teams::new(2, 4), sizes(&crowd)).concat().concat().len(), 4);
}

#[test]
fn backfill_never_returns_a_player_to_a_former_match_or_unbalances_teams() {
    let mut pool = Pool::new(Teams::new(2, 1..=4), vec![ticket(3, 0.0, 0)]);
    pool.running = vec![running(vec![1, 1], 6, 0.0)];
    let filling = SkillMatcher::new().find_matches(&pool);
    assert_eq!(filling, [Match::filling(0, vec![vec![0], vec![]])]);

    let mut returning = pool.clone();
    returning.running[0].former_players = vec![pool.tickets[0].players()[0].clone()];
    assert_eq!(SkillMatcher::new().find_matches(&returning), []);
    pool.teams.difference_max = 1;
    assert!(SkillMatcher::new().find_matches(&pool).is_empty() && pool.check(&filling)[0].is_err());
    pool.tickets.push(ticket(2, 0.0, 0));
    assert_eq!(SkillMatcher::new().find_matches(&pool)[0].teams.concat().len(), 2);
}

/// Checks by brute force whether adding some tickets from `rest` to `chosen` forms a match under the documented rules.
fn allow_match<'a>(teams: Teams, chosen: &mut Vec<(&'a Ticket, usize)>, rest: &[&'a Ticket]) -> bool {
    let size = |team| chosen.iter().filter(|it| it.1 == team).map(|it| it.0.players().len()).sum::<usize>();
    let sizes: Vec<_> = (0..teams.count).map(size).collect();
    let (least, most) = (*sizes.iter().min().expect("a team"), *sizes.iter().max().expect("a team"));
    let Some((next, rest)) = rest.split_first().filter(|_| most <= teams.players_max) else {
        let tickets = || chosen.iter().map(|(ticket, _)| ticket);
        let waited = tickets().map(|it| it.waited().as_secs_f64()).fold(0.0, f64::max);
        let regions: Vec<_> = tickets().filter(|it| it.waited().as_secs() < 10).filter_map(|it| it.region()).collect();
        return most <= teams.players_max
            && least >= if waited < 5.0 { teams.players_max } else { teams.players_min }
            && most - least <= teams.difference_max
            && tickets().all(|a| tickets().all(|b| a.skill() - b.skill() <= 100.0 + 25.0 * waited))
            && regions.windows(2).all(|pair| pair[0] == pair[1]);
    };
    allow_match(teams, chosen, rest)
        || (0..teams.count).any(|team| {
            chosen.push((next, team));
            let is_allowed = allow_match(teams, chosen, rest);
            chosen.pop();
            is_allowed
        })
}

fn small_pool() -> impl Strategy<Value = Pool> {
    (1..4_usize, 1..5_usize, 0..3_usize, 0..4_usize).prop_flat_map(|(count, min, more, difference_max)| {
        let mut teams = Teams::new(count, min..=min + more);
        teams.difference_max = difference_max;
        let region = prop::option::of(prop::sample::select(vec!["eu".to_owned(), "us".to_owned()]));
        let one = (1..=min + more, 0.0..400.0, 0..12_u64, region)
            .prop_map(|(size, skill, waited, region)| ticket(size, skill, waited).with_region(region));
        prop::collection::vec(one, 2..9).prop_map(move |tickets| Pool::new(teams, tickets))
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1000, rng_seed: RngSeed::Fixed(32), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn leftover_tickets_cannot_form_a_match(pool in small_pool()) {
        let matches = SkillMatcher::new().find_matches(&pool);
        prop_assert!(pool.check(&matches).iter().all(Result::is_ok), "{:?}", pool.check(&matches));
        for found in &matches {
            let members = found.teams.iter().enumerate().flat_map(|(team, all)| all.iter().map(move |index| (*index, team)));
            let mut chosen = members.map(|(index, team)| (&pool.tickets[index], team)).collect();
            prop_assert!(allow_match(pool.teams, &mut chosen, &[]), "{found:?}");
        }
        let matched: Vec<usize> = matches.iter().flat_map(|found| found.teams.concat()).collect();
        let left: Vec<_> = (0..pool.tickets.len()).filter(|index| !matched.contains(index)).map(|index| &pool.tickets[index]).collect();
        prop_assert!(!allow_match(pool.teams, &mut Vec::new(), &left));
    }
}

fn any_pool() -> impl Strategy<Value = Pool> {
    (1..4_usize, 1..4_usize, 0..3_usize).prop_flat_map(|(count, min, more)| {
        let teams = Teams::new(count, min..=min + more);
        let region = prop::option::of(prop::sample::select(vec!["eu".to_owned(), "us".to_owned()]));
        let one =
            (1..=min + more, 0.0..600.0, 0..15_u64, region, 0..2_u8).prop_map(|(size, skill, waited, region, map)| {
                ticket(size, skill, waited).with_region(region).with_attributes([("map", map)].into_iter().collect())
            });
        let open =
            (prop::collection::vec(0..=min + more, count), 1..6_usize, 0.0..600.0).prop_map(|(sizes, free, skill)| {
                let mut open = running(sizes, free, skill);
                open.attributes = [("map", 0)].into_iter().collect();
                open
            });
        (prop::collection::vec(one, 0..80), prop::collection::vec(open, 0..4)).prop_map(move |(tickets, running)| {
            let mut pool = Pool::new(teams, tickets);
            pool.running = running;
            pool
        })
    })
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(32), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn every_match_is_valid_and_meets_the_matching_criteria(pool in any_pool()) {
        let matches = SkillMatcher::new().find_matches(&pool);
        prop_assert_eq!(&matches, &SkillMatcher::new().find_matches(&pool));
        prop_assert!(pool.check(&matches).iter().all(Result::is_ok), "{:?}", pool.check(&matches));
        for found in &matches {
            let tickets: Vec<&Ticket> = found.teams.iter().flatten().map(|index| &pool.tickets[*index]).collect();
            let attributes = found.running.map_or(tickets[0].attributes(), |index| &pool.running[index].attributes);
            prop_assert!(tickets.iter().all(|ticket| ticket.attributes() == attributes));
            if found.running.is_some() {
                continue;
            }
            let waited = tickets.iter().map(|ticket| ticket.waited().as_secs_f64()).fold(0.0, f64::max);
            let range = 100.0 + 25.0 * waited;
            prop_assert!(tickets.iter().all(|a| tickets.iter().all(|b| a.skill() - b.skill() <= range)));
            let regions: Vec<_> = tickets.iter().filter(|it| it.waited().as_secs() < 10).filter_map(|it| it.region()).collect();
            prop_assert!(regions.windows(2).all(|pair| pair[0] == pair[1]));
            let players: usize = tickets.iter().map(|ticket| ticket.players().len()).sum();
            prop_assert!(players == pool.teams.seats() || waited >= 5.0);
        }
    }

    #[test]
    fn as_many_solo_players_as_possible_are_matched_after_a_long_wait(pool in any_pool()) {
        let patient = |old: &Ticket| ticket(1, old.skill(), 60).with_region(old.region().map(str::to_owned));
        let pool = Pool::new(pool.teams, pool.tickets.iter().map(patient).collect());
        let matched: usize = SkillMatcher::new().find_matches(&pool).iter().flat_map(|it| &it.teams).map(Vec::len).sum();
        prop_assert!(pool.tickets.len() - matched < pool.teams.count * pool.teams.players_min);
    }
}
