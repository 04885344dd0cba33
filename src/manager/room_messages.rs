//! Passes messages from elsewhere in the cluster to this server's rooms, and starts a room for them if need be.

use std::{collections::HashMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use serde_json::Value;
use tokio::{sync::Semaphore, time::timeout};

use super::{hosting::Hosting, operators::carry_out};
use crate::{
    adapter::{AdapterResult, Consistency, retry},
    calls::{
        reserved::{FORWARDED, ORDER},
        waker::{Message, log_dropped},
    },
    model::{DistributedEvent, EventPayload, PlayerId, RoomId},
    room::actor::MAILBOX_CAPACITY,
    util::{log_limit::log_limited, task::spawn},
};

/// Maximum number of rooms that incoming messages may start concurrently. Further rooms wait for their turn.
const STARTS_MAX: usize = 256;
/// How many messages may wait for their rooms in all.
const WAITING_MAX: usize = STARTS_MAX * MAILBOX_CAPACITY;
/// How long such a start is retried while the backend is unavailable.
const START_LIMIT: Duration = Duration::from_secs(10);

pub(super) struct RoomMessages {
    hosting: Arc<Hosting>,
    /// The messages for rooms that are being started, in order.
    waiting: Mutex<HashMap<RoomId, Vec<Message>>>,
    space: Semaphore,
    starts: Semaphore,
}

impl RoomMessages {
    pub(super) fn new(hosting: Arc<Hosting>) -> Self {
        Self {
            hosting,
            waiting: Mutex::default(),
            space: Semaphore::new(WAITING_MAX),
            starts: Semaphore::new(STARTS_MAX),
        }
    }

    pub(super) fn receive(self: &Arc<Self>, room_id: &RoomId, event: &DistributedEvent) {
        let EventPayload::Message { message_type, data, player_id } = &event.payload else { return };
        let mut waiting = self.waiting.lock();
        let earlier = waiting.get(room_id).map_or(0, Vec::len);
        // Check the recipient, because several servers may share one adapter.
        let is_for_here = event.server_id.as_ref().is_none_or(|owner| *owner == self.hosting.local.options.server_id);
        if earlier == 0 && (self.hand_over(room_id, message_type, data, player_id.as_ref()) || !is_for_here) {
            return;
        }
        if earlier >= MAILBOX_CAPACITY || self.space.forget_permits(1) == 0 {
            return log_limited!(warn, room = %room_id, message_type, "a remote message was dropped: the room is starting");
        }
        waiting.entry(room_id.clone()).or_default().push((message_type.clone(), data.clone(), player_id.clone()));
        if earlier == 0 {
            spawn(Arc::clone(self).start_in_turn(room_id.clone()));
        }
    }

    async fn start_in_turn(self: Arc<Self>, room_id: RoomId) {
        let _turn = self.starts.acquire().await;
        if let Ok(Err(error)) = timeout(START_LIMIT, retry(|| self.start(&room_id))).await {
            tracing::debug!(room = %room_id, %error, "cannot start the target room of a message");
        }
        self.hand_over_waiting(&room_id);
    }

    /// Starts the room that a message is addressed to. A message can arrive before this server has noticed that it owns
    /// the room.
    async fn start(&self, room_id: &RoomId) -> AdapterResult<()> {
        let local = &self.hosting.local;
        let Some(record) = local.adapter.room(room_id, Consistency::Linearizable).await? else { return Ok(()) };
        match local.registration() {
            // The room fell asleep while the message was in flight, so wake the room on this server. Waking the room
            // elsewhere would require resending the message, and the room could fall asleep again meanwhile.
            Some(server) if record.is_asleep() && self.hosting.table.returns_messages(room_id) => {
                self.hosting.claim(&server, record.room_epoch()).await.map(drop)
            }
            _ => self.hosting.start_if_placed_here(&record).await,
        }
    }

    fn hand_over_waiting(&self, room_id: &RoomId) {
        let mut waiting = self.waiting.lock();
        let mut messages = waiting.remove(room_id).unwrap_or_default();
        self.space.add_permits(messages.len());
        messages.retain(|(kind, data, player_id)| !self.hand_over(room_id, kind, data, player_id.as_ref()));
        drop(waiting);
        if !messages.is_empty() && self.hosting.table.returns_messages(room_id) {
            self.hosting.local.env.calls.waker.send_again(room_id, messages);
        } else {
            log_dropped(room_id, &messages);
        }
    }

    /// Delivers a message; returns `false` if the room does not run here.
    fn hand_over(&self, room_id: &RoomId, message_type: &str, data: &Value, player_id: Option<&PlayerId>) -> bool {
        let Some(room) = self.hosting.table.room(room_id).filter(|room| !room.core().returns_messages()) else {
            return false;
        };
        match message_type {
            FORWARDED => room.forwarded(data),
            ORDER => carry_out(&self.hosting, room, data),
            _ => return room.remote_message(message_type, data, player_id),
        }
        true
    }
}
