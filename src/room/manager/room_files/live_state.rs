//! Fetches the current state of a room from its owner.
//!
//! The state may be too large for a snapshot or an event, so it travels in parts. The owner sends each part when the
//! previous one is confirmed, and so fills no queue that other rooms need.

use std::{sync::Arc, time::Duration};

use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::time::timeout;

use crate::{
    adapter::{Consistency, EventStream},
    model::{DistributedEvent, EventKind, EventPayload, RoomEpoch, RoomSnapshot, ServerId},
    room::{
        RoomError,
        manager::{hosting::Hosting, local_server::LocalServer, operators::wait_for},
    },
    util::task::spawn,
};

/// The kind of all events of an export.
pub(in crate::room::manager) const EXPORT: &str = "roomraft:export";
/// A part fits into an event on every backend, even if each byte is escaped.
const PART_BYTES: usize = 256 * 1024;
/// How long the owner waits for its room, and each server for the other one's next event.
const ROOM_WAIT: Duration = Duration::from_secs(5);
const SERVER_WAIT: Duration = Duration::from_secs(10);

#[derive(Serialize, Deserialize)]
struct Envelope {
    /// The recipient. Other servers may get the event too.
    to: ServerId,
    transfer: u64,
    message: Message,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Message {
    Request(RoomEpoch),
    Part(String),
    Received,
    End,
    Failed(String),
}

/// Returns the snapshot that a room would save now. The error is a reason for people.
pub(super) async fn fetch(hosting: &Arc<Hosting>, owner: &ServerId, room: &RoomEpoch) -> Result<RoomSnapshot, String> {
    if *owner == hosting.local.options.server_id {
        return take(hosting, room).await;
    }
    let mut transfer = Transfer::open(&hosting.local, owner.clone(), rand::random()).await?;
    let (mut message, mut text) = (Message::Request(room.clone()), String::new());
    loop {
        match transfer.exchange(message).await? {
            Message::Part(part) => text.push_str(&part),
            Message::Failed(problem) => return Err(problem),
            _ => return serde_json::from_str(&text).map_err(|error| error.to_string()),
        }
        message = Message::Received;
    }
}

/// Handles an event of the kind [`EXPORT`]: answers a request in the background.
pub(in crate::room::manager) fn answer(hosting: &Arc<Hosting>, event: &DistributedEvent) {
    if let Some(Envelope { transfer, message: Message::Request(room), .. }) = Envelope::read(&hosting.local, event)
        && let Some(peer) = event.server_id.clone()
    {
        let hosting = Arc::clone(hosting);
        spawn(async move {
            if let Err(problem) = send_state(&hosting, peer, transfer, &room).await {
                tracing::warn!(room = %room.room_id, problem, "cannot send a room's state for an export");
            }
        });
    }
}

async fn send_state(hosting: &Arc<Hosting>, peer: ServerId, id: u64, room: &RoomEpoch) -> Result<(), String> {
    let mut transfer = Transfer::open(&hosting.local, peer, id).await?;
    let text = match take(hosting, room).await {
        Ok(snapshot) => serde_json::to_string(&snapshot).map_err(|error| error.to_string())?,
        Err(problem) => return transfer.send(Message::Failed(problem)).await,
    };
    let mut rest = text.as_str();
    while !rest.is_empty() {
        let (part, after) = rest.split_at(rest.floor_char_boundary(PART_BYTES));
        transfer.exchange(Message::Part(part.to_owned())).await?;
        rest = after;
    }
    transfer.send(Message::End).await
}

async fn take(hosting: &Arc<Hosting>, room: &RoomEpoch) -> Result<RoomSnapshot, String> {
    // This server may not have noticed yet that it owns the room.
    if let Ok(Some(record)) = hosting.local.adapter.room(&room.room_id, Consistency::Linearizable).await {
        hosting.start_if_placed_here(&record).await.map_err(|error| error.to_string())?;
    }
    let running = hosting.table.room(&room.room_id).filter(|running| running.epoch() >= room.epoch);
    let running = running.ok_or_else(|| RoomError::Ended.to_string())?;
    match timeout(ROOM_WAIT, running.inspect()).await {
        Ok(snapshot) => snapshot.map_err(|error| error.to_string()),
        Err(_) => Err("the room does not answer: one of its hooks may still be running".to_owned()),
    }
}

impl Envelope {
    fn read(local: &LocalServer, event: &DistributedEvent) -> Option<Self> {
        match (&event.kind, &event.payload) {
            (EventKind::Custom(kind), EventPayload::Json(payload)) if kind == EXPORT => {
                Self::deserialize(payload).ok().filter(|envelope| envelope.to == local.options.server_id)
            }
            _ => None,
        }
    }
}

/// One server's side of a transfer.
struct Transfer<'a> {
    local: &'a LocalServer,
    peer: ServerId,
    id: u64,
    events: EventStream,
}

impl<'a> Transfer<'a> {
    async fn open(local: &'a LocalServer, peer: ServerId, id: u64) -> Result<Self, String> {
        let events = local.adapter.own_events(None).await.map_err(|error| error.to_string())?;
        Ok(Self { local, peer, id, events })
    }

    async fn send(&self, message: Message) -> Result<(), String> {
        let envelope = Envelope { to: self.peer.clone(), transfer: self.id, message };
        let event = self.local.event(EXPORT, EventPayload::Json(json!(envelope)));
        self.local.adapter.send_to_server(&self.peer, event).await.map_err(|error| error.to_string())
    }

    /// Sends a message, and waits for the other server's next one.
    async fn exchange(&mut self, message: Message) -> Result<Message, String> {
        self.send(message).await?;
        let reply = wait_for(&mut self.events, SERVER_WAIT, |event| {
            Envelope::read(self.local, event).filter(|envelope| envelope.transfer == self.id)
        });
        Ok(reply.await.ok_or("the server does not answer, or runs an older roomraft")?.message)
    }
}
