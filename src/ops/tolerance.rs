//! Decides whether a cluster still tolerates a failure once a member is removed. Pure.

use crate::model::member::MemberStatus;

/// Returns a warning if it does not. `removed` is a server id or a node id.
pub(super) fn warning_without(members: &[MemberStatus], removed: &str) -> Option<String> {
    let is_removed = |member: &MemberStatus| member.node_id == removed || member.server_id == removed;
    let (voters, learners): (Vec<_>, Vec<_>) =
        members.iter().filter(|member| !is_removed(member)).partition(|member| member.voter);
    // The leader makes the number of voters odd again at once, if it has a learner.
    let promoted = usize::from(voters.len().is_multiple_of(2) && learners.iter().any(|learner| learner.reachable));
    let running = voters.iter().filter(|voter| voter.reachable).count() + promoted;
    let all = voters.len() + promoted;
    (all > 0 && running <= all / 2 + 1).then(|| {
        format!("the remaining voters tolerate no failure: {running} of {all} run, and a majority needs {}. Start another node", all / 2 + 1)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `V` is a voter and `L` a learner; in lower case, it is unreachable. The first is removed.
    fn warns(members: &str) -> bool {
        let member = |(node, kind): (usize, char)| MemberStatus {
            node_id: node.to_string(),
            server_id: String::new(),
            addr: String::new(),
            voter: kind.eq_ignore_ascii_case(&'v'),
            reachable: kind.is_uppercase(),
            lag: None,
        };
        warning_without(&members.chars().enumerate().map(member).collect::<Vec<_>>(), "0").is_some()
    }

    #[test]
    fn warning_counts_the_learner_that_takes_the_vote_and_no_silent_member() {
        assert_eq!(["VV", "vVV", "VVVl", "VVVVv", "LVVv"].map(warns), [true; 5]);
        assert_eq!(["VVVL", "vVVVV", "VVVVvL", "lVVV", ""].map(warns), [false; 5]);
    }
}
