//! Queues a server's messages and requests to rooms that do not run, and starts those rooms at a limited rate.
//!
//! ```text
//! send ─ no owner? ─► queue of the room's type ─► place on a server (`places`) ─► wake or create (`target`) ─► send
//! ```
//!
//! Only the first of a queue polls, so a waiting message costs nothing but memory.

mod places;
mod target;
mod unqueued;

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use serde_json::Value;
use tokio::{
    sync::{Mutex, OwnedSemaphorePermit, Semaphore, SemaphorePermit},
    time::{Instant, sleep},
};

use self::{
    places::{Place, Places, ROUND},
    target::{Target, is_lost_race},
};
pub(crate) use self::{
    target::IfMissing,
    unqueued::{claim_anywhere, send_internal},
};
use super::reserved::check_message_type;
use crate::{
    adapter::{AdapterError, AdapterResult, Consistency, DistributedAdapter, Freshness},
    model::{Names, PlayerId, RoomId, RoomType},
    protocol::json_bytes,
    registry::Rejection,
    util::{log_limit::log_limited, task::spawn},
};

/// A room waits for its place until its queue has not advanced for this long.
const STALL_MAX: Duration = Duration::from_secs(30);
/// Size limit of the waiting messages, in KiB. Each counts as at least one.
const WAITING_KIB_MAX: usize = 64 * 1024;
/// Maximum number of concurrent backend calls for messages. A larger burst would make all calls time out.
const CALLS_MAX: usize = 1_024;
/// Maximum number of rooms that stay awake for their waiting messages. They occupy places that those messages need.
const AWAKE_SENDERS_MAX: usize = 4;
/// Maximum attempts to wake a room for one message. The room may fall asleep again before the message is sent.
const WAKES_MAX: usize = 8;
/// Timeout and retry interval while the backend is unavailable, or a room waits for a new owner.
const RETRY_MAX: Duration = Duration::from_secs(10);
const RETRY: Duration = Duration::from_millis(250);

/// A message to a room: its type, its data and its player.
pub(crate) type Message = (String, Value, Option<PlayerId>);

/// Requests have a timeout, so they do not queue behind messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cause {
    Message,
    Request,
    /// A request that must not create its room.
    RequestToExisting,
}

impl Cause {
    fn if_missing(self) -> IfMissing {
        if self == Self::RequestToExisting { IfMissing::Fail } else { IfMissing::Create }
    }
}

/// A fair mutex on which rooms wait for a place. The value is the last time that one of them got a place.
type Queue = Arc<Mutex<Instant>>;

#[derive(Debug)]
pub(crate) struct Waker {
    adapter: Arc<dyn DistributedAdapter>,
    /// Failed rooms (`true`) queue apart, because only some servers may take them, and those may be full.
    queues: parking_lot::Mutex<BTreeMap<(RoomType, Cause, bool), Queue>>,
    places: Mutex<Places>,
    calls: Semaphore,
    waiting_kib: Semaphore,
    awake_senders: Arc<Semaphore>,
    claims_ownerless: AtomicBool,
}

/// Whether a send has failed for a reason that [`Waker::start`] may remove.
pub(super) fn lacks_owner(error: &AdapterError) -> bool {
    matches!(error, AdapterError::Rejected(Rejection::RoomOrphaned(_) | Rejection::RoomUnknown(_)))
}

/// Whether a send has found no room at all.
pub(crate) fn lacks_room(error: &AdapterError) -> bool {
    matches!(error, AdapterError::Rejected(Rejection::RoomUnknown(_)))
}

/// Rejects internal room ids, because the target of a message or request may come from a player.
pub(crate) fn check_target(room_id: &RoomId) -> AdapterResult<()> {
    room_id.check_names().map_err(|_| Rejection::RoomUnknown(room_id.clone()).into())
}

/// Logs the game's messages that have not reached their room. The senders of internal ones notice that themselves.
pub(crate) fn log_dropped(room_id: &RoomId, messages: &[Message]) {
    let count = messages.iter().filter(|(message_type, ..)| check_message_type(message_type).is_ok()).count();
    if count > 0 && check_target(room_id).is_ok() {
        log_limited!(warn, room = %room_id, count, "remote messages were dropped: their room does not run here");
    }
}

impl Waker {
    pub(crate) fn new(adapter: Arc<dyn DistributedAdapter>) -> Self {
        Self {
            adapter,
            queues: parking_lot::Mutex::default(),
            places: Mutex::default(),
            calls: Semaphore::new(CALLS_MAX),
            waiting_kib: Semaphore::new(WAITING_KIB_MAX),
            awake_senders: Arc::new(Semaphore::new(AWAKE_SENDERS_MAX)),
            claims_ownerless: AtomicBool::new(false),
        }
    }

    /// Sets whether a message also starts a saved room that does not sleep, because no server may claim that soon.
    pub(crate) fn set_claims_ownerless(&self, claims: bool) {
        self.claims_ownerless.store(claims, Ordering::Relaxed);
    }

    /// Sends a game's message to a room on any server. Wakes or creates the room if necessary.
    pub(crate) async fn send(&self, room_id: &RoomId, message: &Message) -> AdapterResult<()> {
        check_target(room_id)?;
        let turn = self.calls.acquire().await;
        let sent = self.send_now(room_id, message).await;
        drop(turn);
        match sent {
            // Boxed to keep the futures of all other messages small.
            Err(error) if lacks_owner(&error) => {
                Box::pin(self.start_and_send(room_id, message, lacks_room(&error))).await
            }
            sent => sent,
        }
    }

    /// Resends messages in the background, because they arrived while their room was ending or failing to wake.
    pub(crate) fn send_again(self: &Arc<Self>, room_id: &RoomId, messages: Vec<Message>) {
        let waker = Arc::clone(self);
        let room_id = room_id.clone();
        spawn(async move {
            let deadline = Instant::now() + RETRY_MAX;
            for message in messages {
                while let Err(error) = waker.resend(&room_id, &message).await {
                    let lacks_server =
                        matches!(error, AdapterError::Rejected(Rejection::RoomOrphaned(_) | Rejection::NoCapacity(_)));
                    if !lacks_server || Instant::now() >= deadline {
                        log_limited!(warn, room = %room_id, %error, "a message could not wake its room");
                        break;
                    }
                    sleep(RETRY).await;
                }
            }
        });
    }

    /// Waits for a place, and assigns a sleeping or missing room to its server. The room may have lost its owner again
    /// when this returns. `is_missing` tells that a send has just found no room.
    pub(crate) async fn start(&self, room_id: &RoomId, cause: Cause, is_missing: bool) -> AdapterResult<()> {
        // A named room needs no second look, since the registry refuses to create it twice.
        let may_create = is_missing && cause.if_missing() == IfMissing::Create;
        let target = if may_create && let Some(named) = Target::of_named(&*self.adapter, room_id).await? {
            Some(named)
        } else {
            self.find(room_id, cause).await?
        };
        let Some(target) = target else { return Ok(()) };
        let mut lost_time = Duration::ZERO;
        while let Some(place) = self.wait_for_place(&target, cause).await? {
            let began = Instant::now();
            match target.assign(&*self.adapter, &place.server).await {
                Err(error) if lost_time < RETRY_MAX && (error.is_temporary() || error.is_server_unfit()) => drop(place),
                Err(error) if error.is_server_unfit() => return Err(target.refusal()),
                Err(error) if !is_lost_race(&error) => return Err(error),
                _ => return Ok(()),
            }
            sleep(RETRY).await;
            lost_time += began.elapsed();
        }
        Ok(())
    }

    /// Lets a room stay awake until its messages are sent, so that it learns of failures.
    pub(crate) fn admit_awake_sender(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.awake_senders).try_acquire_owned().ok()
    }

    /// The size of the messages that wait for a place, in KiB.
    pub(crate) fn waiting_kib(&self) -> usize {
        WAITING_KIB_MAX - self.waiting_kib.available_permits()
    }

    async fn send_now(&self, room_id: &RoomId, (message_type, data, player_id): &Message) -> AdapterResult<()> {
        self.adapter.send_to_room(room_id, message_type, data.clone(), player_id.as_ref()).await
    }

    async fn resend(&self, room_id: &RoomId, message: &Message) -> AdapterResult<()> {
        let (message_type, data, _) = message;
        if check_message_type(message_type).is_ok() && check_target(room_id).is_ok() {
            return self.send(room_id, message).await;
        }
        // An order or receipt must not create a room, and a request must not arrive long after its timeout.
        send_internal(&*self.adapter, room_id, message_type, data, IfMissing::Fail).await
    }

    async fn start_and_send(&self, room_id: &RoomId, message: &Message, is_missing: bool) -> AdapterResult<()> {
        let _space = self.reserve_space(message)?;
        for wake in 0..WAKES_MAX {
            self.start(room_id, Cause::Message, is_missing && wake == 0).await?;
            let deadline = Instant::now() + RETRY_MAX;
            loop {
                match self.send_now(room_id, message).await {
                    Err(error) if lacks_owner(&error) => break,
                    Err(AdapterError::Unavailable(_)) if Instant::now() < deadline => sleep(RETRY).await,
                    sent => return sent,
                }
            }
        }
        Err(Rejection::RoomOrphaned(room_id.clone()).into())
    }

    fn reserve_space(&self, (message_type, data, _): &Message) -> AdapterResult<SemaphorePermit<'_>> {
        let kib = (message_type.len() + json_bytes(data).unwrap_or(0)).div_ceil(1024);
        self.waiting_kib.try_acquire_many(u32::try_from(kib).unwrap_or(u32::MAX)).map_err(|_| {
            AdapterError::Unavailable(format!("{WAITING_KIB_MAX} KiB of messages wait for their rooms to wake"))
        })
    }

    async fn find(&self, room_id: &RoomId, cause: Cause) -> AdapterResult<Option<Target>> {
        let _turn = self.calls.acquire().await;
        if self.claims_ownerless.load(Ordering::Relaxed)
            && let Some(record) = self.adapter.room(room_id, Consistency::Linearizable).await?
            && record.server_id.is_none()
            && record.snapshot_version.is_some()
        {
            return Ok(Some(Target::Ownerless(Box::new(record))));
        }
        Target::find(&*self.adapter, room_id, cause.if_missing()).await
    }

    /// Returns `None` if the room has got an owner meanwhile.
    async fn wait_for_place(&self, target: &Target, cause: Cause) -> AdapterResult<Option<Place>> {
        let arrived = Instant::now();
        let key = (target.room_type().clone(), cause, target.has_failed());
        let queue = Arc::clone(self.queues.lock().entry(key).or_insert_with(|| Arc::new(Mutex::new(arrived))));
        let mut advanced = queue.lock().await;
        while arrived.max(*advanced).elapsed() < STALL_MAX {
            if let Some(place) = self.take_place(target).await? {
                *advanced = Instant::now();
                return Ok(Some(place));
            }
            let next_round = sleep(ROUND);
            if matches!(Target::find(&*self.adapter, target.room_id(), cause.if_missing()).await, Ok(None)) {
                return Ok(None);
            }
            next_round.await;
        }
        drop(advanced);
        self.find(target.room_id(), cause).await?.map_or(Ok(None), |target| Err(target.refusal()))
    }

    async fn take_place(&self, target: &Target) -> AdapterResult<Option<Place>> {
        let mut places = self.places.lock().await;
        if places.is_round_over(Instant::now()) || target.check_servers(places.servers()).is_err() {
            match self.adapter.server_list(Freshness::Current).await {
                Err(error) if error.is_temporary() => return Ok(None),
                servers => {
                    let servers = servers?;
                    target.check_servers(&servers)?;
                    places.begin_round(servers, Instant::now());
                }
            }
        }
        Ok(places.take(&|server, rooms| target.rank(server, rooms), Instant::now()))
    }
}
