//! Tracks the servers that can be partners, and those that died recently. No I/O.
//!
//! A claimed room does not record its previous owner. The new owner therefore queries the partners of every server that
//! died recently. Usually there is only one such server.

use std::time::Duration;

use tokio::time::Instant;

use super::{
    Attribute,
    choice::{Member, PARTNERS, ranking},
};
use crate::model::{ServerEpoch, ServerId};

/// How long a dead server's partners are queried for copies.
pub(super) const ASKED_FOR: Duration = Duration::from_mins(1);
/// How long a server is remembered after it leaves the list of online servers. A draining server leaves that list, but
/// may crash much later.
const REMEMBERED_FOR: Duration = Duration::from_hours(1);
/// How many of a dead server's partner candidates are queried for copies. Exceeds `PARTNERS`, because the dead server
/// may have chosen its partners before the newest servers joined.
const ASKED: usize = PARTNERS + 2;

#[derive(Debug)]
pub(super) struct Roster {
    own: Member,
    online: Vec<Member>,
    /// Servers that are no longer online but did not unregister, each with the time when it left or expired.
    left: Vec<(Member, Instant)>,
    /// Online servers that cannot be partners, because they have no relay.
    loners: Vec<ServerEpoch>,
    loner_left_at: Option<Instant>,
}

impl Roster {
    /// Creates a roster that lists this server itself as recently dead. The server may have just restarted after a
    /// crash. In that case, the server's own partners hold the copies of the rooms that it lost.
    pub(super) fn new(own: Member, now: Instant) -> Self {
        Self { left: vec![(own.clone(), now)], own, online: Vec::new(), loners: Vec::new(), loner_left_at: None }
    }

    /// Replaces the list of online servers, and records which have left.
    pub(super) fn update(&mut self, online: Vec<Member>, now: Instant) {
        let before = std::mem::replace(&mut self.online, online);
        self.left.retain(|(_, since)| now - *since < REMEMBERED_FOR);
        for member in before {
            if self.online.iter().all(|present| present.server != member.server) {
                self.left.retain(|(earlier, _)| earlier.server.server_id != member.server.server_id);
                self.left.push((member, now));
            }
        }
    }

    /// Replaces the list of online servers that cannot be partners.
    pub(super) fn update_loners(&mut self, loners: Vec<ServerEpoch>, now: Instant) {
        if self.loners.iter().any(|server| !loners.contains(server)) {
            self.loner_left_at = Some(now);
        }
        self.loners = loners;
    }

    /// Returns the last time that a server without partner support left the list of online servers.
    pub(super) fn loner_left_at(&self) -> Option<Instant> {
        self.loner_left_at
    }

    /// Records that a server went offline without unregistering.
    pub(super) fn note_expired(&mut self, server_id: &ServerId, now: Instant) {
        for (_, since) in self.left.iter_mut().filter(|(member, _)| member.server.server_id == *server_id) {
            *since = now;
        }
    }

    /// Starts the time anew in which the partners of recently dead servers are queried.
    pub(super) fn keep_asking(&mut self, now: Instant) {
        for (_, since) in self.left.iter_mut().filter(|(_, since)| now - *since < ASKED_FOR) {
            *since = now;
        }
    }

    /// Forgets a server that has unregistered, because it leaves no rooms behind.
    pub(super) fn note_unregistered(&mut self, server_id: &ServerId) {
        self.online.retain(|member| member.server.server_id != *server_id);
        self.left.retain(|(member, _)| member.server.server_id != *server_id);
    }

    /// Whether a server is online at this address, with any epoch.
    pub(super) fn is_online(&self, attribute: &Attribute) -> bool {
        self.online.iter().any(|member| member.attribute.address == attribute.address)
    }

    pub(super) fn own_partners(&self) -> Vec<Member> {
        ranking(&self.own, &self.online).into_iter().take(PARTNERS).cloned().collect()
    }

    /// Returns the other servers that may have been partners of a recently dead server.
    pub(super) fn partners_of_ended(&self, now: Instant) -> Vec<Member> {
        let ended = self.left.iter().filter(|(_, since)| now - *since < ASKED_FOR);
        let asked: Vec<_> = ended.flat_map(|(ended, _)| ranking(ended, &self.online).into_iter().take(ASKED)).collect();
        let is_other = |member: &&Member| member.server.server_id != self.own.server.server_id;
        self.online.iter().filter(is_other).filter(|member| asked.contains(member)).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Epoch;

    fn fleet(size: usize) -> Vec<Member> {
        (0..size).map(|n| Member::sample(&format!("s{n}"), &n.to_string(), None)).collect()
    }

    /// Returns the roster of `fleet[0]`, and a time long after that server started.
    fn settled(fleet: &[Member]) -> (Roster, Instant) {
        let start = Instant::now();
        let mut roster = Roster::new(fleet[0].clone(), start);
        roster.update(fleet.to_vec(), start);
        assert_eq!(roster.partners_of_ended(start + ASKED_FOR), []);
        (roster, start + ASKED_FOR)
    }

    fn asks_partners_of(roster: &Roster, ended: &Member, fleet: &[Member], now: Instant) -> bool {
        let asked = roster.partners_of_ended(now);
        let is_asked = |partner: &&Member| asked.contains(partner) || **partner == fleet[0];
        asked.len() <= ASKED && ranking(ended, fleet).iter().take(PARTNERS).all(is_asked)
    }

    #[test]
    fn finds_partners_of_a_dead_server_after_new_servers_join() {
        let all = fleet(22);
        for dead in &all[1..20] {
            let (mut roster, now) = settled(&all[..20]);
            roster.update(all.iter().filter(|member| *member != dead).cloned().collect(), now);
            assert!(asks_partners_of(&roster, dead, &all[..20], now));
        }
    }

    #[test]
    fn server_that_restarts_immediately_still_counts_as_recently_dead() {
        let before = fleet(100);
        let mut after = fleet(100);
        after[7].server.epoch = Epoch(2);
        let (mut other, now) = settled(&before);
        other.update(after.clone(), now);
        let mut restarted = Roster::new(after[7].clone(), now);
        restarted.update(after, now);
        assert!([other, restarted].iter().all(|roster| asks_partners_of(roster, &before[7], &before, now)));
    }

    #[test]
    fn roster_records_the_exit_or_restart_time_of_a_loner() {
        let (mut roster, now) = settled(&fleet(3));
        let loner = |epoch| vec![ServerEpoch { server_id: "loner".parse().unwrap(), epoch: Epoch(epoch) }];
        let left = [(loner(1), 1), (loner(1), 2), (loner(2), 3), (Vec::new(), 4)].map(|(online, minute)| {
            roster.update_loners(online, now + ASKED_FOR * minute);
            roster.loner_left_at()
        });
        assert_eq!(left, [None, None, Some(now + ASKED_FOR * 3), Some(now + ASKED_FOR * 4)]);
    }

    #[test]
    fn drained_server_that_expires_without_unregistering_counts_as_dead() {
        let all = fleet(100);
        let (mut roster, now) = settled(&all);
        roster.update(all[..98].to_vec(), now);
        roster.note_unregistered(&all[98].server.server_id);
        let later = now + ASKED_FOR * 5;
        roster.note_expired(&all[98].server.server_id, later);
        assert_eq!(roster.partners_of_ended(later), []);
        roster.note_expired(&all[99].server.server_id, later);
        assert!(asks_partners_of(&roster, &all[99], &all[..98], later));
    }
}
