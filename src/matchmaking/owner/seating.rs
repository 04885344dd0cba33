//! Creates the room for a match and reserves its seats.

use serde_json::json;

use super::waiting::Waiting;
use crate::{
    manager::NewMatch,
    matchmaking::{
        Party, Ticket,
        queue::DefinedQueue,
        ticket::key,
        wire::{MatchLabel, TicketId, member_key},
    },
    model::{Place, PlayerId, Preferences, RoomId, RoomRegistration, SeatId, ServerId},
    room::JoinError,
};

/// A match that the matcher has found.
pub(super) struct Seating {
    /// The room of the running match to fill; `None` if a new room is needed.
    pub(super) room_id: Option<RoomId>,
    pub(super) members: Vec<Member>,
}

pub(super) struct Member {
    pub(super) id: TicketId,
    pub(super) seat_id: SeatId,
    ticket: Ticket,
    pub(super) gateway: ServerId,
    pub(super) account: Option<u64>,
}

impl Member {
    pub(super) fn new(waiting: &Waiting, team: usize) -> Self {
        let seat_id = SeatId::in_match(team, waiting.party.as_ref().map(party_key));
        Self {
            id: waiting.id.clone(),
            seat_id,
            ticket: waiting.ticket.clone(),
            gateway: waiting.gateway.clone(),
            account: waiting.account,
        }
    }

    /// Returns the player's routing preferences. Among equally near servers, the server that the player is connected to
    /// is preferred. A room on that server needs no relay or redirect.
    fn preferences(&self) -> Preferences {
        Preferences {
            preferred_server_id: Some(self.gateway.clone()),
            place: Place { region: self.ticket.region().map(str::to_owned), coordinates: None },
            round_trips: self.ticket.round_trips().clone(),
        }
    }
}

impl Seating {
    /// Reserves all seats or none.
    pub(super) async fn take_seats(&self, queue: &DefinedQueue) -> Result<RoomRegistration, JoinError> {
        let seats: Vec<_> = self.members.iter().map(|member| (member.id.player_id.clone(), member.seat_id)).collect();
        let hold = queue.options.seat_hold;
        match &self.room_id {
            Some(room_id) => queue.manager.hold_seats(room_id, &seats, hold).await,
            None => queue.manager.create_match(&self.new_match(queue), &seats, hold).await,
        }
    }

    fn new_match(&self, queue: &DefinedQueue) -> NewMatch {
        let all = Ticket::merged(&self.members.iter().map(|member| &member.ticket).collect::<Vec<_>>());
        let region = all.region().map(str::to_owned);
        let attributes = all.attributes().clone();
        let in_party = |member: &Member| Some(member_key(member.seat_id.party()?, &member.id.player_id));
        let party_members = self.members.iter().filter_map(in_party).collect();
        let label = MatchLabel { queue: queue.name.clone(), skill: all.skill(), region, attributes, party_members };
        let team = |team| -> Vec<&PlayerId> {
            let members = self.members.iter().filter(|member| member.seat_id.team() == Some(team));
            members.map(|member| &member.id.player_id).collect()
        };
        let teams: Vec<_> = (0..queue.options.teams.count).map(team).collect();
        NewMatch {
            room_type: queue.match_type.clone(),
            options: json!({ "queue": queue.name, "teams": teams }),
            metadata: all.attributes().with_match_label(Some(json!(label))),
            preferences: self.members.iter().map(Member::preferences).collect(),
        }
    }
}

/// Hashes a party's code for use in its members' seat ids. Never returns 0.
pub(super) fn party_key(party: &Party) -> u32 {
    u32::try_from(key(&party.code) >> 32).unwrap_or(1).max(1)
}
