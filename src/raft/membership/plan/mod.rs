//! Plans the next membership change. The caller passes in the members' state.
//!
//! A node joins as a learner. Learners that have caught up are promoted, up to the voter limit. Promotions and removals
//! keep the number of voters odd, because an even number needs a larger quorum without tolerating more failures.
//!
//! A new node replaces a dead member with the same server id. A voter that is dead for `replace_after` swaps roles with
//! a learner that has caught up. A member that is dead for `remove_after` is removed, and rejoins automatically if it
//! comes back. A learner is removed sooner, because each leader counts anew, and may lead for less than a day.
//!
//! The voters do not grow while one of them is absent: that voter swaps roles with a learner instead, as does a stopped
//! voter when a new member joins. Otherwise replaced machines would keep their votes until they are the majority. If the
//! voter returns, the growth follows then. A stop alone moves no vote, so that after a stop of all nodes the same ones
//! are a majority.
//!
//! A voter that was only restarting gets its vote back from its stand-in. Otherwise the votes would drift to the nodes
//! that come and go, and the fixed machines could be left without a majority.

#[cfg(test)]
mod sequences;

use std::{collections::BTreeSet, time::Duration};

use crate::{raft::types::NodeNumber, registry::OFFLINE_MS};

/// A member that was silent for this long counts as dead: a new node may replace it, and it is not made a voter.
pub(in crate::raft) const DEAD_AFTER: Duration = Duration::from_secs(2);
/// A silent learner goes when the registry removes its server.
const LEARNER_SILENCE_MAX: Duration = Duration::from_millis(OFFLINE_MS);
/// Maximum lag, in entries, at which a learner counts as caught up.
const CAUGHT_UP_ENTRIES: u64 = 1000;

/// One member as the leader sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "observations from different sources")]
pub(in crate::raft) struct MemberView {
    pub(in crate::raft) node: NodeNumber,
    pub(in crate::raft) server_id: String,
    pub(in crate::raft) voter: bool,
    /// Whether the member's disk is large enough for a voter.
    pub(in crate::raft) has_space: bool,
    /// Replication lag in entries; `None` if unknown.
    pub(in crate::raft) lag: Option<u64>,
    /// Time since the member's last response.
    pub(in crate::raft) silent: Duration,
    /// Whether the member has said that it stops, and has not been reached since.
    pub(in crate::raft) has_stopped: bool,
    /// Whether it has stopped long ago, or before another member joined.
    pub(in crate::raft) is_replaceable: bool,
    /// The voter that took this member's vote during a short absence, which is over.
    pub(in crate::raft) stand_in: Option<NodeNumber>,
}

impl MemberView {
    /// Whether the member counts as alive. A new leader assumes that all members are alive, so check `lag` to know
    /// whether one has actually responded.
    pub(in crate::raft) fn lives(&self) -> bool {
        self.silent < DEAD_AFTER
    }

    /// Whether the member has answered this leader, and nothing shows that it has gone since.
    pub(super) fn is_present(&self) -> bool {
        self.lives() && self.lag.is_some() && !self.has_stopped
    }

    fn is_silent(&self, silence_max: Duration) -> bool {
        self.silent >= silence_max.max(DEAD_AFTER)
    }

    fn is_fit(&self) -> bool {
        self.has_space && self.is_present() && self.lag.is_some_and(|lag| lag <= CAUGHT_UP_ENTRIES)
    }
}

/// Configured limit on the number of voters, and timeouts for replacing and removing dead members.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::raft) struct VoterSettings {
    pub(in crate::raft) voters_max: usize,
    /// How long a voter may be silent until a learner replaces it.
    pub(in crate::raft) replace_after: Duration,
    /// How long a member may be silent until it is removed.
    pub(in crate::raft) remove_after: Duration,
}

impl VoterSettings {
    /// A voter that is back within `replace_after` gets its vote back, so it must stay a member for that long.
    fn remove_learner_after(self) -> Duration {
        self.remove_after.min(LEARNER_SILENCE_MAX.max(self.replace_after))
    }
}

/// A change of the membership.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::raft) enum Change {
    /// Finish a change that was left half done, for example by a dead leader.
    FinishJoint(BTreeSet<NodeNumber>),
    /// Promote these learners to voters.
    Promote(BTreeSet<NodeNumber>),
    /// Promote the learner `by`, and remove the voter `dead`, which has the same server id.
    Replace { dead: NodeNumber, by: NodeNumber },
    /// Promote the learner `by`, and demote the voter `dead` to a learner.
    Relieve { dead: NodeNumber, by: NodeNumber },
    /// Promote the learner `voter` again, and demote the running `stand_in` that took its vote.
    Restore { voter: NodeNumber, stand_in: NodeNumber },
    /// Remove a dead learner, either because a new node uses its server id or because it has been dead for too long.
    Forget(NodeNumber),
    /// Remove voters that were dead for too long, and that no learner can replace.
    Retire(BTreeSet<NodeNumber>),
}

/// Returns the next change, if one is needed.
pub(in crate::raft) fn next_change(
    joint: Option<BTreeSet<NodeNumber>>,
    members: &[MemberView],
    settings: VoterSettings,
) -> Option<Change> {
    if let Some(voters) = joint {
        return Some(Change::FinishJoint(voters));
    }
    replace_dead_node(members)
        .or_else(|| grow_or_swap(members, settings.voters_max))
        .or_else(|| restore_vote(members))
        .or_else(|| relieve_dead_voter(members, settings))
        .or_else(|| remove_long_dead(members, settings))
}

/// Returns the unreachable voters if removing `node` would leave the cluster without a live majority, and an empty list
/// otherwise. openraft does not check this.
pub(in crate::raft) fn missing_without(members: &[MemberView], node: NodeNumber) -> Vec<&MemberView> {
    let others = members.iter().filter(|member| member.voter && member.node != node);
    let (living, missing): (Vec<_>, Vec<_>) = others.partition(|voter| voter.is_present());
    if living.len() > missing.len() { Vec::new() } else { missing }
}

/// Replaces a dead node by a new one with the same server id.
fn replace_dead_node(members: &[MemberView]) -> Option<Change> {
    for newer in members.iter().filter(|member| !member.voter && member.lives()) {
        let older = |member: &&MemberView| member.node != newer.node && member.server_id == newer.server_id;
        match members.iter().find(older) {
            Some(older) if older.lives() => {}
            Some(older) if !older.voter => return Some(Change::Forget(older.node)),
            Some(older) if newer.is_fit() => return Some(Change::Replace { dead: older.node, by: newer.node }),
            _ => {}
        }
    }
    None
}

fn grow_or_swap(members: &[MemberView], voters_max: usize) -> Option<Change> {
    let growth = promote_learners(members, voters_max);
    let voters = members.iter().filter(|member| member.voter);
    let (present, absent): (Vec<_>, Vec<_>) = voters.partition(|voter| voter.is_present());
    match absent.iter().filter(|voter| growth.is_some() || voter.is_replaceable).max_by_key(|voter| voter.silent) {
        None => growth,
        Some(voter) if present.len() > absent.len() => swap_with_learner(members, voter),
        Some(_) => None,
    }
}

fn promote_learners(members: &[MemberView], voters_max: usize) -> Option<Change> {
    let voters = members.iter().filter(|member| member.voter).count();
    let fit: Vec<_> = members.iter().filter(|member| !member.voter && member.is_fit()).collect();
    let wanted = voters_max.min(voters + fit.len());
    let wanted = if wanted.is_multiple_of(2) { wanted.saturating_sub(1) } else { wanted };
    let more = wanted.saturating_sub(voters);
    (more > 0).then(|| Change::Promote(fit.iter().take(more).map(|member| member.node).collect()))
}

/// Waits for all voters, so that the change never lowers the number of failures that the cluster tolerates.
fn restore_vote(members: &[MemberView]) -> Option<Change> {
    let all_present = members.iter().all(|member| !member.voter || member.is_present());
    let mut returned = members.iter().filter(|member| all_present && member.is_fit());
    returned.find_map(|member| Some(Change::Restore { voter: member.node, stand_in: member.stand_in? }))
}

/// Replaces the voter that has been dead longest with the most up-to-date learner. Requires a quorum of live voters
/// before and after the change. Without a quorum nothing commits, and it is unclear which voters are really dead.
fn relieve_dead_voter(members: &[MemberView], settings: VoterSettings) -> Option<Change> {
    if !quorum_lives(members) {
        return None;
    }
    let voters = members.iter().filter(|member| member.voter);
    swap_with_learner(members, longest_silent(voters, settings.replace_after)?)
}

fn swap_with_learner(members: &[MemberView], dead: &MemberView) -> Option<Change> {
    let learners = members.iter().filter(|member| !member.voter && member.is_fit());
    let learner = learners.min_by_key(|learner| (learner.lag, learner.node))?;
    Some(Change::Relieve { dead: dead.node, by: learner.node })
}

/// Removes members that have been dead for too long, leaving an odd number of voters. Going down to an even number
/// would not shrink the quorum, and would give up a voter that might be repaired.
fn remove_long_dead(members: &[MemberView], settings: VoterSettings) -> Option<Change> {
    if !quorum_lives(members) {
        return None;
    }
    let learners = members.iter().filter(|member| !member.voter);
    if let Some(learner) = longest_silent(learners, settings.remove_learner_after()) {
        return Some(Change::Forget(learner.node));
    }
    let voters = members.iter().filter(|member| member.voter).count();
    let mut dead: Vec<_> =
        members.iter().filter(|member| member.voter && member.is_silent(settings.remove_after)).collect();
    dead.sort_by_key(|voter| std::cmp::Reverse(voter.silent));
    if (voters - dead.len()).is_multiple_of(2) {
        dead.pop();
    }
    (!dead.is_empty()).then(|| Change::Retire(dead.iter().map(|voter| voter.node).collect()))
}

fn quorum_lives(members: &[MemberView]) -> bool {
    let voters = || members.iter().filter(|member| member.voter);
    voters().filter(|voter| voter.lives()).count() > voters().count() / 2
}

fn longest_silent<'a>(members: impl Iterator<Item = &'a MemberView>, silence_max: Duration) -> Option<&'a MemberView> {
    members.filter(|member| member.is_silent(silence_max)).max_by_key(|member| member.silent)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    pub(super) fn settings(voters_max: usize) -> VoterSettings {
        VoterSettings { voters_max, replace_after: Duration::from_secs(30), remove_after: Duration::from_secs(50) }
    }

    pub(super) fn member(node: NodeNumber, voter: bool, lag: u64, silent_secs: u64) -> MemberView {
        let silent = Duration::from_secs(silent_secs);
        MemberView {
            node,
            server_id: format!("s{node}"),
            voter,
            has_space: true,
            lag: Some(lag),
            silent,
            has_stopped: false,
            is_replaceable: false,
            stand_in: None,
        }
    }

    fn named(server_id: &str, mut member: MemberView) -> MemberView {
        server_id.clone_into(&mut member.server_id);
        member
    }

    fn voters(count: u64) -> Vec<MemberView> {
        (1..=count).map(|node| member(node, true, 0, 0)).collect()
    }

    #[test]
    fn voter_count_stays_odd_and_within_the_limit() {
        let with = |count, learners: &[u64]| {
            let mut members = voters(count);
            members.extend(learners.iter().map(|node| member(*node, false, 3, 0)));
            next_change(None, &members, settings(5))
        };
        assert_eq!(with(1, &[2]), None);
        assert_eq!(with(1, &[2, 3]), Some(Change::Promote([2, 3].into())));
        assert_eq!(with(2, &[3]), Some(Change::Promote([3].into())));
        assert_eq!(with(3, &[4]), None);
        assert_eq!(with(3, &[4, 5, 6]), Some(Change::Promote([4, 5].into())));
        assert_eq!(with(5, &[6, 7]), None);
    }

    #[test]
    fn lagging_or_dead_learners_are_not_promoted() {
        let members = [voters(1), vec![member(2, false, 5_000_000, 0), member(3, false, 0, 9)]].concat();
        assert_eq!(next_change(None, &members, settings(5)), None);
    }

    #[test]
    fn learner_without_space_is_not_promoted() {
        let members = [voters(2), vec![MemberView { has_space: false, ..member(3, false, 0, 0) }]].concat();
        assert_eq!(next_change(None, &members, settings(5)), None);
    }

    #[test]
    fn new_node_replaces_dead_voter_with_the_same_server_id() {
        let mut members = [voters(2), vec![member(3, true, 900, 60)]].concat();
        members.push(named("s3", member(4, false, 5_000, 0)));
        assert_eq!(next_change(None, &members, settings(5)), None);
        members[3].lag = Some(1);
        assert_eq!(next_change(None, &members, settings(5)), Some(Change::Replace { dead: 3, by: 4 }));
        members[2].silent = Duration::ZERO;
        assert_eq!(next_change(None, &members, settings(3)), None);
    }

    #[test]
    fn dead_voter_is_replaced_by_the_learner_with_least_lag() {
        let mut members = [voters(2), vec![member(3, true, 900, 29)]].concat();
        members.extend([member(4, false, 800, 0), member(5, false, 7, 0), member(6, false, 0, 40)]);
        assert_eq!(next_change(None, &members, settings(3)), None, "it may come back");
        members[2].silent = Duration::from_secs(30);
        assert_eq!(next_change(None, &members, settings(3)), Some(Change::Relieve { dead: 3, by: 5 }));
        members[1].silent = DEAD_AFTER;
        assert_eq!(next_change(None, &members, settings(3)), None, "one voter of three decides nothing");
    }

    #[test]
    fn members_dead_for_too_long_are_removed_only_if_a_quorum_is_alive() {
        let mut members = [voters(3), vec![member(4, true, 0, 49), member(5, true, 0, 50)]].concat();
        assert_eq!(next_change(None, &members, settings(5)), None, "of four voters no more may be lost than of five");
        let even = [voters(3), vec![member(5, true, 0, 50)]].concat();
        assert_eq!(next_change(None, &even, settings(5)), Some(Change::Retire([5].into())));
        members[3].silent = Duration::from_secs(50);
        assert_eq!(next_change(None, &members, settings(5)), Some(Change::Retire([4, 5].into())));
        members[2].silent = DEAD_AFTER;
        assert_eq!(next_change(None, &members, settings(5)), None, "two voters of five decide nothing");
        let learner = [voters(3), vec![member(4, false, 0, 50)]].concat();
        assert_eq!(next_change(None, &learner, settings(5)), Some(Change::Forget(4)));
    }

    #[test]
    fn silent_learner_is_removed_after_an_hour_but_no_voter() {
        let daily = VoterSettings { remove_after: Duration::from_hours(24), ..settings(5) };
        let with = |gone: &[MemberView], settings| next_change(None, &[&voters(3), gone].concat(), settings);
        assert_eq!(with(&[member(4, false, 0, 3599)], daily), None);
        assert_eq!(with(&[member(4, false, 0, 3600)], daily), Some(Change::Forget(4)));
        assert_eq!(with(&[member(4, true, 0, 86_399), member(5, true, 0, 86_399)], daily), None);
        let patient = VoterSettings { replace_after: Duration::from_hours(2), ..daily };
        assert_eq!(with(&[member(4, false, 0, 7199)], patient), None, "it may get a vote back");
        assert_eq!(with(&[member(4, false, 0, 7200)], patient), Some(Change::Forget(4)));
    }

    #[test]
    fn voter_may_leave_only_if_a_quorum_remains() {
        let members = |silences: &[u64]| -> Vec<_> {
            (1..).zip(silences).map(|(node, silent)| member(node, true, 0, *silent)).collect()
        };
        assert!(missing_without(&members(&[0, 0]), 1).is_empty());
        assert!(missing_without(&members(&[0, 0, 0, 9]), 1).is_empty());
        assert_eq!(missing_without(&members(&[0, 0, 9]), 1).len(), 1, "one of two decides nothing");
        assert!(missing_without(&members(&[0, 0, 9]), 3).is_empty(), "the dead one itself");
        assert_eq!(missing_without(&members(&[0, 0, 0, 9, 9]), 1).len(), 2);
        let mut unknown = members(&[0, 0, 0]);
        unknown[2].lag = None;
        assert_eq!(missing_without(&unknown, 1), [&unknown[2]], "it has not answered this leader yet");
    }

    #[test]
    fn joint_configuration_is_finished_before_other_changes() {
        let change = next_change(Some([1, 2].into()), &voters(3), settings(5));
        assert_eq!(change, Some(Change::FinishJoint([1, 2].into())));
    }

    /// Applies `change` to the members, as Raft would.
    pub(super) fn changed(members: &[MemberView], change: &Change) -> Vec<MemberView> {
        let mut members = members.to_vec();
        let nobody = BTreeSet::new;
        let (up, down, out) = match change {
            Change::Promote(nodes) => (nodes.clone(), None, nobody()),
            Change::Replace { dead, by } => ([*by].into(), None, [*dead].into()),
            Change::Relieve { dead, by } => ([*by].into(), Some(*dead), nobody()),
            Change::Restore { voter, stand_in } => ([*voter].into(), Some(*stand_in), nobody()),
            Change::Forget(node) => (nobody(), None, [*node].into()),
            Change::Retire(nodes) => (nobody(), None, nodes.clone()),
            Change::FinishJoint(_) => (nobody(), None, nobody()),
        };
        members.retain(|member| !out.contains(&member.node));
        for member in &mut members {
            member.voter = (member.voter || up.contains(&member.node)) && Some(member.node) != down;
        }
        members
    }

    fn living(members: &[MemberView]) -> (usize, usize) {
        let voters = || members.iter().filter(|member| member.voter);
        (voters().filter(|voter| voter.lives()).count(), voters().count())
    }

    prop_compose! {
        fn any_member()(voter: bool, name in 0_u64..7, lag in prop::option::of(0_u64..2_000), silent in 0_u64..60)
            -> MemberView {
            MemberView { lag, ..member(name, voter, 0, silent) }
        }
    }

    proptest! {
        #[test]
        fn membership_changes_converge_and_keep_all_live_voters(
            members in prop::collection::vec(any_member(), 1..9),
            voters_max in prop::sample::select(vec![1_usize, 3, 5, 7, 9]),
        ) {
            let mut members = members;
            for (node, member) in (1..).zip(&mut members) {
                member.node = node;
            }
            for _ in 0..20 {
                let Some(change) = next_change(None, &members, settings(voters_max)) else { return Ok(()) };
                let next = changed(&members, &change);
                let (lived, voted) = living(&members);
                let (live, vote) = living(&next);
                prop_assert!(live >= lived, "{change:?} of {members:?}");
                prop_assert!(vote <= voted.max(voters_max), "{change:?} of {members:?}");
                prop_assert!(vote <= voted || !vote.is_multiple_of(2), "{change:?} of {members:?}");
                prop_assert!(2 * lived <= voted || 2 * live > vote, "the quorum is lost by {change:?} of {members:?}");
                let kept = |member: &MemberView| next.iter().any(|other| other.node == member.node);
                prop_assert!(members.iter().all(|member| kept(member) || !member.lives()), "{change:?} of {members:?}");
                members = next;
            }
            prop_assert!(false, "the changes never end: {members:?}");
        }
    }
}
