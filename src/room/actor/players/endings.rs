//! Takes the [endings](crate::room::endings) of players who are kicked, or whose room ends.

use std::{collections::HashMap, sync::Arc};

use crate::{
    adapter::Consistency,
    connection::Connection,
    model::{PlayerId, RoomId, Seat, SeatId, SeatState, TokenHash},
    room::{
        LastView, Player, Received, SessionToken, Way,
        actor::{Hook, HookOf, RoomActor, guard_call},
        endings::{self, Endings, PlayerEnding},
        output::packets::left_message,
    },
};

/// The endings of players whom one hook has kicked.
///
/// A panic can undo a kick until a snapshot has it or its output has left. So its seat stays until then.
#[derive(Debug)]
pub(in crate::room::actor) struct Kicks {
    pub(in crate::room::actor) endings: Endings,
    /// The seats that are not freed yet.
    pub(in crate::room::actor) seats: Vec<SeatId>,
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
    pub(in crate::room::actor) async fn take_endings(&mut self, players: &[Player], reason: &str) -> Option<Endings> {
        let undone = self.undone_seats().await;
        if players.is_empty() && undone.is_empty() {
            return None;
        }
        let _permit = self.wait_for_permit_and_lease("view").await?;
        let mut endings = Endings::new(self.core(), self.last_view(None));
        let mut stored_tokens = None;
        for player in players {
            if let Some(token) = self.token_of(player, &mut stored_tokens).await {
                endings.players.push(self.ending_of(player, token, reason));
            }
        }
        for Seat { seat_id, player_id, token, .. } in undone {
            let recent = self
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
                rollback: Some(self.rollback_id()),
                left: left_message(&self.core().room_id, reason, false),
            }));
        }
        Some(endings)
    }

    /// The seats whose join a rollback has undone, and whose players have not returned since.
    async fn undone_seats(&mut self) -> Vec<Seat> {
        let env = Arc::clone(&self.env);
        let core = Arc::clone(self.handle.core_arc());
        if !self.has_rolled_back() {
            return Vec::new();
        }
        // Those who have left, or were kicked, must not count.
        self.free_kicked_seats();
        env.host.seat_releases.flush().await;
        let mut seats = env.host.adapter.seats(&core.room_id, Consistency::Linearizable).await.unwrap_or_default();
        seats.retain(|seat| {
            seat.state != SeatState::Held
                && core.player(&seat.player_id).is_none()
                && core.applicants.lock().get(&seat.seat_id).is_none_or(|way| *way == Way::Token)
        });
        seats
    }

    /// Kicks a player, and keeps its ending in case that it is away.
    pub(in crate::room::actor) async fn kick_with_ending(&mut self, player_id: &PlayerId, reason: &str) {
        let Some(player) = self.core().player(player_id) else { return };
        self.take_ending(&player, reason).await;
        player.send_outgoing(&left_message(&self.core().room_id, reason, false));
        let Some(player) = self.unseat(player_id).await else { return };
        match self.gate.kicks().last_mut() {
            Some(kicks) => kicks.seats.push(player.seat_id()),
            None => self.free(player.seat_id()),
        }
        self.call_hook(Hook::Leave(&player, reason)).await;
    }

    /// Call before a snapshot is written. After a crash, a seat that it lacks would pass for an undone join.
    pub(in crate::room::actor) fn free_kicked_seats(&mut self) {
        let seats: Vec<_> = self.gate.all_kicks().flat_map(|kicks| std::mem::take(&mut kicks.seats)).collect();
        for seat_id in seats {
            self.free(seat_id);
        }
    }

    /// Call once the gate has released their output.
    pub(in crate::room::actor) fn finish_kicks(&mut self, Kicks { endings, seats, mut untold, .. }: Kicks) {
        untold.connections.clear();
        for seat_id in seats {
            self.free(seat_id);
        }
        endings.keep(&self.env, self.core());
    }

    /// Takes the ending of a player who is about to be kicked, and sends it the views that it lacks.
    async fn take_ending(&mut self, player: &Player, reason: &str) {
        let Some(_permit) = self.wait_for_permit_and_lease("view").await else { return };
        let removal_count = self.core().effects.removal_count();
        let mut kicks = self.gate.kicks().pop_if(|kicks| kicks.removal_count == removal_count).unwrap_or_else(|| {
            let untold = Untold { room_id: self.core().room_id.clone(), connections: Vec::new() };
            let endings = Endings::new(self.core(), self.last_view(None));
            Kicks { endings, seats: Vec::new(), untold, removal_count, stored_tokens: None }
        });
        kicks.untold.connections.extend(player.connection());
        if let Some(token) = self.token_of(player, &mut kicks.stored_tokens).await {
            let ending = self.ending_of(player, token, reason);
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

    /// Lets kicked players find their endings although the room leaves this server before they are stored.
    pub(in crate::room::actor) async fn mark_pending_endings(&mut self) {
        if !self.core().pending_endings.is_empty() {
            let (adapter, room_id) = (Arc::clone(&self.env.host.adapter), self.core().room_id.clone());
            endings::mark(&*adapter, &room_id).await;
        }
    }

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

    /// A view that fails is left out.
    fn last_view(&self, player: Option<&Player>) -> LastView {
        let view = || self.room.last_view(&self.context, player);
        let view = self.has_state.then(|| guard_call(HookOf(self.handle.room_type(), "view"), view));
        view.and_then(Result::ok).unwrap_or_default()
    }

    /// Only the registry knows the token of a player who has not returned since the room was restored.
    async fn token_of(&mut self, player: &Player, stored: &mut StoredTokens) -> Option<TokenHash> {
        if let Some(text) = player.session_token() {
            return Some(SessionToken::parse(&text)?.1.hash());
        }
        if stored.is_none() {
            let (adapter, room_id) = (Arc::clone(&self.env.host.adapter), self.core().room_id.clone());
            let seats = adapter.seats(&room_id, Consistency::Local).await.unwrap_or_default();
            *stored = Some(seats.into_iter().filter_map(|seat| Some((seat.seat_id, seat.token?))).collect());
        }
        stored.as_ref()?.get(&player.seat_id()).copied()
    }
}
