//! Reports missing voters, and how many more failures the cluster tolerates. Called periodically by the leader.

use std::{collections::BTreeSet, fmt, time::Duration};

use super::plan::{DEAD_AFTER, MemberView};

/// Time without a response after which a voter is reported as missing. A shorter silence may be just a restart.
const MISSING_AFTER: Duration = Duration::from_secs(10);

/// The voters that were missing at the last check.
#[derive(Debug, Default)]
pub(super) struct MissingVoters {
    known: BTreeSet<String>,
}

/// A change in the set of missing voters.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct News {
    missing: BTreeSet<String>,
    /// How many more voters can fail without losing the quorum; `None` if it is already lost.
    spare: Option<usize>,
}

impl MissingVoters {
    /// Returns a report if the set of missing voters has changed since the last call.
    pub(super) fn news(&mut self, members: &[MemberView]) -> Option<News> {
        let voters = || members.iter().filter(|member| member.voter);
        let silent = |time: Duration| voters().filter(move |voter| voter.silent >= time);
        let missing: BTreeSet<_> = silent(MISSING_AFTER).map(|voter| voter.server_id.clone()).collect();
        if missing == self.known {
            return None;
        }
        self.known.clone_from(&missing);
        let living = voters().count() - silent(DEAD_AFTER).count();
        Some(News { missing, spare: living.checked_sub(voters().count() / 2 + 1) })
    }
}

impl News {
    /// Whether all voters are back.
    pub(super) fn is_over(&self) -> bool {
        self.missing.is_empty()
    }
}

impl fmt::Display for News {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = self.missing.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
        match (names.as_str(), self.spare) {
            ("", _) => f.write_str("all voters answer"),
            (names, None) => write!(
                f,
                "{names} not answering, and without a majority nothing can be changed: start them again. If their disks are \
                 lost for good, `roomraft recover` goes on with this node alone"
            ),
            (names, Some(0)) => write!(
                f,
                "no further node may be lost: {names} not answering. Start them again, or new nodes with the same \
                 --server-id and an empty data directory"
            ),
            (names, Some(spare)) => write!(f, "{names} not answering: {spare} more may be lost"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members(silent_secs: &[u64]) -> Vec<MemberView> {
        let member = |(node, silent): (u64, &u64)| MemberView {
            node,
            server_id: format!("s{node}"),
            voter: true,
            has_space: true,
            lag: Some(0),
            silent: Duration::from_secs(*silent),
            has_stopped: false,
            is_replaceable: false,
            stand_in: None,
        };
        (1..).zip(silent_secs).map(member).collect()
    }

    #[test]
    fn missing_voters_are_reported_once_per_change() {
        let mut missing = MissingVoters::default();
        let mut told = |silent: &[u64]| missing.news(&members(silent)).map(|news| news.to_string());
        assert_eq!(told(&[0, 0, 0, 0, 9]), None, "it may be restarting");
        assert_eq!(told(&[0, 0, 0, 0, 10]).as_deref(), Some("s5 not answering: 1 more may be lost"));
        assert_eq!(told(&[0, 0, 0, 0, 11]), None);
        assert!(told(&[0, 0, 0, 10, 20]).is_some_and(|told| told.starts_with("no further node may be lost: s4, s5")));
        assert!(told(&[0, 0, 10, 20, 30]).is_some_and(|told| told.contains("roomraft recover")));
        assert_eq!(told(&[0; 5]).as_deref(), Some("all voters answer"));
    }
}
