//! Decides the quota from the members' reports, and whether a change is worth a log entry. Does no I/O.

use std::{collections::BTreeMap, time::Duration};

use tokio::time::Instant;

use super::report::{DiskSpace, SpaceReport};
use crate::{
    raft::types::NodeNumber,
    registry::{StoreLevel, StoreQuota},
    util::gather::Gather,
};

/// How long a silent member may still be the reason for the quota. Covers a restart.
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// Disk space raises the quota once it has been free for this long.
const SETTLING: Duration = Duration::from_secs(10);
/// Minimum time between two changes of a quota that is far from being reached.
const AMPLE_PAUSE: Duration = Duration::from_hours(1);
/// How much a busy store may grow between two rounds of reports.
const ROUND_GROWTH_BYTES: u64 = 64 * 1024 * 1024;
/// Differences up to this fraction of a quota are noise.
const NOISE_DIVISOR: u64 = 32;

/// A member and its answer to the leader.
#[derive(Debug)]
pub(super) struct MemberSpace {
    pub(super) node: NodeNumber,
    pub(super) is_voter: bool,
    /// `None` if the member did not answer.
    pub(super) report: Option<SpaceReport>,
}

impl MemberSpace {
    pub(super) fn disk(&self) -> Option<&DiskSpace> {
        self.report.as_ref()?.disk.as_ref()
    }

    fn quota_bytes(&self, members: &[Self]) -> Option<u64> {
        Some(self.disk()?.quota_bytes(&self.other_disks(members)))
    }

    fn quota_bytes_max(&self, members: &[Self]) -> Option<u64> {
        Some(self.disk()?.quota_bytes_max(&self.other_disks(members)))
    }

    fn other_disks<'a>(&self, members: &'a [Self]) -> Vec<&'a DiskSpace> {
        members.iter().filter(|other| other.node != self.node).filter_map(Self::disk).collect()
    }
}

/// What a leader remembers between rounds of reports.
#[derive(Debug, Default)]
pub(super) struct QuotaPlan {
    silent_since: BTreeMap<NodeNumber, Instant>,
    /// The quotas that the disks have allowed within [`SETTLING`].
    recent: Vec<(Instant, u64)>,
    changed_at: Option<Instant>,
}

impl QuotaPlan {
    /// Returns the quota that the log should have.
    pub(super) fn next(
        &mut self,
        members: &[MemberSpace],
        logged: Option<StoreQuota>,
        stored_bytes: u64,
        now: Instant,
    ) -> Option<StoreQuota> {
        let awaits_member = self.note_silence(members, now);
        let wanted = wanted(members).map(|wanted| self.settled(wanted, now));
        let is_kept = match (logged, wanted) {
            (None, _) => false,
            (Some(old), Some(new)) if !old.is_stated && !new.is_stated => {
                (awaits_member && new.bytes > old.bytes) || !self.matters(old.bytes, new.bytes, stored_bytes, now)
            }
            // The silent member may be the one that states the highest quota.
            (Some(old), Some(new)) if new.is_stated => awaits_member && old.is_stated && new.bytes < old.bytes,
            (Some(_), _) => awaits_member,
        };
        if is_kept || wanted == logged {
            return logged;
        }
        self.changed_at = Some(now);
        wanted
    }

    /// Returns whether a member has fallen silent within [`SILENCE_MAX`].
    fn note_silence(&mut self, members: &[MemberSpace], now: Instant) -> bool {
        let silent = members.iter().filter(|member| member.report.is_none()).map(|member| member.node);
        self.silent_since = silent.map(|node| (node, self.silent_since.get(&node).copied().unwrap_or(now))).gather();
        self.silent_since.values().any(|since| now < *since + SILENCE_MAX)
    }

    fn settled(&mut self, wanted: StoreQuota, now: Instant) -> StoreQuota {
        if wanted.is_stated {
            return wanted;
        }
        self.recent.retain(|(at, _)| now < *at + SETTLING);
        self.recent.push((now, wanted.bytes));
        StoreQuota { bytes: self.recent.iter().map(|(_, bytes)| *bytes).fold(wanted.bytes, u64::min), ..wanted }
    }

    fn matters(&self, old: u64, new: u64, stored_bytes: u64, now: Instant) -> bool {
        if stored_bytes + ROUND_GROWTH_BYTES >= old.min(new) / 2 {
            return old.abs_diff(new) > old / NOISE_DIVISOR;
        }
        old.abs_diff(new) > old / 4 && self.changed_at.is_none_or(|at| now >= at + AMPLE_PAUSE)
    }
}

/// Returns the members that have answered, except those that would make the store full by voting.
pub(super) fn promotable(members: &[MemberSpace], stored_bytes: u64) -> Vec<NodeNumber> {
    let quota = wanted(members);
    let is_enough = |bytes| {
        StoreLevel::of(stored_bytes, bytes) < StoreLevel::Full
            || quota.is_some_and(|quota| quota.is_stated || bytes >= quota.bytes - quota.bytes / NOISE_DIVISOR)
    };
    let fits = |member: &&MemberSpace| member.report.is_some() && member.quota_bytes(members).is_none_or(is_enough);
    members.iter().filter(fits).map(|member| member.node).collect()
}

/// Returns the free space of the fullest voter, unless a stated quota overrules the disks.
pub(super) fn least_free_bytes(members: &[MemberSpace]) -> Option<u64> {
    let disks = members.iter().filter(|member| member.is_voter).filter_map(MemberSpace::disk);
    disks.map(|disk| disk.free_bytes).min().filter(|_| stated_bytes(members).is_none())
}

fn wanted(members: &[MemberSpace]) -> Option<StoreQuota> {
    let stated = stated_bytes(members);
    Some(StoreQuota { bytes: stated.or_else(|| derived_bytes(members))?, is_stated: stated.is_some() })
}

/// The highest stated quota, so that one restart raises it.
fn stated_bytes(members: &[MemberSpace]) -> Option<u64> {
    members.iter().filter_map(|member| member.report.as_ref()?.stated_bytes).max()
}

/// The highest quota that leaves half of the voters their reserves, and fills no voter's disk.
fn derived_bytes(members: &[MemberSpace]) -> Option<u64> {
    let voters = || members.iter().filter(|member| member.is_voter);
    let mut quotas: Vec<u64> = voters().filter_map(|voter| voter.quota_bytes(members)).collect();
    quotas.sort_unstable();
    let median = *quotas.get(quotas.len() / 2)?;
    Some(voters().filter_map(|voter| voter.quota_bytes_max(members)).fold(median, u64::min))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: u64 = 1_000_000;

    /// Three voters and any number of learners, each on a disk with this many free megabytes. 0 is a silent member.
    fn members(free: &[u64]) -> Vec<MemberSpace> {
        let member = |(node, free): (u64, &u64)| {
            let disk = Some(DiskSpace { id: None, free_bytes: free * MB, own_bytes: 0, log_bytes: 128 << 20 });
            MemberSpace {
                node,
                is_voter: node <= 3,
                report: (*free > 0).then_some(SpaceReport { stated_bytes: None, disk }),
            }
        };
        (1..).zip(free).map(member).collect()
    }

    fn stating(quotas: &[u64]) -> Vec<MemberSpace> {
        let mut members = members(quotas);
        for report in members.iter_mut().filter_map(|member| member.report.as_mut()) {
            report.stated_bytes = report.disk.as_ref().map(|disk| disk.free_bytes);
        }
        members
    }

    /// Plays a round each second for ten minutes. Returns the second and the megabytes of each log entry.
    fn entries(stored: u64, members_at: impl Fn(u64) -> Vec<MemberSpace>) -> Vec<(u64, u64)> {
        let mut plan = QuotaPlan::default();
        let mut logged = None;
        let start = Instant::now();
        let round = |second| {
            let next = plan.next(&members_at(second), logged, stored * MB, start + Duration::from_secs(second));
            (std::mem::replace(&mut logged, next) != next).then(|| (second, next.map_or(0, |quota| quota.bytes / MB)))
        };
        (0..600).filter_map(round).collect()
    }

    #[test]
    fn median_voter_decides() {
        assert_eq!(entries(0, |_| members(&[5000, 1000, 800, 300])), [(0, 457)]);
        assert_eq!(entries(0, |_| members(&[100])), [(0, 6)]);
    }

    #[test]
    fn one_voter_lowers_the_quota_only_to_what_fills_its_disk() {
        for third in [2000, 0] {
            let disks = |second| members(&[if second < 5 { 2000 } else { 190 }, 2000, third]);
            assert_eq!(entries(20, disks), [(0, 1013), (5, 94)]);
        }
    }

    #[test]
    fn fullest_voter_paces_saves_unless_a_quota_is_stated() {
        assert_eq!(least_free_bytes(&members(&[2000, 150, 0, 10])), Some(150 * MB));
        assert_eq!(least_free_bytes(&stating(&[2000, 150])), None);
    }

    #[test]
    fn members_on_one_disk_share_it() {
        let mut members = members(&[3200; 4]);
        for disk in members.iter_mut().filter_map(|member| member.report.as_mut()?.disk.as_mut()) {
            disk.id = Some("shared".to_owned());
            disk.own_bytes = 200 * MB;
        }
        assert_eq!(wanted(&members).map(|quota| quota.bytes / MB), Some(457));
    }

    #[test]
    fn noisy_disk_causes_no_entries() {
        assert_eq!(entries(10, |second| members(&[1000 + second / 60 % 2 * 4000])).len(), 1);
        assert_eq!(entries(400, |second| members(&[1000 + second / 60 % 2 * 20])).len(), 1);
        assert_eq!(entries(400, |second| members(&[1000 + second % 7 * 500])).len(), 1);
    }

    #[test]
    fn quota_falls_at_once_and_rises_later() {
        let disk = |second| members(&[if (5..20).contains(&second) { 1000 } else { 2000 }]);
        assert_eq!(entries(400, disk), [(0, 1013), (5, 457), (29, 1013)]);
    }

    #[test]
    fn silent_member_counts_for_30_seconds() {
        let first = |second, megabytes| if second < 5 { megabytes } else { 0 };
        assert_eq!(entries(400, |second| members(&[first(second, 1000), 2000])), [(0, 717), (35, 1013)]);
        assert_eq!(entries(400, |second| stating(&[first(second, 900), 500])), [(0, 900), (35, 500)]);
    }

    #[test]
    fn disks_decide_once_no_quota_is_stated() {
        assert_eq!(
            entries(0, |second| if second < 5 { stating(&[450]) } else { members(&[1000]) }),
            [(0, 450), (5, 457)]
        );
    }

    #[test]
    fn learner_that_would_fill_the_store_is_not_promotable() {
        let members = members(&[2000, 2000, 2000, 1990, 1000, 0]);
        assert_eq!(promotable(&members, 400 * MB), [1, 2, 3, 4, 5]);
        assert_eq!(promotable(&members, 420 * MB), [1, 2, 3, 4]);
        assert_eq!(promotable(&members, 1100 * MB), [1, 2, 3, 4]);
    }
}
