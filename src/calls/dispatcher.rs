//! Sends requests from this server's rooms and application code to other rooms, and retries them until they are
//! answered.
//!
//! A request is sent as a room message. The answer is addressed to the requesting server, so it also reaches
//! application code or a room that has ended. Requests and answers may both be lost.

use std::{
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::{
    sync::Semaphore,
    time::{Instant, sleep, timeout_at},
};

use super::{
    answer::{Asked, RemoteAnswer, ReturnAddress},
    peers::{PeerMessage, Peers},
    receipts::Receipt,
    request::{Request, TIMEOUT_MAX, new_client},
    reserved::REMOTE_REQUEST,
    waker::{Cause, Waker, check_target, lacks_owner, lacks_room},
};
use crate::{
    adapter::{AdapterError, AdapterResult},
    clock::millis,
    model::RoomId,
    protocol::RequestError,
    registry::Rejection,
    util::{backoff::Backoff, log_limit::log_limited, task::spawn},
};

/// The JSON key for a [`Receipt`] in a [`REMOTE_REQUEST`] message. A receipt message has no other keys.
pub(crate) const RECEIPT: &str = "receipt";

/// Backoff between the attempts of a request.
const REPEAT: Backoff = Backoff { first: Duration::from_millis(250), max: Duration::from_secs(1) };
/// The retry delay is multiplied by `unanswered / UNANSWERED_STEP`, rounded up, so that retries do not worsen an
/// overload.
const UNANSWERED_STEP: usize = 128;
const SLOWDOWN_MAX: u32 = 8;
/// Limit of unanswered requests from application code outside rooms.
const PROGRAM_REQUESTS_MAX: usize = 1_024;

/// One attempt of a request, as sent to the target room.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RemoteRequest {
    pub(crate) request: Request,
    /// The requesting room; `None` for application code outside rooms.
    pub(crate) sender: Option<RoomId>,
    pub(crate) address: ReturnAddress,
    /// How much longer the sender may retry the request.
    pub(crate) remaining_ms: u64,
}

#[derive(Debug)]
pub(crate) struct Dispatcher {
    peers: Peers,
    waker: Arc<Waker>,
    unanswered: AtomicUsize,
    /// Pool of unused client names, each with its last request id. Application code borrows a name for one request at a
    /// time, so the target room needs to cache only one answer per name.
    idle_clients: Mutex<Vec<(String, u64)>>,
    program_requests: Semaphore,
}

impl Dispatcher {
    pub(crate) fn new(peers: Peers, waker: Arc<Waker>) -> Self {
        let (unanswered, idle_clients) = Default::default();
        Self { peers, waker, unanswered, idle_clients, program_requests: Semaphore::new(PROGRAM_REQUESTS_MAX) }
    }

    /// Sends a request from application code outside rooms.
    pub(crate) async fn ask_for_program(&self, request: Request, timeout: Duration) -> Result<Asked, RequestError> {
        let _permit = self.program_requests.try_acquire().map_err(|_| {
            RequestError::NotHandled(format!("this server has {PROGRAM_REQUESTS_MAX} unanswered requests already"))
        })?;
        let (client, last_id) = self.idle_clients.lock().pop().unwrap_or_else(|| (new_client(), 0));
        let id = last_id + 1;
        let request = request.numbered(client.clone(), id, id);
        let _release = OnDrop(Some(|| self.idle_clients.lock().push((client, id))));
        Ok(self.ask(request, None, timeout, false).await)
    }

    /// Sends a request and retries until its outcome is known. Set `was_sent` if another server may already have sent
    /// it.
    pub(crate) async fn ask(
        &self,
        request: Request,
        sender: Option<RoomId>,
        timeout: Duration,
        was_sent: bool,
    ) -> Asked {
        let deadline = Instant::now() + timeout.min(TIMEOUT_MAX);
        let (address, mut answers, _awaiting) = self.peers.return_address();
        self.unanswered.fetch_add(1, Ordering::Relaxed);
        let _counted = OnDrop(Some(|| _ = self.unanswered.fetch_sub(1, Ordering::Relaxed)));
        let mut cause = format!("room {} did not answer within {timeout:?}", request.target);
        let is_durable = request.is_durable(sender.as_ref());
        let mut message = RemoteRequest { request, sender, address, remaining_ms: 0 };
        let progress = Mutex::new(Progress { attempts: was_sent.into(), last_error: None });
        let asking = async {
            let mut repeating = pin!(self.repeat(&mut message, deadline, &progress));
            loop {
                let answer = tokio::select! {
                    biased;
                    Some(PeerMessage::Answer(answer)) = answers.recv() => answer,
                    () = &mut repeating => return None,
                };
                match answer.outcome {
                    // This attempt was not handled, but another attempt may have been. Keep waiting, unless the backlog
                    // repeats the request.
                    Err(RequestError::NotHandled(refusal)) if !is_durable && progress.lock().attempts > 1 => {
                        cause = refusal;
                    }
                    _ => return Some(answer),
                }
            }
        };
        let answer = timeout_at(deadline, asking).await.ok().flatten();
        let Progress { attempts, last_error } = progress.into_inner();
        if let Some(RemoteAnswer { outcome, wants_receipt, .. }) = answer {
            return Asked {
                outcome,
                is_answered: true,
                may_arrive_again: attempts > 1,
                wants_receipt,
                found_no_room: false,
            };
        }
        let found_no_room =
            attempts == 0 && matches!(last_error, Some(AdapterError::Rejected(Rejection::RoomUnknown(_))));
        // The closure may ignore the error, and so hide that a service's name is misspelled.
        if let Some(room) = message.sender.filter(|_| found_no_room && !is_durable) {
            let name = &message.request.target;
            let request_type = &message.request.kind;
            log_limited!(warn, %room, %name, request_type, "a request is lost: no room or service has this name");
        }
        Asked { found_no_room, ..Asked::unanswered(attempts > 0, last_error.map_or(cause, |error| error.to_string())) }
    }

    /// Sends receipts in the background. Unlike other messages, a receipt never causes its target room to be created.
    pub(crate) fn send_receipts(&self, receipts: Vec<(RoomId, Receipt)>) {
        for (target, receipt) in receipts {
            let adapter = Arc::clone(&self.peers.adapter);
            spawn(async move {
                if let Err(error) =
                    adapter.send_to_room(&target, REMOTE_REQUEST, json!({ RECEIPT: receipt }), None).await
                {
                    tracing::debug!(%error, "a receipt was not sent: its room keeps the ids until they expire");
                }
            });
        }
    }

    /// Resends the request until the deadline or a permanent error.
    async fn repeat(&self, message: &mut RemoteRequest, deadline: Instant, progress: &Mutex<Progress>) {
        let target = message.request.target.clone();
        let mut repetitions = 0;
        if let Err(error) = check_target(&target) {
            progress.lock().last_error = Some(error);
            return;
        }
        let cause = if message.request.is_for_existing { Cause::RequestToExisting } else { Cause::Request };
        let mut has_just_started = false;
        // Never resend after the deadline: the target room may no longer recognize the request as a duplicate.
        while Instant::now() < deadline {
            message.remaining_ms = millis(deadline.saturating_duration_since(Instant::now()));
            let data: Value = json!(message);
            progress.lock().attempts += 1;
            let sent = self.peers.adapter.send_to_room(&target, REMOTE_REQUEST, data, None).await;
            let needs_start = !std::mem::take(&mut has_just_started) && sent.as_ref().is_err_and(lacks_owner);
            let is_missing = sent.as_ref().is_err_and(lacks_room);
            progress.lock().sent(sent);
            if needs_start {
                progress.lock().last_error =
                    Some(AdapterError::Unavailable(format!("room {target} waits for a free place")));
                let Err(error) = Box::pin(self.waker.start(&target, cause, is_missing)).await else {
                    has_just_started = true;
                    continue;
                };
                progress.lock().last_error = Some(error);
            }
            if progress.lock().last_error.as_ref().is_some_and(is_final) {
                // If the request has ended the room, its answer follows the room's removal.
                if message.request.is_keyed && progress.lock().attempts > 0 {
                    sleep(REPEAT.max).await;
                }
                return;
            }
            let unanswered = self.unanswered.load(Ordering::Relaxed);
            sleep(REPEAT.pause(repetitions) * slowdown(unanswered)).await;
            repetitions += 1;
        }
    }
}

struct Progress {
    /// The number of attempts that may have reached the room.
    attempts: u32,
    last_error: Option<AdapterError>,
}

impl Progress {
    fn sent(&mut self, outcome: AdapterResult<()>) {
        self.last_error = outcome.err();
        if !matches!(self.last_error, None | Some(AdapterError::Timeout(_))) {
            self.attempts -= 1;
        }
    }
}

fn slowdown(unanswered: usize) -> u32 {
    u32::try_from(unanswered.div_ceil(UNANSWERED_STEP)).unwrap_or(u32::MAX).clamp(1, SLOWDOWN_MAX)
}

fn is_final(error: &AdapterError) -> bool {
    matches!(
        error,
        AdapterError::TooLarge { .. } | AdapterError::Rejected(Rejection::RoomUnknown(_) | Rejection::Invalid(_))
    )
}

/// Runs a closure on drop, so that cleanup also happens if the future is cancelled.
struct OnDrop<F: FnOnce()>(Option<F>);

impl<F: FnOnce()> Drop for OnDrop<F> {
    fn drop(&mut self) {
        if let Some(clean_up) = self.0.take() {
            clean_up();
        }
    }
}
