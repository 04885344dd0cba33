//! Converts incoming packets to responses and events.

use std::{mem, time::Duration};

use serde_json::Value;
use tokio::time::Instant;

use super::{OpenCall, Session};
use crate::{
    client::{ClientError, Event, exceeded::Exceeded, socket::Incoming},
    protocol::{ErrorCode, Packet, RedirectMessage, RoomMessage, StateUpdate, Taken, message},
};

/// Limit on consecutive short-lived connections that fail because of an oversize message. At the limit, the client
/// stops reconnecting. The likely cause is an oversize room state, which the server resends on every reconnect.
const OVERSIZE_STREAK_MAX: u32 = 3;

impl Session {
    /// Handles a message from the server. Returns the redirect if the message contains one. The calling code follows
    /// the redirect only if the player has a seat.
    pub(super) fn handle(&mut self, incoming: Incoming) -> Option<RedirectMessage> {
        match incoming {
            Incoming::Binary(data) => {
                self.has_unsaved = true;
                self.events.push(Event::Binary(data));
            }
            Incoming::Packet(Packet::Response { id, output }) => {
                if let Some(call) = self.take_call(&id) {
                    if call.credentials.is_some() && output["success"] == true {
                        self.credentials = call.credentials;
                    }
                    let _ = call.reply.send(Ok(output));
                }
            }
            Incoming::Packet(Packet::Error { id, code, message }) => {
                if let Some(call) = self.take_call(&id) {
                    if call.credentials.is_some() && code == ErrorCode::Unavailable && self.seat_token.is_none() {
                        // This server cannot check tokens, so the next attempt should go to another one.
                        self.lose(&message);
                    }
                    let _ = call.reply.send(Err(ClientError::Refused { code, message }));
                }
            }
            Incoming::Packet(Packet::Message { name, data }) if name == message::ROOM_MESSAGE => {
                let update = StateUpdate::of(&data);
                match serde_json::from_value(data) {
                    Ok(RoomMessage { message_type, data }) if message_type == message::RESPONSE => {
                        self.has_unsaved = true;
                        self.room_requests.receive(data);
                    }
                    Ok(RoomMessage { message_type, data }) => {
                        self.has_unsaved |= message_type != message::LEFT;
                        // A `$left` from a previous room does not affect the current seat.
                        let is_out = message_type == message::LEFT && data["roomId"] == self.room_id.as_str();
                        let can_reconnect = is_out.then(|| data["canReconnect"] == true);
                        self.take_message(message_type, data, update);
                        match can_reconnect {
                            // The seat is kept, on this server or another. Disconnect to trigger a reconnect.
                            Some(true) if self.seat_token.is_some() => self.disconnect("the room has stopped here"),
                            Some(false) => self.seat_token = None,
                            _ => {}
                        }
                    }
                    Err(error) => tracing::debug!(%error, "ignored a malformed room message"),
                }
            }
            Incoming::Packet(Packet::Message { name, data }) if name == message::REDIRECT => {
                return serde_json::from_value(data).ok();
            }
            Incoming::Packet(Packet::Message { name, data }) => self.take_notice(&name, &data),
            Incoming::Packet(_) => {}
        }
        None
    }

    fn take_call(&mut self, id: &Value) -> Option<OpenCall> {
        let position = self.open_calls.iter().position(|call| *id == call.id)?;
        Some(self.open_calls.remove(position))
    }

    fn take_message(&mut self, message_type: String, data: Value, update: StateUpdate) {
        match self.shown.take_in(&message_type, data, update) {
            Taken::Other(data) => self.events.push(Event::Message { message_type, data }),
            Taken::Applied(types) => {
                for message_type in types {
                    let data = self.shown.whole(message_type).clone();
                    let event = Event::Message { message_type: message_type.to_owned(), data };
                    self.events.push_state(event, self.shown.own.clone());
                }
            }
        }
    }

    /// Handles a control message from the server.
    fn take_notice(&mut self, name: &str, data: &Value) {
        self.shown.observe(name);
        match name {
            message::LIMITS => {
                let announced = data["messageBytes"].as_u64().and_then(|bytes| usize::try_from(bytes).ok());
                self.send_bytes_max = self.config.message_bytes_max.min(announced.unwrap_or(usize::MAX));
            }
            message::ADDRESSES => {
                self.addresses.learn(data["addresses"].as_array().into_iter().flatten().filter_map(Value::as_str));
            }
            message::TIMERS => {
                let deadline = |left: &Value| Instant::now().checked_add(Duration::from_millis(left.as_u64()?));
                let timers = data.as_object().into_iter().flatten();
                self.timers
                    .send_replace(timers.filter_map(|(name, left)| Some((name.clone(), deadline(left)?))).collect());
            }
            message::SAVED => self.has_unsaved = false,
            message::RESTORED => {
                self.room_requests.repeat_now();
                if self.has_unsaved {
                    self.events.push(Event::RolledBack);
                }
            }
            _ => {}
        }
    }

    /// Disconnects after a read error. If a limit was exceeded, reports it once, either by failing the pending calls or
    /// by emitting an event. Returns an error if reconnecting would not help.
    pub(super) fn on_read_failure(&mut self, problem: &str) -> Result<(), ClientError> {
        let exceeded = self.socket.as_ref().and_then(|socket| socket.exceeded);
        let was_short = self.started.elapsed().saturating_sub(self.connected_at) < self.config.connect_timeout;
        let streak = mem::take(&mut self.oversize_streak);
        // If the player is in a room, the oversize message may be a broadcast that is unrelated to the pending calls.
        // Allow those calls one retry.
        let may_be_broadcast =
            self.seat_token.is_some() && streak == 0 && matches!(exceeded, Some(Exceeded::Incoming { .. }));
        match (exceeded, exceeded.and_then(Exceeded::final_error)) {
            (_, Some(error)) if !self.open_calls.is_empty() && !may_be_broadcast => self.fail_calls(&error),
            (Some(exceeded @ Exceeded::Incoming { .. }), Some(error)) => {
                self.oversize_streak = if was_short { streak + 1 } else { 1 };
                match self.oversize_streak {
                    1 => self.events.push(exceeded.event()),
                    OVERSIZE_STREAK_MAX => return Err(error),
                    _ => {}
                }
            }
            (Some(exceeded), _) => self.events.push(exceeded.event()),
            (None, _) => self.lose(problem),
        }
        self.disconnect(problem);
        Ok(())
    }
}
