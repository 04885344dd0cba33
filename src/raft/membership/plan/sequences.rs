//! The plan's rules over generated sequences of starts and stops.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use proptest::{prelude::*, sample::Index};
use tokio::time::Instant;

use super::{
    Change, DEAD_AFTER, MemberView, NodeNumber, next_change, promote_learners,
    tests::{changed, member, settings},
};
use crate::raft::membership::{
    stops::Stops,
    swaps::{Observation, Swaps},
};

const PATIENCE: Duration = Duration::from_secs(30);

/// How the leader sees that a member is away.
#[derive(Debug, Clone, Copy)]
enum Sign {
    Announced,
    Silent,
    UnknownToNewLeader,
}

#[derive(Debug, Clone, Copy)]
enum Step {
    Add,
    Stop(Index, Sign),
    Start(Index),
    /// For longer than a voter may be away.
    Wait,
    /// A node that has seen none of the earlier steps becomes the leader.
    Forget,
}

struct Group {
    members: Vec<MemberView>,
    stopped: BTreeSet<NodeNumber>,
    voters_max: usize,
    now: Instant,
    stops: Stops,
    swaps: Swaps,
    /// The members that were seen running since the last `Wait` or `Forget`.
    recent: BTreeSet<NodeNumber>,
    /// The members that lost their vote in a short absence, and whether each is back.
    displaced: BTreeMap<NodeNumber, bool>,
    /// The voters that got their vote by a swap.
    stand_ins: BTreeSet<NodeNumber>,
}

impl Group {
    fn new(size: usize, voters_max: usize) -> Self {
        let members = (0..).take(size).map(|node| member(node, node == 0, 0, 0)).collect();
        let now = Instant::now();
        let (stopped, stops, recent, displaced, stand_ins) = Default::default();
        let swaps = Swaps::new(NodeNumber::MAX, PATIENCE, now);
        let mut group = Self { members, stopped, voters_max, now, stops, swaps, recent, displaced, stand_ins };
        group.settle();
        group
    }

    fn take(&mut self, step: Step) {
        match step {
            Step::Add => self.add(),
            Step::Stop(place, sign) => self.stop(place.index(self.members.len()), sign),
            Step::Start(place) => self.start(place.index(self.members.len())),
            Step::Wait => {
                self.observe();
                self.now += PATIENCE;
                self.recent.clear();
                self.displaced.retain(|_, is_back| *is_back);
                self.observe();
            }
            Step::Forget => {
                self.swaps = Swaps::new(NodeNumber::MAX, PATIENCE, self.now);
                self.recent.clear();
                self.displaced.clear();
                self.stand_ins.clear();
            }
        }
    }

    /// Updates the leader's memory, and the test's own.
    fn observe(&mut self) {
        let members: BTreeSet<_> = self.members.iter().map(|member| member.node).collect();
        let voters = self.voters();
        let running = &members - &self.stopped;
        let announced = self.members.iter().filter(|member| member.voter && member.has_stopped);
        let announced = announced.map(|member| member.node).collect();
        let replaceable = self.stops.replaceable(&members, &announced, PATIENCE, self.now);
        self.recent.extend(&running);
        for (node, is_back) in &mut self.displaced {
            *is_back |= running.contains(node);
        }
        self.swaps.observe(&Observation { members, voters, running }, self.now);
        for member in &mut self.members {
            member.is_replaceable = replaceable.contains(&member.node);
            member.stand_in = self.swaps.stand_in_of(member.node);
        }
    }

    fn add(&mut self) {
        self.members.push(member(self.members.len() as u64, false, 0, 0));
    }

    fn stop(&mut self, place: usize, sign: Sign) {
        let member = &mut self.members[place];
        self.stopped.insert(member.node);
        match sign {
            Sign::Announced => member.has_stopped = true,
            Sign::Silent => member.silent = DEAD_AFTER,
            Sign::UnknownToNewLeader => member.lag = None,
        }
    }

    fn start(&mut self, place: usize) {
        let member = &mut self.members[place];
        self.stopped.remove(&member.node);
        member.has_stopped = false;
        member.silent = Duration::ZERO;
        member.lag = Some(0);
    }

    /// Carries out the plan, and checks each change.
    fn settle(&mut self) {
        for _ in 0..=2 * self.members.len() {
            self.observe();
            let Some(change) = next_change(None, &self.members, settings(self.voters_max)) else { return };
            assert!(self.spare(&self.members).is_some(), "{change:?} without a majority");
            let before = self.voters();
            self.members = changed(&self.members, &change);
            let after = self.voters();
            assert!((&after - &before).is_disjoint(&self.stopped), "{change:?} promotes a stopped node");
            if let Change::Restore { voter, stand_in } = change {
                assert_eq!(self.displaced.get(&voter), Some(&true), "{change:?} after a long or unknown absence");
                assert!(self.stand_ins.contains(&stand_in), "{change:?} demotes a node that stood in for nobody");
                assert!(before.is_disjoint(&self.stopped), "{change:?} with a stopped voter");
            } else {
                assert!((&before - &after).is_subset(&self.stopped), "{change:?} demotes a running node");
            }
            if let Change::Relieve { dead, by } = change {
                self.stand_ins.insert(by);
                self.displaced.extend(self.recent.get(&dead).map(|dead| (*dead, false)));
            }
            self.displaced.retain(|node, _| !after.contains(node));
            self.stand_ins.retain(|node| after.contains(node));
            assert!(after.len() == before.len() || after.is_disjoint(&self.stopped), "{change:?} with a stopped voter");
        }
        panic!("the changes never end: {:?}", self.members);
    }

    fn voters(&self) -> BTreeSet<NodeNumber> {
        self.members.iter().filter(|member| member.voter).map(|member| member.node).collect()
    }

    /// How many more voters may stop; `None` without a majority.
    fn spare(&self, members: &[MemberView]) -> Option<usize> {
        let voters = || members.iter().filter(|member| member.voter);
        voters().filter(|voter| !self.stopped.contains(&voter.node)).count().checked_sub(voters().count() / 2 + 1)
    }
}

fn sign() -> impl Strategy<Value = Sign> {
    prop_oneof![Just(Sign::Announced), Just(Sign::Silent), Just(Sign::UnknownToNewLeader)]
}

fn limit() -> impl Strategy<Value = usize> {
    prop::sample::select(vec![1, 3, 5, 7, 9])
}

/// A step that takes no time.
fn quick_step() -> impl Strategy<Value = Step> {
    let stop = (any::<Index>(), sign()).prop_map(|(place, sign)| Step::Stop(place, sign));
    prop_oneof![Just(Step::Add), stop, any::<Index>().prop_map(Step::Start)]
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![8 => quick_step(), 1 => Just(Step::Wait), 1 => Just(Step::Forget)]
}

proptest! {
    #[test]
    fn machines_replaced_in_turn_keep_the_majority(
        (size, voters_max) in prop::sample::select(vec![(3, 5), (3, 9), (5, 7), (7, 9)]),
        stops in prop::collection::vec((any::<Index>(), sign()), 1..20),
    ) {
        let mut group = Group::new(size, voters_max);
        let mut running: Vec<_> = (0..size).collect();
        for (place, sign) in stops {
            running.push(group.members.len());
            group.add();
            group.settle();
            group.stop(running.remove(place.index(size)), sign);
            group.settle();
            prop_assert!(group.spare(&group.members).is_some());
            prop_assert_eq!(group.voters().len(), size);
        }
    }

    /// Covers rolling restarts, and stops of all nodes in any order.
    #[test]
    fn stops_and_restarts_move_no_vote(
        size in 1_usize..12,
        voters_max in limit(),
        steps in prop::collection::vec((any::<Index>(), prop::option::of(sign())), 1..40),
    ) {
        let mut group = Group::new(size, voters_max);
        let voters = group.voters();
        for (place, stop) in steps {
            match stop {
                Some(sign) => group.stop(place.index(size), sign),
                None => group.start(place.index(size)),
            }
            group.settle();
            prop_assert_eq!(&group.voters(), &voters);
        }
    }

    #[test]
    fn voters_that_only_restart_keep_their_votes_whoever_joins(
        size in 1_usize..10,
        voters_max in limit(),
        steps in prop::collection::vec(quick_step(), 1..40),
    ) {
        let mut group = Group::new(size, voters_max);
        let voters = group.voters();
        for step in steps {
            group.take(step);
            group.settle();
        }
        (0..group.members.len()).for_each(|place| group.start(place));
        group.settle();
        prop_assert!(group.voters().is_superset(&voters), "{:?} after {voters:?}", group.voters());
    }

    #[test]
    fn swaps_tolerate_as_many_failures_as_growth_and_only_postpone_it(
        size in 1_usize..8,
        voters_max in limit(),
        rounds in prop::collection::vec(prop::collection::vec(step(), 1..5), 1..15),
    ) {
        let mut group = Group::new(size, voters_max);
        for steps in rounds {
            for step in steps {
                group.take(step);
            }
            let growth = promote_learners(&group.members, voters_max).filter(|_| group.spare(&group.members).is_some());
            let spare_after_growth = growth.and_then(|growth| group.spare(&changed(&group.members, &growth)));
            group.settle();
            prop_assert!(group.spare(&group.members) >= spare_after_growth);
        }
        (0..group.members.len()).for_each(|place| group.start(place));
        group.settle();
        prop_assert_eq!(group.voters().len(), Group::new(group.members.len(), voters_max).voters().len());
    }
}
