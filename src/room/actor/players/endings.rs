//! Takes the [endings](crate::room::endings) of players who are kicked, or whose room ends.

use std::collections::HashMap;

use super::seats::Seats;
use crate::{
    adapter::Consistency,
    model::{PlayerId, RoomId, Seat, SeatId, SeatState, TokenHash},
    room::{
        Connection, LastView, Player, Received, SessionToken, Way,
        actor::{Game, Hook, RoomActor},
        endings::{self, Endings, PlayerEnding},
        left_message,
    },
};

/// The endings of players whom one hook has kicked.
///
/// A panic can undo a kick until a snapshot has it or its output has left. So its seat stays until then.
#[derive(Debug)]
pub(crate) struct Kicks {
    pub(crate) endings: Endings,
    /// The seats that are not freed yet.
    pub(crate) seats: Vec<SeatId>,
    untold: Untold,
    /// The count of requested removals when the state was taken. A later request may follow a change of the state.
    removal_count: usize,
    stored_tokens: StoredTokens,
}

/// Asks kicked players to return if their kick is dropped with its output. Their sessions are over, so nothing else would.
#[derive(Debug)]
struct Untold {
    room_id: RoomId,
    connections: Vec<Connection>,
}

impl Drop for Untold {
    fn drop(&mut self) {
        for connection in &self.connections {
            connection.send(left_message(&self.room_id, "the room has restarted", true));
        }
    }
}

/// The registry's tokens of the room's seats; `None` until one is needed.
type StoredTokens = Option<HashMap<SeatId, TokenHash>>;

impl RoomActor {
    /// Takes the endings of all seats. Call before `on_leave` changes the state.
    pub(crate) async fn take_endings(&mut self, players: &[Player], reason: &str) -> Option<Endings> {
        let undone = if self.rollback.has_happened(&self.game.context) {
            self.seats.free_kicked(self.gate.all_kicks());
            self.seats.undone_seats().await
        } else {
            Vec::new()
        };
        if players.is_empty() && undone.is_empty() {
            return None;
        }
        let _permit = self.wait_for_permit_and_lease("view").await?;
        let mut endings = Endings::new(self.core(), self.game.last_view(None));
        let mut stored_tokens = None;
        for player in players {
            if let Some(token) = self.seats.token_of(player, &mut stored_tokens).await {
                endings.players.push(self.game.ending_of(player, token, reason));
            }
        }
        for Seat { seat_id, player_id, token, .. } in undone {
            let recent = self
                .game
                .context
                .recent()
                .lock()
                .map_or_default(|mut log| log.last_packet_since_rollback(&player_id, seat_id));
            endings.players.extend(token.map(|token| PlayerEnding {
                player_id,
                seat_id,
                token,
                connection: None,
                own: Some(LastView::default()),
                recent: Some(recent),
                rollback: Some(self.rollback.id()),
                left: left_message(&self.core().room_id, reason, false),
            }));
        }
        Some(endings)
    }

    /// Kicks a player, and keeps its ending in case that it is away.
    pub(crate) async fn kick_with_ending(&mut self, player_id: &PlayerId, reason: &str) {
        let Some(player) = self.core().player(player_id) else { return };
        self.take_ending(&player, reason).await;
        player.send_outgoing(&left_message(&self.core().room_id, reason, false));
        let Some(player) = self.is_still_owner().await.then(|| self.seats.unseat(player_id)).flatten() else { return };
        match self.gate.kicks().last_mut() {
            Some(kicks) => kicks.seats.push(player.seat_id()),
            None => self.seats.free(player.seat_id()),
        }
        self.call_hook(Hook::Leave(&player, reason)).await;
    }

    /// Takes the ending of a player who is about to be kicked, and sends it the views that it lacks.
    async fn take_ending(&mut self, player: &Player, reason: &str) {
        let Some(_permit) = self.wait_for_permit_and_lease("view").await else { return };
        let removal_count = self.core().effects.removal_count();
        let mut kicks = self.gate.kicks().pop_if(|kicks| kicks.removal_count == removal_count).unwrap_or_else(|| {
            let untold = Untold { room_id: self.core().room_id.clone(), connections: Vec::new() };
            let endings = Endings::new(self.core(), self.game.last_view(None));
            Kicks { endings, seats: Vec::new(), untold, removal_count, stored_tokens: None }
        });
        kicks.untold.connections.extend(player.connection());
        if let Some(token) = self.seats.token_of(player, &mut kicks.stored_tokens).await {
            let ending = self.game.ending_of(player, token, reason);
            let state = &kicks.endings.state;
            if let Some((connection, own)) = ending.connection.clone().zip(ending.own.as_ref())
                && (state.received != Received::Latest
                    || own.received != Received::Latest
                    || self.gate.needs_full_state())
                && let Some(state) = state.packet()
            {
                for packet in [state].into_iter().chain(own.packet()) {
                    self.core().outbox.send_state(std::slice::from_ref(&connection), packet);
                }
            }
            kicks.endings.players.push(ending);
        }
        self.gate.kicks().push(kicks);
    }
}

impl Seats {
    /// Call before a snapshot is written. After a crash, a seat that it lacks would pass for an undone join.
    pub(crate) fn free_kicked<'a>(&mut self, kicks: impl Iterator<Item = &'a mut Kicks>) {
        for seat_id in kicks.flat_map(|kicks| std::mem::take(&mut kicks.seats)) {
            self.free(seat_id);
        }
    }

    /// The seats whose join a rollback has undone, and whose players have not returned since.
    async fn undone_seats(&self) -> Vec<Seat> {
        let Self { env, core, .. } = self;
        // Those who have left must not count.
        env.host.seat_releases.flush().await;
        let mut seats = env.host.adapter.seats(&core.room_id, Consistency::Linearizable).await.unwrap_or_default();
        seats.retain(|seat| {
            seat.state != SeatState::Held
                && core.player(&seat.player_id).is_none()
                && core.applicants.lock().get(&seat.seat_id).is_none_or(|way| *way == Way::Token)
        });
        seats
    }

    /// Call once the gate has released their output.
    pub(crate) fn finish_kicks(&mut self, Kicks { endings, seats, mut untold, .. }: Kicks) {
        untold.connections.clear();
        for seat_id in seats {
            self.free(seat_id);
        }
        endings.keep(&self.env, &self.core);
    }

    /// Lets kicked players find their endings although the room leaves this server before they are stored.
    pub(crate) async fn mark_pending_endings(&self) {
        if !self.core.pending_endings.is_empty() {
            endings::mark(&*self.env.host.adapter, &self.core.room_id).await;
        }
    }

    /// Only the registry knows the token of a player who has not returned since the room was restored.
    async fn token_of(&self, player: &Player, stored: &mut StoredTokens) -> Option<TokenHash> {
        if let Some(text) = player.session_token() {
            return Some(SessionToken::parse(&text)?.1.hash());
        }
        if stored.is_none() {
            let seats = self.env.host.adapter.seats(&self.core.room_id, Consistency::Local).await.unwrap_or_default();
            *stored = Some(seats.into_iter().filter_map(|seat| Some((seat.seat_id, seat.token?))).collect());
        }
        stored.as_ref()?.get(&player.seat_id()).copied()
    }
}

impl Game {
    fn ending_of(&self, player: &Player, token: TokenHash, reason: &str) -> PlayerEnding {
        let (player_id, seat_id) = (player.id().clone(), player.seat_id());
        // A game that kicks a player as it joins must not show it the state.
        let own = Some(self.last_view(Some(player))).filter(|own| own.received != Received::Nothing);
        PlayerEnding {
            player_id,
            seat_id,
            token,
            connection: player.connection(),
            own,
            recent: Some(player.last_recent()),
            rollback: player.counts().rollback,
            left: left_message(player.room_id(), reason, false),
        }
    }
}
