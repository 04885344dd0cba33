//! The player's requests to its room, which are sent again until they are answered.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
    time::Duration,
};

use serde_json::{Value, json};
use tokio::{sync::oneshot, time::Instant};

use super::Session;
use crate::{
    client::ClientError,
    protocol::{Packet, RequestError, RequestMessage, RoomMessage, message, read_response},
    util::task::until,
};

/// Maximum number of pending requests. All are resent at once after a reconnect, so they must fit the burst size of the
/// server's rate limit.
const PENDING_MAX: usize = 100;
/// Resend interval of an unanswered request. A relay may have lost the request or the answer.
const REPEAT_AFTER: Duration = Duration::from_secs(2);
/// Extra resend delay per byte, so that a large request can finish uploading first. Assumes a 64 kbit/s link.
const BYTE_TIME: Duration = Duration::from_micros(125);

/// A request that a caller waits for.
#[derive(Debug)]
pub(crate) struct RoomRequest {
    pub(crate) request_type: String,
    pub(crate) data: Value,
    /// Whether the request was ever sent. The session sets `true` when it first sends the request. A caller that gives
    /// up before then sets `false`, which cancels the request.
    pub(crate) was_sent: Arc<OnceLock<bool>>,
    pub(crate) reply: oneshot::Sender<Result<Value, RequestError>>,
}

#[derive(Debug)]
pub(super) struct RoomRequests {
    client: String,
    last_id: u64,
    /// Pending requests by id, each with its next send time.
    pending: BTreeMap<u64, (RoomRequest, Instant)>,
}

impl RoomRequests {
    pub(super) fn new() -> Self {
        Self { client: format!("{:012x}", rand::random::<u64>() >> 16), last_id: 0, pending: BTreeMap::new() }
    }

    pub(super) fn add(&mut self, request: RoomRequest) {
        self.pending.retain(|_, (request, _)| !request.reply.is_closed());
        if self.pending.len() >= PENDING_MAX {
            return request.fail(format!("{PENDING_MAX} requests are unanswered already"));
        }
        self.last_id += 1;
        self.pending.insert(self.last_id, (request, Instant::now()));
    }

    /// Handles the content of a `$response`.
    pub(super) fn receive(&mut self, response: Value) {
        let id = response["id"].as_u64().filter(|_| response["client"] == self.client.as_str());
        if let Some((request, _)) = id.and_then(|id| self.pending.remove(&id)) {
            // Ignore errors: the caller may have stopped waiting.
            let _ = request.reply.send(read_response(response));
        }
    }

    pub(super) fn repeat_now(&mut self) {
        self.pending.values_mut().for_each(|(_, due)| *due = Instant::now());
    }

    /// Waits until a request is due to be resent.
    pub(super) async fn due(&self) {
        until(self.pending.values().map(|(_, due)| *due).min()).await;
    }

    pub(super) fn fail_all(&mut self, cause: &ClientError) {
        while let Some((_, (request, _))) = self.pending.pop_first() {
            request.fail(cause.to_string());
        }
    }

    /// Returns the packets of the requests that are due to be sent, ordered by request id.
    fn take_due(&mut self, bytes_max: usize) -> Vec<String> {
        self.pending.retain(|_, (request, _)| !request.reply.is_closed());
        let Some(&oldest) = self.pending.keys().next() else { return Vec::new() };
        let (now, mut packets) = (Instant::now(), Vec::new());
        for (id, (request, _)) in self.pending.extract_if(.., |_, (_, due)| *due <= now).collect::<Vec<_>>() {
            let packet = request.packet(&self.client, id, oldest);
            if packet.len() > bytes_max {
                request.fail(ClientError::TooLarge { bytes: packet.len(), limit: bytes_max }.to_string());
            } else if *request.was_sent.get_or_init(|| true) {
                let upload = BYTE_TIME * u32::try_from(packet.len()).unwrap_or(u32::MAX);
                self.pending.insert(id, (request, now + REPEAT_AFTER + upload));
                packets.push(packet);
            }
        }
        packets
    }
}

impl RoomRequest {
    fn packet(&self, client: &str, id: u64, oldest: u64) -> String {
        let (client, request_type, data) = (client.to_owned(), self.request_type.clone(), self.data.clone());
        let data = json!(RequestMessage { client, id, oldest, request_type, data });
        let data = json!(RoomMessage { message_type: message::REQUEST.to_owned(), data });
        Packet::Message { name: message::ROOM_MESSAGE.to_owned(), data }.encode()
    }

    fn fail(self, cause: String) {
        let _ = self.reply.send(Err(RequestError::unanswered(*self.was_sent.get_or_init(|| false), cause)));
    }
}

impl Session {
    pub(super) async fn send_room_requests(&mut self) {
        if self.seat_token.is_none() {
            return self.room_requests.fail_all(&ClientError::NotInRoom);
        }
        let Some(socket) = self.socket.as_mut() else { return };
        for packet in self.room_requests.take_due(self.send_bytes_max) {
            if let Err(problem) = socket.send(packet).await {
                return self.lose(&problem);
            }
        }
    }
}
