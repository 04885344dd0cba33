//! The plan's rules over generated sequences of starts and stops.

use std::{collections::BTreeSet, time::Duration};

use proptest::{prelude::*, sample::Index};

use super::{
    DEAD_AFTER, MemberView, NodeNumber, next_change, promote_learners,
    tests::{changed, member, settings},
};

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
}

struct Group {
    members: Vec<MemberView>,
    stopped: BTreeSet<NodeNumber>,
    voters_max: usize,
}

impl Group {
    fn new(size: usize, voters_max: usize) -> Self {
        let members = (0..).take(size).map(|node| member(node, node == 0, 0, 0)).collect();
        let mut group = Self { members, stopped: BTreeSet::new(), voters_max };
        group.settle();
        group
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
        (member.has_stopped, member.silent, member.lag) = (false, Duration::ZERO, Some(0));
    }

    /// Carries out the plan, and checks each change.
    fn settle(&mut self) {
        for _ in 0..=self.members.len() {
            let Some(change) = next_change(None, &self.members, settings(self.voters_max)) else { return };
            assert!(self.spare(&self.members).is_some(), "{change:?} without a majority");
            let before = self.voters();
            self.members = changed(&self.members, &change);
            let after = self.voters();
            assert!((&after - &before).is_disjoint(&self.stopped), "{change:?} promotes a stopped node");
            assert!((&before - &after).is_subset(&self.stopped), "{change:?} demotes a running node");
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

fn step() -> impl Strategy<Value = Step> {
    let stop = (any::<Index>(), sign()).prop_map(|(place, sign)| Step::Stop(place, sign));
    prop_oneof![Just(Step::Add), stop, any::<Index>().prop_map(Step::Start)]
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
    fn swaps_tolerate_as_many_failures_as_growth_and_only_postpone_it(
        size in 1_usize..8,
        voters_max in limit(),
        rounds in prop::collection::vec(prop::collection::vec(step(), 1..5), 1..15),
    ) {
        let mut group = Group::new(size, voters_max);
        for steps in rounds {
            for step in steps {
                match step {
                    Step::Add => group.add(),
                    Step::Stop(place, sign) => group.stop(place.index(group.members.len()), sign),
                    Step::Start(place) => group.start(place.index(group.members.len())),
                }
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
