//! The waiting players of all servers, and their parties.

use std::{collections::HashMap, time::Duration};

use tokio::time::Instant;

use crate::{
    matchmaking::{
        Party, Ticket,
        wire::{PlayerTicket, Refusal, TicketId},
    },
    model::{PlayerId, ServerId},
};

/// How long a party may wait for its next member.
const INCOMPLETE_MAX: Duration = Duration::from_mins(2);

#[derive(Default)]
pub(super) struct WaitingList {
    players: HashMap<PlayerId, Waiting>,
    parties: HashMap<String, WaitingParty>,
}

pub(super) struct Waiting {
    pub(super) id: TicketId,
    pub(super) gateway: ServerId,
    pub(super) account: Option<u64>,
    /// Its waiting time counts up to `received`.
    pub(super) ticket: Ticket,
    pub(super) party: Option<Party>,
    pub(super) is_repeated: bool,
    received: Instant,
}

/// The members of a party who wait.
struct WaitingParty {
    members: Vec<PlayerId>,
    /// `None` while members are missing.
    ticket: Option<Ticket>,
    changed: Instant,
}

impl Waiting {
    pub(super) fn new(sent: PlayerTicket, gateway: ServerId, now: Instant) -> Self {
        let ticket = Ticket::new(vec![sent.id.player_id.clone()], sent.skill)
            .with_region(sent.region)
            .with_round_trips(sent.round_trips)
            .with_attributes(sent.attributes)
            .with_waited(Duration::from_millis(sent.waited_ms));
        Self {
            id: sent.id,
            gateway,
            account: sent.account,
            ticket,
            party: sent.party,
            is_repeated: sent.is_repeated,
            received: now,
        }
    }

    pub(super) fn waited(&self, now: Instant) -> Duration {
        self.ticket.waited() + (now - self.received)
    }
}

impl WaitingList {
    pub(super) fn len(&self) -> usize {
        self.players.len()
    }

    pub(super) fn player(&self, player_id: &PlayerId) -> Option<&Waiting> {
        self.players.get(player_id)
    }

    pub(super) fn players(&self) -> impl Iterator<Item = &Waiting> {
        self.players.values()
    }

    /// Adds a player who is not in the list.
    pub(super) fn insert(&mut self, new: Waiting, now: Instant) -> Result<(), Refusal> {
        let (player_id, party) = (new.id.player_id.clone(), new.party.clone());
        if let Some(group) = party.as_ref().and_then(|party| self.parties.get(&party.code)) {
            let agrees = |member: &Waiting| {
                member.party == new.party && member.ticket.attributes_key() == new.ticket.attributes_key()
            };
            if group.ticket.is_some() || !self.members(group).all(agrees) {
                return Err(Refusal::PartyDisagrees);
            }
        }
        self.players.insert(player_id.clone(), new);
        if let Some(Party { code, size }) = party {
            let mut members = self.parties.remove(&code).map(|group| group.members).unwrap_or_default();
            members.push(player_id);
            let tickets: Vec<_> = members.iter().filter_map(|member| Some(&self.players.get(member)?.ticket)).collect();
            let ticket = (members.len() == size).then(|| Ticket::merged(&tickets));
            self.parties.insert(code, WaitingParty { members, ticket, changed: now });
        }
        Ok(())
    }

    pub(super) fn remove(&mut self, player_id: &PlayerId, now: Instant) -> Option<Waiting> {
        let removed = self.players.remove(player_id)?;
        if let Some(Party { code, .. }) = &removed.party
            && let Some(group) = self.parties.get_mut(code)
        {
            group.members.retain(|member| member != player_id);
            (group.ticket, group.changed) = (None, now);
            if group.members.is_empty() {
                self.parties.remove(code);
            }
        }
        Some(removed)
    }

    pub(super) fn remove_gateway(&mut self, gateway: &ServerId, now: Instant) {
        let players = self.players().filter(|waiting| waiting.gateway == *gateway);
        for player_id in players.map(|waiting| waiting.id.player_id.clone()).collect::<Vec<_>>() {
            self.remove(&player_id, now);
        }
    }

    /// The tickets of single players and complete parties, as far as all their players are available.
    pub(super) fn tickets(&self, now: Instant, is_available: impl Fn(&Waiting) -> bool) -> Vec<Ticket> {
        let singles = self.players().filter(|waiting| waiting.party.is_none() && is_available(waiting));
        let singles = singles.map(|waiting| waiting.ticket.clone().with_waited(waiting.waited(now)));
        let parties = self.parties.values().filter_map(|group| {
            let ticket = group.ticket.as_ref().filter(|_| self.members(group).all(&is_available))?;
            Some(ticket.clone().with_waited(self.members(group).map(|member| member.waited(now)).min()?))
        });
        singles.chain(parties).collect()
    }

    /// The waiting members of each party that lacks some.
    pub(super) fn incomplete_parties(&self) -> impl Iterator<Item = Vec<&Waiting>> {
        let incomplete = self.parties.values().filter(|group| group.ticket.is_none());
        incomplete.map(|group| self.members(group).collect())
    }

    /// The players who have waited too long for the rest of their party.
    pub(super) fn abandoned(&self, now: Instant) -> Vec<PlayerId> {
        let is_abandoned = |party: &&WaitingParty| party.ticket.is_none() && now - party.changed > INCOMPLETE_MAX;
        self.parties.values().filter(is_abandoned).flat_map(|party| party.members.iter().cloned()).collect()
    }

    fn members(&self, group: &WaitingParty) -> impl Iterator<Item = &Waiting> {
        group.members.iter().filter_map(|member| self.players.get(member))
    }
}
