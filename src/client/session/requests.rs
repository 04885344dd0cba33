//! The player's requests to its room, which are sent again until they are answered.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
    time::Duration,
};

use serde::Serialize;
use serde_json::Value;
use tokio::sync::oneshot;

use crate::{
    client::{
        ClientError,
        connection::link::Link,
        context::{Countdown, Turn},
        message::Message,
    },
    protocol::{RequestError, message, read_response},
};

/// Maximum number of pending requests. All are resent at once after a reconnect, so they must fit the burst size of the
/// server's rate limit.
const PENDING_MAX: usize = 100;
/// Resend interval of an unanswered request. A relay may have lost the request or the answer.
const REPEAT_AFTER: Duration = Duration::from_secs(2);
/// A large request gets a second more for so many bytes, so that it can finish uploading first.
const BYTES_PER_SECOND: usize = 8 * 1024;

pub(in crate::client) type Reply = oneshot::Sender<Result<Value, RequestError>>;

/// A request that a caller waits for.
#[derive(Debug)]
pub(in crate::client) struct RoomRequest {
    pub(in crate::client) message: Message,
    /// Whether the request was ever sent. The session sets `true` when it first sends the request. A caller that gives
    /// up before then sets `false`, which cancels the request.
    pub(in crate::client) was_sent: Arc<OnceLock<bool>>,
    pub(in crate::client) reply: Reply,
    /// Without one, the request ends when the caller stops waiting.
    pub(in crate::client) timeout: Option<Countdown>,
}

#[derive(Serialize)]
struct Content<'a> {
    client: &'a str,
    id: u64,
    oldest: u64,
    #[serde(flatten)]
    message: &'a Message,
}

#[derive(Debug)]
pub(in crate::client) struct Requests {
    /// Tells these ids from those of an earlier client on the same seat.
    client: String,
    last_id: u64,
    pending: BTreeMap<u64, Pending>,
}

#[derive(Debug)]
struct Pending {
    request: RoomRequest,
    /// The number of the send that the game has made before it.
    after: u64,
    due: Due,
}

/// When a request is sent next.
#[derive(Debug, PartialEq)]
enum Due {
    Now,
    /// This long after the next poll.
    In(Duration),
    At(Duration),
}

impl Requests {
    pub(super) fn new(random: f64) -> Self {
        Self { client: format!("{:012x}", random.to_bits() & 0xffff_ffff_ffff), last_id: 0, pending: BTreeMap::new() }
    }

    pub(in crate::client) fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    pub(super) fn add(&mut self, request: RoomRequest, after: u64) {
        self.pending.retain(|_, pending| pending.request.is_wanted());
        if self.pending.len() >= PENDING_MAX {
            return request.fail(&format!("{PENDING_MAX} requests are unanswered already"));
        }
        self.last_id += 1;
        self.pending.insert(self.last_id, Pending { request, after, due: Due::Now });
    }

    pub(in crate::client) fn fail_all(&mut self, cause: &ClientError) {
        while let Some((_, Pending { request, .. })) = self.pending.pop_first() {
            request.fail(&cause.to_string());
        }
    }

    /// Takes the content of a `$response`. Returns who waits for it, and the outcome.
    pub(super) fn receive(&mut self, response: Value) -> Option<(Reply, Result<Value, RequestError>)> {
        let id = response["id"].as_u64().filter(|_| response["client"] == self.client.as_str())?;
        Some((self.pending.remove(&id)?.request.reply, read_response(response)))
    }

    pub(super) fn repeat_now(&mut self) {
        self.pending.values_mut().for_each(|pending| pending.due = Due::Now);
    }

    /// Ends the requests whose time is over, and sends those that are due, in the order of their ids.
    pub(super) fn poll(&mut self, link: Option<&mut Link>, turn: &Turn<'_>) {
        if self.pending.is_empty() {
            return;
        }
        let is_transferring = link.as_ref().is_some_and(|link| link.is_transferring());
        let is_over = |_: &u64, Pending { request, .. }: &mut Pending| {
            !request.is_wanted() || request.timeout.as_mut().is_some_and(|time| time.is_over(turn, is_transferring))
        };
        for (_, Pending { request, .. }) in self.pending.extract_if(.., is_over) {
            request.fail("no answer in time");
        }
        let Some(link) = link else { return };
        for Pending { due, .. } in self.pending.values_mut() {
            if matches!(due, Due::At(time) if turn.is_due(*time) && !is_transferring) {
                *due = Due::Now;
            }
        }
        self.send_before(u64::MAX, link);
        for Pending { due, .. } in self.pending.values_mut() {
            if let Due::In(wait) = *due {
                let time = turn.after(wait);
                turn.is_due(time);
                *due = Due::At(time);
            }
        }
    }

    /// Sends the due requests that the game has made before the send with this number.
    pub(super) fn send_before(&mut self, number: u64, link: &mut Link) {
        let Some(&oldest) = self.pending.keys().next() else { return };
        let is_due = |_: &u64, pending: &mut Pending| pending.due == Due::Now && pending.after < number;
        for (id, Pending { request, after, .. }) in self.pending.extract_if(.., is_due).collect::<Vec<_>>() {
            let content = Content { client: &self.client, id, oldest, message: &request.message };
            let content = Message::new(message::REQUEST, &content);
            let upload = Duration::from_secs((content.bytes() / BYTES_PER_SECOND) as u64);
            if let Err(error) = link.packet(&content, None) {
                request.fail(&error.to_string());
            } else if *request.was_sent.get_or_init(|| true) {
                // If the connection takes no more, the next repetition sends it.
                let _ = link.send(&content, None);
                self.pending.insert(id, Pending { request, after, due: Due::In(REPEAT_AFTER + upload) });
            }
        }
    }
}

impl RoomRequest {
    pub(in crate::client) fn fail(self, cause: &str) {
        let error = if *self.was_sent.get_or_init(|| false) {
            RequestError::TimedOut(cause.to_owned())
        } else {
            RequestError::NotHandled(format!("it was not sent: {cause}"))
        };
        let _ = self.reply.send(Err(error));
    }

    fn is_wanted(&self) -> bool {
        self.timeout.is_some() || !self.reply.is_closed()
    }
}
