//! Handles joins and reconnects. A player who joins again gets its seat with a new token, so the latest call has it for good.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use serde_json::Value;
use tokio::time::Instant;

use super::seats::Seats;
use crate::{
    adapter::AdapterError,
    connection::arrival::Arrival,
    model::{KeptLogin, PlayerId, SeatConfirmation, SeatId, TokenHash},
    protocol::REPLACED,
    registry::Rejection,
    room::{
        Connection, Ended, JoinError, LastView, Player, RoomError, SessionToken, Way,
        actor::{Done, Hook, PlayerJoin, RoomActor, SeatEntry, input::command::Returned},
        endings::{Endings, PlayerEnding},
        error::{seat_is_being_freed, session_over},
        left_message,
        output::{counts::Counts, recent::RecentPacket},
    },
};

impl RoomActor {
    /// Handles the join of an admitted player. The registry already lists the seat as joined.
    pub(crate) async fn join(&mut self, join: PlayerJoin, admission: Value) {
        let PlayerJoin { player_id, data, entry } = join;
        if !self.is_still_owner().await {
            return;
        }
        let player = self.add_player(player_id, data, &entry);
        player.set_admission(Some(admission));
        self.core().outbox.begin_join();
        let Some(outcome) = self.run_hook(Hook::Join(&player)).await else { return };
        self.core().outbox.end_join(outcome.is_ok());
        player.set_admission(None);
        match outcome {
            Ok(()) => {
                self.view.health.joined(Instant::now());
                if self.game.context.saves.is_small() {
                    self.timers.save_soon();
                }
                self.work.push(watch_connection(&player, entry.connection.clone()));
                self.send_response(&player, entry).await;
            }
            Err(error) => self.refuse(&player, error, entry).await,
        }
    }

    /// Starts a reconnect by asking the registry to verify the session token, or to take it in place of the seat's.
    /// The room keeps running meanwhile.
    pub(crate) fn ask_reconnect(&mut self, entry: SeatEntry, replaces: bool) {
        let seat_id = entry.seat_id;
        let present = self.core().player_on_seat(seat_id);
        if present.as_ref().is_some_and(|player| player.has_newer_connection_than(&entry.connection))
            || self.core().applicants.lock().contains_key(&seat_id)
            || self.gate.holds_kick_of(seat_id)
            || !self.seats.returning.insert(seat_id)
        {
            let busy = "this session is being resumed by another connection: try again".to_owned();
            let _ = entry.reply.send(Err(JoinError::Unavailable(busy)));
            return;
        }
        let was_here = present.is_some();
        let confirmation = SeatConfirmation { room: self.core().room_epoch(), seat_id, token: entry.token.hash() };
        let env = Arc::clone(&self.env);
        self.work.push(Box::pin(async move {
            if replaces {
                // The join may have reserved a second seat, which must be free before the response.
                env.host.seat_releases.flush().await;
            }
            // A request to free this seat may still be queued. Cancel the request, or it could free the seat after the
            // reconnect has confirmed the seat.
            let answer = if !env.host.seat_releases.cancel(seat_id).await {
                Err(AdapterError::Rejected(Rejection::SeatUnknown(confirmation.room.room_id)))
            } else if replaces {
                env.host.adapter.replace_token(confirmation).await
            } else {
                env.host.adapter.confirm_seat(confirmation).await
            };
            Done::Returned(Box::new(Returned { entry, was_here, replaces, answer }))
        }));
    }

    /// Handles the registry's answer to [`ask_reconnect`](Self::ask_reconnect).
    pub(crate) async fn finish_reconnect(&mut self, returned: Returned) {
        let Returned { entry, was_here, replaces, answer } = returned;
        self.seats.returning.remove(&entry.seat_id);
        let present = self.core().player_on_seat(entry.seat_id);
        match (answer, present) {
            (Ok(former), Some(player)) if replaces => {
                if let Some(token) = former.seat.token.filter(|token| *token != entry.token.hash()) {
                    self.seats.end_former_token(&player, token);
                }
                self.resume(player, entry).await;
            }
            (Ok(_), Some(player))
                if entry.connection.is_closed() && player.connection().is_some_and(|present| !present.is_closed()) =>
            {
                let _ = entry.reply.send(Err(JoinError::Unavailable("the connection has ended".to_owned())));
            }
            (Ok(_), Some(player)) => self.resume(player, entry).await,
            // The seat is reserved, or the player joined after the last snapshot and is missing from the restored room.
            (Ok(grant), None) if !was_here => {
                self.rollback.include(entry.seat_id);
                let arrival = entry.connection.arrival();
                let data = if self.rollback.has_undone_join(&entry.connection, &self.game.context) {
                    arrival.parsed_player_data()
                } else {
                    Value::Null
                };
                self.admit(PlayerJoin { player_id: grant.seat.player_id, data, entry }, Way::Token).await;
            }
            (Ok(_), None) if self.gate.holds_kick_of(entry.seat_id) => _ = entry.reply.send(Err(seat_is_being_freed())),
            (Ok(_), None) => {
                self.seats.free(entry.seat_id);
                let _ = entry.reply.send(Err(session_over()));
            }
            (Err(error), present) => {
                if !was_here && matches!(error, AdapterError::Timeout(_)) {
                    // The registry may have confirmed the seat.
                    self.seats.keep_seat_for_retry(entry.seat_id);
                }
                self.refuse_reconnect(entry, error, present, replaces).await;
            }
        }
    }

    async fn resume(&mut self, player: Player, entry: SeatEntry) {
        self.seats.away.remove(&entry.seat_id);
        entry.connection.set_arrival(Arrival { has_returned: true, ..entry.connection.arrival() });
        let text = entry.token.text(&self.core().room_id);
        let older = player.connect(entry.connection.clone(), text);
        let is_new = older.as_ref().is_none_or(|older| older.id() != entry.connection.id());
        if let Some(older) = older.filter(|_| is_new) {
            // The newest connection gets the seat. Notify the older client, or it would reconnect and take the seat
            // back.
            self.core().outbox.discard(older.id());
            older.send(left_message(&self.core().room_id, REPLACED, false));
            player.unseat(&older);
        }
        self.env.sessions.enter_room(player.id(), self.handle.clone());
        let Some(outcome) = self.run_hook(Hook::Reconnected(&player)).await else { return };
        if is_new {
            self.work.push(watch_connection(&player, entry.connection.clone()));
        }
        self.send_response(&player, entry).await;
        self.check(outcome).await;
    }

    async fn refuse_reconnect(
        &mut self,
        entry: SeatEntry,
        error: AdapterError,
        present: Option<Player>,
        is_join: bool,
    ) {
        let refused = match &error {
            AdapterError::Rejected(Rejection::TokenMismatch(_)) => session_over(),
            AdapterError::Rejected(Rejection::SeatUnknown(_)) => {
                if let Some(player) = present.filter(|player| !player.connected()) {
                    self.remove(player.id(), "did not come back in time").await;
                }
                // A rollback has undone the player's leave. Its next attempt gets a new seat.
                if is_join { seat_is_being_freed() } else { session_over() }
            }
            AdapterError::Fenced { .. } | AdapterError::Rejected(Rejection::RoomUnknown(_)) => {
                self.ending.set(Ended::Lost("the room has another owner".to_owned()));
                JoinError::Unavailable("the room is moving: try again".to_owned())
            }
            other => JoinError::Unavailable(other.to_string()),
        };
        // A Redis shard can be down while heartbeats succeed.
        if let Some(grace) = self.seats.away.get_mut(&entry.seat_id).filter(|_| error.is_temporary()) {
            grace.restart(&self.env.host.lease);
        }
        let _ = entry.reply.send(Err(refused));
    }

    /// Adds a player to the room, with its seat and its connection.
    fn add_player(&mut self, player_id: PlayerId, data: Value, entry: &SeatEntry) -> Player {
        let core = self.handle.core();
        let player = core.new_player(player_id, entry.seat_id, entry.connection.arrival().order(data));
        core.insert(player.clone());
        if self.rollback.has_undone_join(&entry.connection, &self.game.context) {
            player.set_counts(Counts::default());
            player.set_rollback(Some(self.rollback.id()));
            if let Some(mut log) = self.game.context.recent().lock() {
                log.backdate_seat(player.id());
            }
        }
        // Its kept messages must follow the response.
        self.gate.close();
        player.connect(entry.connection.clone(), entry.token.text(&core.room_id));
        self.env.sessions.enter_room(player.id(), self.handle.clone());
        player
    }

    /// Refuses a player, because `on_join` returned an error.
    async fn refuse(&mut self, player: &Player, error: RoomError, entry: SeatEntry) {
        self.seats.unseat(player.id());
        self.core().outbox.discard(entry.connection.id());
        self.seats.free(entry.seat_id);
        let refusal = match &error {
            RoomError::Panicked(_) => JoinError::Internal("the room failed during the join".to_owned()),
            refused => JoinError::Refused { room_id: self.core().room_id.clone(), reason: refused.to_string() },
        };
        let _ = entry.reply.send(Err(refusal));
        if error.is_fatal() {
            self.check(Err(error)).await;
        }
    }

    /// Sends the join or reconnect response to an admitted player, ahead of the messages that the hook sent.
    async fn send_response(&mut self, player: &Player, entry: SeatEntry) {
        self.first_use.note_entry(&mut self.seats.empty);
        self.seats.start_grace_of_others();
        self.timers.plan_game_timer(&mut self.game.context);
        self.game.context.with_calls(|calls| calls.set_room_idle(false));
        let has_sent_state = self.game.context.state_sent_to.take().is_some_and(|sent_to| sent_to == *player.id());
        // Godot's addons from before `listShifts` would then return from the join without signalling that state.
        let announces_state = has_sent_state && entry.connection.reads_list_shifts();
        if !self.is_still_owner().await {
            // Drop the reply channel, so that the caller looks up the room's new owner.
            return;
        }
        let mut joined =
            self.game.joined(player.id().clone(), entry.token.text(&self.core().room_id), self.script.is_some());
        joined.shows_state |= announces_state;
        if let Some(response) = (entry.respond)(&joined) {
            entry.connection.send(response);
        }
        self.rollback.tell_player(player, &entry.connection);
        let _ = entry.reply.send(Ok(joined));
    }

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

/// Watches a player's connection, and notifies the room's loop when the connection closes. A watcher is needed
/// because the code that closes the connection may not know the player's id yet. Call only once per connection,
/// even if the player reconnects on the same connection.
pub(super) fn watch_connection(player: &Player, connection: Connection) -> BoxFuture<'static, Done> {
    let player_id = player.id().clone();
    let closing = player.closing(connection.clone());
    Box::pin(async move {
        closing.await;
        Done::Closed { player_id, connection }
    })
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
