//! Fetches the current state of a room from its owner.
//!
//! The state may be too large for a snapshot or an event, so it travels in parts. The owner sends each part when the
//! previous one is confirmed, and so fills no queue that other rooms need.

use std::{sync::Arc, time::Duration};

use tokio::{sync::mpsc::UnboundedReceiver, time::timeout};

use crate::{
    adapter::{Consistency, decode_with_order},
    calls::peers::{Awaiting, ExportStep, PeerMessage, Peers, Subject},
    manager::hosting::Hosting,
    model::{RoomEpoch, RoomSnapshot, ServerId},
    room::RoomError,
    util::{key_order::KeyOrder, task::spawn},
};

/// A part fits into an event on every backend, even if each byte is escaped.
const PART_BYTES: usize = 256 * 1024;
/// How long the owner waits for its room, and each server for the other one's next event.
const ROOM_WAIT: Duration = Duration::from_secs(5);
const SERVER_WAIT: Duration = Duration::from_secs(10);

/// Returns the snapshot that a room would save now, and the order of its keys. The error is a reason for people.
pub(super) async fn fetch(
    hosting: &Arc<Hosting>,
    owner: &ServerId,
    room: &RoomEpoch,
) -> Result<(RoomSnapshot, KeyOrder), String> {
    let is_local = *owner == hosting.local.options.server_id;
    let text = if is_local { take(hosting, room).await? } else { receive(hosting, owner, room).await? };
    decode_with_order(&room.room_id, text.as_bytes()).map_err(|error| error.to_string())
}

async fn receive(hosting: &Hosting, owner: &ServerId, room: &RoomEpoch) -> Result<String, String> {
    let mut transfer = Transfer::open(&hosting.local.env.calls.peers, owner.clone(), rand::random());
    let mut message = ExportStep::Request(room.clone());
    let mut text = String::new();
    loop {
        match transfer.exchange(message).await? {
            ExportStep::Part(part) => text.push_str(&part),
            ExportStep::Failed(problem) => return Err(problem),
            _ => return Ok(text),
        }
        message = ExportStep::Received;
    }
}

/// Answers a request in the background.
pub(in crate::manager) fn answer(hosting: Arc<Hosting>, peer: ServerId, transfer: u64, room: RoomEpoch) {
    spawn(async move {
        if let Err(problem) = send_state(&hosting, peer, transfer, &room).await {
            tracing::warn!(room = %room.room_id, problem, "cannot send a room's state for an export");
        }
    });
}

async fn send_state(hosting: &Arc<Hosting>, peer: ServerId, id: u64, room: &RoomEpoch) -> Result<(), String> {
    let mut transfer = Transfer::open(&hosting.local.env.calls.peers, peer, id);
    let text = match take(hosting, room).await {
        Ok(text) => text,
        Err(problem) => return transfer.send(ExportStep::Failed(problem)).await,
    };
    let mut rest = text.as_str();
    while !rest.is_empty() {
        let (part, after) = rest.split_at(rest.floor_char_boundary(PART_BYTES));
        transfer.exchange(ExportStep::Part(part.to_owned())).await?;
        rest = after;
    }
    transfer.send(ExportStep::End).await
}

/// Returns the JSON of a [`RoomSnapshot`].
async fn take(hosting: &Arc<Hosting>, room: &RoomEpoch) -> Result<String, String> {
    // This server may not have noticed yet that it owns the room.
    if let Ok(Some(record)) = hosting.local.adapter.room(&room.room_id, Consistency::Linearizable).await {
        hosting.start_if_placed_here(&record).await.map_err(|error| error.to_string())?;
    }
    let running = hosting.table.room(&room.room_id).filter(|running| running.epoch() >= room.epoch);
    let running = running.ok_or_else(|| RoomError::Ended.to_string())?;
    match timeout(ROOM_WAIT, running.inspect()).await {
        Ok(snapshot) => snapshot.map(|snapshot| snapshot.to_json()).map_err(|error| error.to_string()),
        Err(_) => Err("the room does not answer: one of its hooks may still be running".to_owned()),
    }
}

/// One server's side of a transfer.
struct Transfer<'a> {
    peers: &'a Peers,
    peer: ServerId,
    id: u64,
    replies: (UnboundedReceiver<PeerMessage>, Awaiting),
}

impl<'a> Transfer<'a> {
    fn open(peers: &'a Peers, peer: ServerId, id: u64) -> Self {
        Self { peers, peer, id, replies: peers.replies(Subject::Export(id)) }
    }

    async fn send(&self, message: ExportStep) -> Result<(), String> {
        let message = PeerMessage::Export { to: self.peer.clone(), transfer: self.id, message };
        self.peers.send(Some(&self.peer), &message).await.map_err(|error| error.to_string())
    }

    /// Sends a message, and waits for the other server's next one.
    async fn exchange(&mut self, message: ExportStep) -> Result<ExportStep, String> {
        self.send(message).await?;
        match timeout(SERVER_WAIT, self.replies.0.recv()).await {
            Ok(Some(PeerMessage::Export { message, .. })) => Ok(message),
            _ => Err("the server does not answer, or runs an older roomraft".to_owned()),
        }
    }
}
