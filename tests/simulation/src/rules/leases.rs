//! A server must not be declared dead while it is alive and reachable, or while it considers its lease valid.

use std::collections::VecDeque;

/// When a lease expires, the checker searches this far into the past for the cause. The window covers one lease period
/// plus the time to commit the expiry. Time without a quorum does not count, because nothing can be committed then.
const WINDOW_MS: u64 = 6_000;
/// How long a server must have been unreachable to justify a lease expiry. An outage shorter than a lease can be
/// enough, because the connection needs additional time to recover.
const AWAY_MIN_MS: u64 = 500;

/// Tracks when each server was unreachable from each potential leader.
#[derive(Debug)]
pub(crate) struct Leases {
    /// `missed[leader][server]` lists the periods in which `server` was unreachable from `leader`, oldest first. The
    /// timestamps come from a clock that stops whenever no node could be leader.
    missed: Vec<Vec<VecDeque<(u64, u64)>>>,
    /// Total time during which no node could have been leader.
    leaderless_ms: u64,
    /// Log index of the last lease expiry that was checked. Used to skip duplicate reports from other nodes.
    newest: u64,
    /// Whether each server considers its lease valid.
    act: Vec<bool>,
}

/// The state of the network and nodes at one instant.
#[derive(Debug, Default)]
pub(crate) struct Situation {
    /// Whether the node's process runs and its server is registered.
    pub(crate) serves: Vec<bool>,
    /// Whether the server considers its lease valid, and so may run its rooms.
    pub(crate) acts: Vec<bool>,
    /// Whether the node's process runs.
    pub(crate) runs: Vec<bool>,
    /// Whether the node is a voter.
    pub(crate) votes: Vec<bool>,
    /// `reaches[from][to]`: whether datagrams can arrive.
    pub(crate) reaches: Vec<Vec<bool>>,
    /// `is_good[from][to]`: whether the link is up with low loss and jitter.
    pub(crate) is_good: Vec<Vec<bool>>,
}

impl Leases {
    pub(crate) fn new(nodes: usize) -> Self {
        Self { missed: vec![vec![VecDeque::new(); nodes]; nodes], leaderless_ms: 0, newest: 0, act: Vec::new() }
    }

    /// Records which servers were reachable between `from_ms` and `to_ms`.
    pub(crate) fn pass(&mut self, from_ms: u64, to_ms: u64, now: &Situation) {
        let nodes = self.missed.len();
        self.act.clone_from(&now.acts);
        let voters = (0..nodes).filter(|node| now.votes[*node]);
        let can_lead = |leader: &usize| {
            let talks = |other: &usize| {
                other != leader && now.reaches[*leader][*other] && now.reaches[*other][*leader] && now.runs[*other]
            };
            now.runs[*leader] && (voters.clone().filter(talks).count() + 1) * 2 > voters.clone().count()
        };
        let leaders: Vec<usize> = voters.clone().filter(can_lead).collect();
        if leaders.is_empty() {
            self.leaderless_ms += to_ms - from_ms;
            return;
        }
        let (from_ms, to_ms) = (from_ms - self.leaderless_ms, to_ms - self.leaderless_ms);
        for leader in leaders {
            for server in 0..nodes {
                let hears = server == leader || (now.is_good[leader][server] && now.is_good[server][leader]);
                if hears && now.serves[server] {
                    continue;
                }
                let spans = &mut self.missed[leader][server];
                match spans.back_mut().filter(|span| span.1 == from_ms) {
                    Some(last) => last.1 = to_ms,
                    None => spans.push_back((from_ms, to_ms)),
                }
                while spans.front().is_some_and(|span| span.1 + WINDOW_MS < to_ms) {
                    spans.pop_front();
                }
            }
        }
    }

    /// Checks that the lease expiry of `server`, committed at log index `index`, was justified.
    pub(crate) fn expired(&mut self, server: usize, index: u64, now_ms: u64) -> Result<(), String> {
        if index <= self.newest {
            return Ok(());
        }
        self.newest = index;
        if self.act.get(server) == Some(&true) {
            return Err(format!(
                "s{server} was declared dead, although the last heartbeat that it was confirmed still counts"
            ));
        }
        let since = now_ms.saturating_sub(self.leaderless_ms + WINDOW_MS);
        let away = |spans: &VecDeque<(u64, u64)>| -> u64 {
            spans.iter().map(|(from, to)| to.saturating_sub(since.max(*from))).sum()
        };
        let longest = self.missed.iter().map(|servers| away(&servers[server])).max().unwrap_or_default();
        if longest >= AWAY_MIN_MS {
            return Ok(());
        }
        Err(format!(
            "s{server} was declared dead, although it was away from a leader for {longest} ms only in the last {WINDOW_MS} ms"
        ))
    }
}
