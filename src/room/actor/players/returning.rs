//! Gives a player who joins again the seat that it has. The seat gets a new token, so the latest call has it for good.

use std::sync::Arc;

use super::seats::Seats;
use crate::{
    model::{KeptLogin, SeatId, TokenHash},
    protocol::REPLACED,
    room::{
        LastView, Player, SessionToken, Way,
        actor::{PlayerJoin, RoomActor, SeatEntry},
        endings::{Endings, PlayerEnding},
        error::{seat_is_being_freed, session_over},
        output::{packets::left_message, recent::RecentPacket},
    },
};

impl RoomActor {
    /// Returns the join if its player is new to the room.
    pub(super) async fn unless_seated(&mut self, join: PlayerJoin, way: Way) -> Option<PlayerJoin> {
        let Some(seated) = self.core().player(&join.player_id).filter(|_| way != Way::Watch) else { return Some(join) };
        let arrival = join.entry.connection.arrival();
        let is_undone = way == Way::Token && arrival.remembers;
        // Only clients that number their calls are sure to say whether their token is more than a reservation.
        let may_be_undone = is_undone || (way == Way::Token && arrival.attempt.is_none());
        if may_be_undone && seated.session_token().is_none() {
            // A crash has undone the player's leave and its next join, and nobody has returned to the former seat.
            self.remove(&join.player_id, "joined again").await;
            return Some(join);
        }
        self.core().applicants.lock().remove(&join.entry.seat_id);
        if is_undone {
            // A crash has undone this device's join, and another one has joined since.
            self.seats.turn_away(join.entry, way, session_over());
        } else {
            self.return_to_seat(join).await;
        }
        None
    }

    /// Also frees the seat that the join has taken or reserved.
    pub(crate) async fn return_to_seat(&mut self, PlayerJoin { player_id, entry, .. }: PlayerJoin) {
        let core = self.core();
        // Only a token has given such a connection this id, and that is the key to one seat.
        let may_return = |player: &Player| {
            entry.connection.login() != KeptLogin::Anonymous || !matches!(player.kept_login(), KeptLogin::User { .. })
        };
        let Some(player) = core.player(&player_id).filter(may_return) else {
            let _ = entry.reply.send(Err(session_over()));
            return;
        };
        let is_spare =
            core.player_on_seat(entry.seat_id).is_none() && !core.applicants.lock().contains_key(&entry.seat_id);
        if is_spare && entry.seat_id != SeatId::OWN {
            self.seats.release(entry.seat_id, 0);
        }
        let seat_id = player.seat_id();
        let adapter = Arc::clone(&self.env.host.adapter);
        let reason = if entry.connection.arrival().left.contains(&seat_id) {
            "left"
        } else if adapter.has_new_seat_rules().await {
            return self.ask_reconnect(SeatEntry { seat_id, token: SessionToken::random(seat_id), ..entry }, true);
        } else if let Some((_, token)) = player.session_token().as_deref().and_then(SessionToken::parse) {
            return self.ask_reconnect(SeatEntry { seat_id, token, ..entry }, false);
        } else if self.core().is_locked() {
            return drop(entry.reply.send(Err(session_over())));
        } else {
            // After a restore only the player's client knows the token.
            "joined again"
        };
        self.remove(&player_id, reason).await;
        let _ = entry.reply.send(Err(seat_is_being_freed()));
    }
}

impl Seats {
    /// Tells a device that returns with the seat's former token that it was replaced.
    pub(crate) fn end_former_token(&self, player: &Player, token: TokenHash) {
        let mut endings = Endings::new(&self.core, LastView::default());
        endings.players.push(PlayerEnding {
            player_id: player.id().clone(),
            seat_id: player.seat_id(),
            token,
            connection: None,
            own: None,
            recent: Some(RecentPacket::default()),
            rollback: None,
            left: left_message(player.room_id(), REPLACED, false),
        });
        endings.keep(&self.env, &self.core);
    }
}
