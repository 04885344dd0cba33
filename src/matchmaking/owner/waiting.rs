//! The waiting players of all servers, and their parties.

use std::{
    collections::{BTreeSet, HashMap},
    time::Duration,
};

use tokio::time::Instant;

use crate::{
    matchmaking::{
        Party, Ticket,
        queue::SEATS_MAX,
        wire::{PlayerTicket, Refusal, TicketId},
    },
    model::{PlayerId, ServerId},
};

/// How long a party may wait for its next member.
const INCOMPLETE_MAX: Duration = Duration::from_mins(2);
/// How long party members may disagree on the party's size or attributes before being rejected. A brief disagreement is
/// normal, because each member sends a change separately.
const DISAGREEMENT_MAX: Duration = Duration::from_secs(3);
/// Maximum number of players with the same party code, including those with a conflicting size or attributes.
const ENTRIES_MAX: usize = 2 * SEATS_MAX;

#[derive(Default)]
pub(super) struct WaitingList {
    players: HashMap<PlayerId, Waiting>,
    parties: HashMap<String, WaitingParty>,
    /// Codes of the parties that changed since their players were last notified.
    changed: BTreeSet<String>,
}

pub(super) struct Waiting {
    pub(super) id: TicketId,
    pub(super) gateway: ServerId,
    pub(super) account: Option<u64>,
    /// The ticket, with its waiting time as of `received`.
    pub(super) ticket: Ticket,
    pub(super) party: Option<Party>,
    /// The number of waiting party members last reported to this player.
    told: usize,
    received: Instant,
}

/// The waiting players who share a party code.
struct WaitingParty {
    /// All players with this code, in arrival order.
    entries: Vec<PlayerId>,
    /// The accepted members: the first player, and later players with matching settings until the party is full.
    members: Vec<PlayerId>,
    /// The party's combined ticket; `None` while members are missing.
    ticket: Option<Ticket>,
    changed: Instant,
}

impl Waiting {
    pub(super) fn new(sent: PlayerTicket, gateway: ServerId, now: Instant) -> Self {
        let ticket = Ticket::new(vec![sent.id.player_id.clone()], sent.skill)
            .with_region(sent.region)
            .with_round_trips(sent.round_trips)
            .with_attributes(sent.attributes)
            .with_former_rooms(sent.former_rooms)
            .with_waited(Duration::from_millis(sent.waited_ms));
        Self { id: sent.id, gateway, account: sent.account, ticket, party: sent.party, told: 0, received: now }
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
        let player_id = new.id.player_id.clone();
        let party = new.party.clone();
        let group = party.as_ref().and_then(|party| self.parties.get(&party.code));
        let mut entries = group.map_or_default(|group| group.entries.clone());
        if entries.len() >= ENTRIES_MAX {
            return Err(Refusal::PartyDisagrees);
        }
        self.players.insert(player_id.clone(), new);
        if let Some(Party { code, .. }) = party {
            entries.push(player_id);
            self.regroup(code, entries, now);
        }
        Ok(())
    }

    pub(super) fn remove(&mut self, player_id: &PlayerId, now: Instant) -> Option<Waiting> {
        let removed = self.players.remove(player_id)?;
        if let Some((code, mut group)) = removed.party.as_ref().and_then(|party| self.parties.remove_entry(&party.code))
        {
            group.entries.retain(|entry| entry != player_id);
            self.regroup(code, group.entries, now);
        }
        Some(removed)
    }

    pub(super) fn remove_gateway(&mut self, gateway: &ServerId, now: Instant) {
        let players = self.players().filter(|waiting| waiting.gateway == *gateway);
        for player_id in players.map(|waiting| waiting.id.player_id.clone()).collect::<Vec<_>>() {
            self.remove(&player_id, now);
        }
    }

    /// Returns the tickets of solo players and complete parties whose players are all available.
    pub(super) fn tickets(&self, now: Instant, is_available: impl Fn(&Waiting) -> bool) -> Vec<Ticket> {
        let singles = self.players().filter(|waiting| waiting.party.is_none() && is_available(waiting));
        let singles = singles.map(|waiting| waiting.ticket.clone().with_waited(waiting.waited(now)));
        let parties = self.parties.values().filter_map(|group| {
            let ticket = group.ticket.as_ref().filter(|_| self.members(group).all(&is_available))?;
            Some(ticket.clone().with_waited(self.members(group).map(|member| member.waited(now)).min()?))
        });
        singles.chain(parties).collect()
    }

    /// The waiting members of each incomplete party.
    pub(super) fn incomplete_parties(&self) -> impl Iterator<Item = Vec<&Waiting>> {
        let incomplete = self.parties.values().filter(|group| group.ticket.is_none());
        incomplete.map(|group| self.members(group).collect())
    }

    /// Returns the party players who have timed out, because their settings conflict or their party is incomplete.
    pub(super) fn overdue(&self, now: Instant) -> Vec<(PlayerId, Refusal)> {
        let mut overdue = Vec::new();
        for WaitingParty { entries, members, ticket, changed } in self.parties.values() {
            if entries.len() > members.len() && now - *changed > DISAGREEMENT_MAX {
                let others = entries.iter().filter(|entry| !members.contains(entry));
                overdue.extend(others.map(|other| (other.clone(), Refusal::PartyDisagrees)));
            } else if ticket.is_none() && now - *changed > INCOMPLETE_MAX {
                overdue.extend(members.iter().map(|member| (member.clone(), Refusal::PartyIncomplete)));
            }
        }
        overdue
    }

    /// Returns the players whose party changed since the last call, each with the number of waiting members.
    pub(super) fn take_party_changes(&mut self) -> Vec<(ServerId, TicketId, usize)> {
        let mut changes = Vec::new();
        for group in std::mem::take(&mut self.changed).iter().filter_map(|code| self.parties.get(code)) {
            for player_id in &group.entries {
                let count = if group.members.contains(player_id) { group.members.len() } else { 1 };
                if let Some(waiting) = self.players.get_mut(player_id).filter(|waiting| waiting.told != count) {
                    waiting.told = count;
                    changes.push((waiting.gateway.clone(), waiting.id.clone(), count));
                }
            }
        }
        changes
    }

    fn regroup(&mut self, code: String, entries: Vec<PlayerId>, now: Instant) {
        let all = || entries.iter().filter_map(|entry| self.players.get(entry));
        let Some((first, size)) = all().next().and_then(|first| Some((first, first.party.as_ref()?.size))) else {
            return;
        };
        let agrees = |other: &&Waiting| {
            other.party == first.party && other.ticket.attributes_key() == first.ticket.attributes_key()
        };
        let (members, tickets): (Vec<_>, Vec<_>) =
            all().filter(agrees).take(size).map(|member| (member.id.player_id.clone(), &member.ticket)).unzip();
        let ticket = (members.len() == size).then(|| Ticket::merged(&tickets));
        self.changed.insert(code.clone());
        self.parties.insert(code, WaitingParty { entries, members, ticket, changed: now });
    }

    fn members(&self, group: &WaitingParty) -> impl Iterator<Item = &Waiting> {
        group.members.iter().filter_map(|member| self.players.get(member))
    }
}
